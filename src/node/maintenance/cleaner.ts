/**
 * Garbage collection of the value files. A value is dead once its key is overwritten or deleted.
 * The cleaner copies the live values out of a mostly dead file, so that the file can be deleted.
 */

import { checkFile, cleanFile, type KvState } from "../../state/kv/mod.ts";
import type { ValueFile } from "../../state/values/mod.ts";
import type { NodeContext } from "../core/context.ts";
import type { DiskSpace } from "../space/space.ts";
import type { Eraser } from "./eraser.ts";
import type { ReplacedValues } from "./replaced_values.ts";

type Context = NodeContext & {
  readonly space: DiskSpace;
  readonly historyLimits: { readonly deletedBytes: number };
  readonly eraser: Eraser;
  readonly replacedValues: ReplacedValues;
};

/**
 * The cleaner skips a file with an unreadable value for this long, or until that value's key is
 * overwritten or deleted.
 */
const RETRY_MS = 60_000;

export class Cleaner {
  /** The number of files that were cleaned since the start. */
  cleanedFiles = 0;
  isRunning = false;
  readonly #context: Context;
  readonly #postponed = new Map<number, { retryAt: number; key: Uint8Array | undefined }>();

  constructor(context: Context) {
    this.#context = context;
  }

  tick(): void {
    // A state that waits to be replaced by a snapshot is not cleaned, as it may lack values.
    if (this.isRunning || this.#context.replica.needsRepair) return;
    const state = this.#context.state();
    const file = this.#next(state);
    if (file === undefined) return;
    this.isRunning = true;
    void this.#clean(state, file).then(() => this.isRunning = false);
  }

  async #clean(state: KvState, first: number): Promise<void> {
    const { clock, isStopped, space } = this.#context;
    const pause = async () => {
      await clock.yield();
      await state.values.room();
      return !isStopped() && !state.isClosed;
    };
    for (let file: number | undefined = first; file !== undefined;) {
      // If the copies will use the disk's reserve, first check that all live values are readable.
      // One unreadable value would keep `file` from being deleted, and the reserve would stay used.
      const damage = space.hasLentFor(file) ? await checkFile(state, file, pause) : null;
      const unreadable = damage ?? await cleanFile(state, file, pause);
      if (unreadable === undefined) return;
      if (unreadable === null) this.cleanedFiles++;
      else {
        const key = unreadable.wanted.key?.slice();
        this.#postponed.set(file, { retryAt: clock.now() + RETRY_MS, key });
        space.cancelLoan(file);
      }
      if (isStopped()) return;
      space.measure();
      file = this.#next(state);
    }
  }

  #next({ files }: KvState): number | undefined {
    const { eraser, historyLimits, replacedValues: { isMakingRoom }, space } = this.#context;
    const bytesMax = space.copyableBytes();
    const isDiskTight = space.isTight || eraser.lacksSpace;
    if (isDiskTight) files.sealIfWasteful();
    const next = files.nextToClean(
      (file, liveBytes) =>
        !this.#isPostponed(file) &&
        (isMakingRoom || (liveBytes <= bytesMax && this.#freesSpace(file))),
      { isDiskTight, keptBytes: historyLimits.deletedBytes },
    );
    if (next === undefined) return undefined;
    const { file, liveBytes } = next;
    space.claimForCopies(file, liveBytes);
    return file;
  }

  /**
   * Whether cleaning this value file frees disk space or memory. On a full disk it frees no disk
   * space, because the file is deleted only after the copies and a checkpoint have been written. It
   * can still free memory, if part of the file is buffered there and not yet written.
   */
  #freesSpace({ writtenBytes, length }: ValueFile): boolean {
    return !this.#context.directory.values.isFull || writtenBytes < length;
  }

  #isPostponed({ number }: ValueFile): boolean {
    const { clock, state } = this.#context;
    const { retryAt = 0, key } = this.#postponed.get(number) ?? {};
    if (clock.now() < retryAt && (!key || state().find(key)?.file === number)) return true;
    this.#postponed.delete(number);
    return false;
  }
}

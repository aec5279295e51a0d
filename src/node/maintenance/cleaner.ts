/** Frees the space of dead values, by moving the live ones out of files that are mostly dead. */

import { checkFile, cleanFile, type KvState } from "../../kv/mod.ts";
import type { ValueFile } from "../../values/mod.ts";
import type { NodeContext } from "../core/context.ts";
import type { DiskSpace } from "../space/space.ts";
import type { Eraser } from "./eraser.ts";
import type { ReplacedValues } from "./replaced_values.ts";

type Context = NodeContext & {
  readonly space: DiskSpace;
  readonly eraser: Eraser;
  readonly replacedValues: ReplacedValues;
};

/** A file with an unreadable value is skipped for this long, or until that item changes. */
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
    // The state of a diverged node is about to be replaced, and may lack its values.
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
      // Copies may borrow space from the disk's reserve, which gets it back when the old file is
      // deleted. A file with an unreadable value cannot be deleted, so that is checked first.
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
    const { eraser, replacedValues: { isMakingRoom }, space } = this.#context;
    const bytesMax = space.copyableBytes();
    const isDiskTight = space.isTight || eraser.lacksSpace;
    if (isDiskTight) files.sealIfWasteful();
    const next = files.nextToClean(
      (file, liveBytes) =>
        !this.#isPostponed(file) &&
        (isMakingRoom || (liveBytes <= bytesMax && this.#freesSpace(file))),
      { isDiskTight },
    );
    if (next === undefined) return undefined;
    const { file, liveBytes } = next;
    space.claimForCopies(file, liveBytes);
    return file;
  }

  /**
   * Whether cleaning this file frees anything. On a full disk the copied values stay in memory, and
   * a written file cannot be deleted before the next checkpoint. Cleaning then helps only if a part
   * of the file is still waiting in memory to be written.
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

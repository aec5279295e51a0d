/** Frees the space of dead values, by moving the live ones out of files that are mostly dead. */

import { checkFile, cleanFile, type KvState } from "../../kv/mod.ts";
import type { ValueFile } from "../../values/mod.ts";
import type { NodeContext } from "../core/context.ts";
import type { DiskSpace } from "../space/space.ts";

type Context = NodeContext & {
  readonly space: DiskSpace;
  readonly eraser: { readonly lacksSpace: boolean };
  readonly replacedValues: { readonly isMakingRoom: boolean };
};

/** A file with a value that cannot be read is left alone for this long, or until its key changes. */
const RETRY_MS = 60_000;

export class Cleaner {
  /** The number of files that were cleaned since the start. */
  cleanedFiles = 0;
  isRunning = false;
  readonly #context: Context;
  readonly #postponed = new Map<number, { retryAt: number; key: Uint8Array | undefined }>();
  /** The bytes of the disk's reserve that the copies of each cleaned file take. */
  readonly #borrowed = new Map<number, number>();

  constructor(context: Context) {
    this.#context = context;
  }

  /** Whether cleaned files must be deleted before the reserve of the disk is whole again. */
  get hasBorrowed(): boolean {
    return this.#borrowed.size > 0;
  }

  tick(): void {
    // The state of a diverged node is about to be replaced, and may lack its values.
    if (this.isRunning || this.#context.isDiverged()) return;
    const state = this.#context.state();
    const file = this.#next(state);
    if (file === undefined) return;
    this.isRunning = true;
    void this.#clean(state, file).then(() => this.isRunning = false);
  }

  async #clean(state: KvState, first: number): Promise<void> {
    const { clock, isStopped } = this.#context;
    const pause = async () => {
      await clock.yield();
      await state.values.room();
      return !isStopped() && !state.isClosed;
    };
    for (let file: number | undefined = first; file !== undefined;) {
      // A lost value would keep the file, and the copies would never give the reserve back.
      const damage = this.#borrowed.has(file) ? await checkFile(state, file, pause) : null;
      const unreadable = damage ?? await cleanFile(state, file, pause);
      if (unreadable === undefined) return;
      if (unreadable === null) this.cleanedFiles++;
      else {
        const key = unreadable.wanted.key?.slice();
        this.#postponed.set(file, { retryAt: clock.now() + RETRY_MS, key });
        this.#borrowed.delete(file);
      }
      if (isStopped()) return;
      this.#context.space.measure();
      file = this.#next(state);
    }
  }

  #next({ files, values }: KvState): number | undefined {
    const { eraser, replacedValues: { isMakingRoom }, space } = this.#context;
    const { cleanableBytes, unpromisedBytes } = space;
    // The reserve has room for copies of one file. They are paid back when their files are deleted.
    const present = new Set(this.#borrowed.size > 0 ? values.numbers : []);
    for (const file of this.#borrowed.keys()) if (!present.has(file)) this.#borrowed.delete(file);
    const owedBytes = this.#borrowed.values().reduce((sum, bytes) => sum + bytes, 0);
    const lendableBytes = owedBytes === 0 ? Infinity : files.fileBytes - owedBytes;
    const bytesMax = Math.max(unpromisedBytes, Math.min(cleanableBytes, lendableBytes));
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
    if (liveBytes > unpromisedBytes) this.#borrowed.set(file, liveBytes);
    space.claim(values.sizeBytes([file]));
    return file;
  }

  /**
   * On a full disk, moved values stay in memory. That only helps for a file which is itself in
   * memory, because one on the disk stays there until the next checkpoint.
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

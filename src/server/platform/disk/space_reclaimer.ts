/**
 * Frees the space of large removed files in another thread, a little at a time. While a file system
 * frees a gigabyte at once, syncs of other files wait, especially with the mount option `discard`.
 */

const STEP_BYTES = 4 * 1024 * 1024;
/** The pause after a truncation lasts this many times as long as the truncation took. */
const PAUSE_FACTOR = 3;
/** Pauses are limited, so that a slow device frees space faster than it is filled. */
const PAUSE_MS_MAX = 20;
/** With more files queued than this, pauses are skipped, as each file keeps a descriptor open. */
const WAITING_MAX = 4;

export class SpaceReclaimer {
  /** Resolves when all files added so far are freed. */
  freed = Promise.resolve();
  #waiting = 0;

  /** Takes over a file that is open for writing and has been unlinked. */
  add(file: Deno.FsFile): void {
    this.#waiting++;
    this.freed = this.freed.then(() => this.#free(file));
  }

  async #free(file: Deno.FsFile): Promise<void> {
    try {
      const { size, nlink } = file.statSync();
      // A file with another hard link, as in a user's backup, is not truncated.
      for (let left = nlink === 0 ? size : 0; left > 0;) {
        const isCrowded = this.#waiting > WAITING_MAX;
        const startedAt = performance.now();
        await file.truncate(left = isCrowded ? 0 : Math.max(0, left - STEP_BYTES));
        const pauseMs = Math.min(PAUSE_MS_MAX, PAUSE_FACTOR * (performance.now() - startedAt));
        if (!isCrowded) await new Promise((resolve) => setTimeout(resolve, pauseMs));
      }
    } catch {
      // The system frees the space when the file is closed.
    } finally {
      this.#waiting--;
      file.close();
    }
  }
}

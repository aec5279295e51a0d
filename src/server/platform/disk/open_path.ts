/**
 * Tells whether a path still leads to an open file. The write-ahead log checks this after every
 * sync.
 *
 * After a `stat` of a file, Linux updates its timestamp at the next write, which makes the next
 * sync slower (by 60 µs on ext4). So the file itself is checked only if its directory has changed:
 * every deletion and rename updates the directory's timestamp.
 */

import { dirname } from "node:path";

/** The coarsest resolution of directory timestamps. A younger timestamp could hide a change. */
const TIME_STEP_MS = 2_000;
/** The file is checked at least this often, because some file systems keep no directory times. */
const TRUSTED_MS = 1_000;

export class MovedFileDetector {
  readonly #path: string;
  readonly #file: Deno.FsFile;
  /** The directory as it was when the file was last found in it. */
  #seen: { readonly folder: string; readonly at: number } | undefined;

  constructor(path: string, file: Deno.FsFile) {
    this.#path = path;
    this.#file = file;
  }

  leadsToFile(): boolean {
    try {
      const { dev, ino, ctime, mtime } = Deno.statSync(dirname(this.#path));
      const changedAt = (ctime ?? mtime)?.getTime() ?? Infinity;
      const [folder, at] = [`${dev} ${ino} ${changedAt}`, performance.now()];
      if (this.#seen?.folder === folder && at < this.#seen.at + TRUSTED_MS) return true;
      const [named, open] = [Deno.statSync(this.#path), this.#file.statSync()];
      const isSame = named.dev === open.dev && named.ino === open.ino;
      this.#seen = isSame && Date.now() > changedAt + TIME_STEP_MS ? { folder, at } : undefined;
      return isSame;
    } catch (error) {
      // Only these two errors show that the file is gone.
      return !(error instanceof Deno.errors.NotFound || error instanceof Deno.errors.NotADirectory);
    }
  }
}

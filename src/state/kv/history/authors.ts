/** Estimates whose changes have filled the history lately, so that a warning can name the caller. */

import type { ChangeBlock } from "./change_block.ts";
import { splitAuthor } from "./jobs.ts";

/** When there are more authors, the half with the fewest bytes is forgotten. */
const AUTHORS_MAX = 256;

export class AuthorShares {
  readonly #counts = new Map<string, { bytes: number }>();
  #totalBytes = 0;

  /** The author with the most bytes, and its share of all. Undefined if no change had an author. */
  get largest(): { readonly name: string; readonly share: number } | undefined {
    const [first] = this.#ranked();
    return first && { name: first[0], share: Math.min(1, first[1].bytes / this.#totalBytes) };
  }

  add(signed: string | undefined, bytes: number): void {
    const author = splitAuthor(signed).name;
    this.#totalBytes += bytes;
    if (author === undefined) return;
    const count = this.#counts.get(author);
    if (count !== undefined) count.bytes += bytes;
    else if (this.#counts.set(author, { bytes }).size > AUTHORS_MAX) {
      for (const [name] of this.#ranked().slice(AUTHORS_MAX / 2)) this.#counts.delete(name);
    }
  }

  /** Counts loaded or fetched changes. Otherwise the next writer would get all the blame. */
  addBlock(block: ChangeBlock): void {
    for (let at = 0; at < block.length; at++) {
      const { author, previous } = block.change(at);
      this.add(author, block.sizeBytes / block.length + (previous?.length ?? 0));
    }
  }

  /** Scales the counts down to about `bytesMax` in all, so that old changes fade. */
  fade(bytesMax: number): void {
    if (this.#totalBytes <= 2 * bytesMax) return;
    for (const count of this.#counts.values()) count.bytes *= bytesMax / this.#totalBytes;
    this.#totalBytes = bytesMax;
  }

  #ranked(): [string, { bytes: number }][] {
    return [...this.#counts].sort(([, a], [, b]) => b.bytes - a.bytes);
  }
}

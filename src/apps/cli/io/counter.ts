/** Shows the progress of a long command in one line on standard error, if that is a terminal. */

import { bytesText } from "../../../base/mod.ts";
import type { Context } from "../context.ts";
import { itemCountText, type Progress } from "../../common/mod.ts";

const INTERVAL_MS = 100;
const CLEAR_LINE = "\r\x1b[K";

export class ProgressCounter implements Progress {
  items = 0;
  bytes = 0;
  /** The total number of items, if it is known. */
  itemsTotal: number | undefined;
  files: Progress["files"];
  readonly #context: Context;
  readonly #verb: string;
  /** The total number of bytes, if it is known. */
  readonly #bytesTotal: number | undefined;
  #shownAtMs = -Infinity;
  #shown = false;

  constructor(
    context: Context,
    { verb, bytesTotal }: { readonly verb: string; readonly bytesTotal?: number | undefined },
  ) {
    this.#context = context;
    this.#verb = verb;
    this.#bytesTotal = bytesTotal;
  }

  /** Counts an item. `bytes` is for callers that do not use {@link count}. */
  add(bytes = 0): void {
    this.items++;
    this.addBytes(bytes);
  }

  /** Sets the number of items that are done, and shows it. */
  reach(items: number): void {
    this.items = items;
    this.addBytes(0);
  }

  addBytes(bytes: number): void {
    this.bytes += bytes;
    const { stderr, ports: { clock } } = this.#context;
    if (!stderr.isTerminal || clock.now() < this.#shownAtMs + INTERVAL_MS) return;
    this.#shownAtMs = clock.now();
    this.#shown = true;
    stderr.write(`${CLEAR_LINE}${this.#text()}`);
  }

  /** Passes the chunks on and counts their bytes. */
  async *count(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void, void> {
    for await (const chunk of chunks) {
      this.bytes += chunk.length;
      yield chunk;
    }
  }

  clear(): void {
    if (this.#shown) this.#context.stderr.write(CLEAR_LINE);
    this.#shown = false;
  }

  #text(): string {
    const { items, bytes, files } = this;
    const of = this.itemsTotal === undefined ? "" : ` of ${this.itemsTotal}`;
    const amounts = [
      files && `${files.count} of ${files.total} files`,
      items > 0 && `${itemCountText(items)}${of}`,
      (bytes > 0 || items === 0) && bytesText(bytes),
    ];
    const count = `${this.#verb} ${amounts.filter(Boolean).join(", ")}`;
    if (this.#bytesTotal === undefined) return count;
    const percent = Math.floor(100 * Math.min(1, bytes / Math.max(1, this.#bytesTotal)));
    return `${count} of ${bytesText(this.#bytesTotal)} (${percent} %)`;
  }
}

/**
 * Sorts changes by key, and combines those of each key into its net change. Every write passes through
 * here, so it is a radix sort in typed arrays, which creates no string for a key.
 */

import { ByteWriter } from "../../../../base/mod.ts";
import type { ChangeBlock } from "../change_block.ts";
import { commonJob } from "../jobs.ts";
import type { Steps } from "../steps.ts";
import type { TreeWriter } from "./pages.ts";

type Writer = Pick<TreeWriter, "add">;
/** Called with the part of the order that has all changes of one key. */
type KeyVisitor = (from: number, to: number) => void;

/** A digit is a byte plus one, or 0 after the end of a key. */
const DIGITS = 257;
/** The work pauses after looking at so many digits. Writing a net change counts as `WRITE_DIGITS`. */
const STEP_DIGITS = 32_768;
const WRITE_DIGITS = 32;

export class ChangeSorter {
  readonly #keys = new ByteWriter();
  /** For each added change: its block, its number there, and where its key begins in `#keys`. */
  #blocks: ChangeBlock[] = [];
  #numbers: number[] = [];
  #starts = [0];
  /** The positions in those arrays. A part of it is copied to `#spare` while it is divided. */
  #order = new Uint32Array();
  #spare = new Uint32Array();
  #digits = new Uint16Array();
  readonly #counts = new Uint32Array(DIGITS);
  /** The lowest and the highest digit of the part that is being divided. */
  readonly #span = { lowest: 0, highest: 0 };
  /** A stack of parts of `#order`: start, end, and how many bytes their keys have in common. */
  readonly #parts: number[] = [];

  get isEmpty(): boolean {
    return this.#numbers.length === 0;
  }

  /** Adds some changes of a block. The older changes of a key must be added first. */
  add(block: ChangeBlock, from: number, to: number): void {
    for (let at = from; at < to; at++) {
      block.copyKey(at, this.#keys);
      this.#blocks.push(block);
      this.#numbers.push(at);
      this.#starts.push(this.#keys.length);
    }
  }

  /** Writes the net changes in the order of their keys, and leaves the sorter empty. */
  drainTo(writer: Writer): Steps<void> {
    return this.#drain((from, to) => this.#writeNet(writer, from, to));
  }

  /** Passes on the last change of each key in the order of the keys, and leaves the sorter empty. */
  drainLast(visit: (block: ChangeBlock, at: number) => void): Steps<void> {
    return this.#drain((_, to) => {
      const last = this.#order[to - 1] as number;
      visit(this.#blocks[last] as ChangeBlock, this.#numbers[last] as number);
    });
  }

  *#drain(visit: KeyVisitor): Steps<void> {
    const { length } = this.#numbers;
    if (this.#order.length < length) {
      [this.#order, this.#spare] = [new Uint32Array(length), new Uint32Array(length)];
      this.#digits = new Uint16Array(length);
    }
    for (let at = 0; at < length; at++) this.#order[at] = at;
    if (length > 0) this.#parts.push(0, length, 0);
    while (this.#parts.length > 0) yield this.#step(visit);
    [this.#blocks, this.#numbers, this.#starts] = [[], [], [0]];
    this.#keys.reset();
  }

  /** Returns how many keys it has visited. */
  #step(visit: KeyVisitor): number {
    const [parts, keys, starts] = [this.#parts, this.#keys.view(), this.#starts];
    let [written, digits] = [0, 0];
    while (parts.length > 0 && digits + WRITE_DIGITS * written < STEP_DIGITS) {
      const depth = parts.pop() as number;
      const to = parts.pop() as number;
      const from = parts.pop() as number;
      const first = this.#order[from] as number;
      const haveEnded = (starts[first] as number) + depth > (starts[first + 1] as number);
      if (to - from === 1 || haveEnded) {
        visit(from, to);
        written++;
      } else this.#divide(keys, { from, to, depth });
      digits += to - from;
    }
    return written;
  }

  /**
   * Divides a part by the digit at `depth`. Changes with the same digit keep their order. Each long
   * loop ends a method of its own, because V8 compiles it before any code after it has ever run, and
   * would then fall back to the interpreter at each call.
   */
  #divide(
    keys: Uint8Array,
    { from, to, depth }: { from: number; to: number; depth: number },
  ): void {
    this.#findDigits(keys, { from, to, depth });
    const { lowest, highest } = this.#span;
    if (lowest === highest) return void this.#parts.push(from, to, depth + 1);
    const counts = this.#counts;
    for (let digit = lowest; digit <= highest; digit++) counts[digit] = 0;
    this.#countDigits(from, to);
    // Each count becomes the start of its part. The lowest digit ends up on top of the stack.
    for (let digit = highest, end = to; digit >= lowest; digit--) {
      const start = counts[digit] = end - (counts[digit] as number);
      if (start < end) this.#parts.push(start, end, depth + 1);
      end = start;
    }
    this.#place(from, to);
  }

  /** Fills `#digits`, `#spare` and `#span` for a part. */
  #findDigits(
    keys: Uint8Array,
    { from, to, depth }: { from: number; to: number; depth: number },
  ): void {
    const order = this.#order;
    const spare = this.#spare;
    const digits = this.#digits;
    const starts = this.#starts;
    const span = this.#span;
    span.lowest = DIGITS;
    span.highest = -1;
    for (let at = from; at < to; at++) {
      const one = spare[at] = order[at] as number;
      const offset = (starts[one] as number) + depth;
      const digit = offset < (starts[one + 1] as number) ? (keys[offset] as number) + 1 : 0;
      digits[at] = digit;
      if (digit < span.lowest) span.lowest = digit;
      if (digit > span.highest) span.highest = digit;
    }
  }

  #countDigits(from: number, to: number): void {
    const digits = this.#digits;
    const counts = this.#counts;
    for (let at = from; at < to; at++) (counts[digits[at] as number] as number)++;
  }

  #place(from: number, to: number): void {
    const order = this.#order;
    const spare = this.#spare;
    const digits = this.#digits;
    const counts = this.#counts;
    for (let at = from; at < to; at++) {
      order[(counts[digits[at] as number] as number)++] = spare[at] as number;
    }
  }

  /** All changes in this part of `#order` have the same key. */
  #writeNet(writer: Writer, from: number, to: number): void {
    const effect = { exists: false, job: 0 };
    for (let at = from; at < to; at++) {
      const one = this.#order[at] as number;
      const block = this.#blocks[one] as ChangeBlock;
      const job = block.job(this.#numbers[one] as number);
      effect.exists = block.existsAfter(this.#numbers[one] as number);
      effect.job = at === from ? job : commonJob(effect.job, job);
    }
    const first = this.#order[from] as number;
    writer.add(this.#blocks[first] as ChangeBlock, this.#numbers[first] as number, effect);
  }
}

/**
 * Writes log lines to an output that may be slow, full or closed. `add` never waits and never
 * fails. A thread of the runtime writes the lines. If the waiting lines exceed
 * `limits.logLengthMax`, new ones are dropped and counted.
 */

import { limits } from "../../../base/mod.ts";

export type LineStream = {
  /** Must not block the event loop, even if the output is slow. */
  write(bytes: Uint8Array): Promise<number>;
  writeSync(bytes: Uint8Array): number;
};

export type NonBlockingLogWriterOptions = {
  readonly stream: LineStream;
  /** Formats the line that reports dropped lines. */
  readonly describeDropped: (count: number) => string;
};

/** Time between attempts if the output refuses a write. It may be writable again later. */
const RETRY_MS = 500;
/** The longest text that is written at once. */
const PART_LENGTH_MAX = 64 * 1024;
/** A write that takes longer counts as stuck. */
const STUCK_MS = 100;

const encoder = new TextEncoder();

export class NonBlockingLogWriter {
  readonly #options: NonBlockingLogWriterOptions;
  /** Complete lines that wait to be written. */
  #waiting: string[] = [];
  /** The total length of the waiting lines. */
  #length = 0;
  /** The bytes that are being written. They may start in the middle of a line. */
  #leaving: Uint8Array = new Uint8Array();
  #dropped = 0;
  #running: Promise<void> | null = null;
  /** When the running write began, or null if none is running. */
  #writingSince: number | null = null;
  #refused = false;

  constructor(options: NonBlockingLogWriterOptions) {
    this.#options = options;
  }

  add(line: string): void {
    if (this.#length + line.length > limits.logLengthMax) this.#dropped++;
    else {
      this.#tellDropped();
      this.#push(line);
    }
    this.#running ??= this.#run();
  }

  /** Resolves when everything is written, or the output refuses it, or `timeoutMs` have passed. */
  async flush(timeoutMs: number): Promise<void> {
    const giveUpAt = performance.now() + timeoutMs;
    while (this.#running !== null && !this.#refused && performance.now() < giveUpAt) {
      await new Promise((resolve) => setTimeout(resolve, 2));
    }
  }

  /**
   * Writes the remaining lines synchronously, just before the process exits. Writes nothing if the
   * output is stuck or refuses. A write that is still running counts as complete.
   */
  flushNow(): void {
    if (this.#running === null || this.#refused) return;
    if (this.#writingSince !== null) {
      if (performance.now() - this.#writingSince > STUCK_MS) return;
      sleepSync(STUCK_MS);
      this.#leaving = new Uint8Array();
    }
    try {
      while (this.#fill()) {
        this.#leaving = this.#leaving.subarray(this.#options.stream.writeSync(this.#leaving));
      }
    } catch {
      // The log itself has failed, so there is nowhere to report the error.
    }
  }

  /** Writes lines until none is left. The first write starts synchronously, within `add`. */
  async #run(): Promise<void> {
    while (this.#fill()) {
      try {
        this.#writingSince = performance.now();
        const taken = await this.#options.stream.write(this.#leaving);
        this.#leaving = this.#leaving.subarray(taken);
        this.#refused = false;
      } catch {
        this.#refused = true;
      }
      this.#writingSince = null;
      if (this.#refused) await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
    }
    this.#running = null;
  }

  /** Prepares the next write. Returns false if there is nothing to write. */
  #fill(): boolean {
    if (this.#leaving.length > 0) return true;
    if (this.#waiting.length === 0) this.#tellDropped();
    let part = "";
    let count = 0;
    while (count < this.#waiting.length && part.length < PART_LENGTH_MAX) {
      part += this.#waiting[count++];
    }
    this.#waiting.splice(0, count);
    this.#length -= part.length;
    this.#leaving = encoder.encode(part);
    return count > 0;
  }

  #tellDropped(): void {
    if (this.#dropped === 0) return;
    const count = this.#dropped;
    this.#dropped = 0;
    this.#push(this.#options.describeDropped(count));
  }

  #push(line: string): void {
    this.#waiting.push(line);
    this.#length += line.length;
  }
}

/** Blocks the whole process. */
export function sleepSync(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

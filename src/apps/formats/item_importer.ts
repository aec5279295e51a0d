/** Stores a stream of items, several at a time. */

import { bytesText, CommandError, limits } from "../../base/mod.ts";
import { KevaError } from "../../client/mod.ts";
import { describeError, itemCountText, type Progress } from "../common/mod.ts";
import type { ImportItemParser } from "./foreign_items.ts";
import type { ExportedItem } from "./item_line.ts";
import type { JsonValueWithLineNumber } from "./json_values.ts";

/** An item with its position in the file: `place` for messages, `number` for ordering. */
type Placed = { readonly item: ExportedItem; readonly place: string; readonly number: number };

type ImporterOptions = {
  /** Stores an item, or returns false if it leaves it out. `place` is its position in the file. */
  readonly put: (item: ExportedItem, place: string) => Promise<boolean>;
  readonly counter: Progress;
  readonly parallel: number;
  /** `put` only collects the items. */
  readonly dryRun?: true | undefined;
  readonly reader: ImportItemParser;
};

/** No write starts while this much is under way. More would only wait at the node, and time out. */
const RUNNING_BYTES_MAX = 2 ** 20;

export class ItemImporter {
  /** The number of items that were written. */
  stored = 0;
  /** The number of items that were left out, because their lease has ended. */
  leaseEnded = 0;
  /** The number of writes that returned an error, but may have taken effect. */
  doubtful = 0;
  readonly #options: ImporterOptions;
  readonly #writes = new Set<Promise<void>>();
  /** The pending write of each key, so that items with the same key are stored in file order. */
  readonly #keys = new Map<string, Promise<void>>();
  /** Items that a quota has refused. A write that ran at the same time may make room for them. */
  readonly #crowdedOut: Placed[] = [];
  #started = 0;
  #runningBytes = 0;
  #onWriteEnd = (): void => {};
  #failure: { readonly number: number; readonly message: string } | null = null;

  constructor(options: ImporterOptions) {
    this.#options = options;
  }

  /** Whether the input had an item. */
  get hasBegun(): boolean {
    return this.#started > 0;
  }

  /** After `signal`, it starts no write, and throws when the running ones have ended. */
  async run(values: AsyncIterable<JsonValueWithLineNumber>, signal: AbortSignal): Promise<void> {
    try {
      for await (const { line, value } of values) {
        const items = this.#options.reader.read(value);
        if (!items.ok) this.#failed(this.#started, `line ${line}: ${items.error}`);
        else await this.#startAll(line, items.value, signal);
        if (this.#options.dryRun && this.#options.counter.bytes > limits.configurationBytesMax) {
          throw new CommandError(
            `--dry-run takes at most ${bytesText(limits.configurationBytesMax)}`,
          );
        }
        if (this.#failure !== null) break;
      }
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      this.#failed(this.#started, error.message);
    } finally {
      await this.#settle(signal);
      this.#options.counter.clear();
    }
    if (this.#failure !== null) throw this.#explained(this.#failure.message);
  }

  async #startAll(
    line: number,
    items: readonly ExportedItem[],
    signal: AbortSignal,
  ): Promise<void> {
    for (const [at, item] of items.entries()) {
      signal.throwIfAborted();
      const place = items.length === 1 ? `line ${line}` : `line ${line}, item ${at + 1}`;
      await this.#start({ item, place, number: this.#started++ }, signal);
      if (this.#failure !== null) return;
    }
  }

  /** Starts to store an item. Resolves when another write may start. */
  async #start(placed: Placed, signal: AbortSignal): Promise<void> {
    const key = placed.item.key.toBase64();
    await this.#keys.get(key);
    if (this.#crowdedOut.length > 0) await this.#settle(signal);
    if (this.#failure !== null) return;
    const bytes = placed.item.value.length;
    const writing: Promise<void> = this.#store(placed).finally(() => {
      this.#writes.delete(writing);
      if (this.#keys.get(key) === writing) this.#keys.delete(key);
      this.#runningBytes -= bytes;
      this.#onWriteEnd();
    });
    this.#writes.add(writing);
    this.#keys.set(key, writing);
    this.#runningBytes += bytes;
    while (this.#writes.size >= this.#options.parallel || this.#runningBytes >= RUNNING_BYTES_MAX) {
      await new Promise<void>((resolve) => this.#onWriteEnd = resolve);
    }
  }

  /** Waits for all writes. What a quota has refused then gets its turn, as if all had run in order. */
  async #settle(signal: AbortSignal): Promise<void> {
    await Promise.all(this.#writes);
    for (const placed of this.#crowdedOut.splice(0).sort((a, b) => a.number - b.number)) {
      signal.throwIfAborted();
      await this.#store(placed, { isAlone: true });
    }
  }

  async #store(placed: Placed, { isAlone = false } = {}): Promise<void> {
    const { item, place, number } = placed;
    try {
      if (await this.#options.put(item, place)) this.stored++;
      this.#options.counter.add();
    } catch (error) {
      if (!(error instanceof KevaError)) throw error;
      if (error.code === "leaseMissing") return void this.leaseEnded++;
      if (error.code === "quotaExceeded" && !isAlone) return void this.#crowdedOut.push(placed);
      if (error.effect === "unknown") this.doubtful++;
      this.#failed(number, `${place}: ${describeError(error, false).text}`);
    }
  }

  /** Keeps the failure that comes first in the file. */
  #failed(number: number, message: string): void {
    if (this.#failure === null || number < this.#failure.number) {
      this.#failure = { number, message };
    }
  }

  #explained(message: string): CommandError {
    const stored = `${message}\nstored ${itemCountText(this.stored)}`;
    const again = "run it again, which stores these items again";
    if (this.doubtful > 0) {
      return new CommandError(`${stored}, and maybe ${this.doubtful} more; ${again}`);
    }
    if (this.stored === 0 || this.#options.dryRun) {
      return new CommandError(`${message}\nnothing was stored`);
    }
    return new CommandError(`${stored}; correct the error and ${again}`);
  }
}

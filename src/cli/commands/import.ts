/** `keva import`: stores items from lines of JSON. */

import { Option } from "@commander-js/extra-typings";
import { limits } from "../../base/mod.ts";
import { type KevaClient, KevaError } from "../../client/mod.ts";
import type { Context } from "../context.ts";
import { CommandError, describeError, usageError } from "../error.ts";
import { connect } from "../connect/connect.ts";
import { itemCountText, ProgressCounter } from "../io/counter.ts";
import { ImportItemParser, ITEM_ENCODINGS } from "../io/foreign_items.ts";
import { openInput } from "../io/input.ts";
import { type ExportedItem, ITEM_LINE_BYTES_MAX } from "../io/item_line.ts";
import { type JsonValueWithLineNumber, readJsonValues } from "../io/json_values.ts";
import { readLines } from "../io/lines.ts";
import { warn } from "../io/messages.ts";
import { clientCommand, timeoutOption, wholeNumberParser } from "../io/options.ts";

const EPILOGUE = `
Each item is an object with key or key64, value or value64 (base64), contentType and expiresMs, as
"keva export" writes it: one per line, or several in a list. The output of "keva list --values
--json", "etcdctl get --prefix '' -w json" and "consul kv export" is accepted too.

Existing items are overwritten. Items that have expired since the export are removed at once. If
an item fails, the import stops, and the message says which item it was and how many were stored.
It is safe to run the import again.

Examples:
  keva import all.jsonl
  keva export --endpoints old:3801 | keva import --endpoints new:3801`;

const PARALLEL = 32;
/** The limit of `--parallel`: half of the TLS handshakes that a node allows per address. */
const PARALLEL_MAX = limits.halfOpenClientsPerAddressMax / 2;

export function importCommand(context: Context) {
  return clientCommand("import")
    .summary("store items from lines of JSON")
    .description("Stores items from JSON, in a file or from standard input.")
    .argument("[file]", "the file to read (default: standard input)")
    .option("-f, --file <path>", "the same as FILE")
    .option(
      "--parallel <count>",
      `the number of simultaneous writes, at most ${PARALLEL_MAX}`,
      parallelFrom,
      PARALLEL,
    )
    .addOption(
      new Option("--encoding <name>", "the encoding of key and value, if the file does not show it")
        .choices(ITEM_ENCODINGS),
    )
    .addOption(timeoutOption())
    .addHelpText("after", EPILOGUE)
    .action(async (argument, options) => {
      if (argument !== undefined && options.file !== undefined) {
        throw usageError("give the file as an argument or by --file, not both");
      }
      const file = argument ?? options.file;
      const missing = "there are no items; name a file, or send them through a pipe";
      const { chunks, sizeBytes } = openInput(context, { file, missing });
      const counter = new ProgressCounter(context, { verb: "stored", bytesTotal: sizeBytes });
      const lines = readLines(counter.count(chunks), ITEM_LINE_BYTES_MAX);
      const client = await connect(context, options);
      const reader = new ImportItemParser(options.encoding, (warning) => {
        counter.clear();
        warn(context, warning);
      });
      const importer = new Importer({ client, parallel: options.parallel, counter, reader });
      await importer.run(readJsonValues(lines, ITEM_LINE_BYTES_MAX));
      context.stdout.write(`stored ${itemCountText(counter.items)}\n`);
    });
}

function parallelFrom(text: string): number {
  const count = wholeNumberParser("It must be a whole number.")(text);
  return Math.min(Math.max(count, 1), PARALLEL_MAX);
}

/** An item with its position in the file: `place` for messages, `number` for ordering. */
type Placed = { readonly item: ExportedItem; readonly place: string; readonly number: number };

type ImporterOptions = {
  readonly client: KevaClient;
  readonly counter: ProgressCounter;
  readonly parallel: number;
  readonly reader: ImportItemParser;
};

class Importer {
  readonly #options: ImporterOptions;
  readonly #writes = new Set<Promise<void>>();
  /** The pending write of each key, so that items with the same key are stored in file order. */
  readonly #keys = new Map<string, Promise<void>>();
  #started = 0;
  /** The number of writes that returned an error, but may have taken effect. */
  #doubtful = 0;
  #failure: { readonly number: number; readonly message: string } | null = null;

  constructor(options: ImporterOptions) {
    this.#options = options;
  }

  async run(values: AsyncIterable<JsonValueWithLineNumber>): Promise<void> {
    try {
      for await (const { line, value } of values) {
        const items = this.#options.reader.read(value);
        if (!items.ok) this.#failed(this.#started, `line ${line}: ${items.error}`);
        else await this.#startAll(line, items.value);
        if (this.#failure !== null) break;
      }
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      this.#failed(this.#started, error.message);
    } finally {
      await Promise.all(this.#writes);
      this.#options.counter.clear();
    }
    if (this.#failure !== null) throw this.#explained(this.#failure.message);
  }

  async #startAll(line: number, items: readonly ExportedItem[]): Promise<void> {
    for (const [at, item] of items.entries()) {
      const place = items.length === 1 ? `line ${line}` : `line ${line}, item ${at + 1}`;
      await this.#start({ item, place, number: this.#started++ });
      if (this.#failure !== null) return;
    }
  }

  /** Starts to store an item. Resolves when another write may start. */
  async #start(placed: Placed): Promise<void> {
    const key = placed.item.key.toBase64();
    await this.#keys.get(key);
    const writing: Promise<void> = this.#store(placed).finally(() => {
      this.#writes.delete(writing);
      if (this.#keys.get(key) === writing) this.#keys.delete(key);
    });
    this.#writes.add(writing);
    this.#keys.set(key, writing);
    if (this.#writes.size < this.#options.parallel) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    for (const write of this.#writes) void write.then(resolve);
    await promise;
  }

  async #store({ item, place, number }: Placed): Promise<void> {
    const { key, value, ...about } = item;
    try {
      await this.#options.client.put(key, value, about);
      this.#options.counter.add();
    } catch (error) {
      if (!(error instanceof KevaError)) throw error;
      if (error.effect === "unknown") this.#doubtful++;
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
    const { items } = this.#options.counter;
    const stored = `${message}\nstored ${itemCountText(items)}`;
    const again = "run it again, which stores these items again";
    if (this.#doubtful > 0) {
      return new CommandError(`${stored}, and maybe ${this.#doubtful} more; ${again}`);
    }
    if (items === 0) return new CommandError(`${message}\nnothing was stored`);
    return new CommandError(`${stored} before that; correct the error and ${again}`);
  }
}

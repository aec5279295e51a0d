/** `keva export`: writes items as lines of JSON. */

import { DiskError, type DiskFile, printableText, shellPath, utf8 } from "../../base/mod.ts";
import { type Consistency, type KevaClient, KevaError } from "../../client/mod.ts";
import type { Context } from "../context.ts";
import { CommandError, usageError } from "../error.ts";
import { connect } from "../connect/connect.ts";
import { itemCountText, ProgressCounter } from "../io/counter.ts";
import { formatItem } from "../io/item_line.ts";
import { keyBase64Option, keyHexOption, parsePrefix, prefixArgument } from "../io/key_argument.ts";
import { warn } from "../io/messages.ts";
import { clientCommand, timeoutOption } from "../io/options.ts";
import { BufferedOutput } from "../io/buffered_output.ts";
import { isStandardOutput } from "../io/given_path.ts";

const EPILOGUE = `
Each line is an object with key, value, contentType and, if the item expires, expiresMs. Binary
keys and values are in base64 as key64 and value64. All items are from the same moment. Items that
the caller may not read and watch are left out. The file appears only when it is complete.
An item with a lease gets the time at which the lease would expire.

With --stale, one node writes the items that it has, so it works without a majority of the nodes.
The latest writes may be missing; "keva status" shows which node has applied the most.

Examples:
  keva export > all.jsonl
  keva export users/ --file users.jsonl
  keva export --stale --endpoints host1:380 --file rest.jsonl`;

export function exportCommand(context: Context) {
  return clientCommand("export")
    .summary("write items as lines of JSON")
    .description("Writes all items whose keys begin with PREFIX as lines of JSON, in key order.")
    .addArgument(prefixArgument())
    .option("-f, --file <path>", "write to this file instead of standard output")
    .option("--stale", "read from one node only, which may lag behind")
    .addOption(keyBase64Option("PREFIX"))
    .addOption(keyHexOption("PREFIX"))
    .addOption(timeoutOption())
    .addHelpText("after", EPILOGUE)
    .action(async (text, options) => {
      const prefix = parsePrefix(text, options);
      const { file } = options;
      const sink = isStandardOutput(file) ? new StandardOutput(context) : openFile(context, file);
      const counter = new ProgressCounter(context, { verb: "exported" });
      try {
        const consistency = options.stale === true ? "stale" : "linearizable";
        const job = { context, prefix, consistency, sink, counter } as const;
        const client = await connect(context, options);
        const revision = await writeAll(client, job);
        await sink.finish();
        counter.clear();
        if (counter.items === 0 && file === undefined && FILE_NAME.test(text)) {
          warn(context, noSuchPrefix(text));
        }
        context.stderr.write(
          `exported ${itemCountText(counter.items)} as of revision ${revision}\n`,
        );
      } catch (error) {
        counter.clear();
        sink.abandon();
        throw error instanceof DiskError ? cannotWrite(file, error) : error;
      }
    });
}

/** Matches a prefix that was probably meant as a file name, as in `keva export all.jsonl`. */
const FILE_NAME =
  /^(?:~|\.{1,2})\/|\.(?:jsonl?|ndjson|txt|csv|log|out|data|dump|bak|backup|gz|zst|zip)$/i;

function noSuchPrefix(text: string): string {
  return `no key begins with ${printableText(text)}; to write all items to a file of that name, ` +
    `run keva export --file ${shellPath(text)}`;
}

interface Sink {
  write(text: string): Promise<void> | void;
  /** Discards what was written. Returns false if that is impossible. */
  restart(): boolean;
  finish(): Promise<void>;
  abandon(): void;
}

type Job = {
  readonly context: Context;
  readonly prefix: Uint8Array;
  readonly consistency: Consistency;
  readonly sink: Sink;
  readonly counter: ProgressCounter;
};

type LeaseEnd = (id: string) => Promise<{ readonly expiresMs?: number }>;

/**
 * Returns a lookup of when each lease expires. Leases are not exported, so their items get that
 * expiry time instead. Otherwise an imported lock key would hold its lock forever.
 */
function leaseEnds(context: Context, keva: KevaClient): LeaseEnd {
  let known: Promise<ReadonlyMap<string, number> | null> | undefined;
  const read = async () => {
    try {
      return new Map((await keva.leases()).map(({ id, expiresMs }) => [id, expiresMs]));
    } catch (error) {
      if (!(error instanceof KevaError)) throw error;
      warn(context, `items with a lease are written as permanent: ${error.message}`);
      return null;
    }
  };
  return async (id) => {
    const ends = await (known ??= read());
    return ends === null ? {} : { expiresMs: ends.get(id) ?? context.ports.clock.wallTime() };
  };
}

/**
 * Writes all items and returns their revision. It reads the initial items of a watch, because they
 * are a consistent snapshot, unlike the pages of a list.
 */
async function writeAll(keva: KevaClient, job: Job): Promise<number> {
  const { prefix, consistency, sink, counter } = job;
  let leaseEnd = leaseEnds(job.context, keva);
  for await (const event of keva.watch({ prefix, initial: true, consistency })) {
    if (event.kind === "synced") return event.revision;
    if (event.kind === "put") {
      const item = event.lease ? { ...event, ...await leaseEnd(event.lease) } : event;
      const line = formatItem(item, counter.items === 0);
      await sink.write(line);
      counter.add(line.length);
    } else if (event.kind === "reset") {
      if (!sink.restart()) throw new CommandError("the connection broke; run it again");
      leaseEnd = leaseEnds(job.context, keva); // the new state may have newer leases
      counter.items = counter.bytes = 0;
    }
  }
  throw new CommandError("the watch ended before all items were sent; run it again");
}

class StandardOutput implements Sink {
  readonly #output: BufferedOutput;
  #isUsed = false;

  constructor({ ports, stdout }: Context) {
    this.#output = new BufferedOutput({ clock: ports.clock, send: (text) => stdout.send(text) });
  }

  write(text: string): Promise<void> {
    this.#isUsed = true;
    return this.#output.write(text);
  }

  restart(): boolean {
    return !this.#isUsed;
  }

  finish(): Promise<void> {
    return this.#output.finish();
  }

  abandon(): void {}
}

/** Writes to a temporary file, which gets its final name when it is complete. */
class FileSink implements Sink {
  readonly #context: Context;
  readonly #path: string;
  readonly #file: DiskFile;
  #offset = 0;
  #isOpen = true;

  constructor(context: Context, path: string) {
    const { disk } = context.ports;
    this.#context = context;
    this.#path = path;
    disk.remove(this.#unfinished);
    this.#file = disk.open(this.#unfinished, "create");
  }

  get #unfinished(): string {
    return `${this.#path}.new`;
  }

  write(text: string): void {
    const bytes = utf8(text);
    this.#file.writeAt(this.#offset, bytes);
    this.#offset += bytes.length;
  }

  restart(): boolean {
    this.#file.truncate(0);
    this.#offset = 0;
    return true;
  }

  async finish(): Promise<void> {
    await this.#file.sync();
    this.#close();
    this.#context.ports.disk.rename(this.#unfinished, this.#path);
  }

  abandon(): void {
    this.#close();
    this.#context.ports.disk.remove(this.#unfinished);
  }

  #close(): void {
    if (this.#isOpen) this.#file.close();
    this.#isOpen = false;
  }
}

/** Matches devices and pipes, which `--file` refuses: renaming a file would replace them. */
const DEVICE = /^\/(dev|proc)\//;

function openFile(context: Context, path: string): Sink {
  if (DEVICE.test(path)) {
    const name = printableText(path);
    throw usageError(
      `--file needs a regular file, and ${name} is not one; use keva export > ${shellPath(path)}`,
    );
  }
  try {
    return new FileSink(context, path);
  } catch (error) {
    throw error instanceof DiskError ? cannotWrite(path, error) : error;
  }
}

function cannotWrite(path = "standard output", { reason }: DiskError): CommandError {
  return new CommandError(`cannot write ${printableText(path)}: ${reason}`);
}

/** `keva export`: writes items as lines of JSON, or as configuration. */

import { Argument } from "@commander-js/extra-typings";
import { DiskError, printableText, usageError } from "../../../base/mod.ts";
import { asFolder, isLockKey } from "../../../model/mod.ts";
import { type Consistency, type KevaClient, KevaError, type Moment } from "../../../client/mod.ts";
import { isStandardOutput } from "../../../server/host/mod.ts";
import type { Context } from "../context.ts";
import { type ConnectOptions, resolveConnectionSettings } from "../connect/connect.ts";
import { throughRestarts } from "../connect/through_restarts.ts";
import {
  cannotWrite,
  type ExportedItem,
  formatOfFile,
  type ItemSink,
  openSink,
  type SinkOptions,
} from "../../formats/mod.ts";
import {
  checkNumberedLists,
  formatOption,
  lossyOption,
  numberedListsOption,
  separatorOption,
} from "../io/format_options.ts";
import { ProgressCounter } from "../io/counter.ts";
import { failUnlessAccepted, itemCountText } from "../../common/mod.ts";
import { runInterruptibly } from "../io/interruption.ts";
import { keyBase64Option, keyHexOption, parsePrefix } from "../io/key_argument.ts";
import { warn } from "../io/messages.ts";
import { appOf } from "../io/app.ts";
import {
  clientCommand,
  consistencyOption,
  pastRevisionOption,
  timeoutOption,
} from "../io/options.ts";
import { partialOption } from "../io/partial.ts";
import {
  allKeysOption,
  checkPrefixGiven,
  checkPrefixReach,
  isFolder,
  rawPrefixOption,
  SLASH,
} from "../io/prefix_reach.ts";
import { StandardOutput } from "../io/export_output.ts";

const EPILOGUE = `
All items are from the same moment. You must be allowed to read the whole prefix. A file or
directory appears only when it is complete. Only you can read a new one; a replaced file keeps its
owner, group, mode and symbolic link. If its nodes stop meanwhile, the export waits a minute for one.
It fails if its moment leaves the history before the end, for example by "keva erase-history".

In the format jsonl, each line is an object with key, value, contentType and, if the item expires or
has a lease, expiresMs. Binary keys and values are in base64 as key64 and value64. The other formats
have only values, with their keys relative to PREFIX, for "keva import --prefix" and for programs.
They leave out locks. Where a format cannot say what an item means, the export fails, unless you add
--lossy. The format docker has variables without quotes, for "docker run --env-file".

With --stale, one node writes the items that it has, so it works without a majority of the nodes.
The latest writes may be missing; "keva status" shows which node has applied the most.

Examples:
  keva export > all.jsonl
  keva export shop/ --file .env
  keva export shop/ --revision 2h
  keva export shop/ --format dir --file shop
  keva export --stale --endpoints host1:3801 --file rest.jsonl`;

export function exportCommand(context: Context) {
  return clientCommand("export")
    .summary("write keys as a configuration file, a directory or lines of JSON")
    .description("Writes all items whose keys begin with PREFIX, in key order.")
    .addArgument(new Argument("[prefix]", "only keys that begin with this (default: all keys)"))
    .addOption(
      formatOption("the format to write (default: what the name of the file shows, or jsonl)"),
    )
    .option("-f, --file <path>", "write to this file or new directory instead of standard output")
    .option("--prefix <prefix>", "the same as PREFIX")
    .addOption(allKeysOption())
    .addOption(rawPrefixOption())
    .addOption(partialOption())
    .addOption(separatorOption())
    .addOption(numberedListsOption("write a folder with the keys 0, 1 and so on as a list"))
    .addOption(lossyOption())
    .addOption(pastRevisionOption(context))
    .option("--stale", "read from one node only, which may lag behind")
    .addOption(consistencyOption().hideHelp())
    .addOption(keyBase64Option("PREFIX"))
    .addOption(keyHexOption("PREFIX"))
    .addOption(timeoutOption())
    .addHelpText("after", EPILOGUE)
    .action(async (argument, options) => {
      if (argument !== undefined && options.prefix !== undefined) {
        throw usageError("give the prefix as an argument or by --prefix, not both");
      }
      const { file, prefix: text = argument ?? "" } = options;
      const named = options.format ?? (file && formatOfFile(file) || undefined);
      const format = named ?? "jsonl";
      if (options.format === undefined && format !== "jsonl" && text === "" && !options.all) {
        throw usageError(
          `the name ${
            printableText(file as string)
          } shows the format ${format}; name a prefix, or add --format jsonl`,
        );
      }
      checkNumberedLists(format, options);
      if (options.separator !== undefined && format !== "env" && format !== "docker") {
        throw usageError("--separator is for the names of variables; add --format env");
      }
      const given = parsePrefix(text, options);
      // Only the plain dump goes without a prefix. A program's settings must not get all secrets.
      if (argument !== undefined || format !== "jsonl") checkPrefixGiven(given, options);
      if (file === undefined && !options.rawPrefix && FILE_NAME.test(text)) {
        throw usageError(notAPrefix(text));
      }
      const prefix = format === "jsonl" ? given : asFolder(given);
      const consistency = options.stale ? "stale" : options.consistency;
      const job = { ...options, prefix, format, isFormatDefault: !named, consistency } as const;
      if (isStandardOutput(file)) await exportItems(context, job, new AbortController().signal);
      else {
        await runInterruptibly(
          context,
          "nothing was written",
          (signal) => exportItems(context, job, signal),
        );
      }
    });
}

type ExportOptions = ConnectOptions & Omit<SinkOptions, "signal" | "target"> & {
  readonly file?: string | undefined;
} & {
  readonly partial?: true | undefined;
  readonly rawPrefix?: true | undefined;
  readonly consistency: Consistency;
  readonly revision?: Moment | "now" | undefined;
};

async function exportItems(
  context: Context,
  options: ExportOptions,
  signal: AbortSignal,
): Promise<void> {
  const target = isStandardOutput(options.file) ? new StandardOutput(context) : options.file;
  const sink = openSink(appOf(context), { ...options, target, signal });
  const counter = new ProgressCounter(context, { verb: "exported" });
  try {
    const revision = await writeItems({ ...options, context, sink, counter, signal });
    await sink.finish();
    counter.clear();
    context.stderr.write(`exported ${itemCountText(counter.items)} as of revision ${revision}\n`);
  } catch (error) {
    counter.clear();
    sink.abandon();
    throw error instanceof DiskError ? cannotWrite(options.file, error) : error;
  }
}

/** Without its slash, a folder brings its neighbours, whose keys an import would put back too. */
function checkNoOtherFolder(key: Uint8Array, { prefix, rawPrefix }: ExportOptions): void {
  if (rawPrefix || isFolder(prefix) || !key.includes(SLASH, prefix.length)) return;
  if (asFolder(prefix) !== prefix) checkPrefixReach(prefix, {});
}

/** Matches a prefix that was probably meant as a file name, as in `keva export all.jsonl`. */
const FILE_NAME =
  /^(?:~|\.{1,2})\/|\.(?:jsonl?|ndjson|txt|csv|log|out|data|dump|bak|backup|gz|zst|zip)$/i;

function notAPrefix(text: string): string {
  return `${printableText(text)} looks like a file; to write to it, put --file before it, and if ` +
    "it is a prefix, end it with a slash or add --raw-prefix";
}

type Job = ExportOptions & {
  readonly context: Context;
  readonly signal: AbortSignal;
  readonly sink: ItemSink;
  readonly counter: ProgressCounter;
};

type LeaseEnd = (id: string) => Promise<{ readonly expiresMs?: number }>;

/**
 * Returns a lookup of when each lease expires. Leases are not exported, so their items get that
 * expiry time instead. Otherwise an imported lock key would hold its lock forever.
 */
function leaseEnds({ context, consistency }: Job, keva: KevaClient): LeaseEnd {
  let known: ReadonlyMap<string, number> | undefined;
  const read = async () => {
    try {
      return new Map((await keva.leases()).map(({ id, expiresMs }) => [id, expiresMs]));
    } catch (error) {
      // Without a majority, which only a stale export can do without, no lease is renewed.
      if (!(error instanceof KevaError) || consistency !== "stale") throw error;
      warn(context, `items with a lease are written as expired: ${error.message}`);
      return new Map();
    }
  };
  return async (id) => ({
    expiresMs: (known ??= await read()).get(id) ?? context.ports.clock.wallTime(),
  });
}

async function add(item: ExportedItem, job: Job, leaseEnd: LeaseEnd): Promise<void> {
  const [{ key, value, lease }, hasItems] = [item, job.format === "jsonl"];
  checkNoOtherFolder(key, job);
  if (!hasItems && isLockKey(key, lease)) return;
  await job.sink.add(lease && hasItems ? { ...item, ...await leaseEnd(lease) } : item);
  job.counter.add(key.length + value.length);
}

/** After a failure, pages get this long, because their MiB takes a while over a slow link. */
const PAGE_MS_MIN = 60_000;

/** Returns the revision of the items. All pages name it, so any node can serve the next one. */
async function writeItems(job: Job): Promise<number> {
  const { context, prefix, consistency, signal } = job;
  const target = await resolveConnectionSettings(context, job);
  const at = job.revision === "now" ? undefined : job.revision;
  const onPartial = failUnlessAccepted(prefix, job);
  let revision: number | undefined;
  let after: Uint8Array | undefined;
  return await throughRestarts(context, { target, signal }, async (keva, onData) => {
    const timeoutMs = Math.max(target.timeoutMs, revision === undefined ? 0 : PAGE_MS_MIN);
    if (revision === undefined) {
      revision = await keva.revision({ at, signal, consistency });
      onData();
    }
    const all = { prefix, revision, consistency, values: true, timeoutMs, signal, onPartial };
    const leaseEnd = leaseEnds(job, keva);
    for await (const item of keva.list({ ...all, ...after && { after } })) {
      onData();
      await add({ ...item, value: item.value as Uint8Array }, job, leaseEnd);
      after = item.key;
    }
    return revision;
  });
}

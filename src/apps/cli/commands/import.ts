/** `keva import`: stores configuration under a prefix, or the items of an export. */

import { Option } from "@commander-js/extra-typings";
import {
  bytesText,
  CommandError,
  EMPTY,
  limits,
  printedKey,
  readOrFail,
  shellPath,
  usageError,
} from "../../../base/mod.ts";
import { asFolder, historyBytesOf, isValueless } from "../../../model/mod.ts";
import { ALL_PERMISSIONS, coversKey, type KevaClient, KevaError } from "../../../client/mod.ts";
import type { Context } from "../context.ts";
import type { ConnectOptions } from "../connect/connect.ts";
import { connectAndName, type NamedCluster } from "../connect/named_cluster.ts";
import {
  type Change,
  checkFitsOneRevision,
  clashesOf,
  compare,
  exceededQuota,
  type ExportedItem,
  type Format,
  formatOfFile,
  ImportItemParser,
  type ImportSource,
  ITEM_ENCODINGS,
  ITEM_LINE_BYTES_MAX,
  type ItemEncoding,
  ItemImporter,
  loadConfiguration,
  Losses,
  needsParts,
  readCopiedPrefix,
  readJsonValues,
  readLines,
  resolvePath,
  type SourceItem,
  store,
} from "../../formats/mod.ts";
import {
  checkNumberedLists,
  formatOption,
  lossyOption,
  numberedListsOption,
} from "../io/format_options.ts";
import { changeLines } from "../io/change_lines.ts";
import {
  printUndo,
  type UndoTarget,
  withUndo,
  type Writes,
  writesAt,
} from "../history/undo_command.ts";
import { ProgressCounter } from "../io/counter.ts";
import { itemCountText, namesText } from "../../common/mod.ts";
import { openInput, readWholeInput } from "../io/input.ts";
import { abortableChunks, runInterruptibly } from "../io/interruption.ts";
import {
  checkReadable,
  checkUndoFits,
  checkUndoKept,
  denialOf,
  planUndo,
  type UndoPlan,
  undoScopeOf,
} from "../../revert/mod.ts";
import { parsePrefix } from "../io/key_argument.ts";
import { printNotice, warn } from "../io/messages.ts";
import { appOf } from "../io/app.ts";
import {
  clientCommand,
  previewValuesOption,
  showsValues,
  timeoutOption,
  wholeNumberParser,
} from "../io/options.ts";
import {
  allKeysOption,
  checkPrefixGiven,
  checkPrefixReach,
  rawPrefixOption,
  type ReachFlags,
} from "../io/prefix_reach.ts";
import { mayBeEmpty } from "../io/unset_values.ts";

const FILE_SIZE_MAX = bytesText(limits.importFileBytesMax);
const EPILOGUE = `
With --prefix, FILE is a directory or a file of .env, Docker's variables, JSON, YAML or TOML. Nested names are joined by
slashes, a list is one value, and values keep their spelling. The whole file is checked first, and
only what differs is written. A file is stored at one revision; with more than ${limits.importSettingsMax} settings or
${FILE_SIZE_MAX} it needs --in-parts. What parsers read differently is refused, unless you add --lossy.

With --from in place of FILE, the keys under that prefix are copied with their types, except for
locks. To replace a value by one of another kind, or to copy one that expires, add --lossy.

Without --prefix, FILE has items as "keva export" writes them: objects with key or key64, value or
value64 (base64), contentType and expiresMs. The output of "keva list --values --json", "etcdctl get
--prefix '' -w json" and "consul kv export" is accepted too. Items are stored one by one, over existing
ones. One that has expired is left out. No item that expires replaces a key
with a lease. One that names a lease is left out if that has ended.

An input without keys is refused. Without a terminal, --dry-run prints values only with --values.

If an import fails, the message says what was stored. It is safe to run it again. The command that
undoes the stored changes goes to standard error, if you may read their keys.

Examples:
  keva import .env --prefix shop/
  keva import config.yaml --prefix shop/ --prune --dry-run
  keva import --from shop/ --prefix staging/shop/
  keva export --endpoints old:3801 | keva import --endpoints new:3801`;

const PARALLEL = 32;
/** The limit of `--parallel`: half of the TLS handshakes that a node allows per address. */
const PARALLEL_MAX = limits.halfOpenClientsPerAddressMax / 2;

type ImportOptions = ConnectOptions & ReachFlags & {
  /** Undefined: standard input. */
  readonly file: string | undefined;
  readonly prefix?: string | undefined;
  readonly from?: string | undefined;
  readonly format?: Format | undefined;
  readonly dryRun?: true | undefined;
  readonly values?: true | undefined;
  readonly prune?: true | undefined;
  readonly hidden?: true | undefined;
  readonly inParts?: true | undefined;
  readonly lossy?: true | undefined;
  readonly numberedLists?: true | undefined;
  readonly document?: number | undefined;
  readonly parallel: number;
  readonly encoding?: ItemEncoding | undefined;
};

export function importCommand(context: Context) {
  return clientCommand("import")
    .summary("store a configuration file, a directory or an export")
    .description("Stores the settings of a file or directory as keys, or the items of an export.")
    .argument("[file]", "the file or directory to read (default: standard input)")
    .addOption(
      mayBeEmpty(
        new Option("--prefix <prefix>", "store configuration under this prefix, such as shop/"),
      ),
    )
    .addOption(
      new Option("--from <prefix>", "copy the keys under this prefix, in place of FILE")
        .conflicts(["file", "format", "document", "numberedLists", "hidden", "encoding"]),
    )
    .addOption(formatOption("the format of FILE, if its name does not show it"))
    .option(
      "--document <number>",
      "which document of a YAML file to read, from 1",
      wholeNumberParser("It must be a whole number from 1.", { min: 1 }),
    )
    .option("--dry-run", "show the changes, and store nothing")
    .addOption(previewValuesOption())
    .option("--prune", "delete the keys under the prefix that FILE or --from does not have")
    .option(
      "--in-parts",
      "store a large FILE in several transactions, between which readers see a mix",
    )
    .addOption(
      numberedListsOption(
        "store each item of a list under a key, as Traefik reads them: servers/0/url",
      ),
    )
    .addOption(lossyOption())
    .addOption(rawPrefixOption())
    .addOption(allKeysOption())
    .option("--hidden", "include the files of a directory whose names begin with a dot")
    .option("-f, --file <path>", "the same as FILE")
    .option(
      "--parallel <count>",
      `the number of items that are written at once, at most ${PARALLEL_MAX}`,
      parallelFrom,
      PARALLEL,
    )
    .addOption(
      new Option("--encoding <name>", "the encoding of items, if the file does not show it")
        .choices(ITEM_ENCODINGS).conflicts("prefix"),
    )
    .addOption(timeoutOption())
    .addHelpText("after", EPILOGUE)
    .action(async (argument, flags) => {
      if (argument !== undefined && flags.file !== undefined) {
        throw usageError("give the file as an argument or by --file, not both");
      }
      const path = argument ?? flags.file;
      const options = { ...flags, file: path === "-" ? undefined : path };
      const { prefix, from, format = "jsonl", prune } = options;
      if (from !== undefined) {
        if (path !== undefined) throw usageError("give a file or --from, not both");
        if (prefix === undefined) {
          throw usageError("say where the copy goes, with --prefix PREFIX");
        }
        return await importCopy(context, { ...options, from, prefix });
      }
      if (prefix !== undefined) return await importConfiguration(context, prefix, options);
      if (prune || options.document || options.numberedLists || format !== "jsonl") {
        throw usageError(
          prune && (options.format ?? formatAt(context, options.file)) === "jsonl"
            ? NO_PRUNING
            : NEEDS_PREFIX,
        );
      }
      await importItems(context, options);
    });
}

const PARTLY_STORED = "some changes may be stored; run it again to store the rest";
const NO_PRUNING = "--prune is for configuration with --prefix, and not for the items of an export";
const NEEDS_PREFIX =
  'say where the keys go, as with --prefix app/, or with --prefix "" --all for the top';

function parallelFrom(text: string): number {
  const count = wholeNumberParser("It must be a whole number.")(text);
  return Math.min(Math.max(count, 1), PARALLEL_MAX);
}

function formatAt(context: Context, file: string | undefined): Format | undefined {
  if (file === undefined) return undefined;
  return resolvePath(appOf(context), file)?.kind === "directory" ? "dir" : formatOfFile(file);
}

async function importConfiguration(
  context: Context,
  prefixText: string,
  options: ImportOptions,
): Promise<void> {
  const { file, format = formatAt(context, file), document } = options;
  if (format === undefined) {
    if (file !== undefined) readOrFail(file, () => context.ports.disk.permissions(file));
    throw usageError(
      `say the format of ${file ?? "the input"} with --format env, docker, json, yaml or toml` +
        (file === undefined ? '; give "keva export" the same' : ""),
    );
  }
  if (format === "jsonl") {
    throw usageError(
      "items have whole keys; leave out --prefix, or copy keys with --from PREFIX",
    );
  }
  if (document !== undefined && format !== "yaml") {
    throw usageError("only YAML has several documents; leave out --document");
  }
  checkNumberedLists(format, options);
  const prefix = targetOf(prefixText, options);
  const { readImportSource } = await loadConfiguration();
  const [losses, inParts] = [new Losses(), format === "dir" || options.inParts];
  const missing = "there is nothing to import; name a file, or send it through a pipe";
  const advice = "split it into several files";
  const read = () => readWholeInput(context, { file, missing, advice });
  const source = await readImportSource(appOf(context), {
    ...options,
    read,
    format,
    prefix,
    losses,
  });
  if (!inParts && source.items.length > limits.importSettingsMax) {
    throw needsParts(`the file has more than ${limits.importSettingsMax} settings`);
  }
  losses.settle(appOf(context), options);
  if (source.items.length === 0) {
    const hint = options.prune ? "; to delete all, use keva delete --prefix" : "";
    throw new CommandError(`${emptyInputText(file)}${hint}`);
  }
  const cluster = await connectAndName(context, options);
  await importChanges(context, source, { ...options, ...cluster, inParts, losses, under: prefix });
}

async function importCopy(
  context: Context,
  options: ImportOptions & { readonly from: string; readonly prefix: string },
): Promise<void> {
  const [from, prefix] = [prefixOf(options.from, options), targetOf(options.prefix, options)];
  const [cluster, losses] = [await connectAndName(context, options), new Losses()];
  const source = await readCopiedPrefix(cluster.client, { ...options, from, prefix, losses });
  if (source.items.length === 0) throw new CommandError(`no key begins with ${printedKey(from)}`);
  await importChanges(context, source, { ...options, ...cluster, losses, under: prefix });
}

function prefixOf(text: string, { rawPrefix }: ReachFlags): Uint8Array {
  const given = parsePrefix(text, {});
  return rawPrefix ? given : asFolder(given);
}

function targetOf(text: string, options: ImportOptions): Uint8Array {
  const prefix = prefixOf(text, options);
  if (options.prune) checkPrefixReach(prefix, options);
  else checkPrefixGiven(prefix, options);
  return prefix;
}

/** An empty file is what a failed command leaves behind, so its import must not succeed. */
function emptyInputText(file: string | undefined): string {
  return `${file ?? "the input"} has no keys`;
}

async function importChanges(
  context: Context,
  source: ImportSource,
  options: ImportOptions & NamedCluster & {
    readonly under: Uint8Array;
    /** The folder that lines of JSON share. A narrow token sees no quotas for the empty prefix. */
    readonly folder?: Uint8Array | undefined;
    readonly losses?: Losses;
  },
): Promise<void> {
  const { client, flags, under: prefix, inParts, losses, dryRun = false } = options;
  const { stdout } = context;
  const plan = await planUndo(appOf(context), client, options.folder ?? prefix);
  const { asJob, quotas, permissions } = plan;
  for (const { key } of dryRun ? source.items : []) checkReadable(permissions, { key });
  const difference = await compare(client, source, { prefix, dryRun });
  const { changes, unchanged, leased } = difference;
  if (leased > 0) printNotice(context, `not pruned, because of a lease: ${itemCountText(leased)}`);
  const compared = changes.filter(({ key }) => coversKey(permissions.read, key));
  const unseen = changes.length - compared.length;
  const added = compared.filter(({ exists }) => !exists).length;
  const deleted = compared.filter(({ item }) => item === undefined).length;
  const counts = `${prefix.length === 0 ? "" : `${printedKey(prefix)}: `}${added} added, ` +
    `${
      compared.length - added - deleted
    } changed, ${deleted} deleted, ${unchanged.length} unchanged` +
    (unseen > 0 ? `, ${unseen} stored that you may not read` : "");
  if (dryRun) {
    for (const change of changes) stdout.write(changeLines(change, showsValues(context, options)));
    stdout.write(`${counts} (dry run; nothing was stored)\n`);
  }
  checkStorable(changes, plan);
  // Lines of JSON are stored as they come, and not in the order that suits a quota.
  const oneByOne = options.folder !== undefined;
  checkQuotas(oneByOne ? inOrderOf(source, changes) : changes, { quotas, prefix, oneByOne });
  if (!inParts) checkFitsOneRevision(difference);
  if (losses !== undefined) {
    for (const text of await clashesOf(client, difference, prefix)) losses.add(text);
    for (const { key } of changes.filter(({ hasOtherEnd }) => hasOtherEnd)) {
      losses.add(`${printedKey(key)} expires or has a lease, and would become permanent`);
    }
    for (const { key, item } of changes) {
      if (item === undefined || !isValueless(item) || coversKey(permissions.read, key)) continue;
      losses.add(
        `${item.place}: ${printedKey(key)} may lose a value that you may not read; ` +
          'write one, or null or ""',
      );
    }
    losses.settle(appOf(context), options);
  }
  const retyped = changes.flatMap(({ key, kindChange }) =>
    kindChange ? `${printedKey(key)} (${kindChange})` : []
  );
  if (retyped.length > 0) warn(context, `these get another type: ${namesText(retyped)}`);
  const fits = checkUndoFits(
    appOf(context),
    plan,
    changes.reduce((sum, one) => sum + historyBytesOf(one.key, one.replacedBytes), 0),
  );
  if (dryRun) return;
  const typeOf = ({ key, contentType, isUntyped, isBareWord }: SourceItem) =>
    !(isUntyped || isBareWord) || coversKey(permissions.read, key) ? contentType : undefined;
  const revisions: number[] = [];
  const progress = { revisions, isInDoubt: false };
  const scope = fits ? undoScopeOf(plan, { prefix }, { areKeysReadable: unseen === 0 }) : "none";
  const target = { prefix, flags, asJob, scope };
  const doubtful = () => inDoubt(writesAt(revisions), plan);
  await runInterruptibly(
    context,
    PARTLY_STORED,
    (signal) => store(client, difference, { signal, progress, asJob, quotas, inParts, typeOf }),
    { beforeExit: () => printUndo(context, target, doubtful()) },
  ).catch((error) => {
    throw withUndo(error, target, progress.isInDoubt ? doubtful() : writesAt(revisions));
  });
  const parts = revisions.length > 1 ? `, in ${revisions.length} transactions` : "";
  const when = revisions.length === 0 ? "" : ` (revision ${revisions.at(-1)}${parts})`;
  stdout.write(`${counts}${when}\n`);
  printUndo(context, target, writesAt(revisions));
}

/** What the node would refuse. In parts, it would do so only after storing the earlier ones. */
function checkStorable(
  changes: readonly Change[],
  { permissions, valueBytesMax = Infinity }: UndoPlan,
): void {
  for (const { key, item } of changes) {
    const denial = denialOf(permissions, "write", { key });
    if (denial) throw denial;
    if (item === undefined || item.value.length <= valueBytesMax) continue;
    throw new CommandError(
      `${item.place}: the value has ${item.value.length} bytes, and ${valueBytesMax} are allowed\nnothing was stored`,
    );
  }
}

function inOrderOf({ items }: ImportSource, changes: readonly Change[]): Change[] {
  const byKey = new Map(changes.map((change) => [change.item?.key, change]));
  return items.flatMap(({ key }) => byKey.get(key) ?? []);
}

function checkQuotas(
  changes: readonly Change[],
  { quotas, prefix, oneByOne }: {
    readonly quotas: UndoPlan["quotas"];
    readonly prefix: Uint8Array;
    readonly oneByOne: boolean;
  },
): void {
  const exceeded = exceededQuota(changes, quotas, { oneByOne });
  if (exceeded === undefined) return;
  const part = exceeded.prefix.length > prefix.length ? ` of ${printedKey(exceeded.prefix)}` : "";
  const quota = exceeded.isOfKeys ? "the quota for keys" : `the quota${part}`;
  throw new CommandError(
    `the import exceeds ${quota} by ${bytesText(exceeded.lackingBytes)}; ` +
      "delete items or raise the quota\nnothing was stored",
  );
}

async function importItems(context: Context, options: ImportOptions): Promise<void> {
  const { file, parallel, encoding, dryRun } = options;
  const named = formatAt(context, file);
  const notItems = () =>
    usageError(
      `to store ${shellPath(file ?? "-")} as keys, add their prefix, as in --prefix app/`,
    );
  if (named === "dir") throw notItems();
  const missing = "there are no items; name a file, or send them through a pipe";
  const { chunks, sizeBytes } = openInput(context, { file, missing });
  const verb = dryRun ? "read" : "stored";
  const counter = new ProgressCounter(context, { verb, bytesTotal: sizeBytes });
  const { client, flags } = await connectAndName(context, options);
  const reader = new ImportItemParser(encoding, (warning) => {
    counter.clear();
    warn(context, warning);
  });
  const items: SourceItem[] = [];
  let written = writesAt([]);
  let folder: Uint8Array | undefined;
  let [expired, held, leased, areKeysReadable] = [0, 0, false, true];
  let plan: UndoPlan = { permissions: ALL_PERMISSIONS };
  let planning: Promise<UndoPlan> | undefined;
  const put = async ({ key, value, ...about }: ExportedItem, place: string) => {
    // An export or a backup shows a lock or a registration as an item that expires.
    if (about.expiresMs !== undefined && await hasLease(client, key)) {
      held++;
      return false;
    }
    // It would be deleted at once, and with it the item that its key has now.
    if ((about.expiresMs ?? Infinity) <= context.ports.clock.wallTime()) {
      expired++;
      return false;
    }
    folder = sharedFolder(folder ?? key, key);
    if (dryRun) {
      const { contentType = "application/octet-stream" } = about;
      items.push({
        key,
        value,
        ...about,
        contentType,
        isUntyped: about.contentType === undefined,
        place,
      });
      return true;
    }
    leased ||= about.lease !== undefined;
    plan = await (planning ??= planUndo(appOf(context), client));
    const { read, write } = plan.permissions;
    areKeysReadable &&= coversKey(read, key) || !coversKey(write, key);
    const { revision } = await client.put(key, value, { ...about, asJob: plan.asJob });
    const { first, last, count } = written;
    written = {
      first: Math.min(first || revision, revision),
      last: Math.max(last, revision),
      count: count + 1,
    };
    return true;
  };
  const target = (): UndoTarget => ({
    prefix: folder ?? EMPTY,
    scope: undoScopeOf(plan, { prefix: folder ?? EMPTY }, { areKeysReadable }),
    leased,
    flags,
    asJob: plan.asJob,
  });
  const beforeExit = () => printUndo(context, target(), inDoubt(written, plan));
  const importer = new ItemImporter({ put, parallel, counter, reader, dryRun });
  try {
    await runInterruptibly(context, dryRun ? "nothing was stored" : PARTLY_STORED, (signal) => {
      const lines = readLines(abortableChunks(counter.count(chunks), signal), ITEM_LINE_BYTES_MAX);
      return importer.run(readJsonValues(lines, ITEM_LINE_BYTES_MAX), signal);
    }, { beforeExit });
  } catch (error) {
    // A file of items may have any name, so the name counts only if the file has none.
    const isConfiguration = named === "env" || named === "yaml" || named === "toml";
    if (isConfiguration && !importer.hasBegun) throw notItems();
    throw withUndo(error, target(), importer.doubtful > 0 ? inDoubt(written, plan) : written);
  }
  if (!importer.hasBegun) throw new CommandError(emptyInputText(file));
  if (expired > 0) printNotice(context, `left out, because expired: ${itemCountText(expired)}`);
  if (held > 0) {
    warn(
      context,
      `left out, because a running program has the key in a lease: ${itemCountText(held)}`,
    );
  }
  if (dryRun) {
    const stored = await withoutEndedLeases(client, items);
    warnOfEndedLeases(context, items.length - stored.length);
    const { retyped } = await loadConfiguration();
    const source: ImportSource = {
      items: stored,
      replacementOf: (former, item) => item.isUntyped ? retyped(former, item) : item,
    };
    return await importChanges(context, source, {
      ...options,
      client,
      flags,
      inParts: true,
      under: EMPTY,
      folder,
    });
  }
  warnOfEndedLeases(context, importer.leaseEnded);
  context.stdout.write(`stored ${itemCountText(importer.stored)}\n`);
  if (await checkUndoKept(appOf(context), client, { plan, first: written.first })) {
    printUndo(context, target(), written);
  }
}

/** A write without an answer may have come before the first acknowledged one, or may yet come. */
function inDoubt(writes: Writes, { revision: before }: UndoPlan): Writes {
  return { ...writes, doubtfulAfter: before ?? (writes.count > 0 ? writes.first - 1 : undefined) };
}

/** False also for a caller that may only write. */
async function hasLease(client: KevaClient, key: Uint8Array): Promise<boolean> {
  try {
    return (await client.get(key))?.lease !== undefined;
  } catch (error) {
    if (error instanceof KevaError && error.status === 403) return false;
    throw error;
  }
}

async function withoutEndedLeases(
  client: KevaClient,
  items: readonly SourceItem[],
): Promise<SourceItem[]> {
  const ended = new Set<string | undefined>();
  for (const lease of new Set(items.flatMap(({ lease }) => lease ?? []))) {
    if (await client.lease(lease) === null) ended.add(lease);
  }
  return items.filter(({ lease }) => !ended.has(lease));
}

function warnOfEndedLeases(context: Context, count: number): void {
  if (count > 0) warn(context, `left out, because the lease has ended: ${itemCountText(count)}`);
}

function sharedFolder(one: Uint8Array, other: Uint8Array): Uint8Array {
  const differsAt = one.findIndex((byte, at) => byte !== other[at]);
  const shared = differsAt === -1 ? one : one.subarray(0, differsAt);
  return shared.slice(0, shared.lastIndexOf(0x2f) + 1);
}

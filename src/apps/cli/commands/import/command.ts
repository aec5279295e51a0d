/** `keva import`: stores configuration under a prefix, or the items of an export. */

import { Option } from "@commander-js/extra-typings";
import {
  bytesText,
  CommandError,
  limits,
  printedKey,
  readOrFail,
  usageError,
} from "../../../../base/mod.ts";
import { asFolder } from "../../../../model/mod.ts";
import type { Context } from "../../context.ts";
import { connectAndName } from "../../connect/named_cluster.ts";
import {
  ITEM_ENCODINGS,
  loadConfiguration,
  loadCopiedPrefix,
  Losses,
  needsParts,
} from "../../../formats/mod.ts";
import {
  checkNumberedLists,
  formatOption,
  lossyOption,
  numberedListsOption,
} from "../../io/format_options.ts";
import { readWholeInput } from "../../io/input.ts";
import { parsePrefix } from "../../io/key_argument.ts";
import { appOf } from "../../io/app.ts";
import {
  clientCommand,
  previewValuesOption,
  timeoutOption,
  wholeNumberParser,
} from "../../io/options.ts";
import {
  allKeysOption,
  checkPrefixGiven,
  checkPrefixReach,
  rawPrefixOption,
  type ReachFlags,
} from "../../io/prefix_reach.ts";
import { mayBeEmpty } from "../../io/unset_values.ts";
import { importChanges } from "./changes.ts";
import { emptyInputText, formatAt, type ImportOptions } from "./input.ts";
import { importItems } from "./items.ts";

const FILE_SIZE_MAX = bytesText(limits.importFileBytesMax);
const EPILOGUE = `
With --prefix, FILE is a directory or a file of .env, Docker's variables, JSON, YAML or TOML. Nested names are joined by
slashes, a list is one value, and values keep their spelling. The whole file is checked first, and
only what differs is written. A file is stored at one revision; with more than ${limits.importSettingsMax} settings or
${FILE_SIZE_MAX} it needs --in-parts. What parsers read differently is refused, unless you add --lossy.

With --from in place of FILE, the keys under that prefix are copied with their types, except for
locks. To replace a value by one of another kind, or to copy one that expires, add --lossy. With
--numbered-lists, a folder with the keys 0, 1 and so on replaces the stored one as a whole.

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
        .conflicts(["file", "format", "document", "hidden", "encoding"]),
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
      `the number of small items that are written at once, at most ${PARALLEL_MAX}`,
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

const NO_PRUNING = "--prune is for configuration with --prefix, and not for the items of an export";
const NEEDS_PREFIX =
  'say where the keys go, as with --prefix app/, or with --prefix "" --all for the top';

function parallelFrom(text: string): number {
  const count = wholeNumberParser("It must be a whole number.")(text);
  return Math.min(Math.max(count, 1), PARALLEL_MAX);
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
  const { readCopiedPrefix } = await loadCopiedPrefix();
  const source = await readCopiedPrefix(cluster.client, { ...options, from, prefix, losses });
  if (source.items.length === 0) {
    throw new CommandError(`no key begins with ${printedKey(from)}, locks aside`);
  }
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

/** `keva quota`: sets, lists and removes the quotas of key prefixes. */

import { Argument, Command } from "@commander-js/extra-typings";
import { bytesText, EMPTY, printedKey, usageError } from "../../../base/mod.ts";
import type { Context } from "../context.ts";
import { connect } from "../connect/connect.ts";
import { terminalSafeJson } from "../../common/mod.ts";
import {
  keyBase64Option,
  type KeyEncodingFlags,
  keyHexOption,
  parsePrefix,
} from "../io/key_argument.ts";
import { clientCommand, parseByteSize, timeoutOption } from "../io/options.ts";
import { checkPrefixReach, rawPrefixOption } from "../io/prefix_reach.ts";
import { quotaTable } from "../io/quota_table.ts";
import { type CompletionKind, withCompletionKind } from "../io/value_kind.ts";

const EPILOGUE = `
An item counts with its key, content type and value, and 64 bytes. A write that would take a prefix
beyond its quota is refused. Reads, deletes and overwrites that do not grow still work.

Examples:
  keva quota set app/ 100MiB
  keva quota list
  keva quota remove app/`;

export function quotaCommand(context: Context) {
  return new Command("quota")
    .summary("limit the data under a prefix")
    .description("Sets, lists and removes the quotas of key prefixes.")
    .addHelpText("after", EPILOGUE)
    .addCommand(setCommand(context))
    .addCommand(listCommand(context))
    .addCommand(removeCommand(context));
}

function commandWithPrefix(name: string, kind: CompletionKind) {
  const prefix = new Argument("<prefix>", "the keys that begin with this; * is all");
  return clientCommand(name)
    .addArgument(withCompletionKind(kind, prefix))
    .addOption(keyBase64Option("PREFIX"))
    .addOption(keyHexOption("PREFIX"))
    .addOption(timeoutOption());
}

function setCommand(context: Context) {
  return commandWithPrefix("set", "key")
    .summary("set the quota of a prefix")
    .description("Sets the quota of a prefix. Items that are there already stay.")
    .addArgument(new Argument("<size>", "such as 500KiB, 100MiB or 2GB").argParser(parseByteSize))
    .addOption(rawPrefixOption())
    .action(async (text, bytes, options) => {
      const prefix = prefixOf(text, options);
      checkPrefixReach(prefix, { ...options, all: text === "*" });
      await (await connect(context, options)).setQuota(prefix, bytes, { all: true });
      context.stdout.write(`set the quota of ${shown(prefix)} to ${bytesText(bytes)}\n`);
    });
}

function listCommand(context: Context) {
  return clientCommand("list")
    .summary("list the quotas and their use")
    .description("Lists the prefixes that have a quota, and how much they use of it.")
    .option("--json", "print them as JSON")
    .addOption(timeoutOption())
    .action(async (options) => {
      const quotas = await (await connect(context, options)).quotas();
      const text = quotas.length > 0 ? quotaTable(quotas) : "No prefix has a quota.\n";
      context.stdout.write(options.json ? terminalSafeJson(quotas) : text);
    });
}

function removeCommand(context: Context) {
  return commandWithPrefix("remove", "quota")
    .summary("remove the quota of a prefix")
    .description("Removes the quota of a prefix. Its items stay.")
    .action(async (text, options) => {
      const prefix = prefixOf(text, options);
      await (await connect(context, options)).removeQuota(prefix, { all: true });
      context.stdout.write(`removed the quota of ${shown(prefix)}\n`);
    });
}

function prefixOf(text: string, options: KeyEncodingFlags): Uint8Array {
  if (text === "*") return EMPTY;
  // An unset shell variable must not limit all keys.
  if (text === "") throw usageError("the prefix is empty: write '*' for all keys");
  if (!text.endsWith("*")) return parsePrefix(text, options);
  throw usageError("a prefix matches all keys that begin with it: remove the * at its end");
}

function shown(prefix: Uint8Array): string {
  return prefix.length === 0 ? "all keys" : printedKey(prefix);
}

/** `keva put`: stores a value. */

import { InvalidArgumentError, Option } from "@commander-js/extra-typings";
import { fromUtf8, jsonFault, usageError, utf8 } from "../../../base/mod.ts";
import { isJsonType } from "../../../model/mod.ts";
import { connect } from "../connect/connect.ts";
import type { Context } from "../context.ts";
import { isBlank, readWholeInput } from "../io/input.ts";
import { keyBase64Option, keyHexOption, parseKey } from "../io/key_argument.ts";
import { warn } from "../io/messages.ts";
import {
  clientCommand,
  clientWriteOptions,
  idempotencyKeyOption,
  ifRevisionOption,
  parseLeaseId,
  parseSeconds,
  timeoutOption,
} from "../io/options.ts";
import { putKeepingType } from "../io/typed_put.ts";
import { mayBeEmpty } from "../io/unset_values.ts";
import { withCompletionKind } from "../io/value_kind.ts";

const EPILOGUE = `
Without VALUE and --file, the value is read from standard input, with any line end. Empty input is
refused: an empty value is written as "", with --empty.

Without --content-type, the key keeps its type. If it holds JSON, or an imported number, date,
boolean or list, a value of another kind is refused.

Examples:
  keva put greeting hello
  keva put logo.png --file logo.png --content-type image/png
  keva put now "$(date)"
  keva put session/ann open --if-revision 0 --ttl 30s
  keva put workers/a up --lease "$(keva lease grant 30)"`;

const LINE_END =
  "the value was stored with the line end of its input; to leave that out, write it " +
  "with printf %s, and if it is meant, pipe it to --file -";

const BYTE_ORDER_MARK = utf8("\ufeff");

export function putCommand(context: Context) {
  return clientCommand("put")
    .summary("store a value under a key")
    .description("Stores a value and waits until a majority of the nodes has stored it on disk.")
    .argument("<key>", "the key")
    .argument("[value]", "the value, as text")
    .option("-f, --file <path>", "read the value from this file")
    .addOption(
      mayBeEmpty(
        new Option("--content-type <type>", "the type that is stored and returned with the value")
          .argParser(parseContentType),
      ),
    )
    .option(
      "--ttl <time>",
      "the item expires after this time, in seconds or as in 10m",
      parseSeconds,
    )
    .addOption(
      withCompletionKind(
        "lease",
        new Option("--lease <id>", "the item is deleted when this lease ends"),
      )
        .argParser(parseLeaseId).conflicts("ttl"),
    )
    .addOption(ifRevisionOption())
    .addOption(idempotencyKeyOption())
    .option("--empty", 'accept the value ""')
    .option("--json", "print the revision as JSON")
    .addOption(keyBase64Option())
    .addOption(keyHexOption())
    .addOption(timeoutOption())
    .addHelpText("after", EPILOGUE)
    .action(async (text, argument, options) => {
      const key = parseKey(text, options);
      const [value, { contentType }] = [await readValue(context, argument, options), options];
      const fault = isJsonType(contentType ?? "") &&
        jsonFault(typeof value === "string" ? value : new TextDecoder().decode(value));
      if (fault) throw usageError(`the value is not the JSON that its type says: ${fault.text}`);
      const client = await connect(context, options);
      const { revision } = await putKeepingType(
        context,
        { client, key, value },
        {
          contentType,
          ...options.ttl !== undefined && { ttlMs: options.ttl * 1000 },
          ...options.lease !== undefined && { lease: options.lease },
          ...clientWriteOptions(options),
        },
      );
      const line = options.json ? JSON.stringify({ revision }) : `stored at revision ${revision}`;
      context.stdout.write(`${line}\n`);
      // The line end is not dropped: a password from `echo` should lose it, but a public key needs it.
      const isMeant = options.file === "-" || isJsonType(contentType ?? "");
      if (!isMeant && hasStrayLineEnd(value)) warn(context, LINE_END);
      if (typeof value !== "string" && BYTE_ORDER_MARK.every((byte, at) => value[at] === byte)) {
        warn(context, "the value was stored with a byte order mark; save the file without one");
      }
    });
}

async function readValue(
  context: Context,
  argument: string | undefined,
  { file, empty }: { readonly file?: string; readonly empty?: true },
): Promise<string | Uint8Array> {
  if (argument !== undefined && file !== undefined) {
    throw usageError("give the value as an argument or by --file, not both");
  }
  if (argument !== undefined) {
    // An empty argument is usually a variable that was not set.
    if (argument === "" && !empty) throw usageError("the value is empty; to store it, add --empty");
    if (argument === "-" && !context.args.includes("--")) {
      throw usageError("for standard input, write --file -; for the value -, write -- before it");
    }
    if (!argument.isWellFormed()) throw usageError("the value is not valid text; use --file");
    return argument;
  }
  const missing =
    "there is no value; give it as an argument (after -- if it begins with a hyphen), " +
    "by --file, or through a pipe";
  const fileBytes = file === undefined ? context.stdin.fileBytes?.() ?? 0 : 0;
  const value = await readWholeInput(context, { file, missing });
  // In `while read key value; do keva put $key $value; done < FILE`, these are the other lines.
  if (value.length < fileBytes) {
    throw usageError(
      "there is no value, and standard input is the rest of a file that another command reads; " +
        "to store that rest, add --file -",
    );
  }
  if (isBlank(value)) {
    const name = file === undefined || file === "-" ? "standard input" : file;
    throw usageError(
      `there is no value, because ${name} is empty; to store an empty value, give "" as VALUE, and --empty`,
    );
  }
  return value;
}

/** Whether input is a single line with its line end. After a list or an object, that does no harm. */
function hasStrayLineEnd(value: string | Uint8Array): boolean {
  const text = typeof value !== "string" && fromUtf8(value);
  return text && text.ok && /^[^\n]*\n$/.test(text.value) &&
    !/^[[{].*[\]}]\r?\n$/.test(text.value);
}

/** A word such as `json` would make the key a string, and the next typo would be stored. */
function parseContentType(text: string): string {
  // A flag in place of the type gets the message for a missing value.
  if (text === "" || /^--|\//.test(text)) return text;
  throw new InvalidArgumentError("It must have a slash, as in application/json or text/plain.");
}

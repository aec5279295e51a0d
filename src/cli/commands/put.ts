/** `keva put`: stores a value. */

import { Option } from "@commander-js/extra-typings";
import { isJsonType, jsonFault, printedKey, usageError, utf8 } from "../../base/mod.ts";
import { type KevaClient, KevaError } from "../../client/mod.ts";
import { connect } from "../connect/connect.ts";
import type { Context } from "../context.ts";
import { type Stored, TEXT_TYPE } from "../formats/entry.ts";
import { jsonOfStored, typedVariants, withKeptType } from "../formats/kept_type.ts";
import { clashWarnings, hasTypedNeighbour } from "../formats/neighbours.ts";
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
import { mayBeEmpty } from "../io/unset_values.ts";
import { withCompletionKind } from "../io/value_kind.ts";

const EPILOGUE = `
Without VALUE and --file, the value is read from standard input. Empty input is refused: an empty
value is written as "", with --empty.

Without --content-type, a key that holds JSON or an imported number, boolean or list keeps its type
if the new value fits it. Otherwise programs get a string until you correct it, and a warning says so.

Examples:
  keva put greeting hello
  keva put logo.png --file logo.png --content-type image/png
  date | keva put now
  keva put session/ann open --if-revision 0 --ttl 30s
  keva put workers/a up --lease "$(keva lease grant 30)"`;

export function putCommand(context: Context) {
  return clientCommand("put")
    .summary("store a value under a key")
    .description("Stores a value and waits until a majority of the nodes has stored it on disk.")
    .argument("<key>", "the key")
    .argument("[value]", "the value, as text")
    .option("-f, --file <path>", "read the value from this file")
    .addOption(
      mayBeEmpty(
        new Option("--content-type <type>", "the type that is stored and returned with the value"),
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
      const source = await readValue(context, argument, options);
      const client = await connect(context, options);
      const { clock } = context.ports;
      const [startMs, warnings] = [clock.now(), [] as string[]];
      const given = { ...source, contentType: options.contentType ?? source.contentType };
      const mayKeepType = options.contentType === undefined && options.ifRevision !== 0;
      const chosen = mayKeepType
        ? await withTypeOfKey(client, key, { given, warn: (text) => warnings.push(text) })
        : given;
      // The read counts towards the timeout, in whole seconds because errors name the time.
      const seconds = options.timeout - Math.floor((clock.now() - startMs) / 1000);
      const others = mayKeepType ? [given, ...typedVariants(given)] : [];
      const { revision } = await putOnce(
        [chosen, ...others],
        ({ value, contentType }) =>
          client.put(key, value, {
            contentType,
            timeoutMs: 1000 * (seconds > 0 ? seconds : 1),
            ...options.ttl !== undefined && { ttlMs: options.ttl * 1000 },
            ...options.lease !== undefined && { lease: options.lease },
            ...clientWriteOptions(options),
          }),
      );
      const fault = isJsonType(given.contentType) &&
        jsonFault(new TextDecoder().decode(given.value));
      if (fault) warnings.push(`is not the JSON that its type says: ${fault.text}`);
      warnings.push(...await clashWarnings(client, key));
      for (const text of warnings) warn(context, `${printedKey(key)} ${text}`);
      const line = options.json ? JSON.stringify({ revision }) : `stored at revision ${revision}`;
      context.stdout.write(`${line}\n`);
    });
}

async function withTypeOfKey(
  client: KevaClient,
  key: Uint8Array,
  { given, warn }: { given: Stored; warn: (warning: string) => void },
): Promise<Stored> {
  const looksTyped = jsonOfStored({ ...given, contentType: "application/json" }) !== undefined;
  try {
    const old = await client.get(key);
    if (old) return withKeptType(old, given, warn);
    if (looksTyped && await hasTypedNeighbour(client, key)) {
      warn(
        "is new, so it is a string; --content-type application/json gives it a type like the keys beside it",
      );
    }
    return given;
  } catch (error) {
    if (!(error instanceof KevaError)) throw error;
    // The write would only wait for the same failure again, unless it replaces a lost value.
    if ([undefined, 401, 503, 504].includes(error.status) && error.code !== "dataWrong") {
      throw error;
    }
    if (looksTyped) {
      warn("is stored as a string, because its type could not be read; --content-type sets one");
    }
    return given;
  }
}

/**
 * Stores the first of the values. If the idempotency key was used while the key had another type, the
 * cluster knows it with one of the others, and then only repeats its answer.
 */
async function putOnce<T>(
  [first, ...others]: Stored[],
  put: (one: Stored) => Promise<T>,
): Promise<T> {
  try {
    return await put(first as Stored);
  } catch (error) {
    const isReused = error instanceof KevaError && error.code === "idempotencyKeyReused";
    if (!isReused || others.length === 0) throw error;
    return await putOnce(others, put);
  }
}

async function readValue(
  context: Context,
  argument: string | undefined,
  { file, empty }: { readonly file?: string; readonly empty?: true },
): Promise<Stored> {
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
    return { value: utf8(argument), contentType: TEXT_TYPE };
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
  return { value, contentType: "application/octet-stream" };
}

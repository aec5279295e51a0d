/** `keva put`: stores a value. */

import { Option } from "@commander-js/extra-typings";
import { usageError, utf8 } from "../../base/mod.ts";
import { connect } from "../connect/connect.ts";
import type { Context } from "../context.ts";
import { readWholeInput } from "../io/input.ts";
import { keyBase64Option, keyHexOption, parseKey } from "../io/key_argument.ts";
import {
  clientCommand,
  clientWriteOptions,
  idempotencyKeyOption,
  ifRevisionOption,
  parseLeaseId,
  parseSeconds,
  timeoutOption,
} from "../io/options.ts";
import { withCompletionKind } from "../io/value_kind.ts";

const EPILOGUE = `
Without VALUE and --file, the value is read from standard input.

Examples:
  keva put greeting hello
  keva put logo.png --file logo.png --content-type image/png
  date | keva put now
  keva put session/ann open --if-revision 0 --ttl 30s
  keva put workers/a up --lease "$(keva lease grant 30)"`;

type Source = { readonly value: Uint8Array; readonly contentType: string };

export function putCommand(context: Context) {
  return clientCommand("put")
    .summary("store a value under a key")
    .description("Stores a value and waits until a majority of the nodes has stored it on disk.")
    .argument("<key>", "the key")
    .argument("[value]", "the value, as text")
    .option("-f, --file <path>", "read the value from this file")
    .option("--content-type <type>", "the type that is stored and returned with the value")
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
    .option("--json", "print the revision as JSON")
    .addOption(keyBase64Option())
    .addOption(keyHexOption())
    .addOption(timeoutOption())
    .addHelpText("after", EPILOGUE)
    .action(async (text, argument, options) => {
      const key = parseKey(text, options);
      const source = await readValue(context, argument, options.file);
      const client = await connect(context, options);
      const { revision } = await client.put(key, source.value, {
        contentType: options.contentType ?? source.contentType,
        ...options.ttl !== undefined && { ttlMs: options.ttl * 1000 },
        ...options.lease !== undefined && { lease: options.lease },
        ...clientWriteOptions(options),
      });
      const line = options.json ? JSON.stringify({ revision }) : `stored at revision ${revision}`;
      context.stdout.write(`${line}\n`);
    });
}

async function readValue(
  context: Context,
  argument: string | undefined,
  file: string | undefined,
): Promise<Source> {
  if (argument !== undefined && file !== undefined) {
    throw usageError("give the value as an argument or by --file, not both");
  }
  if (argument !== undefined) {
    if (!argument.isWellFormed()) throw usageError("the value is not valid text; use --file");
    return { value: utf8(argument), contentType: "text/plain; charset=utf-8" };
  }
  const missing =
    "there is no value; give it as an argument (after -- if it begins with a hyphen), " +
    "by --file, or through a pipe";
  const value = await readWholeInput(context, { file, missing });
  return { value, contentType: "application/octet-stream" };
}

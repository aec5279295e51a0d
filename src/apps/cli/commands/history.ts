/** `keva history`: who changed a key, when, and to what. */

import { Option } from "@commander-js/extra-typings";
import { escapedValuePreview, printedKey, shellWord } from "../../../base/mod.ts";
import { timeText } from "../../../model/mod.ts";
import { type KevaClient, KevaError, type PastChange } from "../../../client/mod.ts";
import type { Context } from "../context.ts";
import { connect } from "../connect/connect.ts";
import {
  exactOption,
  MOMENT_HELP,
  parseSelection,
  prefixOption,
  SELECTION_HELP,
  selectionArgument,
} from "../history/selection.ts";
import { keyValueJsonLine } from "../../common/mod.ts";
import { keyBase64Option, keyHexOption } from "../io/key_argument.ts";
import { printNotice } from "../io/messages.ts";
import {
  clientCommand,
  consistencyOption,
  momentOption,
  timeoutOption,
  wholeNumberParser,
} from "../io/options.ts";
import { noteIfPartial } from "../io/partial.ts";
import { staleOption } from "./list.ts";

const EPILOGUE = `
${SELECTION_HELP}

Each line has the revision, the time, the author, put or delete, the key and the value; a terminal gets
only the beginning of a long one. The author is the name in the caller's token or certificate, or - if
it had none. The last line of one key shows the value that it had where the history begins.

${MOMENT_HELP}

Examples:
  keva history app/db/url
  keva history app/ --since 1h
  keva history "" --limit 20 --json`;

const WITHHELD = "(withheld: gone before your name existed)";
const CAUSES = { expiry: "(expired)", leaseEnd: "(lease ended)" } as const;

export function historyCommand(context: Context) {
  return clientCommand("history")
    .summary("print who changed a key, and when")
    .description("Prints the changes of a key or under a prefix, the newest first.")
    .addArgument(selectionArgument())
    .addOption(prefixOption())
    .addOption(exactOption())
    .addOption(momentOption(context, "--since", "only the changes after this moment"))
    .addOption(
      new Option("--limit <count>", "the maximum number of changes")
        .argParser(wholeNumberParser("It must be a whole number above 0.", { min: 1 })),
    )
    .option("--json", "print a line of JSON for each change")
    .addOption(consistencyOption())
    .addOption(staleOption())
    .addOption(keyBase64Option())
    .addOption(keyHexOption())
    .addOption(timeoutOption())
    .addHelpText("after", EPILOGUE)
    .action(async (text, options) => {
      const { since, limit, consistency, json } = options;
      const selection = parseSelection(text, options);
      const client = await connect(context, options);
      const changes = client.history({
        ...selection,
        since,
        limit,
        consistency,
        values: true,
        onPartial: noteIfPartial(context),
      });
      let next = await changes.next();
      const isEmpty = next.done;
      for (; !next.done; next = await changes.next()) {
        await context.stdout.send(
          json ? keyValueJsonLine(next.value) : lineOf(context, next.value),
        );
      }
      const [{ key }, revision] = [selection, next.value];
      if (revision === undefined || json) return;
      if (key && revision > 0) {
        await printEarlierItem(context, client, { key, revision, consistency });
      }
      if (since === undefined && revision > 0) {
        printNotice(
          context,
          `the history of this node begins after revision ${revision}; other nodes may have more`,
        );
      } else if (isEmpty) {
        const hint = key ? "; for all keys that begin like this, add --prefix" : "";
        printNotice(
          context,
          `there are no changes${since === undefined ? "" : " since then"}${hint}`,
        );
      }
    });
}

function lineOf(context: Context, change: PastChange): string {
  const { revision, timeMs, author = "-", cause, kind, key } = change;
  const what = change.withheld
    ? WITHHELD
    : change.kind === "put"
    ? valueText(context, change.value)
    : cause && CAUSES[cause];
  const time = timeText(timeMs, context.timeZone());
  const words = [
    revision,
    time,
    shellWord(author),
    kind,
    printedKey(key),
    ...what ? [what] : [],
  ];
  return `${words.join(" ")}\n`;
}

async function printEarlierItem(
  context: Context,
  client: KevaClient,
  { key, ...options }: { key: Uint8Array; revision: number; consistency: "linearizable" | "stale" },
): Promise<void> {
  const item = await client.get(key, options).catch((error) => {
    // The history has moved on since the changes were listed.
    if (error instanceof KevaError && error.code === "revisionCompacted") return null;
    throw error;
  });
  if (item === null) return;
  context.stdout.write(
    `${item.revision} - - put ${printedKey(key)} ${valueText(context, item.value)}\n`,
  );
}

function valueText({ stdout }: Context, value = new Uint8Array() as Uint8Array): string {
  return escapedValuePreview(value, stdout.isTerminal ? undefined : Infinity);
}

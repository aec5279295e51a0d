/** `keva delete`: removes one key, or all keys with a prefix. */

import { CommandError, printedKey, usageError } from "../../../base/mod.ts";
import { historyBytesOf } from "../../../model/mod.ts";
import { type KevaClient, KevaError } from "../../../client/mod.ts";
import { connect } from "../connect/connect.ts";
import { connectAndName } from "../connect/named_cluster.ts";
import type { Context } from "../context.ts";
import {
  checkUndoFits,
  checkWritable,
  denialOf,
  planUndo,
  type UndoPlan,
  type UndoScope,
} from "../../revert/mod.ts";
import { printUndo, writesAt } from "../history/undo_command.ts";
import { describeError, failIfPartial, itemCountText } from "../../common/mod.ts";
import { keyBase64Option, keyHexOption, parseKey, parsePrefix } from "../io/key_argument.ts";
import {
  clientCommand,
  clientWriteOptions,
  idempotencyKeyOption,
  ifRevisionOption,
  timeoutOption,
} from "../io/options.ts";
import { checkPrefixReach, isFolder, rawPrefixOption } from "../io/prefix_reach.ts";
import { appOf } from "../io/app.ts";

const EPILOGUE = `
Deleting a key that does not exist succeeds. With --prefix, all items are removed in one
transaction. Before "keva upgrade finish", more than about 10,000 take several. The command
that undoes it goes to standard error, if you may read the keys.

Examples:
  keva delete greeting
  keva delete greeting --if-revision 42
  keva delete --prefix users/ --dry-run
  keva delete --raw-prefix session:
  keva delete --prefix '' --all`;

/** Keys deleted per transaction. It is below the limit, because other clients may add keys. */
const PART_ITEMS = 4_000;

export function deleteCommand(context: Context) {
  return clientCommand("delete")
    .summary("remove a key and its value")
    .description("Removes a key and waits until a majority of the nodes has stored this on disk.")
    .argument("<key>", "the key")
    .addOption(ifRevisionOption().conflicts("prefix"))
    .addOption(idempotencyKeyOption().conflicts("prefix"))
    .option("--prefix", "remove all keys that begin with KEY, which ends with a slash")
    .addOption(rawPrefixOption().implies({ prefix: true }))
    .option("--dry-run", "with --prefix: print the keys, and delete nothing")
    .option("--all", "with --prefix and an empty KEY: confirm that every item is to be removed")
    .option(
      "--json",
      "print JSON: the revision and whether the key existed, or how many items were deleted",
    )
    .addOption(keyBase64Option())
    .addOption(keyHexOption())
    .addOption(timeoutOption())
    .addHelpText("after", EPILOGUE)
    .action(async (text, options) => {
      if (options.prefix) {
        const prefix = parsePrefix(text, options);
        checkPrefixReach(prefix, { ...options, all: options.all ?? options.dryRun });
        const { client, flags } = await connectAndName(context, options);
        const plan = await planUndo(appOf(context), client);
        const scope = await checkUndo(context, client, { prefix, plan });
        const target = { prefix, flags, asJob: plan.asJob, scope };
        if (options.dryRun) {
          await listKeys(context, client, { prefix, ...options.json && { json: true } });
          return checkWritable(plan.permissions, { prefix });
        }
        const { deleted, revisions } = await deleteAll(client, prefix, plan.asJob).catch(
          (error) => {
            const isNone = error instanceof KevaError && error.effect === "none";
            if (!isNone) {
              printUndo(context, target, { ...writesAt([]), doubtfulAfter: plan.revision });
            }
            throw error;
          },
        );
        context.stdout.write(
          options.json ? `${JSON.stringify({ deleted })}\n` : `deleted ${itemCountText(deleted)}\n`,
        );
        return printUndo(context, target, writesAt(revisions));
      }
      if (options.dryRun) throw usageError("--dry-run needs --prefix");
      if (options.all) throw usageError("--all needs --prefix and an empty key");
      const key = parseKey(text, options);
      const client = await connect(context, options);
      const answer = await client.delete(key, clientWriteOptions(options));
      if (!answer.existed && isFolder(key) && await hasKeys(client, key)) {
        throw new CommandError(
          `there is no key ${printedKey(key)}, so nothing was deleted; ` +
            "add --prefix to delete the keys under it",
        );
      }
      const words = answer.existed ? "deleted" : "there was nothing to delete";
      context.stdout.write(`${options.json ? JSON.stringify(answer) : words}\n`);
    });
}

async function checkUndo(
  context: Context,
  client: KevaClient,
  { prefix, plan }: { prefix: Uint8Array; plan: UndoPlan },
): Promise<UndoScope> {
  if (denialOf(plan.permissions, "read", { prefix })) return "none";
  if (plan.limitBytes === undefined) return "selection";
  let bytes = 0;
  for await (const item of client.list({ prefix })) {
    if ((bytes += historyBytesOf(item.key, item.bytes)) > plan.limitBytes) break;
  }
  return checkUndoFits(appOf(context), plan, bytes) ? "selection" : "none";
}

async function listKeys(
  { stdout }: Context,
  keva: KevaClient,
  { prefix, json }: { readonly prefix: Uint8Array; readonly json?: true },
): Promise<void> {
  let count = 0;
  for await (const { key } of keva.list({ prefix, onPartial: failIfPartial(prefix) })) {
    count++;
    if (!json) await stdout.send(`- ${printedKey(key)}\n`);
  }
  stdout.write(
    json
      ? `${JSON.stringify({ wouldDelete: count })}\n`
      : `would delete ${itemCountText(count)} (dry run; nothing was deleted)\n`,
  );
}

/** The number of deleted items, and the revisions at which there were some. */
type Deletion = { readonly deleted: number; readonly revisions: readonly number[] };

/** Deletes all keys with `prefix`, in several transactions if they are too many for one. */
async function deleteAll(keva: KevaClient, prefix: Uint8Array, asJob?: string): Promise<Deletion> {
  try {
    return await deleteRange(keva, { prefix }, asJob);
  } catch (error) {
    if (!(error instanceof KevaError) || error.code !== "stepFailed") throw error;
  }
  const revisions: number[] = [];
  for (let deleted = 0;;) {
    try {
      const end = await endOfPart(keva, prefix);
      const part = await deleteRange(keva, { prefix, ...end && { end } }, asJob);
      deleted += part.deleted;
      revisions.push(...part.revisions);
      if (end === null) return { deleted, revisions };
    } catch (error) {
      if (!(error instanceof KevaError)) throw error;
      const { text } = describeError(error, false);
      throw new CommandError(
        `${text}\ndeleted ${itemCountText(deleted)} before that; run it again`,
      );
    }
  }
}

/** The key after the first `PART_ITEMS` keys with `prefix`, or null if there are no more. */
async function endOfPart(keva: KevaClient, prefix: Uint8Array): Promise<Uint8Array | null> {
  let count = 0;
  for await (const { key } of keva.list({ prefix, limit: PART_ITEMS + 1 })) {
    if (++count > PART_ITEMS) return key;
  }
  return null;
}

async function deleteRange(
  keva: KevaClient,
  range: { readonly prefix: Uint8Array; readonly end?: Uint8Array },
  asJob?: string,
): Promise<Deletion> {
  const { results, revision } = await keva.txn({
    then: [{ op: "delete-range", ...range, ...range.prefix.length === 0 && { all: true } }],
  }, {
    asJob,
  });
  const [result] = results;
  const deleted = result?.kind === "deleted" ? result.count : 0;
  return { deleted, revisions: deleted > 0 ? [revision] : [] };
}

/** False also for a caller that may not list them. */
async function hasKeys(client: KevaClient, prefix: Uint8Array): Promise<boolean> {
  const first = client.list({ prefix, limit: 1, onPartial: () => {} }).next();
  return await first.then(({ done }) => !done, () => false);
}

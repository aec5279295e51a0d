/** `keva revert`: shows what going back to a moment would change, asks, and does it. */

import { Option } from "@commander-js/extra-typings";
import { CommandError, limits, printedKey, usageError } from "../../base/mod.ts";
import {
  type Difference,
  type KevaClient,
  KevaError,
  type RevertAnswer,
  type RevertOptions,
} from "../../client/mod.ts";
import type { Context } from "../context.ts";
import { connect } from "../connect/connect.ts";
import { describeError } from "../error.ts";
import { differenceLines, keptLine } from "../history/difference_lines.ts";
import { permissionError } from "../history/permission.ts";
import {
  exactOption,
  MOMENT_HELP,
  parseSelection,
  prefixOption,
  SELECTION_HELP,
  selectionArgument,
} from "../history/selection.ts";
import { printUndo, revertCommandText, type Target, writesAt } from "../history/undo_command.ts";
import { ProgressCounter } from "../io/counter.ts";
import { runInterruptibly } from "../io/interruption.ts";
import { keyBase64Option, keyHexOption } from "../io/key_argument.ts";
import { warn } from "../io/messages.ts";
import { clientCommand, momentOption, timeoutOption } from "../io/options.ts";

const EPILOGUE = `
${SELECTION_HELP}
You need the permissions to read and to write all of them.

A revert is an ordinary write: watchers see it, and it can be reverted. With
--from, it undoes only the changes up to that moment. A key that has changed
after that, or since it was shown, is a conflict. The revert then fails, unless
--conflicts says to skip such keys or to overwrite them.

Locks, and items whose lease or lifetime has ended, stay away. A key that has
another lease now belongs to a running program, and is reverted only with
--leased.

Up to ${limits.revertKeysMax} keys and about ${
  limits.revertBytesMax / 2 ** 20
} MiB are reverted at once. More are reverted in parts, which other clients
can see. If that stops half way, the message has the command that continues it.

${MOMENT_HELP}

Examples:
  keva revert app/ --to 10m
  keva revert app/db/url --to 4711 --yes
  keva revert app/ --to "2026-03-01 14:02:10" --dry-run`;

/** At most this many keys are shown before the question; `--dry-run` shows all. */
const SHOWN_KEYS_MAX = 200;
const DONE_ALREADY = "These keys have been reverted already.\n";

export function revertCommand(context: Context) {
  return clientCommand("revert")
    .summary("undo the changes since a moment")
    .description("Gives keys the items that they had at a moment. It shows the changes, and asks.")
    .addArgument(selectionArgument())
    .addOption(prefixOption())
    .addOption(exactOption())
    .addOption(momentOption(context, "--to", "the moment to go back to").makeOptionMandatory())
    .addOption(momentOption(context, "--from", "undo only the changes up to this moment"))
    .addOption(
      new Option("--conflicts <rule>", "what to do with keys that have changed again").choices(
        ["fail", "skip", "overwrite"] as const,
      ),
    )
    .option("--leased", "also revert keys that have another lease now")
    .option("--dry-run", "show all changes, and make none")
    .option("-y, --yes", "do not ask")
    .addOption(keyBase64Option())
    .addOption(keyHexOption())
    .addOption(timeoutOption())
    .addHelpText("after", EPILOGUE)
    .action(async (text, options) => {
      const { dryRun = false, yes = false } = options;
      const { stdin, stdout } = context;
      const selection = parseSelection(text, options);
      if (!dryRun && !yes && !(stdin.isTerminal && stdout.isTerminal)) {
        throw usageError("add --yes or --dry-run, because no terminal can be asked");
      }
      const client = await connect(context, options);
      const denied = await permissionError(client, selection);
      if (denied && !dryRun) throw denied;
      if (denied) warn(context, `the revert itself would be refused: ${denied.message}`);
      // The node may have the item of a single key at a revision from before its history.
      const since = selection.key && typeof options.to === "number"
        ? options.to
        : await client.revision({ at: options.to });
      const job = {
        ...selection,
        flags: options,
        leased: options.leased,
        conflicts: options.conflicts,
        since,
        until: await client.revision({ at: options.from }),
      };
      const { count, all, ended, skipped, isPartlyDone, givesLease } = await show(context, client, {
        job,
        keysMax: dryRun ? Infinity : SHOWN_KEYS_MAX,
      });
      if (count === 0) {
        if (skipped > 0) return reportSkipped(context, job, skipped);
        if (isPartlyDone && all === 0) return stdout.write(DONE_ALREADY);
        const hint = selection.key && all === 0
          ? " For all keys that begin with it, add --prefix."
          : "";
        const among = denied ? " among the keys that you may read" : "";
        return stdout.write(`There is nothing to revert to revision ${since}${among}.${hint}\n`);
      }
      if (dryRun) {
        return context.stderr.write(`to do exactly this: ${revertCommandText(job, job)}\n`);
      }
      const ask = (question: string) =>
        yes ? stdout.write(`${question}\n`) : confirm(context, question);
      const question = `Revert ${keyCountText(count)} to revision ${since}`;
      const isLarge = count > limits.revertKeysMax;
      if (!isLarge && !yes) await ask(`${question}.`);
      // Only the node knows whether long values fit into one transaction.
      let done = isLarge ? null : await revert(context, client, { job, inParts: false });
      if (done === null) {
        await ask(`${question} in several transactions. Clients will see the states between them.`);
        done = await revert(context, client, { job, inParts: true }) as RevertAnswer;
      }
      const missed = done.reverted < count ? await countEnded(client, job) - ended : 0;
      if (done.skipped) reportSkipped(context, job, done.skipped);
      if (done.reverted > 0) report(context, { ...job, leased: givesLease }, done);
      else if (missed === 0 && !done.skipped) stdout.write(DONE_ALREADY);
      if (missed > 0) {
        throw new CommandError(
          "not reverted, because the earlier item has expired or lost its lease meanwhile: " +
            `${keyCountText(missed)}; --dry-run shows which`,
        );
      }
    });
}

type Job = Target & Pick<RevertOptions, "conflicts"> & {
  readonly since: number;
  readonly until: number;
};

type Shown = {
  /** The number of keys that the revert changes, and that with the keys that stay as they are. */
  readonly count: number;
  readonly all: number;
  /** The number of keys whose earlier item has ended. */
  readonly ended: number;
  /** The number of keys that stay as they are because they have changed again. */
  readonly skipped: number;
  /** Whether a key has its earlier item again already. It is neither shown nor counted. */
  readonly isPartlyDone: boolean;
  /** Whether the revert puts a key into a lease. */
  readonly givesLease: boolean;
};

/** Prints the changes. */
async function show(
  context: Context,
  client: KevaClient,
  { job, keysMax }: { readonly job: Job; readonly keysMax: number },
): Promise<Shown> {
  const [{ stdout }, zone] = [context, context.timeZone()];
  let [count, all, ended, skipped, isPartlyDone, givesLease] = [0, 0, 0, 0, false, false];
  for await (const difference of client.diff({ ...job, values: true })) {
    const { key, before } = difference;
    const reason = difference.kept === "leased" && job.leased ? undefined : difference.kept;
    if (hasEnded(difference)) ended++;
    const later = reason === undefined ? difference.afterwards : undefined;
    isPartlyDone ||= later === "reverted";
    if (later === "reverted") continue;
    const { kept, after } = later
      ? await resolveConflict(client, job, difference)
      : { kept: reason, after: difference.after };
    if (later && kept) skipped++;
    if (kept === undefined) {
      count++;
      givesLease ||= before?.lease !== undefined && before.lease !== after?.lease;
    }
    if (all++ >= keysMax) continue;
    const reversed = { key, before: after, after: before };
    await stdout.send(kept ? keptLine(key, kept) : differenceLines(reversed, zone));
  }
  if (all > keysMax) stdout.write(`… and ${all - keysMax} more; --dry-run shows all.\n`);
  return { count, all, ended, skipped, isPartlyDone, givesLease };
}

/** Why a key that has changed again stays as it is, or else the item that will be overwritten. */
async function resolveConflict(
  client: KevaClient,
  job: Job,
  { key, before }: Difference,
): Promise<Pick<Difference, "after"> & { readonly kept?: "changed" | "leased" }> {
  if (job.conflicts === "skip") return { kept: "changed", after: null };
  if (job.conflicts !== "overwrite") {
    // A revert in parts would find this conflict only after writing its earlier parts.
    const problem = `the key ${printedKey(key)} has changed since revision ${job.until}`;
    throw new CommandError(`${problem}\nnothing was changed; ${afterConflictText(job)}`);
  }
  // Unlike `get`, a list shows when an item has no content type.
  const [first] = await Array.fromAsync(client.list({ prefix: key, limit: 1, values: true }));
  const item = first?.key.length === key.length ? first : null;
  const isLeased = !job.leased && item?.lease !== undefined && item.lease !== before?.lease;
  return {
    after: item,
    ...isLeased && { kept: "leased" },
  };
}

async function countEnded(client: KevaClient, job: Job): Promise<number> {
  let count = 0;
  for await (const difference of client.diff(job)) if (hasEnded(difference)) count++;
  return count;
}

function hasEnded({ kept }: Difference): boolean {
  return kept === "expired" || kept === "leaseEnded";
}

async function confirm({ readLine }: Context, question: string): Promise<void> {
  const answer = await readLine({
    prompt: `${question} Go on? [y/N] `,
    history: [],
    complete: () => [],
  });
  if (!/^y(es)?$/i.test(answer?.trim() ?? "")) throw new CommandError("nothing was changed");
}

/** Null if the revert needs several transactions, and `inParts` does not allow them. */
function revert(
  context: Context,
  client: KevaClient,
  { job, inParts }: { readonly job: Job; readonly inParts: boolean },
): Promise<RevertAnswer | null> {
  const again = `some keys may be reverted; to go on: ${revertCommandText(job, job)}`;
  const counter = new ProgressCounter(context, { verb: "reverted" });
  const onProgress = inParts ? (count: number) => counter.reach(count) : undefined;
  return runInterruptibly(context, again, async (signal) => {
    try {
      return await client.revert({ ...job, inParts, onProgress, signal }).finally(() =>
        counter.clear()
      );
    } catch (error) {
      if (!(error instanceof KevaError) || signal.aborted) throw error;
      if (error.code === "stepFailed" && error.effect === "none" && !inParts) return null;
      const isNone = error.effect === "none";
      throw new CommandError(
        error.code === "conditionFailed"
          ? `${error.message}\n${isNone ? "nothing was changed" : "some keys may be reverted"}; ${
            afterConflictText(job)
          }`
          : `${describeError(error, false).text}\n${isNone ? "nothing was changed" : again}`,
      );
    }
  });
}

function afterConflictText(job: Job): string {
  if (job.conflicts === "skip" || job.conflicts === "overwrite") {
    return "this node is too old for --conflicts, so upgrade it or revert fewer keys";
  }
  const command = (conflicts: Job["conflicts"]) => revertCommandText(job, { ...job, conflicts });
  return `to leave such keys alone: ${command("skip")}\nto undo their later changes too: ${
    command("overwrite")
  }`;
}

function reportSkipped({ stdout }: Context, { conflicts, until }: Job, count: number): void {
  const flag = conflicts === "skip" ? "--conflicts overwrite" : "--leased";
  stdout.write(
    `Skipped ${
      keyCountText(count)
    } that changed after revision ${until}; ${flag} reverts such keys too.\n`,
  );
}

function report(context: Context, target: Target, { reverted, revisions }: RevertAnswer): void {
  const parts = revisions.length > 1 ? `, in ${revisions.length} transactions` : "";
  context.stdout.write(
    `Reverted ${keyCountText(reverted)} at revision ${revisions.at(-1)}${parts}.\n`,
  );
  printUndo(context, target, writesAt(revisions));
}

function keyCountText(count: number): string {
  return count === 1 ? "1 key" : `${count} keys`;
}

/** The course of `keva revert`: the preview, the question, the writes and the report. */

import { CommandError, concat, limits, printedKey, utf8 } from "../../../base/mod.ts";
import {
  type Difference,
  type DiffOptions,
  type HeldRevert,
  type KevaClient,
  KevaError,
  type Moment,
  presentItem,
  type RevertAnswer,
  type RevertOptions,
} from "../../../client/mod.ts";
import type { Context } from "../context.ts";
import { describeError, failIfPartial } from "../../common/mod.ts";
import { ProgressCounter } from "../io/counter.ts";
import { runInterruptibly } from "../io/interruption.ts";
import { printNotice } from "../io/messages.ts";
import { appOf } from "../io/app.ts";
import {
  type BackupComparison,
  checkUndoFits,
  checkWritable,
  compareWithBackup,
  type UndoPlan,
  undoScopeOf,
} from "../../revert/mod.ts";
import { mayLoseRevision, saveRest } from "./rest_file.ts";
import { hasEnded, RevertPreview } from "./revert_preview.ts";
import {
  printUndo,
  revertCommandText,
  type RevertSpan,
  type Target,
  writesAt,
} from "./undo_command.ts";
import { backupContextOf } from "../connect/backup_app.ts";
import { isPlaceholder } from "../../../model/mod.ts";

type Reverting = Pick<RevertOptions, "conflicts"> & {
  readonly context: Context;
  readonly client: KevaClient;
  readonly target: Target;
  readonly plan: UndoPlan;
  readonly held: HeldRevert;
  readonly dryRun: boolean;
  readonly yes: boolean;
  readonly showsValues: boolean;
};

/** A revert that has been shown. `revision` is the one to which it goes back. */
type Shown = Reverting & {
  readonly preview: RevertPreview;
  readonly span: RevertSpan;
  readonly revision: number;
};

type Writer = (
  options: Pick<RevertOptions, "conflicts" | "leased" | "asJob" | "signal" | "onProgress">,
) => Promise<RevertAnswer>;

/** At most this many keys are shown before the question; `--dry-run` shows all. */
const SHOWN_KEYS_MAX = 200;
const DONE_ALREADY = "These keys have been reverted already.\n";

export async function revertFromHistory(
  how: Reverting,
  { to, from, job }: { to: Moment; from: Moment | undefined; job: string | undefined },
): Promise<void> {
  const { client, target, conflicts, held } = how;
  // The node may have the item of a single key at a revision from before its history.
  const since = target.key && typeof to === "number" ? to : await client.revision({ at: to });
  const { flags: _, ...keys } = target;
  const span = {
    ...keys,
    since,
    until: await client.revision({ at: from }),
    conflicts,
    ...job && { job },
  };
  const preview = newPreview(how);
  for await (const one of differences(how, span)) {
    if (await preview.add(one)) await held.add(one);
    if (preview.conflict !== undefined) break;
  }
  const shown = { ...how, preview, span, revision: since };
  await checkNoFolder(shown, { since, until: span.until });
  await checkKnown(shown);
  if (!await hasWork(shown)) return;
  if (preview.count > limits.revertKeysMax) return await writeHeld(shown);
  await ask(shown, { inParts: false });
  // Only the node knows whether long values fit into one transaction.
  const done = await write(shown, (options) => client.revert({ ...span, ...options, all: true }), {
    isAtomic: true,
  });
  if (done === null) return await writeHeld(shown);
  let missed = 0;
  if (done.reverted < preview.count) {
    missed = -preview.ended;
    for await (const one of client.diff(span)) if (hasEnded(one)) missed++;
  }
  report(shown, done, missed);
}

export async function revertFromBackup(
  how: Reverting,
  source: Pick<BackupComparison, "backup" | "clusterId" | "ageIdentity" | "since" | "until">,
): Promise<void> {
  const { context, client, target, conflicts, held } = how;
  const preview = newPreview(how);
  const visit = async (one: Difference) => {
    if (await preview.add(one)) await held.add(one);
  };
  const { origin } = await client.endpoints();
  const { since, until, isPlace } = await runInterruptibly(
    context,
    "nothing was changed",
    (signal) =>
      compareWithBackup(backupContextOf(context), client, {
        ...target,
        ...source,
        flagNames: { since: "--to", until: "--from" },
        origin,
        signal,
        visit,
      }),
  );
  const span = { ...source, since: isPlace ? since : undefined, until, conflicts };
  const shown = { ...how, preview, span, revision: since };
  await checkNoFolder(shown);
  await checkKnown(shown);
  if (await hasWork(shown)) await writeHeld(shown);
}

/**
 * Fails for a key that does not exist and has nothing to revert, if its name is that of a folder:
 * one that has changed in `span`, or else one that has keys.
 */
async function checkNoFolder(
  { client, target: { key }, preview }: Shown,
  span?: { readonly since: number; readonly until: number },
): Promise<void> {
  if (key === undefined || preview.all > 0) return;
  const item = await client.get(key);
  if (item !== null && !isPlaceholder(item)) return;
  const prefix = concat([key, utf8("/")]);
  const keys = span ? client.diff({ ...span, prefix }) : client.list({ prefix, limit: 1 });
  if ((await keys.next().catch(() => null))?.done !== false) return;
  throw new CommandError(
    `there is no key ${printedKey(key)}, so nothing was reverted; for the folder, write ${
      printedKey(prefix)
    }`,
  );
}

/** A name that neither the keys nor the history has is wrong or too old, and must not look reverted. */
async function checkKnown(shown: Shown): Promise<void> {
  const { client, target: { key, prefix }, preview, span, revision } = shown;
  if (preview.all > 0 || preview.isPartlyDone) return;
  if (span.job !== undefined) {
    throw new CommandError(
      `the job ${span.job} has changed none of these keys after revision ${revision}, ` +
        "so there is nothing to undo; if it should have, check its ID",
    );
  }
  if (prefix?.length === 0) return;
  const present = key
    ? await client.get(key)
    : (await client.list({ prefix, limit: 1 }).next()).value;
  if (present || !(await client.history({ ...key ? { key } : { prefix }, limit: 1 }).next()).done) {
    return;
  }
  await checkNoFolder(shown);
  const what = key ? printedKey(key) : `under ${printedKey(prefix as Uint8Array)}`;
  throw new CommandError(
    `there is no key ${what}, now or at revision ${revision}; check the name, or go further back`,
  );
}

function newPreview(
  { context, target: { leased }, conflicts, dryRun, showsValues }: Reverting,
): RevertPreview {
  const shownMax = dryRun ? Infinity : SHOWN_KEYS_MAX;
  return new RevertPreview(context, { conflicts, leased, shownMax, showsValues });
}

/** The differences, with the present item in place of a later one that will be overwritten. */
async function* differences(
  { client, conflicts, target: { prefix } }: Reverting,
  span: DiffOptions,
): AsyncGenerator<Difference> {
  const onPartial = prefix && failIfPartial(prefix);
  for await (const one of client.diff({ ...span, values: true, onPartial })) {
    const isOverwritten = one.afterwards === "changed" && conflicts === "overwrite";
    yield isOverwritten ? { ...one, after: await presentItem(client, one.key) } : one;
  }
}

/** A revert in parts would find a conflict only after writing its earlier parts. */
function checkConflict(shown: Shown): void {
  const { preview: { conflict }, span } = shown;
  if (conflict === undefined) return;
  const problem = `the key ${printedKey(conflict)} has changed ${sinceText(span)}`;
  throw new CommandError(`${problem}\nnothing was changed; ${afterConflictText(shown)}`);
}

/** Ends the preview, and returns whether anything is to be written. */
async function hasWork(shown: Shown): Promise<boolean> {
  const { context, client, held, preview, target, span, plan, revision, dryRun } = shown;
  const { count, all, skipped, isPartlyDone, cost } = preview;
  checkConflict(shown);
  preview.end();
  if (dryRun && span.job === undefined) checkWritable(plan.permissions, target);
  if (count > 0) {
    if (dryRun) await held.check(client, { prefix: target.prefix ?? target.key });
    checkUndoFits(appOf(context), plan, cost.historyBytes);
    const what = span.until === undefined ? "this, and undo later changes too" : "exactly this";
    if (dryRun) context.stderr.write(`to do ${what}: ${revertCommandText(target, span)}\n`);
    return !dryRun;
  }
  if (skipped > 0) reportSkipped(shown, skipped);
  else if (isPartlyDone && all === 0) context.stdout.write(DONE_ALREADY);
  else {
    const hint = target.key && all === 0 ? " For a folder, add a slash." : "";
    context.stdout.write(`There is nothing to revert to revision ${revision}.${hint}\n`);
  }
  return false;
}

async function ask(
  { context, preview, revision, yes }: Shown,
  { inParts }: { inParts: boolean },
): Promise<void> {
  const parts = inParts ? " in several transactions. Clients will see the states between them" : "";
  const question = `Revert ${keyCountText(preview.count)} to revision ${revision}${parts}.`;
  if (yes) return inParts ? context.stdout.write(`${question}\n`) : undefined;
  const answer = await context.readLine({
    prompt: `${question} Go on? [y/N] `,
    history: [],
    complete: () => [],
  });
  if (!/^y(es)?$/i.test(answer?.trim() ?? "")) throw new CommandError("nothing was changed");
}

async function writeHeld(shown: Shown): Promise<void> {
  const { client, held, preview, target: { prefix } } = shown;
  await ask(shown, { inParts: held.needsParts });
  const done = await write(
    shown,
    (options) => held.write(client, { ...options, prefix }),
  ) as RevertAnswer;
  report(shown, { ...done, skipped: preview.skipped + (done.skipped ?? 0) }, done.kept);
}

/** Null if the revert needs several transactions, but is to be atomic. */
async function write(
  shown: Shown,
  writer: Writer,
  { isAtomic = false } = {},
): Promise<RevertAnswer | null> {
  const { context, target, span, conflicts, preview, plan: { asJob } } = shown;
  const again = `some keys may be reverted; to go on: ${revertCommandText(target, span)}`;
  const counter = new ProgressCounter(context, { verb: "reverted" });
  let reverted = 0;
  const onProgress = (count: number) => {
    const hasParts = reverted > 0 || preview.count > limits.revertKeysMax;
    reverted = count;
    if (hasParts && count < preview.count) counter.reach(count);
  };
  const printDoubtfulUndo = () => undo(shown, { revisions: [], isInDoubt: true });
  return await runInterruptibly(context, again, async (signal) => {
    try {
      return await writer({ conflicts, leased: target.leased, asJob, onProgress, signal }).finally(
        () => counter.clear(),
      );
    } catch (error) {
      const isNone = error instanceof KevaError && error.effect === "none" && reverted === 0;
      if (!isNone) printDoubtfulUndo();
      const isConflict = error instanceof KevaError && error.code === "conditionFailed";
      if (reverted > 0 && !isConflict) await keepSource(shown);
      if (!(error instanceof KevaError) || signal.aborted) throw error;
      if (error.code === "stepFailed" && isNone && isAtomic) return null;
      throw new CommandError(
        isConflict
          ? `${error.message}\n${isNone ? "nothing was changed" : "some keys may be reverted"}; ${
            afterConflictText(shown)
          }`
          : `${describeError(error, false).text}\n${isNone ? "nothing was changed" : again}`,
      );
    }
  }, { beforeExit: printDoubtfulUndo });
}

/** The copy in this process may be the last one. */
async function keepSource(shown: Shown): Promise<void> {
  const { context, client, held, span, target } = shown;
  if (span.backup !== undefined || !await mayLoseRevision(client, shown)) return;
  printNotice(context, await saveRest(context, held, target.flags));
}

function afterConflictText({ target, span }: Shown): string {
  const command = (conflicts: RevertSpan["conflicts"]) =>
    revertCommandText(target, { ...span, conflicts });
  return `to leave such keys alone: ${command("skip")}\n` +
    `to undo their later changes too: ${command("overwrite")}`;
}

/** `missed` counts the keys whose earlier item has ended since the preview. */
function report(
  shown: Shown,
  { reverted, skipped = 0, revisions }: RevertAnswer,
  missed: number,
): void {
  const { context: { stdout }, preview, plan } = shown;
  if (skipped > 0) reportSkipped(shown, skipped);
  if (reverted > 0) {
    const parts = revisions.length > 1 ? `, in ${revisions.length} transactions` : "";
    stdout.write(`Reverted ${keyCountText(reverted)} at revision ${revisions.at(-1)}${parts}.\n`);
  } else if (missed === 0 && skipped === 0) stdout.write(DONE_ALREADY);
  // A part that is sent again after a lost answer finds its keys reverted, and names no revision.
  const unexplained = preview.count + preview.skipped - reverted - skipped - missed;
  if (unexplained > 0 && reverted > 0) {
    stdout.write(`${keyCountText(unexplained)} had been reverted already.\n`);
  }
  undo(shown, { revisions, isInDoubt: unexplained > 0 && plan.asJob !== undefined });
  if (missed > 0) {
    throw new CommandError(
      "not reverted, because the earlier item has expired or lost its lease meanwhile: " +
        `${keyCountText(missed)}; --dry-run shows which`,
    );
  }
}

function undo(
  { context, target, preview, plan }: Shown,
  { revisions, isInDoubt }: { revisions: readonly number[]; isInDoubt: boolean },
): void {
  const { asJob, revision: before, limitBytes = Infinity } = plan;
  if (preview.cost.historyBytes > limitBytes) return;
  const scope = undoScopeOf(plan, target, { areKeysReadable: true });
  printUndo(
    context,
    { ...target, asJob, scope, leased: preview.givesLease },
    { ...writesAt(revisions), doubtfulAfter: isInDoubt ? before : undefined },
  );
}

function reportSkipped({ context, conflicts, span }: Shown, count: number): void {
  const flag = conflicts === "skip" ? "--conflicts overwrite" : "--leased";
  context.stdout.write(
    `Skipped ${keyCountText(count)} that changed ${
      sinceText(span)
    }; ${flag} reverts such keys too.\n`,
  );
}

function sinceText({ until, job }: RevertSpan): string {
  return until === undefined || job !== undefined ? "again" : `since revision ${until}`;
}

function keyCountText(count: number): string {
  return count === 1 ? "1 key" : `${count} keys`;
}

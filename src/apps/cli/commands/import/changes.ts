/** Shows how a source differs from the stored keys, stores that difference, and prints its undo. */

import { bytesText, CommandError, printedKey } from "../../../../base/mod.ts";
import { historyBytesOf, isValueless } from "../../../../model/mod.ts";
import { coversKey } from "../../../../client/mod.ts";
import type { Context } from "../../context.ts";
import type { NamedCluster } from "../../connect/named_cluster.ts";
import {
  type Change,
  checkFitsOneRevision,
  clashesOf,
  compare,
  exceededQuota,
  type ImportSource,
  type Losses,
  type SourceItem,
  store,
} from "../../../formats/mod.ts";
import { changeLines } from "../../io/change_lines.ts";
import { printUndo, withUndo, type Writes, writesAt } from "../../history/undo_command.ts";
import { itemCountText, namesText } from "../../../common/mod.ts";
import { runInterruptibly } from "../../io/interruption.ts";
import {
  checkReadable,
  checkUndoFits,
  denialOf,
  planUndo,
  type UndoPlan,
  undoScopeOf,
} from "../../../revert/mod.ts";
import { printNotice, warn } from "../../io/messages.ts";
import { appOf } from "../../io/app.ts";
import { showsValues } from "../../io/options.ts";
import type { ImportOptions } from "./input.ts";

export const PARTLY_STORED = "some changes may be stored; run it again to store the rest";

export async function importChanges(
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

/** A write without an answer may have come before the first acknowledged one, or may yet come. */
export function inDoubt(writes: Writes, { revision: before }: UndoPlan): Writes {
  return { ...writes, doubtfulAfter: before ?? (writes.count > 0 ? writes.first - 1 : undefined) };
}

/** Stores the changes of an import: in one transaction, or in parts. */

import { bytesText, CommandError, limits, printedKey } from "../../base/mod.ts";
import { exceededQuotaOf, type Growth, growthOf } from "../../model/mod.ts";
import {
  type HistoryRoom,
  type KevaClient,
  KevaError,
  type TransactionStep,
} from "../../client/mod.ts";
import { describeError } from "../common/mod.ts";
import type { Change, Difference, SourceItem } from "./import_changes.ts";

type Quotas = HistoryRoom["quotas"];

/** The revisions of the stored transactions, and whether a further one may be stored. */
export type Progress = { readonly revisions: number[]; isInDoubt: boolean };

type StoreOptions = {
  readonly signal: AbortSignal;
  readonly progress: Progress;
  readonly asJob?: string | undefined;
  readonly quotas: Quotas;
  readonly inParts?: true | undefined;
  /** Undefined leaves the type to the node. */
  readonly typeOf: (item: SourceItem) => string | undefined;
};

/** A check or a step in JSON, without its key, value and content type. */
const OPERATION_BYTES = 96;
const PART = { changes: limits.operationsPerCommandMax, bytes: 768 * 1024 };

export function needsParts(why: string): CommandError {
  return new CommandError(
    `${why}, which is too much for one revision; --in-parts imports it all the same, ` +
      "but readers then see old and new settings mixed",
  );
}

/** Throws {@link CommandError} if the difference does not fit into one transaction. */
export function checkFitsOneRevision({ changes, unchanged }: Difference): void {
  const all: readonly Pick<Change, "key" | "item">[] = [...changes, ...unchanged];
  const sentBytes = ({ key, item }: typeof all[number]) =>
    (key.length + (item?.value.length ?? 0)) * 4 / 3 + (item?.contentType.length ?? 0);
  const bytes = all.reduce((sum, one) => sum + OPERATION_BYTES + sentBytes(one), 0);
  if (all.length > limits.transactionOperationsCeiling || bytes > limits.transactionBodyBytesMax) {
    throw needsParts(
      `the import concerns ${all.length} keys, and takes ${bytesText(bytes)} to send`,
    );
  }
}

export async function store(
  client: KevaClient,
  { changes, unchanged }: Difference,
  options: StoreOptions,
): Promise<void> {
  const { signal, progress, quotas, inParts } = options;
  let done = 0;
  for (const part of inParts ? partsOf(changes, quotas) : [changes]) {
    if (part.length === 0) return;
    signal.throwIfAborted();
    const revision = await storePart(
      client,
      { changes: part, unchanged: inParts ? [] : unchanged },
      options,
    )
      .catch((error) => {
        if (!(error instanceof KevaError)) throw error;
        progress.isInDoubt = error.effect === "unknown";
        const maybe = progress.isInDoubt ? `, and maybe ${part.length} more` : "";
        const isOld = !inParts && ["upgradeIncomplete", "bodyInvalid"].includes(error.code);
        const outcome = done === 0 && maybe === ""
          ? `nothing was stored${
            isOld ? "; until the upgrade is finished, it needs --in-parts" : ""
          }`
          : `stored ${done} of ${changes.length} changes${maybe}; run it again to store the rest`;
        throw new CommandError(`${describeError(error, false).text}\n${outcome}`);
      });
    progress.revisions.push(revision);
    done += part.length;
  }
}

/** The unchanged keys must still be so. Otherwise two imports at once could leave half of each file. */
async function storePart(
  client: KevaClient,
  { changes, unchanged }: Omit<Difference, "leased">,
  { asJob, typeOf }: StoreOptions,
): Promise<number> {
  const only = changes.length + unchanged.length === 1 && changes[0]?.item;
  // The longest values fit only into a request of their own, without base64.
  if (only) {
    return (await client.put(only.key, only.value, { contentType: typeOf(only), asJob })).revision;
  }
  const checks = unchanged.map((one) => ({ check: "revision", ...one } as const));
  const then = changes.map(({ key, item }): TransactionStep =>
    item ? { op: "put", key, value: item.value, contentType: typeOf(item) } : { op: "delete", key }
  );
  const { revision, failedCheck } = await client.txn({ checks, then }, { asJob });
  if (failedCheck === null) return revision;
  const key = printedKey(unchanged[failedCheck]?.key as Uint8Array);
  throw new CommandError(
    `${key} was changed during the import, so nothing was stored; run it again`,
  );
}

/** Deletions go last, so that a renamed key is never missing, unless a quota needs their space. */
function* partsOf(changes: readonly Change[], quotas: Quotas): Generator<Change[]> {
  const bytesOf = (change: Change) => growthBy(change).bytes;
  const isTight = exceededQuota(changes.filter((one) => bytesOf(one) > 0), quotas) !== undefined;
  const rank = isTight ? bytesOf : ({ item }: Change) => item ? 0 : 1;
  let [part, bytes]: [Change[], number] = [[], 0];
  for (const change of changes.toSorted((a, b) => rank(a) - rank(b))) {
    const more = change.key.length + (change.item?.value.length ?? 0);
    if (part.length === PART.changes || (part.length > 0 && bytes + more > PART.bytes)) {
      yield part;
      [part, bytes] = [[], 0];
    }
    part.push(change);
    bytes += more;
  }
  yield part;
}

export function exceededQuota(
  changes: readonly Change[],
  quotas: Quotas,
  how?: { readonly oneByOne: boolean },
): ReturnType<typeof exceededQuotaOf> {
  return exceededQuotaOf(changes.map(growthBy), quotas, how);
}

function growthBy({ key, item, exists, replacedBytes = 0, replacedType = "" }: Change): Growth {
  return growthOf(
    key,
    exists ? { bytes: replacedBytes, contentType: replacedType } : null,
    item ? { bytes: item.value.length, contentType: item.contentType } : null,
  );
}

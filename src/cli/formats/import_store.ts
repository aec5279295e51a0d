/** Stores the changes of an import: in one transaction, or in parts. */

import {
  bytesText,
  CommandError,
  hasPrefix,
  limits,
  printedKey,
  quotaBytesOf,
} from "../../base/mod.ts";
import {
  type HistoryRoom,
  type KevaClient,
  KevaError,
  type TransactionStep,
} from "../../client/mod.ts";
import { describeError } from "../error.ts";
import type { Change, Difference, SourceItem } from "./import_changes.ts";

type Quotas = HistoryRoom["quotas"];

/** The revisions of the stored transactions, and whether a further one may be stored. */
export type Progress = { readonly revisions: number[]; isInDoubt: boolean };

type StoreOptions = {
  readonly signal: AbortSignal;
  readonly progress: Progress;
  readonly asJob?: string | undefined;
  readonly quotas: Quotas;
  /** Undefined leaves the type to the node. */
  readonly typeOf: (item: SourceItem) => string | undefined;
};

/** A check or a step in JSON, with the usual content types, but without its key and value. */
const OPERATION_BYTES = 96;

export function needsParts(why: string): CommandError {
  return new CommandError(
    `${why}, which is too much for one revision; --in-parts imports it all the same, ` +
      "but readers then see old and new settings mixed",
  );
}

/** Throws {@link CommandError} if the difference does not fit into one transaction. */
export function checkFitsOneRevision({ changes, unchanged }: Difference): void {
  const all: readonly Pick<Change, "key" | "item">[] = [...changes, ...unchanged];
  const base64Bytes = ({ key, item }: typeof all[number]) =>
    (key.length + (item?.value.length ?? 0)) * 4 / 3;
  const bytes = all.reduce((sum, one) => sum + OPERATION_BYTES + base64Bytes(one), 0);
  if (all.length > limits.transactionOperationsCeiling || bytes > limits.transactionBodyBytesMax) {
    throw needsParts(
      `the import concerns ${all.length} keys, and takes ${bytesText(bytes)} to send`,
    );
  }
}

/** The unchanged keys must still be so. Otherwise two imports at once could leave half of each file. */
export async function storeAtOnce(
  client: KevaClient,
  { changes, unchanged }: Difference,
  options: StoreOptions,
): Promise<void> {
  if (changes.length === 0) return;
  const { asJob, progress } = options;
  const checks = unchanged.map((one) => ({ check: "revision", ...one } as const));
  const { revision, failedCheck } = await client.txn({ checks, then: stepsOf(changes, options) }, {
    asJob,
  })
    .catch((error) => {
      if (!(error instanceof KevaError)) throw error;
      progress.isInDoubt = error.effect === "unknown";
      const isTooLarge = ["upgradeIncomplete", "bodyInvalid"].includes(error.code);
      const advice = isTooLarge ? "; until the upgrade is finished, it needs --in-parts" : "";
      throw new CommandError(
        `${describeError(error, false).text}\n${
          progress.isInDoubt ? MAY_BE_STORED : `nothing was stored${advice}`
        }`,
      );
    });
  if (failedCheck === null) return void progress.revisions.push(revision);
  const key = printedKey(unchanged[failedCheck]?.key as Uint8Array);
  throw new CommandError(
    `${key} was changed during the import, so nothing was stored; run it again`,
  );
}

export const MAY_BE_STORED = "either all changes are stored, or none; run it again to be sure";

export async function storeInParts(
  client: KevaClient,
  { changes }: Difference,
  options: StoreOptions,
): Promise<void> {
  const { signal, progress, quotas } = options;
  const queue = inOrderOfWriting(changes, quotas);
  let bytesMax: number = limits.valueBytesCeiling;
  for (let done = 0; done < queue.length;) {
    signal.throwIfAborted();
    const { batch, bytes } = nextBatch(queue, done, bytesMax);
    try {
      progress.revisions.push(await storeBatch(client, batch, options));
      done += batch.length;
    } catch (error) {
      if (!(error instanceof KevaError)) throw error;
      progress.isInDoubt = error.effect === "unknown";
      // The size of a request is a setting of the node, which a client learns only from a refusal.
      if (error.status === 413 && batch.length > 1) bytesMax = bytes / 2;
      else throw failure(error, { batch, done, total: queue.length });
    }
  }
}

/** Each quota with the changes under it, and with how much more of it they use. */
function quotaUses(changes: readonly Change[], quotas: Quotas = []) {
  return quotas.map(({ prefix64, freeBytes }) => {
    const prefix = Uint8Array.fromBase64(prefix64);
    const under = changes.filter(({ key }) => hasPrefix(key, prefix));
    return {
      prefix,
      freeBytes,
      under,
      growthBytes: under.reduce((sum, one) => sum + growthOf(one), 0),
    };
  });
}

/** A quota that the changes would exceed. A node accepts changes that add nothing to a full one. */
export function exceededQuota(
  changes: readonly Change[],
  quotas: Quotas,
): { prefix: Uint8Array; lackingBytes: number } | undefined {
  const use = quotaUses(changes, quotas).find((one) =>
    one.growthBytes > Math.max(0, one.freeBytes)
  );
  return use && { prefix: use.prefix, lackingBytes: use.growthBytes - use.freeBytes };
}

function growthOf({ key, item, exists, replacedBytes = 0, replacedType = "" }: Change): number {
  return quotaBytesOf(
    key,
    item ? { bytes: item.value.length, contentType: item.contentType } : null,
  ) -
    quotaBytesOf(key, exists ? { bytes: replacedBytes, contentType: replacedType } : null);
}

/**
 * The longest value goes first, so that nothing is stored if the cluster refuses it. Deletions go
 * last, so that a renamed key is never missing. But if the result fits the quota and that order does
 * not, a change that frees space is moved ahead whenever its space is needed.
 */
function inOrderOfWriting(changes: readonly Change[], quotas: Quotas): Change[] {
  const usual = changes.toSorted((a, b) =>
    (b.item?.value.length ?? -1) - (a.item?.value.length ?? -1)
  );
  const rooms = quotaUses(usual, quotas).filter((use) =>
    use.under.length > 0 && use.growthBytes <= use.freeBytes
  )
    .map((use) => ({ ...use, freeing: use.under.values().filter((one) => growthOf(one) < 0) }));
  const roomsOf = ({ key }: Change) => rooms.filter(({ prefix }) => hasPrefix(key, prefix));
  const ordered = new Set<Change>();
  const add = (one: Change) => {
    for (const room of ordered.has(one) ? [] : roomsOf(one)) room.freeBytes -= growthOf(one);
    ordered.add(one);
  };
  for (const one of usual) {
    for (const room of growthOf(one) > 0 ? roomsOf(one) : []) {
      while (growthOf(one) > room.freeBytes) add(room.freeing.next().value as Change);
    }
    add(one);
  }
  return [...ordered];
}

function nextBatch(
  queue: readonly Change[],
  start: number,
  bytesMax: number,
): { batch: Change[]; bytes: number } {
  const batch: Change[] = [];
  let bytes = 0;
  for (const change of queue.slice(start, start + limits.operationsPerCommandMax)) {
    const more = change.key.length + (change.item?.value.length ?? 0);
    if (batch.length > 0 && bytes + more > bytesMax) break;
    batch.push(change);
    bytes += more;
  }
  return { batch, bytes };
}

async function storeBatch(
  client: KevaClient,
  batch: readonly Change[],
  options: StoreOptions,
): Promise<number> {
  const [{ asJob, typeOf }, item] = [options, batch.length === 1 ? batch[0]?.item : undefined];
  // The longest values fit only into a request of their own, without base64.
  const answer = item
    ? client.put(item.key, item.value, { contentType: typeOf(item), asJob })
    : client.txn({ then: stepsOf(batch, options) }, { asJob });
  return (await answer).revision;
}

function stepsOf(changes: readonly Change[], { typeOf }: StoreOptions): TransactionStep[] {
  return changes.map(({ key, item }) =>
    item ? { op: "put", key, value: item.value, contentType: typeOf(item) } : { op: "delete", key }
  );
}

function failure(
  error: KevaError,
  { batch, done, total }: { batch: readonly Change[]; done: number; total: number },
): CommandError {
  const place = error.status === 413 && batch[0]?.item ? `${batch[0].item.place}: ` : "";
  const maybe = error.effect === "unknown" ? `, and maybe ${batch.length} more` : "";
  const outcome = done === 0 && maybe === ""
    ? "nothing was stored"
    : `stored ${done} of ${total} changes${maybe}; run it again to store the rest`;
  return new CommandError(`${place}${describeError(error, false).text}\n${outcome}`);
}

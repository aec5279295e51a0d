/** Compares a source with the stored keys, and stores the difference. */

import {
  bytesEqual,
  CommandError,
  concat,
  hasPrefix,
  latin1Text,
  limits,
  printableText,
  quotaBytesOf,
  timeText,
} from "../../base/mod.ts";
import {
  type HistoryRoom,
  type KevaClient,
  KevaError,
  type TransactionStep,
} from "../../client/mod.ts";
import { describeError } from "../error.ts";
import { itemText } from "../io/item_text.ts";
import { failIfPartial } from "../io/partial.ts";
import type { Stored } from "./entry.ts";

type Quotas = HistoryRoom["quotas"];
export type SourceItem = Stored & {
  readonly key: Uint8Array;
  readonly place: string;
  readonly lease?: string | undefined;
  readonly expiresMs?: number | undefined;
};

export type ImportSource = {
  readonly items: readonly SourceItem[];
  /** What to store for an item whose key exists. It is `stored` if that can stay. */
  replacementOf(stored: Stored, item: SourceItem): Stored;
  /** Whether the source was read without keys like this one, so that it must not be pruned. */
  isLeftOut(key: Uint8Array): boolean;
};

/** A change without an item is a deletion. */
export type Change = {
  readonly key: Uint8Array;
  readonly item?: SourceItem;
  readonly exists: boolean;
  readonly replacedBytes?: number | undefined;
  readonly replacedType?: string;
  /** Whether the key gets another lease or expiry time, or loses it. */
  readonly hasOtherEnd?: boolean;
  /** Only if the options ask for it. */
  readonly before?: Uint8Array | undefined;
};

export type Difference = {
  /** In the order of the keys. */
  readonly changes: readonly Change[];
  readonly unchanged: number;
  /** The number of keys that were not pruned because they have a lease. */
  readonly leased: number;
};

export type CompareOptions = {
  readonly prefix: Uint8Array;
  readonly prune: boolean;
  readonly dryRun: boolean;
};

export async function compare(
  client: KevaClient,
  source: ImportSource,
  { prefix, prune, dryRun }: CompareOptions,
): Promise<Difference> {
  const changes = new Map<string, Change>(
    source.items.map((item) => [latin1Text(item.key), { key: item.key, item, exists: false }]),
  );
  let [unchanged, leased] = [0, 0];
  const range = prune ? {} : rangeOf(inOrder(changes));
  const onPartial = prune ? failIfPartial(prefix) : undefined;
  const listed = client.list({ prefix, values: true, onPartial, ...range });
  try {
    for await (const { key, value, contentType, lease, expiresMs } of range ? listed : []) {
      const name = latin1Text(key);
      const item = changes.get(name)?.item;
      const change = {
        key,
        exists: true,
        replacedBytes: value?.length,
        replacedType: contentType,
        before: dryRun ? value : undefined,
      };
      if (item !== undefined) {
        const hasSameEnd = lease === item.lease &&
          (lease !== undefined || expiresMs === item.expiresMs);
        const next = { ...item, ...value && source.replacementOf({ value, contentType }, item) };
        const isSame = value && bytesEqual(value, next.value) && hasSameEnd &&
          contentType === next.contentType;
        if (isSame) unchanged += Number(changes.delete(name));
        else changes.set(name, { ...change, item: next, hasOtherEnd: !hasSameEnd });
      } else if (prune && !source.isLeftOut(key)) {
        // A key with a lease is a lock or a registration of a running program.
        if (lease === undefined) changes.set(name, change);
        else leased++;
      }
    }
  } catch (error) {
    // A caller that may only write stores every item.
    if (prune || dryRun || !(error instanceof KevaError && error.status === 403)) throw error;
  }
  return { changes: inOrder(changes), unchanged, leased };
}

function inOrder(changes: ReadonlyMap<string, Change>): Change[] {
  return [...changes.keys()].sort().map((name) => changes.get(name) as Change);
}

function rangeOf(changes: readonly Change[]): { start: Uint8Array; end?: Uint8Array } | undefined {
  const [first, last] = [changes[0], changes.at(-1)];
  if (!first || !last) return undefined;
  const end = concat([last.key, Uint8Array.of(0)]);
  return { start: first.key, ...end.length <= limits.keyBytesMax && { end } };
}

/** A change as lines of a diff. */
export function changeLines(
  { key, item, before, hasOtherEnd }: Change,
  showsValues: boolean,
): string {
  const line = (sign: string, value: Uint8Array, note = "") =>
    `${sign} ${itemText(key, showsValues ? value : undefined)}${note}\n`;
  const isSame = item && before && bytesEqual(before, item.value);
  const type = isSame && item.contentType !== "" ? `as ${printableText(item.contentType)}, ` : "";
  const isNoted = item && (isSame || hasOtherEnd || (item.lease ?? item.expiresMs) !== undefined);
  const note = isNoted ? ` (${type}${endText(item)})` : "";
  return (before ? line("-", before) : "") + (item ? line("+", item.value, note) : "");
}

function endText({ lease, expiresMs }: SourceItem): string {
  if (lease !== undefined) return `with the lease ${lease}`;
  return expiresMs === undefined ? "permanent" : `until ${timeText(expiresMs)}, without a lease`;
}

/** The revisions of the stored transactions, and whether a further one may be stored. */
export type Progress = { readonly revisions: number[]; isInDoubt: boolean };

/** Stores the changes in as few transactions as the cluster accepts. */
export async function store(
  client: KevaClient,
  changes: readonly Change[],
  { signal, progress, asJob, quotas }: {
    signal: AbortSignal;
    progress: Progress;
    asJob?: string | undefined;
    quotas: Quotas;
  },
): Promise<void> {
  const queue = inOrderOfWriting(changes, quotas);
  let bytesMax: number = limits.valueBytesCeiling;
  for (let done = 0; done < queue.length;) {
    signal.throwIfAborted();
    const { batch, bytes } = nextBatch(queue, done, bytesMax);
    try {
      progress.revisions.push(await storeBatch(client, batch, asJob));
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
  asJob?: string,
): Promise<number> {
  const item = batch.length === 1 ? batch[0]?.item : undefined;
  // The longest values fit only into a request of their own, without base64.
  if (item) {
    return (await client.put(item.key, item.value, { contentType: item.contentType, asJob }))
      .revision;
  }
  const then = batch.map(({ key, item }): TransactionStep =>
    item
      ? { op: "put", key, value: item.value, contentType: item.contentType }
      : { op: "delete", key }
  );
  return (await client.txn({ then }, { asJob })).revision;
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

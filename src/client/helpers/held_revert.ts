/**
 * A revert whose earlier items this process holds, because the history lacks them or could drop them
 * half way. It writes ordinary transactions, with the same checks as a revert on a node.
 */

import { bytesEqual, bytesText, EMPTY, limits, printedKey } from "../../base/mod.ts";
import { exceededQuotaOf, type Growth, growthOf } from "../../model/mod.ts";
import { coversKey, type KeyPermissions } from "./covered_keys.ts";
import { pause } from "../deadline.ts";
import { KevaError } from "../error.ts";
import type {
  Bytes,
  CallOptions,
  Difference,
  HistoryRoom,
  KeyCalls,
  Listed,
  ListOptions,
  RevertAnswer,
  RevertOptions,
  TransactionStep,
  Version,
} from "../types.ts";

/** Keeps a value, and returns the function that reads it again. */
export type ValueKeeper = (value: Uint8Array) => Promise<() => Promise<Uint8Array>>;

export type RevertCalls = KeyCalls & {
  list(options: ListOptions): AsyncIterable<Listed>;
  historyRoom(options: CallOptions & { prefix?: Bytes }): Promise<HistoryRoom>;
  permissions(options: CallOptions): Promise<KeyPermissions>;
};

type Options = Pick<
  RevertOptions,
  "prefix" | "conflicts" | "leased" | "asJob" | "signal" | "timeoutMs" | "onProgress"
>;

type Write = {
  readonly key: Uint8Array;
  /** The earlier item, without its value. */
  readonly item: Version | null;
  readonly value: Uint8Array | (() => Promise<Uint8Array>);
  /** The revision that the key must have, where 0 means no item. Undefined requires nothing. */
  revision: number | undefined;
  /** Whether the item to replace has a lifetime or a lease, and so may go by itself. */
  readonly mayLapse: boolean;
  readonly growth: Growth;
};

/** Each key takes a check and a step. The bytes fit into a request with the default settings. */
const PART = { keys: limits.operationsPerCommandMax / 2, bytes: 768 * 1024 };
/** A check and a step in JSON, without the key and the value, which are sent as base64. */
const WRITE_BYTES = 192;
/** A node needs a moment to drop its history when these writes fill its disk. */
const FULL_DISK = { waits: 60, waitMs: 500 };

export class HeldRevert {
  readonly #keep: ValueKeeper | undefined;
  #waitsLeft = FULL_DISK.waits;
  readonly #writes: Write[] = [];
  /** The writes before this index are settled. */
  #settled = 0;

  /** Without `keep`, the values stay in memory. */
  constructor(keep?: ValueKeeper) {
    this.#keep = keep;
  }

  get needsParts(): boolean {
    return this.#partAt(0).length < this.#writes.length;
  }

  /** Plans to give a key the item `before`. Pass `present` if the key has changed again since `after`. */
  async add({ key, before, after, againAt }: Difference, present = after): Promise<void> {
    const value = before?.value ?? EMPTY;
    const read = await this.#keep?.(value);
    const item = before && { ...before, value: EMPTY };
    const mayLapse = (after?.expiresMs ?? after?.lease) !== undefined;
    this.#writes.push({
      growth: growthOf(key, present, before),
      mayLapse,
      key,
      item,
      value: read ?? value,
      revision: againAt ?? after?.revision ?? 0,
    });
  }

  /** The earlier items that `write` may not have stored before it failed. */
  async *unwrittenItems(): AsyncGenerator<Version & { key: Uint8Array; value: Uint8Array }> {
    for (const { key, item, value } of this.#writes.slice(this.#settled)) {
      if (item !== null) yield { ...item, key, value: await valueOf(value) };
    }
  }

  async write(client: RevertCalls, options: Options): Promise<RevertAnswer> {
    if (this.needsParts) await this.check(client, options);
    // With the shrinking keys first, no part exceeds a quota into which the result fits.
    this.#writes.sort((a, b) => Math.sign(a.growth.bytes) - Math.sign(b.growth.bytes));
    const done = { reverted: 0, kept: 0, skipped: 0, revisions: [] as number[] };
    let conflict: Write | undefined;
    for (let at = 0; at < this.#writes.length; this.#settled = at) {
      const parts = [this.#partAt(at)];
      at += (parts[0] as Write[]).length;
      for (let part; (part = parts.pop());) {
        const outcome = await this.#send(client, part, options);
        if (typeof outcome === "number") {
          done.revisions.push(outcome);
          done.reverted += part.length;
          options.onProgress?.(done.reverted);
        } else if (outcome === "leaseEnded") done.kept++;
        else if (outcome === "split") parts.push(part.splice(part.length >> 1), part);
        else if (outcome.mayLapse && outcome.revision !== 0) {
          outcome.revision = 0;
          parts.push(part);
        } else if (await mayOverwrite(client, outcome, options)) {
          outcome.revision = undefined;
          parts.push(part);
        } else {
          if (!await isReverted(client, outcome)) {
            done.skipped++;
            if ((options.conflicts ?? "fail") === "fail") conflict ??= outcome;
          }
          // After the first write, this may be the only copy, so the other keys are still reverted.
          if (conflict && done.reverted === 0) throw conflictAt(conflict);
          if (part.length > 1) parts.push(part.filter((one) => one !== outcome));
        }
      }
    }
    if (conflict) throw conflictAt(conflict, "; all keys without such a change were reverted");
    return done;
  }

  /** Checks permissions and quotas for all parts. The node would notice only half way through. */
  async check(client: RevertCalls, { prefix, signal, timeoutMs }: Options): Promise<void> {
    const call = { ...signal && { signal }, ...timeoutMs && { timeoutMs } };
    const { write } = await client.permissions(call);
    const denied = this.#writes.find(({ key }) => !coversKey(write, key));
    if (denied) {
      const [message, next] = [
        `you may not write ${printedKey(denied.key)}`,
        "Ask an administrator for a rule.",
      ];
      throw new KevaError({ code: "forbidden", status: 403, effect: "none", message, next });
    }
    const { quotas = [] } = await client.historyRoom({ ...call, ...prefix && { prefix } });
    const exceeded = exceededQuotaOf(this.#writes.map(({ growth }) => growth), quotas);
    if (exceeded === undefined) return;
    const quota = exceeded.isOfKeys ? "the quota for keys" : "a quota";
    const message = `the result exceeds ${quota} by ${bytesText(exceeded.lackingBytes)}`;
    const next = "Delete items, or raise the quota.";
    throw new KevaError({ code: "quotaExceeded", status: 507, effect: "none", message, next });
  }

  /** All keys if one transaction can hold them. Otherwise few, so that a conflict repeats little. */
  #partAt(start: number): Write[] {
    if (start === 0 && fitsOneTransaction(this.#writes)) return [...this.#writes];
    let bytes = 0;
    return this.#writes.slice(start, start + PART.keys).filter(({ key, item }, at) =>
      (bytes += 2 * key.length + (item?.bytes ?? 0)) <= PART.bytes || at === 0
    );
  }

  /** Returns the revision of the write, or the first key that has changed, or why it was refused. */
  async #send(
    client: KeyCalls,
    part: readonly Write[],
    { asJob, signal, timeoutMs }: Options,
  ): Promise<number | Write | "split" | "leaseEnded"> {
    const steps = await Promise.all(part.map(stepOf));
    const [first, step] = [part[0] as Write, steps[0] as TransactionStep];
    const call = { asJob, ...signal && { signal }, ...timeoutMs && { timeoutMs } };
    try {
      // The longest values fit only into a request of their own, without base64.
      if (part.length === 1 && step.op === "put") {
        const check = first.revision === undefined ? {} : { ifRevision: first.revision };
        const { op: _, key, value, ...about } = step;
        return (await client.put(key, value, { ...about, ...check, ...call })).revision;
      }
      const checked = part.filter(({ revision }) => revision !== undefined);
      const checks = checked.map((
        { key, revision = 0 },
      ) => ({ check: "revision", key, revision } as const));
      const { revision, failedCheck } = await client.txn({ checks, then: steps }, call);
      return failedCheck === null ? revision : checked[failedCheck] as Write;
    } catch (error) {
      if (!(error instanceof KevaError) || error.effect !== "none") throw error;
      if (error.code === "diskFull" && this.#waitsLeft-- > 0) {
        await pause(FULL_DISK.waitMs, signal);
        return await this.#send(client, part, call);
      }
      if (error.code === "conditionFailed") return first;
      if (error.code === "leaseMissing") return part.length > 1 ? "split" : "leaseEnded";
      // A node may have a lower limit, also during an upgrade.
      const isTooLarge = error.status === 413 || error.status === 400 ||
        error.code === "upgradeIncomplete";
      if (part.length > 1 && isTooLarge) return "split";
      throw error;
    }
  }
}

/** Unlike `get`, this shows when an item has no content type. */
export async function presentItem(
  client: RevertCalls,
  key: Uint8Array,
  { signal }: Pick<Options, "signal"> = {},
): Promise<Version | null> {
  const query = { prefix: key, limit: 1, values: true, ...signal && { signal } };
  const [item] = await Array.fromAsync(client.list(query));
  return item?.key.length === key.length ? item : null;
}

function fitsOneTransaction(writes: readonly Write[]): boolean {
  const bytesOf = ({ key, item }: Write) =>
    WRITE_BYTES + (2 * key.length + (item?.bytes ?? 0)) * 4 / 3;
  return writes.length <= limits.revertKeysMax &&
    writes.reduce((sum, one) => sum + bytesOf(one), 0) <= limits.transactionBodyBytesMax;
}

async function valueOf(kept: Write["value"]): Promise<Uint8Array> {
  return kept instanceof Uint8Array ? kept : await kept();
}

async function stepOf({ key, item, value: kept }: Write): Promise<TransactionStep> {
  if (item === null) return { op: "delete", key };
  const value = await valueOf(kept);
  const { contentType, lease, expiresMs } = item;
  const lifetime = lease !== undefined ? { lease } : expiresMs !== undefined && { expiresMs };
  return { op: "put", key, value, contentType, ...lifetime };
}

/** Applies the rule for conflicts to a key that has changed since it was compared. */
async function mayOverwrite(
  client: KeyCalls,
  { key, item }: Write,
  { conflicts, leased }: Options,
): Promise<boolean> {
  if (conflicts !== "overwrite") return false;
  const { lease } = await client.get(key) ?? {};
  return leased === true || lease === undefined || lease === item?.lease;
}

/** Whether somebody else has given the key its earlier value. */
async function isReverted(client: KeyCalls, write: Write): Promise<boolean> {
  const [step, item] = [await stepOf(write), await client.get(write.key)];
  if (step.op !== "put") return item === null;
  return item !== null && item.lease === step.lease &&
    bytesEqual(item.value, step.value as Uint8Array);
}

function conflictAt({ key }: Write, more = ""): KevaError {
  const message = `the key ${printedKey(key)} has changed since it was compared${more}`;
  return new KevaError({ code: "conditionFailed", effect: "none", message, next: "" });
}

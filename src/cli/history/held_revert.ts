/**
 * A revert whose earlier items this process holds, because the history lacks them or would drop them
 * half way. It writes ordinary transactions, with the same checks as a revert on a node.
 */

import type { Scratch } from "../../backup/mod.ts";
import {
  type Clock,
  CommandError,
  EMPTY,
  growthBytesOf,
  type Hash,
  limits,
  printedKey,
  sleep,
} from "../../base/mod.ts";
import {
  type Difference,
  type KevaClient,
  KevaError,
  type RevertAnswer,
  type RevertOptions,
  type TransactionStep,
  type Version,
} from "../../client/mod.ts";

type Values = Scratch["values"];
type Options = Pick<RevertOptions, "conflicts" | "leased" | "asJob" | "signal" | "onProgress">;

type Write = {
  readonly key: Uint8Array;
  /** The earlier item, without its value, which is at `place`. */
  readonly item: Version | null;
  readonly place: Parameters<Values["readNow"]>[0];
  /** The revision that the key must have, where 0 means no item. Undefined requires nothing. */
  revision: number | undefined;
  /** Whether the item to replace has a lifetime or a lease, and so may go by itself. */
  readonly mayLapse: boolean;
  readonly grows: boolean;
};

/** Each key takes a check and a step. The bytes fit into a request with the default settings. */
const PART = { keys: limits.operationsPerCommandMax / 2, bytes: 768 * 1024 };
/** A node needs a moment to drop its history when these writes fill its disk. */
const FULL_DISK = { waits: 60, waitMs: 500 };

export class HeldRevert {
  readonly #scratch: Scratch;
  readonly #hash: Hash;
  readonly #clock: Clock;
  #waitsLeft = FULL_DISK.waits;
  readonly #file: ReturnType<Values["create"]>;
  readonly #writes: Write[] = [];

  constructor(scratch: Scratch, { hash, clock }: { hash: Hash; clock: Clock }) {
    this.#clock = clock;
    this.#scratch = scratch;
    this.#hash = hash;
    this.#file = scratch.values.create();
  }

  get needsParts(): boolean {
    return this.#partAt(0).length < this.#writes.length;
  }

  /** Plans to give a key, which now has the item `after`, the item `before`. */
  async add({ key, before, after, againAt }: Difference): Promise<void> {
    const value = before?.value ?? EMPTY;
    const offset = this.#file.append(value);
    const place = {
      file: this.#file.number,
      offset,
      length: value.length,
      check: this.#hash.crc32(value),
    };
    const item = before && { ...before, value: EMPTY };
    const mayLapse = (after?.expiresMs ?? after?.lease) !== undefined;
    this.#writes.push({
      grows: growthBytesOf({ key, before, after }) > 0,
      mayLapse,
      key,
      item,
      place,
      revision: againAt ?? after?.revision ?? 0,
    });
    await this.#scratch.room();
  }

  async write(client: KevaClient, options: Options): Promise<RevertAnswer> {
    // With the shrinking keys first, no part exceeds a quota into which the result fits.
    this.#writes.sort((a, b) => Number(a.grows) - Number(b.grows));
    const done = { reverted: 0, kept: 0, skipped: 0, revisions: [] as number[] };
    for (let at = 0; at < this.#writes.length;) {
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
          done.skipped++;
          if (part.length > 1) parts.push(part.filter((one) => one !== outcome));
        }
      }
    }
    return done;
  }

  #partAt(start: number): Write[] {
    let bytes = 0;
    return this.#writes.slice(start, start + PART.keys).filter(({ key, place }, at) =>
      (bytes += 2 * key.length + place.length) <= PART.bytes || at === 0
    );
  }

  /** Returns the revision of the write, or the first key that has changed, or why it was refused. */
  async #send(
    client: KevaClient,
    part: readonly Write[],
    { asJob, signal }: Options,
  ): Promise<number | Write | "split" | "leaseEnded"> {
    const read = await this.#scratch.values.readAll(part.map(({ place }) => place), "bulk");
    if (!read.ok) throw new CommandError(`cannot read ${read.error.path}: ${read.error.reason}`);
    const steps = part.map((one, at) => stepOf(one, read.value[at] as Uint8Array));
    const [first, step] = [part[0] as Write, steps[0] as TransactionStep];
    const call = { asJob, ...signal && { signal } };
    try {
      // The longest values fit only into a request of their own, without base64.
      if (part.length === 1 && step.op === "put") {
        const check = first.revision === undefined ? {} : { ifRevision: first.revision };
        return (await client.put(step.key, step.value, { ...step, ...check, ...call })).revision;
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
        await sleep(this.#clock, FULL_DISK.waitMs);
        return await this.#send(client, part, call);
      }
      if (error.code === "conditionFailed") return first;
      if (error.code === "leaseMissing") return part.length > 1 ? "split" : "leaseEnded";
      // A node may have a lower limit, and one before 0.4.0 takes no expiry time in a transaction.
      if (part.length > 1 && (error.status === 413 || error.status === 400)) return "split";
      throw error;
    }
  }
}

function stepOf({ key, item }: Write, value: Uint8Array): TransactionStep {
  if (item === null) return { op: "delete", key };
  const { contentType, lease, expiresMs } = item;
  const lifetime = lease !== undefined ? { lease } : expiresMs !== undefined && { expiresMs };
  return { op: "put", key, value, contentType, ...lifetime };
}

/** Applies the rule for conflicts to a key that has changed since it was shown. */
async function mayOverwrite(
  client: KevaClient,
  { key, item }: Write,
  { conflicts = "fail", leased }: Options,
): Promise<boolean> {
  if (conflicts === "fail") {
    const message = `the key ${printedKey(key)} has changed since it was shown`;
    throw new KevaError({ code: "conditionFailed", effect: "none", message, next: "" });
  }
  if (conflicts === "skip") return false;
  const { lease } = await client.get(key) ?? {};
  return leased === true || lease === undefined || lease === item?.lease;
}

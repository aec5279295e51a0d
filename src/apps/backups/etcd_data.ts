/**
 * The keys and leases of an etcd at one revision, a page at a time, checked against Keva's limits.
 * Memory holds one page and the leases.
 */

import type { EtcdClient, EtcdFailure, EtcdItem } from "../../api/mod.ts";
import type { ImportedDatabase, ImportedDataBatch } from "../../storage/backup/mod.ts";
import {
  type Clock,
  CommandError,
  formatLeaseId,
  limits,
  printedKey,
  PROBLEMS_MAX,
  type Result,
  successor,
  unlessAborted,
} from "../../base/mod.ts";
import type { Item, Lease } from "../../state/kv/mod.ts";
import type { Progress } from "../common/mod.ts";

export type EtcdReaderOptions = {
  readonly etcd: Pick<EtcdClient, "range" | "leases" | "timeToLive">;
  readonly clock: Clock;
  readonly counter: Pick<Progress, "add">;
  readonly signal: AbortSignal;
};

/** etcd has compacted the revision that was being read. */
export class EtcdCompactedError extends CommandError {}

export const ALL_KEYS = { key: Uint8Array.of(0), range_end: Uint8Array.of(0) };
/** etcd holds a whole page in memory, so pages begin small and adapt to the size of the values. */
const FIRST_PAGE_ITEMS = 16;
const PAGE_ITEMS_MAX = 2_048;
const PAGE_BYTES = 2 * 1024 * 1024;
const LEASES_AT_ONCE = 64;
/** The TTL for a lease that has ended in etcd. It is short, so that its items expire soon. */
const ENDED_TTL_MS = 1_000;
const SHOWN_KEY_BYTES = 100;

const ADVICE: Readonly<Record<EtcdFailure["kind"], (reason: string) => string>> = {
  unreachable: (lines) =>
    `no endpoint of etcd answers; check --endpoints, --cacert, --cert, --key and ETCDCTL_*\n${lines}`,
  login: (reason) => `etcd refuses the login (${reason}); give --user and its password`,
  denied: (reason) => `etcd refuses (${reason}); use a user or certificate with the role root`,
  compacted: () => "etcd compacts its history faster than it can be read; stop its writers",
  tooLarge: (reason) => `cannot read from etcd: ${reason}`,
  other: (reason) => `cannot read from etcd: ${reason}`,
};

/** Counts messages about keys, and keeps only the first `PROBLEMS_MAX` of them. */
class Findings {
  count = 0;
  readonly #lines: string[] = [];

  add(line: string): void {
    if (++this.count <= PROBLEMS_MAX) this.#lines.push(line);
  }

  get lines(): string[] {
    const left = this.count - this.#lines.length;
    return [...this.#lines, ...left === 0 ? [] : [`and ${left} more`]];
  }
}

/** Reads all of etcd once; a retry needs a new reader. Its methods throw {@link CommandError}. */
export class EtcdReader {
  /** Values above the default size limit: clients can read them, but not write them again. */
  readonly longValues = new Findings();
  /** The number of leases that had items at the revision being read, but have ended since. */
  endedLeases = 0;
  readonly #options: EtcdReaderOptions;
  readonly #faults = new Findings();
  /** The number of items of each lease. */
  readonly #leases = new Map<bigint, number>();

  constructor(options: EtcdReaderOptions) {
    this.#options = options;
  }

  get leaseCount(): number {
    return this.#leases.size;
  }

  /** Starts to read etcd's data at its current revision. */
  async open(): Promise<ImportedDatabase> {
    const { etcd, clock } = this.#options;
    const { header, count } = await this.#answer(etcd.range({ ...ALL_KEYS, count_only: true }));
    const head = { revision: header.revision, timeMs: clock.wallTime(), size: count };
    return { ...head, source: `etcd ${header.cluster_id}`, parts: this.#parts(head) };
  }

  async currentRevision(): Promise<number> {
    const range = this.#options.etcd.range({ key: ALL_KEYS.key, count_only: true });
    return (await this.#answer(range)).header.revision;
  }

  async *#parts(
    { revision, timeMs, size }: Pick<ImportedDatabase, "revision" | "timeMs" | "size">,
  ): AsyncGenerator<ImportedDataBatch, void, void> {
    yield { leases: await this.#livingLeases(), items: [] };
    let count = 0;
    for await (const page of this.#pages(revision)) {
      // etcd lists only current leases, so an unlisted one has ended. Its items will expire soon.
      const ended = new Set(page.map(({ lease }) => lease).filter((id) => this.#isUnknown(id)));
      this.endedLeases += ended.size;
      for (const item of page) this.#check(item);
      count += page.length;
      // After an item that Keva cannot store, the rest is read only to report all such items.
      if (this.#faults.count > 0) continue;
      const leases = [...ended].map((id) => ({ id, ttlMs: ENDED_TTL_MS, expiresMs: timeMs }));
      checkLeaseCount(this.#leases.size);
      yield { leases, items: page.map((item) => [item.key, itemOf(item)]) };
    }
    if (this.#faults.count > 0) {
      const title = "etcd has data that Keva cannot store; delete or change it, and try again";
      throw new CommandError([title, ...this.#faults.lines].join("\n"));
    }
    if (count === size) return;
    throw new CommandError(`etcd counts ${size} keys at revision ${revision}, but sent ${count}`);
  }

  async #livingLeases(): Promise<Lease[]> {
    const { etcd, clock } = this.#options;
    const ids = (await this.#answer(etcd.leases())).leases.map(({ ID }) => ID);
    checkLeaseCount(ids.length);
    const leases: Lease[] = [];
    for (let at = 0; at < ids.length; at += LEASES_AT_ONCE) {
      const asked = ids.slice(at, at + LEASES_AT_ONCE).map(async (id) => {
        const { TTL, grantedTTL } = await this.#answer(etcd.timeToLive(id));
        if (TTL < 0) return;
        // etcd rounds the TTL down, so a second is added to keep the lease from ending early.
        const remainingMs = Math.min(TTL + 1, grantedTTL) * 1000;
        leases.push({ id, ttlMs: grantedTTL * 1000, expiresMs: clock.wallTime() + remainingMs });
        this.#leases.set(id, 0);
      });
      await Promise.all(asked);
    }
    return leases;
  }

  async *#pages(revision: number): AsyncGenerator<readonly EtcdItem[], void, void> {
    const { etcd, signal } = this.#options;
    let [key, limit]: [Uint8Array, number] = [ALL_KEYS.key, FIRST_PAGE_ITEMS];
    while (true) {
      const request = { ...ALL_KEYS, key, limit, revision };
      const answer = await unlessAborted(etcd.range(request), signal);
      const isTooLarge = !answer.ok && answer.error.kind === "tooLarge";
      if (isTooLarge && limit > 1) {
        limit = Math.ceil(limit / 8);
        continue;
      }
      const { kvs, more } = isTooLarge
        ? await this.#answer(etcd.range({ ...request, keys_only: true }))
        : etcdValueOf(answer);
      const last = kvs.at(-1);
      if (last === undefined) return;
      if (isTooLarge) this.#addValueFault(last.key, `over ${limits.etcdResponseBytesMax}`);
      yield kvs;
      if (!more) return;
      key = successor(last.key);
      const pageBytes = kvs.reduce((sum, item) => sum + item.key.length + item.value.length, 0);
      limit = Math.min(2 * limit, PAGE_ITEMS_MAX, Math.ceil(kvs.length * PAGE_BYTES / pageBytes));
    }
  }

  #isUnknown(lease: bigint): boolean {
    return lease !== 0n && !this.#leases.has(lease);
  }

  #check({ key, value, lease }: EtcdItem): void {
    const { keyBytesMax, valueBytesMax, valueBytesCeiling, leaseItemsMax } = limits;
    this.#options.counter.add(key.length + value.length);
    if (key.length > keyBytesMax) {
      this.#faults.add(
        `${shownKey(key)}: the key has ${key.length} bytes; ${keyBytesMax} are allowed`,
      );
    } else if (value.length > valueBytesCeiling) this.#addValueFault(key, String(value.length));
    else if (value.length > valueBytesMax) {
      this.longValues.add(`${shownKey(key)}: ${value.length} bytes`);
    }
    if (lease === 0n) return;
    const count = (this.#leases.get(lease) ?? 0) + 1;
    this.#leases.set(lease, count);
    if (count !== leaseItemsMax + 1) return;
    const id = formatLeaseId(lease);
    this.#faults.add(`${shownKey(key)}: its lease ${id} has more than ${leaseItemsMax} keys`);
  }

  #addValueFault(key: Uint8Array, size: string): void {
    const allowed = limits.valueBytesCeiling;
    this.#faults.add(`${shownKey(key)}: the value has ${size} bytes; ${allowed} are allowed`);
  }

  async #answer<T>(call: Promise<Result<T, EtcdFailure>>): Promise<T> {
    const answer = await unlessAborted(call, this.#options.signal);
    return etcdValueOf(answer);
  }
}

export function etcdValueOf<T>(answer: Result<T, EtcdFailure>): T {
  if (answer.ok) return answer.value;
  const { kind, reason } = answer.error;
  throw new (kind === "compacted" ? EtcdCompactedError : CommandError)(ADVICE[kind](reason));
}

function checkLeaseCount(count: number): void {
  if (count <= limits.leasesMax) return;
  throw new CommandError(
    `etcd has ${count} leases, and Keva allows ${limits.leasesMax}; stop the writers, and ` +
      "wait until enough have expired",
  );
}

function itemOf({ value, create_revision: created, mod_revision, version, lease }: EtcdItem): Item {
  const counts = { ...version > 1 && { created, version }, ...lease !== 0n && { lease } };
  return { value, contentType: "", revision: mod_revision, ...counts };
}

export function shownKey(key: Uint8Array): string {
  return printedKey(key.subarray(0, SHOWN_KEY_BYTES)) + (key.length > SHOWN_KEY_BYTES ? "…" : "");
}

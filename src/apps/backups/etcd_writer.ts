/** Writes the items of a backup into an empty etcd, so that those that expire still do. */

import type { EtcdClient, EtcdFailure } from "../../api/mod.ts";
import { type Clock, CommandError } from "../../base/mod.ts";
import type { BackupItem } from "./backup_items.ts";
import { ALL_KEYS, etcdValueOf, shownKey } from "./etcd_data.ts";

/** etcd syncs the writes that arrive together at once. */
const PUTS_AT_ONCE = 64;
/** More than a cluster gains by lease renewals between its backup and its end. */
const REVISION_MARGIN = 1_000_000_000;

export const PARTLY_WRITTEN = "etcd may have a part of the keys, so begin again with an empty one";

/** Its methods throw {@link CommandError}. */
export class EtcdWriter {
  written = 0;
  /** The number of items whose time ended before they were written. */
  expired = 0;
  readonly #etcd: EtcdClient;
  readonly #clock: Clock;
  /** The leases in etcd, by the id that they had, or by the second in which their items expire. */
  readonly #leases = new Map<bigint | number, Promise<bigint>>();

  constructor(etcd: EtcdClient, clock: Clock) {
    this.#etcd = etcd;
    this.#clock = clock;
  }

  /**
   * Refuses an etcd that has keys, or has not compacted the backup's `revision`. A client that
   * resumes a watch there would get no error, and miss changes.
   */
  async checkTarget(revision: number): Promise<void> {
    const all = { ...ALL_KEYS, count_only: true };
    const { header, count } = etcdValueOf(await this.#etcd.range(all));
    if (count > 0) {
      throw new CommandError("etcd has keys already; check --endpoints, and use an empty etcd");
    }
    const earlier = await this.#etcd.range({
      ...all,
      revision: Math.min(revision, header.revision),
    });
    if (!earlier.ok && earlier.error.kind === "compacted") return;
    etcdValueOf(earlier);
    throw new CommandError(
      `clients that remember revision ${revision} would miss changes in this etcd; make its ` +
        `members with "etcdutl snapshot restore --bump-revision ${revision + REVISION_MARGIN} ` +
        '--mark-compacted" first',
    );
  }

  async write(items: Iterable<BackupItem>, onItem: (bytes: number) => void): Promise<void> {
    const shared = Iterator.from(items);
    await Promise.all(Array.from({ length: PUTS_AT_ONCE }, async () => {
      for (const item of shared) {
        if (await this.#put(item)) this.written++;
        else this.expired++;
        onItem(item.key.length + item.value.length);
      }
    }));
  }

  /** Returns false if the item has expired. */
  async #put(item: BackupItem): Promise<boolean> {
    const lease = await this.#leaseOf(item);
    if (lease === null) return false;
    const put = await this.#etcd.put({ key: item.key, value: item.value, lease });
    if (put.ok || /lease not found/.test(put.error.reason)) return put.ok;
    throw writeError(`the key ${shownKey(item.key)}`, put.error);
  }

  /** The lease for an item, 0 if it needs none, or null if it has expired. */
  async #leaseOf({ heldBy: lease, expiresMs }: BackupItem): Promise<bigint | null> {
    if (expiresMs === undefined) return 0n;
    // etcd renews a lease by the time that it was granted with, so that must be the whole time.
    const ttlMs = lease?.ttlMs ?? expiresMs - this.#clock.wallTime();
    if (ttlMs <= 0) return null;
    const name = lease?.id ?? Math.ceil(expiresMs / 1000);
    // The added second covers the last of the items that share a lease.
    const granted = this.#leases.get(name) ??
      this.#grant(lease?.id ?? 0n, Math.ceil(ttlMs / 1000) + (lease ? 0 : 1));
    this.#leases.set(name, granted);
    return await granted;
  }

  async #grant(id: bigint, seconds: number): Promise<bigint> {
    const granted = await this.#etcd.grant({ ID: id, TTL: seconds });
    if (granted.ok) return granted.value.ID;
    // An earlier attempt has succeeded, and its answer was lost.
    if (id !== 0n && /lease already exists/.test(granted.error.reason)) return id;
    throw writeError("a lease", granted.error);
  }
}

function writeError(what: string, { reason }: EtcdFailure): CommandError {
  const flag = /too large|larger than max/.test(reason)
    ? "--max-request-bytes"
    : /space exceeded/.test(reason) && "--quota-backend-bytes";
  const advice = flag ? ` that has a higher ${flag}` : "";
  return new CommandError(`cannot write ${what} (${reason}); ${PARTLY_WRITTEN}${advice}`);
}

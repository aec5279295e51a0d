/**
 * Computes how much data this node can hold, and writes that quota to the log. `kv/quota.ts`
 * derives the cluster's quota from those of the nodes.
 */

import { bytesText, type Disk, memoryBudget, type Process } from "../../base/mod.ts";
import { type Quota, setQuotasCommand, type Write } from "../../state/kv/mod.ts";
import { hasMember } from "../../consensus/members/mod.ts";
import { diskBytesOf } from "../space/space.ts";
import { memoryOf, type MemorySettings } from "../core/options.ts";
import type { MemberParts } from "./parts.ts";
import { QuotaApproval } from "./quota_approval.ts";
import { recordUpdater } from "./record_updater.ts";

const MIB = 2 ** 20;
/**
 * The highest quota that is derived from memory. Items are mostly outside V8's heap, but up to 4 %
 * of their size is on it. 64 GiB of items then take 2.6 GiB of the heap's 4 GiB.
 */
const MEMORY_QUOTA_BYTES_MAX = 64 * 1024 * MIB;
/**
 * The share of the disk that data may fill. It is below a third, because a node that receives a
 * snapshot holds three copies: its old value files, the received image, and the new value files.
 */
const DISK_SHARE = 1 / 4;
const DISK_STEP_BITS = 5;
/**
 * A nearly empty cluster stores no quotas. A node writes its quota to the log once the data exceeds
 * this size or half of that quota, or once another node has written one.
 */
const ANNOUNCED_FROM_BYTES = 16 * MIB;
const RETRY_MS = 100;
const MEASURE_MS = 10_000;

type Machine = {
  readonly storage?: MemorySettings | undefined;
  readonly directory: string;
  readonly ports: { readonly disk: Disk; readonly process: Process };
};

/** A node's memory and disk. A size is undefined if the system does not report it. */
export type Capacity = {
  readonly memoryBytes: number | undefined;
  readonly diskBytes: number | undefined;
};

export function capacityOf(machine: Machine): Capacity {
  const memoryBytes = memoryOf(machine.storage ?? {}, machine.ports.process);
  return { memoryBytes, diskBytes: diskBytesOf(machine) };
}

/** How much data this node can hold, or undefined if unknown. */
export function ownQuota(settings: MemorySettings, capacity: Capacity): Quota | undefined {
  const { memoryBytes } = capacity;
  const keyBytes = memoryBytes &&
    Math.min(memoryBudget({ ...settings, memoryBytes }).keyBytesMax, MEMORY_QUOTA_BYTES_MAX);
  const bytes = settings.quotaBytes ?? roomOnDisk(capacity) ?? keyBytes;
  if (bytes === undefined) return undefined;
  return keyBytes === undefined ? { bytes } : { bytes, keyBytes };
}

function roomOnDisk({ diskBytes, memoryBytes = Infinity }: Capacity): number | undefined {
  if (!diskBytes) return undefined;
  // Older releases can hold data up to the size of the memory or half of the disk, whichever is
  // less. The quota is at least that much, so that an upgrade does not lower it.
  const bytes = Math.max(DISK_SHARE * diskBytes, Math.min(memoryBytes, diskBytes / 2));
  // Some file systems report a size that fluctuates. Rounding keeps the quota steady, which matters
  // because each change of the quota costs a log entry.
  const stepBytes = 2 ** Math.max(0, Math.floor(Math.log2(bytes)) - DISK_STEP_BITS);
  return Math.ceil(bytes / stepBytes) * stepBytes;
}

export class NodeQuotaUpdater {
  readonly #parts: MemberParts;
  readonly #approval: QuotaApproval;
  readonly #update: () => void;
  #quota: Quota | undefined;
  #measureAt = 0;
  #isExceeded = false;

  constructor(parts: MemberParts) {
    this.#parts = parts;
    this.#approval = new QuotaApproval(parts);
    this.#update = recordUpdater(parts, { intervalMs: RETRY_MS, plan: () => this.#correction() });
  }

  get quota(): Quota | undefined {
    this.#measure();
    return this.#quota;
  }

  tick(): void {
    this.#measure();
    this.#approval.tick(this.#quota);
    this.#warnIfExceeded();
    this.#update();
  }

  /** The smallest member sets the cluster's quota, so its log must say why writes are refused. */
  #warnIfExceeded(): void {
    const { usedBytes, usedKeyBytes } = this.#parts.state();
    if (this.#quota === undefined || !this.#approval.allows(this.#quota)) return;
    const { bytes, keyBytes = Infinity } = this.#quota;
    const wasExceeded = this.#isExceeded;
    this.#isExceeded = usedKeyBytes > keyBytes || usedBytes > bytes;
    if (wasExceeded || !this.#isExceeded) return;
    const [remedy, used, room] = usedKeyBytes > keyBytes
      ? ["more memory for the keys", usedKeyBytes, keyBytes]
      : ["a larger disk, or raise storage.quota_bytes if it is set", usedBytes, bytes];
    this.#parts.log.warn(
      `this node's quota is exceeded, so the cluster refuses writes that add more: give it ${remedy}`,
      { used: bytesText(used), quota: bytesText(room) },
    );
  }

  /** Recomputes the quota periodically, because the memory limit and the disk can change. */
  #measure(): void {
    const { node } = this.#parts;
    const now = node.ports.clock.now();
    if (now < this.#measureAt) return;
    this.#measureAt = now + MEASURE_MS;
    this.#quota = ownQuota(node.storage, capacityOf(node));
  }

  /** The command that records this node's quota and drops those of former members, or null. */
  #correction(): Write | null {
    const { registry: { applied, newest, self }, state } = this.#parts;
    if (applied === null || applied.revision !== newest?.revision) return null;
    if (!hasMember(applied, self)) return null;
    const { quotas: stored, usedBytes, uncountedBytes } = state();
    const quotas = new Map(
      [...stored].filter(([one]) => applied.entries.some(({ directory }) => directory === one)),
    );
    const { quota } = this;
    if (quota === undefined) quotas.delete(self.directory);
    else if (!this.#approval.allows(quota)) return null;
    else if (stored.size > 0 || usedBytes + uncountedBytes > announcedFromBytes(quota)) {
      quotas.set(self.directory, quota);
    }
    return setQuotasCommand(state(), quotas);
  }
}

function announcedFromBytes({ bytes, keyBytes = Infinity }: Quota): number {
  return Math.min(ANNOUNCED_FROM_BYTES, bytes / 2, keyBytes / 2);
}

/** How much data this node can hold, and its entry in the cluster's quota (`kv/quota.ts`). */

import { limits, type Process } from "../../base/mod.ts";
import { type MemberQuotas, memberQuotas, QUOTA_LEVEL, setQuotasCommand } from "../../kv/mod.ts";
import { lists } from "../../members/mod.ts";
import type { MemorySettings } from "../options.ts";
import type { MemberParts } from "./parts.ts";

const MIB = 2 ** 20;
/** The runtime, the log in memory, and buffers. */
const BASE_BYTES = 128 * MIB;
/** The items with the space between them, and once more while a received snapshot is loaded. */
const MEMORY_PER_BYTE = 2.3;
/** A small node rarely fills its history and its buffers, and must be able to store something. */
const MEMORY_SHARE_MIN = 0.2;
/** With less data, and less than half of its quota, a node adds no entry to the log for it. */
const ANNOUNCED_FROM_BYTES = 16 * MIB;
const RETRY_MS = 100;
const MEASURE_MS = 10_000;

/** Undefined if neither a setting nor the system tells it. */
export function ownQuotaBytes(settings: MemorySettings, process: Process): number | undefined {
  if (settings.quotaBytes !== undefined) return settings.quotaBytes;
  const memoryBytes = settings.memoryBytes ?? process.memoryLimitBytes?.();
  if (memoryBytes === undefined) return undefined;
  const freeBytes = memoryBytes - BASE_BYTES -
    (settings.historyBytes ?? limits.extendedHistoryBytes);
  const bytes = Math.max(freeBytes / MEMORY_PER_BYTE, memoryBytes * MEMORY_SHARE_MIN);
  return Math.ceil(bytes / MIB) * MIB;
}

export class OwnQuota {
  readonly #parts: MemberParts;
  #bytes: number | undefined;
  #measureAt = 0;
  #updateAt = 0;

  constructor(parts: MemberParts) {
    this.#parts = parts;
  }

  /** It follows the limit of the control group, which can be changed while the node runs. */
  get bytes(): number | undefined {
    const { storage, ports: { clock, process } } = this.#parts.node;
    if (clock.now() >= this.#measureAt) {
      this.#measureAt = clock.now() + MEASURE_MS;
      this.#bytes = ownQuotaBytes(storage, process);
    }
    return this.#bytes;
  }

  tick(): void {
    const { node: { ports: { clock } }, raft, state, execute } = this.#parts;
    if (clock.now() < this.#updateAt || raft.leader === null) return;
    this.#updateAt = clock.now() + RETRY_MS;
    const quotas = this.#corrected();
    if (quotas === null) return;
    this.#updateAt = Infinity;
    void execute(setQuotasCommand(state(), quotas), clock.now() + limits.requestTimeoutMs)
      .then(() => this.#updateAt = clock.now() + RETRY_MS);
  }

  /** With this node's value, and without former members, as after a restore. Null if it is right. */
  #corrected(): MemberQuotas | null {
    const { book: { applied, newest, self }, state } = this.#parts;
    if (applied === null || applied.revision !== newest?.revision) return null;
    if (state().level < QUOTA_LEVEL || !lists(applied, self)) return null;
    const stored = memberQuotas(state());
    const quotas = new Map(
      [...stored].filter(([one]) => applied.entries.some(({ directory }) => directory === one)),
    );
    const { bytes } = this;
    if (bytes === undefined) quotas.delete(self.directory);
    else if (stored.size > 0 || state().usedBytes > Math.min(ANNOUNCED_FROM_BYTES, bytes / 2)) {
      quotas.set(self.directory, bytes);
    }
    const isRight = quotas.size === stored.size &&
      [...quotas].every(([directory, one]) => stored.get(directory) === one);
    return isRight ? null : quotas;
  }
}

/** How much data this node can hold, and its entry in the cluster's quota (`kv/quota.ts`). */

import { limits, type Process } from "../../base/mod.ts";
import { type MemberQuotas, QUOTA_LEVEL, setQuotasCommand } from "../../kv/mod.ts";
import { hasMember } from "../../members/mod.ts";
import type { MemorySettings } from "../options.ts";
import type { MemberParts } from "./parts.ts";

const MIB = 2 ** 20;
/** What the runtime, the log in memory, and buffers take. */
const BASE_BYTES = 128 * MIB;
/** Items need space between them, and are held twice while a received snapshot is loaded. */
const MEMORY_PER_BYTE = 2.3;
/** A small node rarely fills its buffers, and must be able to store something. */
const MEMORY_SHARE_MIN = 0.2;
/** Without a setting, the history takes at most half of the memory beyond `spareBytes`. */
const HISTORY = { spareBytes: 384 * MIB, bytesMin: 16 * MIB };
/** Less than this is part of `BASE_BYTES`. Small steps would add many entries to the log. */
const UNCOUNTED_STEP_BYTES = 16 * MIB;
/** Each buffer of items takes up to 4 % of its size on V8's heap, which ends at 4 GiB on any machine. */
const QUOTA_BYTES_MAX = 64 * 1024 * MIB;
/** With less data, and less than half of its quota, a node adds no entry to the log for it. */
const ANNOUNCED_FROM_BYTES = 16 * MIB;
const RETRY_MS = 100;
const MEASURE_MS = 10_000;

/**
 * Undefined if neither a setting nor the system tells it. The measure of the quota is the same in all
 * versions, so other parts of the state (`KvState.uncountedBytes`) lower the quota instead.
 */
export function ownQuotaBytes(
  settings: MemorySettings,
  process: Process,
  uncountedBytes = 0,
): number | undefined {
  if (settings.quotaBytes !== undefined) return settings.quotaBytes;
  const memoryBytes = memoryOf(settings, process);
  if (memoryBytes === undefined) return undefined;
  const freeBytes = memoryBytes - BASE_BYTES -
    (settings.historyBytes ?? limits.extendedHistoryBytes);
  const roomBytes = Math.max(freeBytes / MEMORY_PER_BYTE, memoryBytes * MEMORY_SHARE_MIN);
  // Nobody can delete remembered requests, so they must not take all room from the items.
  const takenBytes = uncountedBytes - uncountedBytes % UNCOUNTED_STEP_BYTES;
  const bytes = Math.max(roomBytes - takenBytes, roomBytes / 2);
  return Math.min(Math.ceil(bytes / MIB) * MIB, QUOTA_BYTES_MAX);
}

function historyBytesIn(memoryBytes: number): number {
  const bytes = Math.max(HISTORY.bytesMin, (memoryBytes - HISTORY.spareBytes) / 2);
  return Math.min(bytes, limits.extendedHistoryBytes);
}

function memoryOf(settings: MemorySettings, process: Process): number | undefined {
  return settings.memoryBytes ?? process.memoryLimitBytes?.();
}

export class OwnQuota {
  readonly #parts: MemberParts;
  #bytes: number | undefined;
  #historyBytesMax = Infinity;
  #measureAt = 0;
  #updateAt = 0;

  constructor(parts: MemberParts) {
    this.#parts = parts;
  }

  get bytes(): number | undefined {
    this.#measure();
    return this.#bytes;
  }

  tick(): void {
    const { node: { ports: { clock } }, raft, state, execute } = this.#parts;
    this.#measure();
    state().history.defaultBytesMax = this.#historyBytesMax; // a snapshot replaces the state
    if (clock.now() < this.#updateAt || raft.leader === null) return;
    this.#updateAt = clock.now() + RETRY_MS;
    const quotas = this.#corrected();
    const command = quotas && setQuotasCommand(state(), quotas);
    if (command === null) return;
    this.#updateAt = Infinity;
    void execute(command, clock.now() + limits.requestTimeoutMs).then((outcome) => {
      // Room for records comes back only when somebody deletes one, and each try is a log entry.
      const isFull = outcome.ok && outcome.value.kind === "recordsFull";
      this.#updateAt = clock.now() + (isFull ? MEASURE_MS : RETRY_MS);
    });
  }

  /** The limit of the control group can be changed while the node runs. */
  #measure(): void {
    const { node: { storage, ports: { clock, process } }, state } = this.#parts;
    if (clock.now() < this.#measureAt) return;
    this.#measureAt = clock.now() + MEASURE_MS;
    this.#bytes = ownQuotaBytes(storage, process, state().uncountedBytes);
    this.#historyBytesMax = historyBytesIn(memoryOf(storage, process) ?? Infinity);
  }

  /** The stored quotas with this node's value and without former members. Null if not known yet. */
  #corrected(): MemberQuotas | null {
    const { registry: { applied, newest, self }, state } = this.#parts;
    if (applied === null || applied.revision !== newest?.revision) return null;
    if (state().level < QUOTA_LEVEL || !hasMember(applied, self)) return null;
    const stored = state().quotas;
    const quotas = new Map(
      [...stored].filter(([one]) => applied.entries.some(({ directory }) => directory === one)),
    );
    const { bytes } = this;
    if (bytes === undefined) quotas.delete(self.directory);
    else if (stored.size > 0 || state().usedBytes > Math.min(ANNOUNCED_FROM_BYTES, bytes / 2)) {
      quotas.set(self.directory, bytes);
    }
    return quotas;
  }
}

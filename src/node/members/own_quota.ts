/** How much data this node can hold, and its entry in the cluster's quota (`kv/quota.ts`). */

import type { Process } from "../../base/mod.ts";
import { QUOTA_FORMAT_LEVEL, setQuotasCommand, type Write } from "../../kv/mod.ts";
import { hasMember } from "../../members/mod.ts";
import type { MemorySettings } from "../options.ts";
import type { MemberParts } from "./parts.ts";
import { recordUpdater } from "./record_updater.ts";

const MIB = 2 ** 20;
/** The memory that the runtime, the log and the buffers need without any items. */
const BASE_BYTES = 128 * MIB;
/**
 * Memory per byte of data: items have gaps between them, and exist twice while a snapshot is
 * loaded.
 */
const MEMORY_PER_BYTE = 2.3;
/** At least this share of the memory is for items, so that a small node can store something. */
const MEMORY_SHARE_MIN = 0.2;
/** The memory in which the releases of format level 3 keep their history by default. */
const HISTORY_BYTES = 256 * MIB;
/**
 * Memory use that is not counted as data lowers the node's quota in steps of this size, because
 * each change of the quota costs a log entry.
 */
const UNCOUNTED_STEP_BYTES = 16 * MIB;
/** The highest quota. Items need up to 4 % of their size on V8's heap, which ends at 4 GiB. */
const QUOTA_BYTES_MAX = 64 * 1024 * MIB;
/** A node writes its quota to the log only once the data exceeds this size or half the quota. */
const ANNOUNCED_FROM_BYTES = 16 * MIB;
const RETRY_MS = 100;
const MEASURE_MS = 10_000;

/**
 * How much data this node can hold, or undefined if its memory is not known. All versions must
 * count data alike, so state that older ones do not count (`uncountedBytes`) lowers the quota.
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
    (settings.historyBytes ?? HISTORY_BYTES);
  const roomBytes = Math.max(freeBytes / MEMORY_PER_BYTE, memoryBytes * MEMORY_SHARE_MIN);
  // State that is not counted as data, such as remembered requests, lowers the quota by at most
  // half, because users cannot delete it.
  const takenBytes = uncountedBytes - uncountedBytes % UNCOUNTED_STEP_BYTES;
  const bytes = Math.max(roomBytes - takenBytes, roomBytes / 2);
  return Math.min(Math.ceil(bytes / MIB) * MIB, QUOTA_BYTES_MAX);
}

export function memoryOf(settings: MemorySettings, process: Process): number | undefined {
  return settings.memoryBytes ?? process.memoryLimitBytes?.();
}

export class NodeQuotaUpdater {
  readonly #parts: MemberParts;
  readonly #update: () => void;
  #bytes: number | undefined;
  #measureAt = 0;

  constructor(parts: MemberParts) {
    this.#parts = parts;
    this.#update = recordUpdater(parts, { intervalMs: RETRY_MS, plan: () => this.#correction() });
  }

  get bytes(): number | undefined {
    this.#measure();
    return this.#bytes;
  }

  tick(): void {
    this.#measure();
    this.#update();
  }

  /** Recomputes the quota periodically, because a container's memory limit can change. */
  #measure(): void {
    const { node: { storage, ports: { clock, process } }, state } = this.#parts;
    if (clock.now() < this.#measureAt) return;
    this.#measureAt = clock.now() + MEASURE_MS;
    this.#bytes = ownQuotaBytes(storage, process, state().uncountedBytes);
  }

  /** The command that records this node's quota and drops those of former members, or null. */
  #correction(): Write | null {
    const { registry: { applied, newest, self }, state } = this.#parts;
    if (applied === null || applied.revision !== newest?.revision) return null;
    if (state().level < QUOTA_FORMAT_LEVEL || !hasMember(applied, self)) return null;
    const stored = state().quotas;
    const quotas = new Map(
      [...stored].filter(([one]) => applied.entries.some(({ directory }) => directory === one)),
    );
    const { bytes } = this;
    if (bytes === undefined) quotas.delete(self.directory);
    else if (stored.size > 0 || state().usedBytes > Math.min(ANNOUNCED_FROM_BYTES, bytes / 2)) {
      quotas.set(self.directory, bytes);
    }
    return setQuotasCommand(state(), quotas);
  }
}

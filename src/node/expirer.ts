/**
 * Removes expired items and leases. Only the leader does this. It appends a command, and when that is
 * applied, every node removes what has expired in cluster time.
 *
 * Each command removes a limited number of items, and the next one is sent after its outcome. So
 * when many items expire at once, clients can write in between. A command from an outdated leader
 * is harmless, because it removes only what has expired.
 */

import { type Clock, limits, type Result } from "../base/mod.ts";
import type { Command, LeaseId, Outcome } from "../kv/mod.ts";
import type { Raft } from "../raft/mod.ts";
import type { Applier } from "./applier.ts";
import type { ClusterTime } from "./cluster_time.ts";
import type { Failure } from "./types.ts";

export type ExpirerOptions = {
  readonly clock: Clock;
  readonly time: ClusterTime;
  readonly raft: Raft;
  readonly applier: Applier;
  readonly execute: (command: Command, deadlineAt: number) => Promise<Result<Outcome, Failure>>;
};

export class Expirer {
  readonly #options: ExpirerOptions;
  #busy = false;
  /** The term in which this node leads, and since when. */
  #leading = { term: 0, since: 0 };

  constructor(options: ExpirerOptions) {
    this.#options = options;
  }

  /** After a failure, the next tick tries again. */
  tick(): void {
    const { raft, clock } = this.#options;
    if (raft.role !== "leader") return;
    if (raft.term !== this.#leading.term) this.#leading = { term: raft.term, since: clock.now() };
    if (!this.#busy) void this.#removeAll();
  }

  async #removeAll(): Promise<void> {
    const { clock, execute } = this.#options;
    this.#busy = true;
    for (let due = this.#due(); due.length > 0; due = this.#due()) {
      const deadlineAt = clock.now() + limits.requestTimeoutMs;
      const outcomes = await Promise.all(due.map((command) => execute(command, deadlineAt)));
      if (!outcomes.every(({ ok }) => ok)) break;
    }
    this.#busy = false;
  }

  #due(): Command[] {
    const { time, raft, applier: { kv } } = this.#options;
    if (raft.role !== "leader" || raft.term !== this.#leading.term) return [];
    const commands: Command[] = [];
    if (kv.nextExpiryMs !== Infinity && kv.nextExpiryMs <= time.nowMs()) {
      const batch = { kind: "expire", countMax: limits.expiriesPerCommandMax } as const;
      commands.push({ checks: [], mutations: [batch] });
    }
    const ids = kv.leases.size === 0 ? [] : this.#dueLeases();
    if (ids.length > 0) commands.push({ action: { kind: "expireLeases", ids } });
    return commands;
  }

  /**
   * Nobody could renew a lease while there was no leader, so their holders get some time after an
   * election. A whole new time to live would keep leases forever if elections are frequent.
   */
  #dueLeases(): LeaseId[] {
    const { clock, time, applier: { kv: { leases } } } = this.#options;
    const ledMs = clock.now() - this.#leading.since;
    const ids: LeaseId[] = [];
    let items = 0;
    for (const { id, ttlMs } of leases.due(time.nowMs())) {
      if (ledMs < Math.min(limits.leaseGraceMs, ttlMs / 2)) continue;
      items += leases.itemCount(id);
      if (ids.length > 0 && items > limits.expiriesPerCommandMax) break;
      if (ids.push(id) === limits.leasesPerCommandMax) break;
    }
    return ids;
  }
}

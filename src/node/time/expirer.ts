/**
 * Removes expired items and leases. Only the leader does this. It appends a command, and when that
 * is applied, every node removes what has expired in cluster time. Leases are named in the command,
 * because only the leader knows which ones get a grace period (lease_grace.ts).
 *
 * Each command removes a limited number of items, and the next one is sent after its outcome. So
 * when many items expire at once, clients can write in between. A command from an outdated leader
 * is harmless, because it removes only what has expired.
 */

import { limits } from "../../base/mod.ts";
import type { Command, LeaseId } from "../../state/kv/mod.ts";
import { LeaseGrace, type LeaseGraceContext } from "./lease_grace.ts";
import type { TimeCorrection } from "./time_correction.ts";

type Context = LeaseGraceContext & { readonly timeCorrection: TimeCorrection };

export class Expirer {
  readonly #context: Context;
  readonly #grace: LeaseGrace;
  #busy = false;

  constructor(context: Context) {
    this.#context = context;
    this.#grace = new LeaseGrace(context);
  }

  /** On the leader, starts to remove what has expired. The next tick retries a failure. */
  tick(): void {
    if (this.#review() && !this.#busy) void this.#removeAll();
  }

  /** Whether this node leads, and an item or a lease expires within `ms`. */
  isDueWithin(ms: number): boolean {
    const { time, raft, state } = this.#context;
    if (raft.role !== "leader" || !time.isKnown) return false;
    const atMs = time.nowMs() + ms;
    const [lease] = state().leases.due(atMs);
    return state().nextExpiryMs <= atMs || lease !== undefined;
  }

  /** Returns whether this node is an up-to-date leader. If so, updates leases' grace periods. */
  #review(): boolean {
    const { time, raft, state } = this.#context;
    const leads = raft.role === "leader" && raft.termAt(state().applied) === raft.term;
    if (!leads || !time.isKnown) return false;
    this.#grace.review();
    return true;
  }

  async #removeAll(): Promise<void> {
    const { clock, linearize, execute } = this.#context;
    this.#busy = true;
    do {
      const deadlineAt = clock.now() + limits.requestTimeoutMs;
      // A leader that is cut off receives no renewals, so it ends leases only after a majority has
      // confirmed that it still leads.
      const endsLeases = this.#dueLeases().length > 0;
      if (endsLeases && !((await linearize(deadlineAt)).ok && this.#review())) break;
      const due = this.#due(endsLeases);
      if (due.length === 0) break;
      const outcomes = await Promise.all(due.map((command) => execute(command, deadlineAt)));
      if (!outcomes.every(({ ok }) => ok)) break;
    } while (this.#review());
    this.#busy = false;
  }

  #due(endsLeases: boolean): Command[] {
    const { time, timeCorrection, state } = this.#context;
    const kv = state();
    const commands: Command[] = [];
    const hasExpired = kv.nextExpiryMs <= time.nowMs() && !timeCorrection.holds(kv.nextExpiryMs);
    if (hasExpired || kv.timeSetting.move !== null) {
      const batch = { kind: "expire", countMax: limits.expiriesPerCommandMax } as const;
      commands.push({ checks: [], mutations: [batch] });
    }
    const ids = endsLeases ? this.#dueLeases() : [];
    if (ids.length > 0) commands.push({ action: { kind: "expireLeases", ids } });
    const served = ids.length > 0 ? null : this.#grace.takeCommand();
    return served === null ? commands : [...commands, served];
  }

  #dueLeases(): LeaseId[] {
    const { time, timeCorrection, state } = this.#context;
    const { leases } = state();
    const ids: LeaseId[] = [];
    let items = 0;
    for (const lease of leases.due(time.nowMs())) {
      if (this.#grace.spares(lease)) continue;
      if (timeCorrection.holds(lease.expiresMs)) break;
      items += leases.itemCount(lease.id);
      if (ids.length > 0 && items > limits.expiriesPerCommandMax) break;
      if (ids.push(lease.id) === limits.leasesPerCommandMax) break;
    }
    return ids;
  }
}

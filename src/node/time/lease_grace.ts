/**
 * Gives expired leases a grace period if an interruption of the cluster may have prevented their
 * renewal. The leader assumes an interruption if its term is new, its process was paused, it hears
 * no majority, it refuses writes, or writes are slow.
 *
 * A short interruption gives a short grace period. Otherwise a busy machine, which stalls often but
 * briefly, would always delay the release of a dead client's leases.
 *
 * The grace period counts down only while the cluster works. Neither another interruption nor a new
 * leader restarts it, or a dead client's lease could live for ever. The next leader reads the time
 * already used from the setting `grace` (format level 4):
 *
 * ```
 * dueMs     u64  covers the leases that had expired by then (cluster time without corrections)
 * servedMs  u64  how much of their grace period these leases have used
 * ```
 *
 * An unreachable node interrupts only its own clients. Some clients, such as npm's etcd3, wait a
 * whole TTL before they try another node. So a lease also gets extra time if it has not been
 * renewed since a node became unreachable.
 */

import { limits } from "../../base/mod.ts";
import { type Lease, SettingRecord, type Write } from "../../state/kv/mod.ts";
import { RESTING_TICKS_MAX } from "../core/ticker.ts";
import type { NodeContext } from "../core/context.ts";
import type { Serving } from "../serving/serving.ts";
import type { ClusterRoom } from "../space/cluster_room.ts";
import type { ClusterTime } from "./cluster_time.ts";

export type LeaseGraceContext = NodeContext & {
  readonly time: ClusterTime;
  readonly room: ClusterRoom;
  readonly serving: Serving;
  readonly tickMs: number;
};

/**
 * The leases that had expired by `dueMs` have used `servedMs` of their grace period. The replicated
 * state has recorded `storedMs` of that.
 */
type Served = { dueMs: number; servedMs: number; storedMs: number };

/**
 * A period in which clients may have been unable to renew leases. `lengthMs` is how long it lasted.
 * `servedMs` is how long the cluster has been working since then.
 */
type Interruption = { reason: string; lengthMs: number; servedMs: number };

const GRACE = new SettingRecord<Omit<Served, "storedMs">>({
  name: "grace",
  read: (reader) => ({ dueMs: reader.u64(), servedMs: reader.u64() }),
  write: (writer, { dueMs, servedMs }) => writer.u64(dueMs).u64(servedMs),
  ignoresMalformed: true,
});
/** The grace period is at most this multiple of the length of the interruption. */
const GRACE_FACTOR = 4;
/**
 * If the leader or its writes stall for longer than this, a short lease may miss its renewal. So
 * that counts as an interruption, for which leases get a grace period.
 */
const DELAY_MS_MAX = 500;
const STORE_INTERVAL_MS = 1_000;
/** Leases that expire within this time of each other share one timer for their grace period. */
const GROUP_MS = 250;
const LOG_INTERVAL_MS = 10_000;

/** All times in this class are steady time: cluster time without the corrections made to it. */
export class LeaseGrace {
  readonly #context: LeaseGraceContext;
  #term = 0;
  #tickedMs = 0;
  /**
   * Recent periods in which clients may have been unable to renew leases, the oldest first. A new
   * interruption replaces all shorter ones, because it gives at least as much grace.
   */
  #interruptions: Interruption[] = [];
  /** When the present interruption began, or Infinity if there is none. */
  #interruptedSinceMs = Infinity;
  #loggedMs = -Infinity;
  /** The last applied index and when it was seen, to notice that applying has stalled. */
  #applied = { index: 0, atMs: 0 };
  #timed = { index: 0, atMs: 0 };
  /** How much of its grace period each group of expired leases has used, oldest group first. */
  #served: Served[] = [];
  /** How many nodes do not answer the leader, and when that number last rose. */
  readonly #silence = { nodes: 0, sinceMs: 0 };

  constructor(context: LeaseGraceContext) {
    this.#context = context;
  }

  /**
   * Detects interruptions that may have kept clients from renewing leases, and counts how much of
   * their grace period the expired leases have used. Called on an up-to-date leader at each tick,
   * and before it ends leases.
   */
  review(): void {
    const { time, raft, state, log } = this.#context;
    const nowMs = time.steadyNowMs();
    const { applied } = state();
    const { last, term } = raft.status;
    const isNew = term !== this.#term;
    if (isNew) this.#takeOver(term);
    if (applied > this.#applied.index || applied === last.index) {
      this.#applied = { index: applied, atMs: nowMs };
    }
    this.#countTime(nowMs, isNew);
    if (applied >= this.#timed.index || isNew) this.#timed = { index: last.index, atMs: nowMs };
    this.#tickedMs = nowMs;
    const silentNodes = raft.unheard.length;
    if (silentNodes > this.#silence.nodes) this.#silence.sinceMs = nowMs;
    this.#silence.nodes = silentNodes;
    const [first] = state().leases.due(time.nowMs());
    if (first === undefined) {
      this.#served = [];
      return;
    }
    this.#regroup(first);
    const cause = this.#causeOfGrace(first);
    if (cause === undefined || nowMs < this.#loggedMs + LOG_INTERVAL_MS) return;
    this.#loggedMs = nowMs;
    log.info("expired leases get a grace period", { reason: cause.reason });
  }

  /** Whether the expired `lease` must not end yet. */
  spares(lease: Lease): boolean {
    return this.#causeOfGrace(lease) !== undefined || this.#mayBeReconnecting(lease);
  }

  /** The command that stores how much of the grace period is used up, or null if none is due. */
  takeCommand(): Write | null {
    const [served] = this.#served;
    if (served === undefined || served.servedMs < served.storedMs + STORE_INTERVAL_MS) return null;
    served.storedMs = served.servedMs;
    return { checks: [], mutations: [GRACE.set(served)] };
  }

  #mayBeReconnecting({ expiresMs, ttlMs }: Lease): boolean {
    const dueMs = expiresMs - this.#context.state().timeSetting.correctionMs;
    const { nodes, sinceMs } = this.#silence;
    return nodes > 0 && dueMs - ttlMs <= sinceMs &&
      this.#tickedMs < dueMs + Math.min(limits.leaseReconnectMs, ttlMs / 2);
  }

  /** Returns the interruption that gives `lease` a grace period now, if there is one. */
  #causeOfGrace(lease: Lease): Interruption | undefined {
    const ownMs = this.#served.find((group) => this.#covers(group, lease))?.servedMs ?? 0;
    const graceMsMax = Math.min(limits.leaseGraceMs, lease.ttlMs / 2);
    return this.#interruptions.find(({ lengthMs, servedMs }) =>
      servedMs < graceMsMax && ownMs < Math.min(graceMsMax, GRACE_FACTOR * lengthMs)
    );
  }

  /**
   * Accounts for the time since the last `review`. Time in which the cluster worked uses up the
   * grace periods of expired leases. Time in which it stood still is an interruption, which earns
   * leases a grace period. Time with slow writes does both.
   */
  #countTime(nowMs: number, isNew: boolean): void {
    const { raft, node, room, serving, tickMs } = this.#context;
    const silenceMs = node.timing.electionTimeoutMs / 2;
    const delayMsMax = Math.min(
      silenceMs,
      Math.max(DELAY_MS_MAX, (RESTING_TICKS_MAX + 1) * tickMs),
    );
    const isRefusing = (room.refusal ?? serving.outage ?? serving.lackOfVoters) !== null;
    const delay = (reason: string, sinceMs: number) =>
      nowMs - sinceMs > delayMsMax && { reason, sinceMs };
    const standstill = (isNew && { reason: "the leader is new", sinceMs: -Infinity }) ||
      (isRefusing && { reason: "writes were refused", sinceMs: -Infinity }) ||
      delay("the leader was paused", this.#tickedMs) ||
      (!raft.hearsMajority && { reason: "no majority answered", sinceMs: nowMs - silenceMs }) ||
      delay("writes stalled", this.#applied.atMs);
    if (!standstill) {
      for (const one of [...this.#served, ...this.#interruptions]) {
        one.servedMs += nowMs - this.#tickedMs;
      }
    }
    const found = standstill || delay("writes were slow", this.#timed.atMs);
    this.#interruptedSinceMs = found ? Math.min(this.#interruptedSinceMs, found.sinceMs) : Infinity;
    if (!found) return;
    const lengthMs = nowMs - this.#interruptedSinceMs;
    this.#interruptions = this.#interruptions
      .filter((earlier) => earlier.lengthMs > lengthMs && earlier.servedMs < limits.leaseGraceMs)
      .concat({ reason: found.reason, lengthMs, servedMs: 0 });
  }

  /**
   * Updates `#served`. Leases that expired at about the same time form a group, with one counter of
   * the grace period used. This starts a group for newly expired leases, and drops a group whose
   * leases have all ended. It also merges a group into the next one once both have used up the
   * longest possible grace. `first` is the lease that expired earliest.
   */
  #regroup(first: Lease): void {
    this.#served = this.#served.filter((group, at, all) =>
      this.#covers(group, first) && (all[at + 1]?.servedMs ?? 0) < limits.leaseGraceMs
    );
    const last = this.#served.at(-1);
    if (last?.servedMs === 0) last.dueMs = this.#tickedMs;
    else if (last === undefined || last.servedMs >= GROUP_MS) {
      this.#served.push({ dueMs: this.#tickedMs, servedMs: 0, storedMs: 0 });
    }
  }

  #covers({ dueMs }: Served, { expiresMs }: Lease): boolean {
    return expiresMs - this.#context.state().timeSetting.correctionMs <= dueMs;
  }

  #takeOver(term: number): void {
    this.#term = term;
    const stored = GRACE.get(this.#context.state());
    if (stored === undefined) return;
    const { dueMs, servedMs } = stored;
    const [own] = this.#served;
    const isOwnNewer = own !== undefined && (own.dueMs - dueMs || own.servedMs - servedMs) > 0;
    if (!isOwnNewer) this.#served = [{ dueMs, servedMs, storedMs: servedMs }];
  }
}

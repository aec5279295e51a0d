/**
 * Gives expired leases a grace period if an interruption of the cluster may have prevented their
 * renewal. The leader assumes an interruption if its term is new, its process was paused, it hears
 * no majority, it refuses writes, or writes are slow.
 *
 * A lease ends when the cluster has worked again for the grace period. Further interruptions do not
 * start that time again, or a dead holder's lease could live for ever. For the same reason the time
 * used is stored in the setting `grace` (format level 4), from which the next leader continues:
 *
 * ```
 * setting  steady time u64 (ms) at which the leases had expired, time u64 (ms) that they have had
 * ```
 *
 * A node that falls silent interrupts only its own clients. Some, such as npm's etcd3, wait for a
 * whole time to live before they try another node, so leases from before then last a little longer.
 */

import { limits } from "../base/mod.ts";
import { type Lease, SettingRecord, TIME_CORRECTION_FORMAT_LEVEL, type Write } from "../kv/mod.ts";
import type { ClusterTime } from "./cluster_time.ts";
import type { NodeContext } from "./context.ts";
import type { ClusterRoom } from "./disk/cluster_room.ts";

export type LeaseGraceContext = NodeContext & {
  readonly time: ClusterTime;
  readonly room: ClusterRoom;
};

/**
 * The leases that had expired by `dueMs` have used `servedMs` of their grace period. The replicated
 * state has recorded `storedMs` of that.
 */
type Served = { dueMs: number; servedMs: number; storedMs: number };

const GRACE = new SettingRecord<Omit<Served, "storedMs">>({
  name: "grace",
  read: (reader) => ({ dueMs: reader.u64(), servedMs: reader.u64() }),
  write: (writer, { dueMs, servedMs }) => writer.u64(dueMs).u64(servedMs),
  ignoresMalformed: true,
});
const STORE_INTERVAL_MS = 1_000;
/** Leases that expire within this time begin their grace period together. */
const GROUP_MS = 250;
const LOG_INTERVAL_MS = 10_000;

/** All times in this class are steady time: cluster time without the corrections made to it. */
export class LeaseGrace {
  readonly #context: LeaseGraceContext;
  #term = 0;
  #tickedMs = 0;
  #interruption = { atMs: 0, reason: "" };
  #loggedMs = -Infinity;
  /** The last applied index and when it was seen, to notice that applying has stalled. */
  #applied = { index: 0, atMs: 0 };
  #timed = { index: 0, atMs: 0 };
  /** The groups of expired leases, the oldest first. */
  #served: Served[] = [];
  /** How many nodes do not answer, and when the last of them was found silent. */
  readonly #silence = { nodes: 0, sinceMs: 0 };

  constructor(context: LeaseGraceContext) {
    this.#context = context;
  }

  /**
   * Detects interruptions and counts the grace period used. An up-to-date leader calls it at each
   * tick, and before it ends leases.
   */
  review(): void {
    const { time, raft, state, node, room, outage, log } = this.#context;
    // If the process pauses or a commit takes longer than this, the cluster counts as interrupted.
    const interruptionMs = node.timing.electionTimeoutMs / 2;
    const isRefusing = (room.refusal ?? outage.failure ?? outage.lackOfVoters) !== null;
    const nowMs = time.steadyNowMs();
    const { applied } = state();
    const { last, term } = raft.status;
    const isNew = term !== this.#term;
    if (isNew) this.#takeOver(term);
    if (applied > this.#applied.index || applied === last.index) {
      this.#applied = { index: applied, atMs: nowMs };
    }
    const isLongAgo = (atMs: number) => nowMs - atMs > interruptionMs;
    const standstill = (isNew && "the leader is new") ||
      (isLongAgo(this.#tickedMs) && "the leader was paused") ||
      (!raft.hearsMajority && "no majority answered") ||
      (isLongAgo(this.#applied.atMs) && "writes stalled") ||
      (isRefusing && "writes were refused");
    const reason = standstill || (isLongAgo(this.#timed.atMs) && "writes were slow");
    if (reason) this.#interruption = { atMs: nowMs, reason };
    if (applied >= this.#timed.index || isNew) this.#timed = { index: last.index, atMs: nowMs };
    if (!standstill) this.#served.forEach((group) => group.servedMs += nowMs - this.#tickedMs);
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
    if (nowMs < this.#loggedMs + LOG_INTERVAL_MS || !this.#isInGrace(first)) return;
    this.#loggedMs = nowMs;
    log.info("expired leases get a grace period", { reason: this.#interruption.reason });
  }

  /** Whether the expired `lease` must not end yet. */
  spares(lease: Lease): boolean {
    return this.#isInGrace(lease) || this.#mayBeReconnecting(lease);
  }

  /** The command that stores how much of the grace period is used up, or null if none is due. */
  takeCommand(): Write | null {
    const [served] = this.#served;
    if (served === undefined || served.servedMs < served.storedMs + STORE_INTERVAL_MS) return null;
    if (this.#context.state().level < TIME_CORRECTION_FORMAT_LEVEL) return null;
    served.storedMs = served.servedMs;
    return { checks: [], mutations: [GRACE.set(served)] };
  }

  #mayBeReconnecting({ expiresMs, ttlMs }: Lease): boolean {
    const dueMs = expiresMs - this.#context.state().timeSetting.correctionMs;
    const { nodes, sinceMs } = this.#silence;
    return nodes > 0 && dueMs - ttlMs <= sinceMs &&
      this.#tickedMs < dueMs + Math.min(limits.leaseReconnectMs, ttlMs / 2);
  }

  #isInGrace(lease: Lease): boolean {
    const servedMs = this.#served.find((group) => this.#covers(group, lease))?.servedMs ?? 0;
    const graceMs = Math.min(limits.leaseGraceMs, lease.ttlMs / 2);
    return Math.max(servedMs, this.#tickedMs - this.#interruption.atMs) < graceMs;
  }

  /**
   * Begins a group for newly expired leases. A group is dropped when its leases have ended, or when
   * the next group, which includes them, has used up the longest grace period.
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

/**
 * Spares expired leases whose holders the cluster has kept from renewing them. Whatever the cause is,
 * the leader sees it in one of five ways: its term is new, it has not run, it hears no majority, it
 * refuses writes, or they take long.
 *
 * A lease ends when the cluster has then worked for the time of its grace. Further interruptions do not
 * start that time again, or a dead holder's lease could live for ever. For the same reason it is stored
 * in the setting `grace` (level 4), from which the next leader continues:
 *
 * ```
 * setting  steady time u64 (ms) at which the leases had expired, time u64 (ms) that they have had
 * ```
 */

import { limits } from "../base/mod.ts";
import { type Lease, SettingRecord, TIME_LEVEL, type Write } from "../kv/mod.ts";
import type { ClusterTime } from "./cluster_time.ts";
import type { NodeContext } from "./context.ts";
import type { FullDisk } from "./full_disk.ts";

export type LeaseGraceContext = NodeContext & {
  readonly time: ClusterTime;
  readonly fullDisk: FullDisk;
};

/** The leases that had expired at `dueMs` have used `servedMs` of their grace; `storedMs` is recorded. */
type Served = { readonly dueMs: number; servedMs: number; storedMs: number };

const GRACE = new SettingRecord<Omit<Served, "storedMs">>({
  name: "grace",
  read: (reader) => ({ dueMs: reader.u64(), servedMs: reader.u64() }),
  write: (writer, { dueMs, servedMs }) => writer.u64(dueMs).u64(servedMs),
  ignoresMalformed: true,
});
const STORE_INTERVAL_MS = 1_000;

/** All times in this class are steady times, which corrections of cluster time do not change. */
export class LeaseGrace {
  readonly #context: LeaseGraceContext;
  #term = 0;
  #tickedMs = 0;
  #interruptedMs = 0;
  /**
   * The last applied entry with its time, and an entry for which the delay until it is applied is
   * measured.
   */
  #applied = { index: 0, atMs: 0 };
  #timed = { index: 0, atMs: 0 };
  #served: Served | null = null;

  constructor(context: LeaseGraceContext) {
    this.#context = context;
  }

  /** Called at each tick of a leader that is up to date, and before it ends leases. */
  review(): void {
    const { time, raft, state, node, fullDisk, outage } = this.#context;
    // A longer pause of this process, or a longer wait for a commit, is an interruption.
    const interruptionMs = node.timing.electionTimeoutMs / 2;
    const isRefusing = (fullDisk.refusal ?? outage.failure ?? outage.lackOfVoters) !== null;
    const nowMs = time.steadyNowMs();
    const { applied } = state();
    const { last, term } = raft.status;
    const isNew = term !== this.#term;
    if (isNew) this.#takeOver(term);
    if (applied > this.#applied.index || applied === last.index) {
      this.#applied = { index: applied, atMs: nowMs };
    }
    const idleMs = nowMs - Math.min(this.#tickedMs, this.#applied.atMs);
    const isWorking = !isNew && idleMs <= interruptionMs && raft.hearsMajority && !isRefusing;
    if (!isWorking || nowMs - this.#timed.atMs > interruptionMs) this.#interruptedMs = nowMs;
    if (applied >= this.#timed.index || isNew) this.#timed = { index: last.index, atMs: nowMs };
    if (isWorking && this.#served !== null) this.#served.servedMs += nowMs - this.#tickedMs;
    this.#tickedMs = nowMs;
    const [first] = state().leases.due(time.nowMs());
    if (first === undefined) this.#served = null;
    else if (!this.#isServed(first)) this.#served = { dueMs: nowMs, servedMs: 0, storedMs: 0 };
  }

  /** Whether the expired `lease` is still within its grace period. */
  spares(lease: Lease): boolean {
    const servedMs = this.#isServed(lease) ? this.#served?.servedMs ?? 0 : 0;
    const graceMs = Math.min(limits.leaseGraceMs, lease.ttlMs / 2);
    return Math.max(servedMs, this.#tickedMs - this.#interruptedMs) < graceMs;
  }

  /** The command that stores how much of their grace the leases have had, if it is time for one. */
  takeCommand(): Write | null {
    const served = this.#served;
    if (served === null || served.servedMs < served.storedMs + STORE_INTERVAL_MS) return null;
    if (this.#context.state().level < TIME_LEVEL) return null;
    served.storedMs = served.servedMs;
    return { checks: [], mutations: [GRACE.set(served)] };
  }

  #isServed({ expiresMs }: Lease): boolean {
    const { correctionMs } = this.#context.state().timeSetting;
    return this.#served !== null && expiresMs - correctionMs <= this.#served.dueMs;
  }

  #takeOver(term: number): void {
    this.#term = term;
    const stored = GRACE.get(this.#context.state());
    if (stored === undefined) return;
    const { dueMs, servedMs } = stored;
    const own = this.#served;
    const isOwnNewer = own !== null && (own.dueMs - dueMs || own.servedMs - servedMs) > 0;
    if (!isOwnNewer) this.#served = { dueMs, servedMs, storedMs: servedMs };
  }
}

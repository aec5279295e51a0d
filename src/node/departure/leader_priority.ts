/**
 * Moves leadership to the healthy voter with the highest priority (`cluster.leader_priority`).
 *
 * Priorities never change a vote, so any voter can win an election. They only delay the start of an
 * election, and choose the successor in a transfer. A node announces its priority once per election
 * timeout, unless it has the default.
 */

import { DEFAULT_LEADER_PRIORITY } from "../../base/mod.ts";
import { isLinkBroken } from "../../model/mod.ts";
import type { Index, NodeId, Term } from "../../consensus/raft/mod.ts";
import { checkReadiness, type ClusterView } from "../core/cluster_view.ts";
import type { NodeContext } from "../core/context.ts";
import type { PeerReport, PriorityReport } from "../../consensus/peers/mod.ts";

type Context = NodeContext & { readonly cluster: ClusterView };

// The following times are in election timeouts.

/** How long an announcement counts. The other node's election timeout may be longer than ours. */
const ANNOUNCEMENT_LIFE = 10;
/** How long a node must be healthy. The time doubles with each transfer to that node. */
const PROBATION = { min: 10, max: 640 };
/** After this time without a transfer to a node, its probation is short again. */
const PROBATION_RESET = 3 * PROBATION.max;

/** Writes pause until the successor has the whole log, so it may lag by only this many ticks. */
const LAG_TICKS_MAX = 4;

export class LeaderPriority {
  readonly #context: Context;
  readonly #own: number;
  readonly #announced = new Map<NodeId, { readonly priority: number; readonly at: number }>();
  readonly #healthy = new Map<NodeId, { readonly term: Term; readonly since: number }>();
  readonly #transfers = new Map<NodeId, { readonly at: number; readonly probation: number }>();
  /** The commit index at each of the last ticks. */
  readonly #commits: Index[] = [];
  #roundAt = -Infinity;
  #resignedAt = -Infinity;
  #isChecking = false;

  constructor(context: Context) {
    this.#context = context;
    this.#own = context.node.leaderPriority ?? DEFAULT_LEADER_PRIORITY;
  }

  received(from: NodeId, { priority }: PriorityReport): void {
    this.#announced.set(from, { priority, at: this.#now });
  }

  /** Whether another voter should get the first chance to replace the leader. */
  get isOutranked(): boolean {
    return this.#higher.some((id) => id !== this.#context.raft.leader);
  }

  tick(): void {
    const { raft, links } = this.#context;
    if (this.#commits.push(raft.commit) > LAG_TICKS_MAX) this.#commits.shift();
    const now = this.#now;
    if (now < this.#roundAt + 1) return;
    this.#roundAt = now;
    forgetBefore(this.#announced, now - ANNOUNCEMENT_LIFE);
    forgetBefore(this.#transfers, now - PROBATION_RESET);
    for (const id of this.#own === DEFAULT_LEADER_PRIORITY ? [] : this.#others) {
      links.send(id, { kind: "priority", priority: this.#own });
    }
    const isRanked = this.#others.some((id) => this.#priorityOf(id) !== this.#own);
    if (raft.role !== "leader" || !isRanked) return this.#healthy.clear();
    if (this.#isChecking) return;
    this.#isChecking = true;
    void this.#check().finally(() => this.#isChecking = false);
  }

  /**
   * Starts a transfer to the preferred voter outside of `unfit`, for a leader that must go. Returns
   * false if the caller should let any voter succeed it. That is also so for a while after each use,
   * because two preferred nodes that cannot lead would otherwise pass leadership back and forth.
   */
  resign(unfit: readonly NodeId[] = []): boolean {
    if (this.#now < this.#resignedAt + PROBATION.min) return false;
    const others = this.#others.filter((id) => !unfit.includes(id));
    const lowest = Math.min(...others.map((id) => this.#priorityOf(id)));
    const isBegun = others.some((id) => this.#priorityOf(id) > lowest && this.#transferTo(id));
    if (isBegun) this.#resignedAt = this.#now;
    return isBegun;
  }

  /** Only the leader writes the continuous backup, so access to its location outranks a priority. */
  async #check(): Promise<void> {
    const { cluster, raft, self, input, isStopped } = this.#context;
    const [{ term }, [commit = 0]] = [raft, this.#commits];
    const own = await cluster.check(self);
    const isCutOff = own?.backup?.accessProblem !== undefined && !own.backup.isFullOnly;
    const candidates = isCutOff ? this.#others : this.#higher;
    for (const id of this.#healthy.keys()) if (!candidates.includes(id)) this.#healthy.delete(id);
    const reports = await Promise.all(candidates.map((id) => cluster.check(id)));
    if (isStopped() || raft.term !== term) return;
    for (const [at, id] of candidates.entries()) {
      const report = reports[at];
      const priority = report?.leaderPriority ?? DEFAULT_LEADER_PRIORITY;
      // A node with priority 0 is not chosen even to rescue the backups.
      const isBetter = canBackUp(report)
        ? priority > (isCutOff ? 0 : this.#own)
        : priority > this.#own && !canBackUp(own);
      if (!isBetter || !this.#canLead(report, commit)) this.#healthy.delete(id);
      else if (this.#healthy.get(id)?.term !== term) {
        this.#healthy.set(id, { term, since: this.#now });
      }
    }
    input(() => void candidates.some((id) => this.#promote(id)));
  }

  /** A successor must reach every voter that this leader reaches, or it would leave one out. */
  #canLead(report: PeerReport | undefined, commit: Index): boolean {
    if (report === undefined || checkReadiness(report, commit) !== null) return false;
    const { id, isStopping, damage } = report;
    const { unheard } = this.#context.raft;
    return !isStopping && !damage?.unrepaired &&
      this.#others.every((other) =>
        unheard.includes(other) || !isLinkBroken({ id, status: report }, { id: other })
      );
  }

  #promote(to: NodeId): boolean {
    const { probation = PROBATION.min } = this.#transfers.get(to) ?? {};
    const { since = Infinity } = this.#healthy.get(to) ?? {};
    if (this.#now < since + probation || !this.#transferTo(to)) return false;
    this.#healthy.clear();
    this.#transfers.set(to, { at: this.#now, probation: Math.min(2 * probation, PROBATION.max) });
    const merit = this.#priorityOf(to) > this.#own ? "a higher priority" : "access to the backups";
    this.#context.log.info(`handing over to a node with ${merit}`, { to });
    return true;
  }

  #transferTo(to: NodeId): boolean {
    const { raft } = this.#context;
    const others = raft.membership.voters.map(({ id }) => id).filter((id) => id !== to);
    return (raft.matched.get(to) ?? -1) >= (this.#commits[0] ?? 0) &&
      raft.transfer(new Set(others));
  }

  /** The other voters that are connected, with the highest priority first. */
  get #others(): NodeId[] {
    const { raft, links, self } = this.#context;
    return raft.membership.voters.map(({ id }) => id)
      .filter((id) => id !== self && links.isConnected(id))
      .sort((a, b) => this.#priorityOf(b) - this.#priorityOf(a));
  }

  get #higher(): NodeId[] {
    return this.#others.filter((id) => this.#priorityOf(id) > this.#own);
  }

  #priorityOf(id: NodeId): number {
    return this.#announced.get(id)?.priority ?? DEFAULT_LEADER_PRIORITY;
  }

  get #now(): number {
    return this.#context.clock.now() / this.#context.node.timing.electionTimeoutMs;
  }
}

function canBackUp(report: PeerReport | undefined): boolean {
  return report?.backup !== undefined && !report.backup.accessProblem && !report.backup.isUnchecked;
}

function forgetBefore(records: Map<NodeId, { readonly at: number }>, time: number): void {
  for (const [id, { at }] of records) if (at < time) records.delete(id);
}

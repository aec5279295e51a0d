/**
 * Detects forked logs (`raft/history.ts`), and blocks Raft messages between the sides of a fork.
 * Halts this node if its side cannot continue. A halted node keeps its files, because they may hold
 * writes that the other side lacks.
 *
 * Invariant N11: a peer gets this node's term starts (the first entry of each term, with a random
 * id) before any message that depends on them. So the peer can detect a fork, and drop such
 * messages before they reach Raft.
 */

import { limits, listText } from "../../base/mod.ts";
import { membersChangedAt, type StoredRegistry } from "../../consensus/members/mod.ts";
import {
  canBothReachQuorum,
  findFork,
  findRestoredCopy,
  type Fork,
  forkViolatesRaftSafety,
  hasMajorityWithout,
  isVoter,
  type LogHistorySummary,
  type Member,
  memberIds,
  type Message,
  type NodeId,
  TERM_STARTS_MAX,
  type TermStart,
} from "../../consensus/raft/mod.ts";
import type { ForkStatus } from "../../model/wire/mod.ts";
import type { NodeContext } from "../core/context.ts";
import type { Serving } from "../serving/serving.ts";
import { FORK_RUNBOOK, logForkAdviceText } from "./advice.ts";

type Context = NodeContext & {
  readonly serving: Serving;
  readonly registry: { readonly self: Member; readonly applied: StoredRegistry | null };
};

/**
 * Peers without a link send summaries of their logs in single calls. Such a peer counts as running
 * for this long after its last summary.
 */
const PRESENT_MS = 15_000;
/** A conflicting log history that a non-member has reported is forgotten after this time. */
const STRANGER_MS = 3_600_000;
/** Why this node serves no clients. With `isFinal`, it halts and refuses to start again. */
type Verdict = { readonly reason: string; readonly isFinal: boolean };

type Report = {
  readonly history: LogHistorySummary;
  fork: Fork;
  /** This node's term starts (the first entry of each term) when `fork` was computed. */
  comparedWith: readonly TermStart[];
  contradicts: boolean;
  heardAt: number;
};

export class LogForkDetector {
  readonly #context: Context;
  /**
   * The histories that other nodes reported, keyed by data directory, since names may not be
   * unique.
   */
  readonly #reports = new Map<string, Report>();
  /** The peers that have received the current summary of this node's log history. */
  readonly #told = new Set<NodeId>();
  #announced: { starts: readonly TermStart[]; committed: number } = { starts: [], committed: 0 };
  #commitAtTick = 0;
  #rivals: readonly Report[] = [];
  #verdict: Verdict | null = null;

  constructor(context: Context) {
    this.#context = context;
  }

  get own(): LogHistorySummary {
    const { registry: { self: from, applied: registry }, raft, origin } = this.#context;
    const { term, commit, membership: { voters } } = raft;
    const termStarts = raft.termStarts.slice(-TERM_STARTS_MAX);
    const changedAt = registry === null ? 0 : membersChangedAt(registry);
    const members = { voters, membersChangedAt: changedAt };
    return { from, origin: origin() ?? "", term, commit, termStarts, ...members };
  }

  /** An error message if there is no leader, and a running peer's log has forked from ours. */
  get problem(): string | null {
    const present = this.#rivals.filter((one) => this.#isPresent(one));
    if (present.length === 0 || this.#context.raft.leader !== null) return null;
    return `${this.#finding(present)}; ${logForkAdviceText(this.#context.node)}`;
  }

  /**
   * Whether another cluster of the same name seems to have replaced this one. That is so if this
   * node has no leader, and is in contact with at least half of the other cluster's voters.
   */
  get #isSuperseded(): boolean {
    if (this.#rivals.length === 0 || this.#context.raft.leader !== null) return false;
    const origin = this.#context.origin();
    const others = this.#rivals.filter((one) => this.#isPresent(one)).map(({ history }) => history)
      .filter((history) => history.origin !== origin);
    const heard = others.map(({ from }) => from);
    return others.some((theirs) => !hasMajorityWithout(theirs, heard));
  }

  /** The nodes whose logs have forked from this node's log, even if they are no longer running. */
  get status(): ForkStatus[] {
    return this.#rivals.map(({ history: { from, commit }, fork: { index } }) => (
      { id: from.id, index, commit }
    ));
  }

  /** Whether messages from and to `peer` must be dropped. */
  isCutOff(peer: NodeId): boolean {
    // While it is undecided which side of a log fork continues, this node cuts off all peers. It
    // must not help to form a quorum for members that have not noticed the fork.
    if (this.#verdict?.isFinal === false) return true;
    return this.#rivals.length > 0 &&
      this.#rivals.some(({ history: { from } }) =>
        from.id === peer && from.directory === this.#context.links.directoryOf(peer)
      );
  }

  /**
   * Whether a Raft message may be sent. As a side effect, sends the summary of this node's log
   * history if the receiver lacks it. The receiver needs that summary before the message, to detect
   * a forked log (invariant N11).
   */
  allows({ kind, to }: Message): boolean {
    if (this.isCutOff(to) || (kind === "voteRequest" && this.#isBehind)) return false;
    return this.#tell(to);
  }

  /**
   * Whether a connected voter has committed entries beyond the end of this node's log. This node
   * then requests no votes. It could win only if other voters had lost those entries, and as leader
   * it would fork the log.
   */
  get #isBehind(): boolean {
    const { raft } = this.#context;
    const { last } = raft.status;
    return this.#reports.values().some(({ history: { from, commit }, fork }) =>
      commit > last.index && fork.ours.length === 0 && this.#isLinked(from) &&
      isVoter(raft.membership, from.id, from.directory)
    );
  }

  /** Records another node's log history. Returns whether it contradicts this node's. */
  received(history: LogHistorySummary): boolean {
    const { raft, self } = this.#context;
    const { id, directory } = history.from;
    if (id === self) return false;
    // Deletes the sender's previous report. If the sender is connected, it is the current owner of
    // its name, so reports from other data directories under that name are deleted too.
    for (const [key, { history: { from } }] of this.#reports) {
      if (key === directory || (from.id === id && this.#isLinked(history.from))) {
        this.#reports.delete(key);
      }
    }
    const { termStarts: comparedWith } = raft;
    const fork = findFork(comparedWith, history.termStarts);
    const contradicts = this.#rivals.some((one) => one.history.from.directory === directory);
    const report = { history, fork, comparedWith, contradicts, heardAt: this.#context.clock.now() };
    this.#reports.set(directory, report);
    if (this.#reports.size > 2 * limits.nodesMax) {
      this.#reports.delete(this.#reports.keys().next().value as string);
    }
    this.#compare();
    return report.contradicts;
  }

  connected(peer: NodeId): void {
    this.#told.delete(peer);
    this.#tell(peer);
  }

  /** Sends `peer` the summary of this node's log history, unless it has it. False if that fails. */
  #tell(peer: NodeId): boolean {
    if (this.#told.has(peer)) return true;
    const { links } = this.#context;
    if (!links.isUp(peer) || !links.send(peer, { kind: "history", history: this.own })) {
      return false;
    }
    this.#told.add(peer);
    return true;
  }

  /**
   * Called in each turn of the node's loop, before Raft's messages are sent. If the summary of this
   * node's log history has changed, sends the new summary to all members.
   */
  review(): void {
    const { raft: { termStarts: starts, commit, membership }, self } = this.#context;
    const committed = starts.findLast(({ index }) => index <= commit)?.index ?? 0;
    const before = this.#announced;
    if (starts === before.starts && committed === before.committed) return;
    this.#announced = { starts, committed };
    this.#told.clear();
    this.#compare();
    for (const id of memberIds(membership)) if (id !== self) this.#tell(id);
  }

  tick(): void {
    const { registry, raft } = this.#context;
    const now = this.#context.clock.now();
    // The commit index is written to disk once it has not changed for a tick. Raft does not need
    // that, but fork detection does: a node that starts from a copy of this directory has no other
    // way to know which of its entries were committed.
    if (raft.commit === this.#commitAtTick) raft.storeCommit(raft.commit);
    this.#commitAtTick = raft.commit;
    for (const [key, report] of this.#reports) {
      const { from } = report.history;
      if (report.contradicts && this.#isLinked(from)) report.heardAt = now;
      if (!report.contradicts || this.#isPresent(report)) continue;
      const isForgotten = now > report.heardAt + STRANGER_MS &&
        !memberIds(raft.membership).includes(from.id);
      const isRemoved = registry.applied?.removed.some(({ directory }) =>
        directory === from.directory
      );
      if (isForgotten || isRemoved) this.#reports.delete(key);
    }
    this.#compare();
  }

  #compare(): void {
    const { raft, log } = this.#context;
    const rivals = [];
    for (const report of this.#reports.values()) {
      if (report.comparedWith !== raft.termStarts) {
        report.comparedWith = raft.termStarts;
        report.fork = findFork(raft.termStarts, report.history.termStarts);
      }
      const { history, fork, contradicts: was } = report;
      report.contradicts = forkViolatesRaftSafety(fork, raft, history);
      if (report.contradicts) rivals.push(report);
      if (was || !report.contradicts) continue;
      log.error("a node has another history", { node: history.from.id, from: fork.index });
      // The peer must detect the fork too, but may have an outdated summary of our log history.
      // `connected` sends it the current one.
      this.connected(history.from.id);
    }
    this.#rivals = rivals;
    this.#judge();
  }

  #judge(): void {
    const { node, serving } = this.#context;
    const found = this.#rivals.length === 0 ? null : this.#decide();
    // The verdict is replaced only if its kind changes (none, undecided or final). This keeps the
    // first error message, which names the nodes on the other side of the fork. A later message
    // would omit any of them that have halted in the meantime.
    if (found?.isFinal !== this.#verdict?.isFinal) this.#verdict = found;
    const { reason = "", isFinal } = this.#verdict ?? {};
    serving.report({
      forkLost: isFinal === true && { reason, haltReason: `${reason}; ${logForkAdviceText(node)}` },
      forkUndecided: isFinal === false && { reason },
      superseded: this.#isSuperseded && { reason: this.problem as string },
    });
  }

  #decide(): Verdict | null {
    const { own } = this;
    const present = [...this.#reports.values()].filter((one) => this.#isPresent(one));
    const rivals = present.filter(({ contradicts }) => contradicts);
    if (!hasMajorityWithout(own, rivals.map(({ history }) => history.from))) {
      const reason = `${this.#finding(rivals)}, and no majority is left for its own`;
      return { reason, isFinal: true };
    }
    // Both sides of a fork can have a majority if their voters differ. For example, n2 and n3 join
    // n1. Then n1 restarts from an old copy of its data, in which it is the only voter. Now n1 is a
    // majority on one side, and n2 and n3 on the other. The side with the old copy must halt.
    // `serving` lists the peers on another side that also has a majority.
    const serving = rivals.filter(({ history: theirs }) => {
      if (theirs.origin !== own.origin || !canBothReachQuorum(own, theirs)) return false;
      const opponents = [own, ...present.map(({ history }) => history)].filter((one) =>
        forkViolatesRaftSafety(findFork(one.termStarts, theirs.termStarts), one, theirs)
      );
      return hasMajorityWithout(theirs, opponents.map(({ from }) => from));
    });
    const original = serving.find(({ fork, history }) =>
      findRestoredCopy(fork, own, history) === own
    );
    if (original !== undefined) {
      const finding = this.#finding([original]);
      const reason = `${finding}, and that cluster has gone on with other members`;
      return { reason, isFinal: true };
    }
    const equals = serving.filter(({ fork, history }) => !findRestoredCopy(fork, own, history));
    if (equals.length === 0) return null;
    const reason = `${this.#finding(equals)}, and both sides have changed their members since; ` +
      `stop the nodes of the side that you give up, and see ${FORK_RUNBOOK}`;
    return { reason, isFinal: false };
  }

  #finding(rivals: readonly Report[]): string {
    const { self } = this.#context;
    const names = listText(rivals.map(({ history }) => history.from.id).sort());
    const index = Math.min(...rivals.map(({ fork }) => fork.index));
    const { origin } = this.own;
    return rivals.every(({ history }) => origin !== "" && ![origin, ""].includes(history.origin))
      ? `${self} has the data of another cluster than ${names}, as after the loss of their disks`
      : `from entry ${index} on, ${self} has another history than ${names}, as after a restore ` +
        "from copies of different ages";
  }

  #isPresent({ history, heardAt }: Report): boolean {
    return this.#context.clock.now() < heardAt + PRESENT_MS || this.#isLinked(history.from);
  }

  #isLinked({ id, directory }: Member): boolean {
    const { links } = this.#context;
    return links.isConnected(id) && links.directoryOf(id) === directory;
  }
}

/** Whether this node serves clients, and if not, why. */

import { ChangeNotifier } from "../base/mod.ts";
import type { NodeContext } from "./context.ts";
import type { StateDigestComparer } from "./digests.ts";
import type { Drain } from "./drain.ts";
import type { LogForkDetector } from "./forks.ts";
import type { Members } from "./members/members.ts";
import type { Reads } from "./reads.ts";
import type { Failure } from "./types.ts";
import { failures } from "./writes/submission.ts";
import type { Writes } from "./writes/writes.ts";

type Context = NodeContext & {
  readonly digests: StateDigestComparer;
  readonly forks: LogForkDetector;
  readonly members: Members;
  readonly drain: Drain;
  readonly reads: Reads;
  readonly writes: Writes;
};

const INCOMPLETE =
  "this node has deleted outdated values on its full disk, and waits for a snapshot";

export class OutageTracker {
  /** Notifies its listeners when an outage begins or ends. */
  readonly changes = new ChangeNotifier();
  readonly #context: Context;
  #objection: string | null = null;

  constructor(context: Context) {
    this.#context = context;
    context.members.changes.listen(() => this.review());
  }

  /** The error with which every request is refused, or null while the node serves clients. */
  get failure(): Failure | null {
    const { raft: { leader }, digests, forks, members, drain } = this.#context;
    const { verdict } = forks;
    if (verdict !== null) return { code: "dataWrong", effect: "none", reason: verdict, leader };
    const { divergedAt, differsFromLeaderAt } = digests;
    if (divergedAt !== null) {
      const isWrong = digests.wrongData !== null;
      return isWrong
        ? failures.dataWrong(divergedAt, leader)
        : failures.joining(leader, INCOMPLETE);
    }
    if (differsFromLeaderAt !== null) {
      return failures.dataWrong(differsFromLeaderAt, leader, "the leader");
    }
    if (forks.isSuperseded) return failures.joining(leader, forks.problem);
    if (members.isLeaving) return failures.leaving(leader);
    if (members.isJoining) return failures.joining(leader, members.problem);
    if (this.#objection !== null) return failures.joining(leader, this.#objection);
    return drain.isDrained ? failures.drained(leader) : null;
  }

  /** Why `keva replica` keeps this node from serving, such as a second cluster; or null. */
  get objection(): string | null {
    return this.#objection;
  }

  set objection(reason: string | null) {
    if (reason === this.#objection) return;
    this.#objection = reason;
    this.review();
  }

  /**
   * The error for clients while the cluster waits for its second voter, or null. The node itself
   * can still write, in order to admit that voter.
   */
  get lackOfVoters(): Failure | null {
    const { node, raft: { membership, leader } } = this.#context;
    if (!node.needsTwoVoters || membership.voters.length !== 1) return null;
    return failures.joining(leader, "the cluster has one voter, and waits for a second one");
  }

  /** Notifies the listeners. Called whenever a reason for an outage may have appeared or gone. */
  review(): void {
    const { failure } = this;
    if (failure?.code === "dataWrong") {
      this.#context.reads.failAll(failure);
      this.#context.writes.disown();
    }
    this.changes.notify((failure ?? this.lackOfVoters) === null ? 0 : 1);
  }
}

/**
 * Whether this node serves clients, and if not, why. A node that is about to go still reads and
 * writes, for those clients that cannot be sent to another one.
 */

import { ChangeNotifier, err, type Result } from "../../base/mod.ts";
import type { NodeContext } from "../core/context.ts";
import type { StateDigestComparer } from "../integrity/digests.ts";
import type { Drain } from "./drain.ts";
import type { LogForkDetector } from "../integrity/forks.ts";
import type { Members } from "../members/members.ts";
import type { Reads } from "../core/reads.ts";
import type { Departure, Failure } from "../core/types.ts";
import { failures } from "../core/failures.ts";
import type { Writes } from "../writes/writes.ts";

type Context = NodeContext & {
  readonly digests: StateDigestComparer;
  readonly forks: LogForkDetector;
  readonly members: Members;
  readonly registry: { readonly removal: string | null };
  readonly drain: Drain;
  readonly reads: Reads;
  readonly writes: Writes;
};

const INCOMPLETE =
  "this node has deleted outdated values on its full disk, and waits for a snapshot";

/** How long a leaving node still works, for the requests that were on their way. */
const LEAVING_MS = 1_000;
/** A load balancer sends new requests until its next check, so a node behind one works longer. */
const LEAVING_BALANCED_MS = 3_000;
const KINDS = [null, "unable", "drained", "leaving", "stopping"] as const;

export class OutageTracker {
  /** Notifies its listeners when an outage begins, ends, or changes its kind. */
  readonly changes = new ChangeNotifier();
  readonly #context: Context;
  #objection: string | null = null;
  #isStopping = false;
  #leavingSince = Infinity;
  #hasLeft = false;

  constructor(context: Context) {
    this.#context = context;
    context.members.changes.listen(() => this.review());
  }

  /** Why this node is out of service, or null. */
  get failure(): Failure | null {
    const { raft: { leader }, members, drain } = this.#context;
    if (members.isLeaving) return this.inability ?? failures.leaving(leader);
    return this.inability ?? (drain.isDrained ? failures.drained(leader) : null);
  }

  /** Like `failure`, with the reasons that concern only clients. */
  get forClients(): Failure | null {
    return this.failure ?? this.lackOfVoters ??
      (this.#isStopping ? failures.stopping(this.#context.raft.leader) : null);
  }

  get departure(): Departure | null {
    const { members, drain } = this.#context;
    if ((this.inability ?? this.lackOfVoters) !== null) return null;
    if (this.#isStopping) return "stopping";
    return members.isLeaving ? "leaving" : drain.isDrained ? "drained" : null;
  }

  /** The error with which every read and write is refused, or null. */
  get inability(): Failure | null {
    const { raft: { leader }, digests, forks, members, registry } = this.#context;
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
    const isGone = this.#hasLeft || members.isJoining || registry.removal !== null;
    if (members.isLeaving && isGone) return failures.leaving(leader);
    if (members.isJoining) return failures.joining(leader, members.problem);
    return this.#objection === null
      ? null
      : { ...failures.joining(leader, this.#objection), isObjection: true };
  }

  /** A node that is out of service leaves tasks such as backups and repairs of members to others. */
  refuseOwnWork(): Promise<Result<never, Failure>> | null {
    const { failure } = this;
    return failure && Promise.resolve(err(failure));
  }

  beginStop(): void {
    this.#isStopping = true;
    this.review();
  }

  tick(): void {
    const { clock, members, node } = this.#context;
    this.#leavingSince = members.isLeaving ? Math.min(this.#leavingSince, clock.now()) : Infinity;
    const leavingMs = node.mayHaveBalancer ? LEAVING_BALANCED_MS : LEAVING_MS;
    const hasLeft = clock.now() >= this.#leavingSince + leavingMs;
    if (hasLeft === this.#hasLeft) return;
    this.#hasLeft = hasLeft;
    this.review();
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
    this.changes.notify(KINDS.indexOf(this.departure ?? (this.forClients && "unable")));
  }
}

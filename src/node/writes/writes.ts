/**
 * The writes of a node. A client's write waits until a leader is known. Then this node appends it
 * to its own log, or forwards it to the leader. Writes that other nodes forward are appended in the
 * same way. `SubmittedCommand.settle` returns the answer to the client or to the other node.
 */

import { err, type Histogram, limits, type Result } from "../../base/mod.ts";
import {
  checkCommandSupported,
  encodeCommand,
  type Outcome,
  setCommandTimestamp,
} from "../../state/kv/mod.ts";
import type { ForwardedCommands, ForwardReply } from "../../consensus/peers/mod.ts";
import type { NodeId } from "../../consensus/raft/mod.ts";
import type { LeaderAdmission } from "../admission/leader.ts";
import type { NodeContext } from "../core/context.ts";
import { failures } from "../core/failures.ts";
import type { Proposals } from "../core/proposals.ts";
import { encodeReplies, type ForwardedWriteReply } from "../core/reply.ts";
import type { SubmittedCommand } from "../core/submission.ts";
import type { Failure } from "../core/types.ts";
import type { Serving } from "../serving/serving.ts";
import type { ClusterRoom } from "../space/cluster_room.ts";
import type { ClusterTime } from "../time/cluster_time.ts";
import { PendingWrites } from "./pending_writes.ts";

type Context = NodeContext & {
  readonly time: ClusterTime;
  readonly room: ClusterRoom;
  readonly admission: LeaderAdmission;
  readonly proposals: Proposals;
  readonly serving: Serving;
};

export class Writes {
  readonly #context: Context;
  readonly #proposals: Proposals;
  readonly #pending: PendingWrites;
  /**
   * The presumed leader, if it has just answered "notLeader". Writes wait for the next tick before
   * they are sent to it again.
   */
  #refusedBy: NodeId | null = null;
  /** When this follower began to hold writes back, to send them with its next acknowledgement. */
  #gatheringSince: number | null = null;

  constructor(context: Context) {
    this.#context = context;
    this.#proposals = context.proposals;
    this.#pending = new PendingWrites(context.directory.identity.boot);
  }

  /** The number of writes that are still waiting for their outcome. */
  get count(): number {
    return this.#proposals.count + this.#pending.count;
  }

  /** Metrics: the number of commands proposed, and a histogram of commands per forwarded frame. */
  get meters(): { readonly proposals: number; readonly forwardCommands: Histogram } {
    return { proposals: this.#proposals.total, forwardCommands: this.#pending.frameCommands };
  }

  /**
   * Queues a client's command, for the next `dispatch` to append or forward. The promise never
   * rejects: failures are returned as results.
   */
  submit(
    { command, outcomeBytesMax = 0, deadlineAt }: Omit<SubmittedCommand, "settle">,
  ): Promise<Result<Outcome, Failure>> {
    // An invalid or unsupported command must not reach the log, because it would stop every node
    // that tries to apply it.
    const problem = checkCommandSupported(command, this.#context.level.max);
    if (problem !== null) return Promise.resolve(err(failures.invalid(problem, this.#leader)));
    return new Promise((answer) => {
      const submission: SubmittedCommand = {
        command,
        outcomeBytesMax,
        deadlineAt,
        settle: (reply) => {
          if (reply === "notLeader") this.#pending.putBack(submission, this.#leader);
          else answer(reply);
        },
      };
      if (!this.#pending.push(submission)) {
        answer(err(failures.overloaded("writes", this.#leader)));
      }
    });
  }

  /**
   * Called at the end of each turn, and when this node has stored entries. A leader appends the
   * waiting writes to its log, and a follower forwards them to the leader. A follower that is
   * syncing its log waits briefly, to send the writes together with its acknowledgement.
   */
  dispatch(): void {
    const { self, clock, links } = this.#context;
    const leader = this.#leader;
    if (this.#pending.waiting === 0 || leader === null || leader === this.#refusedBy) return;
    if (leader === self) {
      this.#propose(this.#pending.drain());
      if (this.#pending.waiting > 0) this.#refusedBy = self; // refused, as during a handover
      return;
    }
    // Links are one-way. Without a link from the leader to this node, the leader's answer would be
    // lost, so the writes wait.
    if (!links.canReceiveFrom(leader) || this.#isGathering()) return;
    // Writes are forwarded even while earlier frames are unanswered. Waiting for the answers would
    // give larger batches, but lower the write throughput by about a seventh.
    this.#pending.forward(
      leader,
      clock.now(),
      (to, forward) => links.send(to, { kind: "forward", ...forward }),
    );
  }

  /** Called when a peer forwards commands. Proposes them, and replies when all are settled. */
  onForward(from: NodeId, { id, commands, deadlineMs }: ForwardedCommands): void {
    const { clock, links, level, serving } = this.#context;
    const directory = links.directoryOf(from);
    const deadlineAt = clock.now() + deadlineMs;
    const replies: ForwardedWriteReply[] = new Array(commands.length);
    let open = commands.length;
    const submissions: SubmittedCommand[] = [];
    commands.forEach((command, position) => {
      const settle = (reply: ForwardedWriteReply) => {
        replies[position] = reply;
        // One reply is sent when all commands are settled. It is dropped if the sender was replaced
        // by a new node of the same name. That node reuses the frame ids, and could mistake the
        // reply for an answer to its own writes (invariant N10).
        if (--open > 0 || links.directoryOf(from) !== directory) return;
        links.send(from, { kind: "forwardReply", id, replies: encodeReplies(replies) });
      };
      // All nodes must be able to apply an entry, so an unreadable command must not reach the log.
      const problem = checkCommandSupported(command, level.max);
      if (problem === null) submissions.push({ command, deadlineAt, settle });
      else settle(err(failures.unreadable(problem)));
    });
    // A new cluster of `keva replica` refuses client writes until it has two voters. A follower may
    // forward one anyway, if it saw its own promotion in an entry that the leader then lost.
    if (serving.lackOfVoters !== null) submissions.forEach(({ settle }) => settle("notLeader"));
    else if (submissions.length > 0) this.#propose(submissions);
  }

  onForwardReply(from: NodeId, { id, replies }: ForwardReply): void {
    if (!this.#pending.replied(from, id, replies)) this.#refusedBy = from;
  }

  disconnected(peer: NodeId): void {
    this.#pending.disconnected(peer);
  }

  tick(): void {
    const now = this.#context.clock.now();
    this.#refusedBy = null;
    this.#proposals.expire(now, this.#leader);
    this.#pending.expire(now, this.#leader);
  }

  /** Settles all open writes. Those that may have been stored end with effect unknown. */
  close(): void {
    this.#proposals.failAll(failures.timedOut(this.#leader));
    this.#pending.close(this.#leader);
  }

  /**
   * Whether to hold writes back briefly while this follower syncs its log. They can then travel to
   * the leader together with the acknowledgement of that sync.
   */
  #isGathering(): boolean {
    const now = this.#context.clock.now();
    this.#gatheringSince ??= now;
    const endsAt = this.#gatheringSince + limits.forwardGatherMsMax;
    if (this.#context.raft.isStoring && now < endsAt) return true;
    this.#gatheringSince = null;
    return false;
  }

  #propose(offered: readonly SubmittedCommand[]): void {
    let index = this.#context.raft.status.last.index + 1;
    const submissions = offered.filter(({ command, settle }) => {
      const failure = this.#context.admission.admit(command, index);
      if (failure === null) index++;
      else settle(err(failure));
      return failure === null;
    });
    if (submissions.length === 0) return;
    const refusal = this.#append(submissions);
    if (refusal === null) return;
    for (const submission of submissions) submission.settle(refusal);
  }

  /** Appends all commands to this node's log and returns null, or appends none and returns why. */
  #append(submissions: readonly SubmittedCommand[]): ForwardedWriteReply | null {
    const { time, raft, room, replica, budget } = this.#context;
    // A leader with a wrong state refuses too, because the outcomes of the commands would be wrong.
    if (raft.role !== "leader" || replica.needsRepair) return "notLeader";
    const full = room.refusal;
    if (full !== null) return err(failures.diskFull(full, this.#leader));
    // The entries of writes that have timed out stay in memory until they are committed.
    if (!this.#proposals.hasRoom() || raft.logBytes >= budget.shares.log) {
      return err(failures.overloaded("proposals", this.#leader));
    }
    if (!time.isKnown) return "notLeader";
    const timeMs = time.steadyNowMs();
    const { firstCommand } = time;
    if (firstCommand !== null) {
      const encoded = encodeCommand(firstCommand);
      setCommandTimestamp(encoded, timeMs);
      raft.propose([encoded]);
    }
    for (const { command } of submissions) setCommandTimestamp(command, timeMs);
    const first = raft.propose(submissions.map(({ command }) => command));
    if (!first.ok) return "notLeader";
    this.#proposals.add(first.value, submissions);
    return null;
  }

  get #leader(): NodeId | null {
    return this.#context.raft.leader;
  }
}

/**
 * Writes of this node's clients that are not in its own log: they wait for a leader, or were
 * forwarded to the leader and wait for its answer.
 *
 * Invariants:
 * - N2 a forwarded command is sent again only after its receiver has said that it did nothing with
 *   it. Without an answer, it ends with effect unknown.
 * - N7 a reply settles only the frame that it answers. The leader may answer a frame that this node
 *   sent before it was restarted, so frame numbers are never reused after a restart.
 */

import { BoundedQueue, err, Histogram, limits, Renewal } from "../../base/mod.ts";
import type { ForwardedCommands } from "../../consensus/peers/mod.ts";
import type { NodeId } from "../../consensus/raft/mod.ts";
import { failures } from "../core/failures.ts";
import { decodeReply } from "../core/reply.ts";
import type { SubmittedCommand } from "../core/submission.ts";
import type { Failure } from "../core/types.ts";

/** Sends one frame to the leader. Returns false if it was certainly not sent. */
export type ForwardToLeaderCallback = (
  to: NodeId,
  forward: Omit<ForwardedCommands, "kind">,
) => boolean;

type ForwardedFrame = { readonly to: NodeId; readonly submissions: readonly SubmittedCommand[] };

/**
 * No more commands are added to a forwarded frame once it has this many bytes. The last command may
 * overshoot, so the limit leaves room for a command of maximum size. The same limit applies to the
 * worst-case size of the commands' outcomes, because they come back in one frame too.
 */
const FORWARD_BYTES_MAX = limits.peerFrameBytesMax - limits.commandBytesMax - 1024 * 1024;

/**
 * Each boot of a node gets its own range of ids for forwarded frames. Boot and frame number
 * together fill the 53 bits of a safe integer.
 */
const FRAMES_PER_BOOT = 2 ** 36;
const BOOTS = 2 ** 17;

export class PendingWrites {
  /** Number of commands in each frame that was forwarded. */
  readonly frameCommands = Histogram.ofBatches();
  #waiting = new BoundedQueue<SubmittedCommand>(
    { itemsMax: limits.forwardsMax, weightMax: limits.forwardBytesMax },
    (submission) => submission.command.length,
  );
  #forwarded = new Map<number, ForwardedFrame>();
  readonly #renewal = new Renewal();
  #lastId: number;
  #forwardedCount = 0;
  #forwardedBytes = 0;

  /** `boot` selects the range of frame ids, so that no id is reused after a restart. */
  constructor(boot: number) {
    this.#lastId = (boot % BOOTS) * FRAMES_PER_BOOT;
  }

  /** The number of writes that have not been proposed or forwarded yet. */
  get waiting(): number {
    return this.#waiting.length;
  }

  /** The number of all writes here, forwarded ones included. */
  get count(): number {
    return this.#waiting.length + this.#forwardedCount;
  }

  /** Queues a write. Returns false if too many are waiting. */
  push(submission: SubmittedCommand): boolean {
    const full = this.count >= limits.forwardsMax ||
      this.#forwardedBytes + this.#waiting.weight >= limits.forwardBytesMax;
    return !full && this.#waiting.push(submission);
  }

  /**
   * Puts a write back into the queue after a failed send or a "notLeader" reply. If the queue is
   * full, the write fails.
   */
  putBack(submission: SubmittedCommand, leader: NodeId | null): void {
    if (!this.#waiting.push(submission)) submission.settle(err(failures.noLeader(leader)));
  }

  /** Removes and returns all waiting writes. */
  drain(): SubmittedCommand[] {
    return this.#waiting.drain();
  }

  /** Sends all waiting writes to `leader`. */
  forward(leader: NodeId, nowMs: number, send: ForwardToLeaderCallback): void {
    while (this.#waiting.length > 0) {
      const submissions = this.#takeFrame();
      const id = ++this.#lastId;
      const commands = submissions.map(({ command }) => command);
      const deadlineAt = Math.max(...submissions.map((submission) => submission.deadlineAt));
      const deadlineMs = Math.max(1, Math.ceil(deadlineAt - nowMs));
      if (!send(leader, { id, deadlineMs, commands })) {
        for (const submission of submissions) this.putBack(submission, leader);
        return;
      }
      if (this.#renewal.isDue(this.#forwarded, submissions.length)) {
        this.#forwarded = new Map(this.#forwarded);
      }
      this.#forwarded.set(id, { to: leader, submissions });
      this.frameCommands.observe(submissions.length);
      this.#forwardedCount += submissions.length;
      this.#forwardedBytes += bytesOf(submissions);
    }
  }

  /**
   * Called when `from` has answered the forwarded frame `id`. Settles the frame's writes, and
   * returns false if `from` said that it is not the leader.
   */
  replied(from: NodeId, id: number, replies: readonly Uint8Array[]): boolean {
    const frame = this.#forwarded.get(id);
    if (frame?.to !== from || frame.submissions.length !== replies.length) return true;
    this.#remove(id, frame);
    let leads = true;
    for (const [position, submission] of frame.submissions.entries()) {
      const reply = decodeReply(replies[position] as Uint8Array);
      if (reply.ok && reply.value === "notLeader") leads = false;
      submission.settle(reply.ok ? reply.value : err(failures.timedOut(from)));
    }
    return leads;
  }

  /** Called when the link to `peer` breaks. The writes forwarded to it fail with effect unknown. */
  disconnected(peer: NodeId): void {
    for (const [id, frame] of this.#forwarded) {
      if (frame.to !== peer) continue;
      this.#remove(id, frame);
      settleAll(frame.submissions, failures.connectionLost(peer));
    }
  }

  expire(nowMs: number, leader: NodeId | null): void {
    const waiting = this.#waiting.drain();
    for (const submission of waiting) {
      if (submission.deadlineAt <= nowMs) submission.settle(err(failures.noLeader(leader)));
      else this.#waiting.push(submission);
    }
    for (const [id, frame] of this.#forwarded) {
      if (frame.submissions.some(({ deadlineAt }) => deadlineAt > nowMs)) continue;
      this.#remove(id, frame);
      settleAll(frame.submissions, failures.timedOut(leader));
    }
  }

  /** Ends all writes: waiting ones had no effect, forwarded ones may have had one. */
  close(leader: NodeId | null): void {
    settleAll(this.#waiting.drain(), failures.stopping(leader));
    for (const [id, frame] of this.#forwarded) {
      this.#remove(id, frame);
      settleAll(frame.submissions, failures.timedOut(leader));
    }
  }

  #takeFrame(): SubmittedCommand[] {
    const submissions: SubmittedCommand[] = [];
    let bytes = 0;
    let outcomeBytes = 0;
    while (this.#waiting.length > 0 && Math.max(bytes, outcomeBytes) < FORWARD_BYTES_MAX) {
      const submission = this.#waiting.shift() as SubmittedCommand;
      bytes += submission.command.length;
      outcomeBytes += submission.outcomeBytesMax ?? 0;
      submissions.push(submission);
    }
    return submissions;
  }

  #remove(id: number, frame: ForwardedFrame): void {
    this.#forwarded.delete(id);
    this.#forwardedCount -= frame.submissions.length;
    this.#forwardedBytes -= bytesOf(frame.submissions);
  }
}

function bytesOf(submissions: readonly SubmittedCommand[]): number {
  return submissions.reduce((sum, { command }) => sum + command.length, 0);
}

function settleAll(submissions: readonly SubmittedCommand[], failure: Failure): void {
  for (const submission of submissions) submission.settle(err(failure));
}

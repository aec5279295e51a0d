/** Asks members for their status over the links between nodes, with a time limit. */

import { jsonObjectOf, limits, sleep, utf8 } from "../../base/mod.ts";
import { healthProblemOf, type MemberWithHealthReport } from "../../model/mod.ts";
import type { Index, NodeId } from "../../consensus/raft/mod.ts";
import type { NodeStatus } from "../../model/wire/mod.ts";
import type { NodeContext } from "./context.ts";

type Context = NodeContext & {
  /** Returns this node's own status, as another member would get it. */
  readonly onOwnRequest: () => NodeStatus;
};

type Question = { readonly to: NodeId; answer(status?: NodeStatus): void };

/** The timeout of a status request. The election timeout is used instead if it is shorter. */
const ANSWER_MS_MAX = 500;
/** `check` polls a member's status with exponential backoff between these two pauses. */
const PAUSE_MS_MIN = 2;
const PAUSE_MS_MAX = 100;
/** How long `check` polls: long enough for a member with a hung disk to report the stall. */
const CHECK_MS_MAX = limits.diskStallMs + 2 * PAUSE_MS_MAX;

export class ClusterView {
  readonly #context: Context;
  readonly #questions = new Map<number, Question>();
  readonly #timeoutMs: number;
  #lastId = 0;

  constructor(context: Context) {
    this.#context = context;
    this.#timeoutMs = Math.min(ANSWER_MS_MAX, context.node.timing.electionTimeoutMs);
  }

  /**
   * Gets the status of a member, which may be this node, with evidence of whether its disk works.
   * Polls until the status shows a recent sync or a stalled disk. If time runs out first, the
   * result has `isDiskUnproven`. Returns undefined if the member does not answer.
   */
  async check(member: NodeId, deadlineAt = Infinity): Promise<NodeStatus | undefined> {
    const { clock, self, onOwnRequest } = this.#context;
    const askedAt = clock.now();
    const giveUpAt = Math.min(deadlineAt, askedAt + CHECK_MS_MAX);
    for (let pauseMs = PAUSE_MS_MIN;; pauseMs = Math.min(2 * pauseMs, PAUSE_MS_MAX)) {
      const status = member === self ? onOwnRequest() : await this.ask(member);
      if (status?.syncedAgoMs === undefined || status.diskStalledMs !== undefined) return status;
      if (clock.now() - status.syncedAgoMs > askedAt - limits.diskProofMs) return status;
      if (clock.now() >= giveUpAt) return { ...status, isDiskUnproven: true };
      await sleep(clock, pauseMs);
    }
  }

  /** The status of another member, or undefined if it did not answer in time. Never rejects. */
  ask(member: NodeId, timeoutMs = this.#timeoutMs): Promise<NodeStatus | undefined> {
    const id = ++this.#lastId;
    return new Promise((resolve) => {
      const answer = (status?: NodeStatus) => {
        this.#questions.delete(id);
        timer.cancel();
        resolve(status);
      };
      const timer = this.#context.clock.after(timeoutMs, () => answer());
      this.#questions.set(id, { to: member, answer });
      if (!this.#context.links.send(member, { kind: "statusRequest", id })) answer();
    });
  }

  answered(from: NodeId, id: number, bytes: Uint8Array): void {
    const question = this.#questions.get(id);
    if (question?.to === from) question.answer(decodeStatus(bytes));
  }

  close(): void {
    for (const question of [...this.#questions.values()]) question.answer();
  }
}

export function encodeStatus(status: NodeStatus): Uint8Array {
  return utf8(JSON.stringify(status));
}

/** Parses a JSON status, or returns undefined. Other versions may send more or fewer fields. */
function decodeStatus(bytes: Uint8Array): NodeStatus | undefined {
  const status = jsonObjectOf(bytes);
  return "id" in status ? status as NodeStatus : undefined;
}

/**
 * Returns null if a member is healthy and has applied the log up to `commit`, or else its problem.
 * `status` is the member's answer to {@link ClusterView.check}. `leader` holds the leader's status,
 * which can reveal a broken link that the member has not noticed yet.
 */
export function checkReadiness(
  status: NodeStatus | undefined,
  commit: Index,
  leader?: MemberWithHealthReport,
): string | null {
  // A drained node is about to be stopped, so it is not ready, however healthy it is.
  if (status?.drained === true) return "is drained";
  const followed = status?.leader ? { id: status.leader } : undefined;
  const problem = healthProblemOf({ id: status?.id ?? "", status }, leader ?? followed);
  if (status === undefined || problem !== null) return problem?.text ?? null;
  if (status.leader === null) return "knows no leader";
  if (status.isDiskUnproven === true) return "has a disk that has not answered yet";
  const missing = commit - status.applied;
  return missing > 0 ? `is ${missing} entries behind` : null;
}

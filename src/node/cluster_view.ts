/**
 * Asks other members for their status over the links between nodes, with a time limit.
 */

import { type Clock, fromUtf8, type Timer, utf8 } from "../base/mod.ts";
import type { Index, NodeId } from "../raft/mod.ts";
import type { NodeStatus } from "./types.ts";

export type ClusterViewOptions = {
  readonly clock: Clock;
  /** Sends the request. Returns false if it was certainly not sent. */
  readonly ask: (to: NodeId, id: number) => boolean;
  readonly timeoutMs: number;
};

type Question = { readonly to: NodeId; readonly timer: Timer; answer(status?: NodeStatus): void };

export class ClusterView {
  readonly #options: ClusterViewOptions;
  readonly #questions = new Map<number, Question>();
  #lastId = 0;

  constructor(options: ClusterViewOptions) {
    this.#options = options;
  }

  /** The status of `member`, or undefined if it did not answer in time. Never rejects. */
  ask(member: NodeId): Promise<NodeStatus | undefined> {
    const id = ++this.#lastId;
    return new Promise((resolve) => {
      const answer = (status?: NodeStatus) => {
        this.#questions.delete(id);
        timer.cancel();
        resolve(status);
      };
      const timer = this.#options.clock.after(this.#options.timeoutMs, () => answer());
      this.#questions.set(id, { to: member, timer, answer });
      if (!this.#options.ask(member, id)) answer();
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

export function encodeStatus(status: Partial<NodeStatus>): Uint8Array {
  return utf8(JSON.stringify(status));
}

/** Undefined if `bytes` is not a status. Nodes of other versions may send more or fewer fields. */
export function decodeStatus(bytes: Uint8Array): NodeStatus | undefined {
  const text = fromUtf8(bytes);
  if (!text.ok) return undefined;
  try {
    const status: unknown = JSON.parse(text.value);
    const plausible = typeof status === "object" && status !== null && "id" in status;
    return plausible ? status as NodeStatus : undefined;
  } catch {
    return undefined;
  }
}

/** Why a member cannot be relied on to have the entries up to `commit` and to store more, or null. */
export function lackOf(status: NodeStatus | undefined, commit: Index): string | null {
  if (status === undefined) return "cannot be reached";
  if (status.drained === true) return "is drained";
  if (status.wrongData?.isReplaced === false) return "has wrong data";
  if (status.diskFull) return "has a full disk";
  const missing = commit - status.applied;
  return missing > 0 ? `is ${missing} entries behind` : null;
}

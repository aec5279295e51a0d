/** Requests that this node has sent over the links, until they are answered or time out. */

import type { PeerMessage } from "../../consensus/peers/mod.ts";
import type { NodeId } from "../../consensus/raft/mod.ts";
import type { NodeContext } from "./context.ts";

export class Questions<Answer> {
  readonly #context: NodeContext;
  readonly #open = new Map<number, { to: NodeId; settle(answer?: Answer): void }>();
  #lastId: number;

  constructor(context: NodeContext) {
    this.#context = context;
    // Each boot has its own ids, so that an answer from before a restart matches no request.
    this.#lastId = context.directory.identity.boot * 2 ** 32 % 2 ** 52;
  }

  /** Resolves to undefined if the request is not sent, or not answered in time. Never rejects. */
  ask(
    to: NodeId,
    request: (id: number) => PeerMessage,
    timeoutMs: number,
  ): Promise<Answer | undefined> {
    const { clock, links, isStopped } = this.#context;
    const id = ++this.#lastId;
    if (isStopped() || !links.send(to, request(id))) return Promise.resolve(undefined);
    return new Promise((resolve) => {
      const settle = (answer?: Answer) => {
        timer.cancel();
        this.#open.delete(id);
        resolve(answer);
      };
      const timer = clock.after(timeoutMs, () => settle());
      this.#open.set(id, { to, settle });
    });
  }

  answered(from: NodeId, id: number, answer: Answer | undefined): void {
    const question = this.#open.get(id);
    if (question?.to === from) question.settle(answer);
  }

  /** Stops waiting for the answers of `peer`, or of all peers. */
  giveUp(peer?: NodeId): void {
    for (const { to, settle } of this.#open.values()) if (to === (peer ?? to)) settle();
  }
}

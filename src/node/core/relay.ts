/**
 * Passes an administrator's request to the member that it concerns, and returns the answer. The
 * administrator may have no other way to that member, because load balancers avoid a drained node.
 * Requests and answers are JSON that only `service/` interprets.
 */

import { err, ok, type Result, untilDeadline } from "../../base/mod.ts";
import type { NodeId } from "../../consensus/raft/mod.ts";
import type { ClusterView } from "./cluster_view.ts";
import type { NodeContext } from "./context.ts";
import type { RelayFailure } from "./types.ts";
import type { Relayed } from "../../consensus/peers/mod.ts";

type Context = NodeContext & { readonly cluster: ClusterView };
type Pending = { readonly to: NodeId; resolve(answer: unknown): void };

const ID_BYTES = 12;

export class Relay {
  /**
   * Called with another member's request. Returns the answer (null: unsupported). Never rejects.
   */
  onRequest: (request: unknown) => Promise<object | null> = () => Promise.resolve(null);
  readonly #context: Context;
  /**
   * The unanswered requests by id. The map needs no size limit, because each entry belongs to an
   * open client request, and those are limited.
   */
  readonly #pending = new Map<unknown, Pending>();

  constructor(context: Context) {
    this.#context = context;
  }

  async ask(
    to: NodeId,
    request: object,
    deadlineAt: number,
  ): Promise<Result<unknown, RelayFailure>> {
    const { clock, cluster, node } = this.#context;
    const report = await cluster.ask(to, Math.max(0, deadlineAt - clock.now()));
    if (report === undefined) return err("unreachable");
    // The id is random, so that an answer from before a restart cannot match a new request.
    const id = node.ports.random.bytes(ID_BYTES).toHex();
    if (!this.#send(to, { id, request })) return err("unreachable");
    const { promise, resolve } = Promise.withResolvers<unknown>();
    this.#pending.set(id, { to, resolve });
    const answer = await untilDeadline(clock, promise, deadlineAt);
    this.#pending.delete(id);
    if (answer === undefined) return err("unanswered");
    return answer === null ? err("unsupported") : ok(answer);
  }

  received(from: NodeId, { id, request, answer }: Relayed): void {
    if (id.length !== 2 * ID_BYTES) return;
    if (request !== undefined) {
      return void this.onRequest(request).then((answer) => this.#send(from, { id, answer }));
    }
    const pending = this.#pending.get(id);
    if (pending?.to === from) pending.resolve(answer);
  }

  /** Called when the link to `peer` breaks. Fails the requests that wait for its answer. */
  disconnected(peer: NodeId): void {
    for (const { to, resolve } of this.#pending.values()) if (to === peer) resolve(undefined);
  }

  close(): void {
    for (const { resolve } of this.#pending.values()) resolve(undefined);
  }

  #send(to: NodeId, envelope: Omit<Relayed, "kind">): boolean {
    return this.#context.links.send(to, { kind: "relayed", ...envelope });
  }
}

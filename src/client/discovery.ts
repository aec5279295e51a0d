/**
 * Finds the members of the cluster, their addresses and the leader.
 *
 * This runs in the background. No call waits for it or fails because of it: a client without the
 * permission to inspect the cluster uses only the given endpoints.
 */

import { leaderAmong, servesClients } from "../base/mod.ts";
import { type Endpoint, parseEndpoint, type Scheme } from "./endpoint.ts";
import { KevaError } from "./error.ts";
import type { DiscoveredMember, EndpointSelector } from "./node_order.ts";
import type { Transport } from "./transport.ts";
import type { ClusterStatus, MemberStatus } from "./types.ts";

/** The members are looked up again after this time. */
const INTERVAL_MS = 30_000;
/** After a failure or a change of leader, the members are looked up again this soon. */
const INTERVAL_MS_MIN = 500;
const STATUS_TIMEOUT_MS = 3_000;
/** A member that does not answer in this time, for example behind a firewall, is not used. */
const PROBE_TIMEOUT_MS = 1_000;

export class Discovery {
  readonly #transport: Transport;
  readonly #nodes: EndpointSelector;
  readonly #ending = new AbortController();
  #running: Promise<void> | null = null;
  #begunAtMs = -Infinity;

  constructor(transport: Transport, nodes: EndpointSelector) {
    this.#transport = transport;
    this.#nodes = nodes;
    transport.onNodeStopping = () => this.begin();
  }

  /** Starts a background search for the members if one is due. Call it with every request. */
  begin(): void {
    if (this.#running !== null || this.#ending.signal.aborted) return;
    const intervalMs = this.#nodes.isOutdated ? INTERVAL_MS_MIN : INTERVAL_MS;
    if (performance.now() < this.#begunAtMs + intervalMs) return;
    this.#begunAtMs = performance.now();
    this.#running = this.#discover().finally(() => {
      this.#running = null;
    });
  }

  /** Resolves when the running search has ended. No other begins after it. */
  async close(): Promise<void> {
    this.#ending.abort();
    await this.#running;
  }

  async #discover(): Promise<void> {
    const { signal } = this.#ending;
    const target = "/v1/cluster/status";
    try {
      const request = { method: "GET", target, timeoutMs: STATUS_TIMEOUT_MS, signal } as const;
      const { endpoint, body } = await this.#transport.send(request);
      const { answeredBy, members } = JSON.parse(new TextDecoder().decode(body)) as ClusterStatus;
      const leader = leaderAmong(members);
      const found = await Promise.all(members.map(async (member): Promise<DiscoveredMember[]> => {
        const { id } = member;
        const at = id === answeredBy ? endpoint : await this.#probe(member, endpoint.scheme);
        // A member without a status stays in use if the leader's is missing too, because then the
        // node that answered may be the one that is cut off.
        const isUnknown = member.status === undefined && leader?.status === undefined;
        const isServing = isUnknown || servesClients(member, leader);
        return at === null ? [] : [{ id, endpoint: at, isServing }];
      }));
      if (!signal.aborted) this.#nodes.setMembers(found.flat(), leader?.id ?? null);
    } catch (error) {
      // Discovery ends for good if the caller lacks the permission. Other failures may pass.
      if (error instanceof KevaError && (error.status === 401 || error.status === 403)) {
        this.#ending.abort();
      }
    }
  }

  /** Returns the member's endpoint if it answers, else null. All nodes use the same `scheme`. */
  async #probe({ clientAddress }: MemberStatus, scheme: Scheme): Promise<Endpoint | null> {
    const endpoint = parseEndpoint(clientAddress, scheme);
    if (!endpoint.ok) return null;
    const answer = await this.#transport.sendTo(endpoint.value, {
      method: "GET",
      target: "/livez",
      timeoutMs: PROBE_TIMEOUT_MS,
      signal: this.#ending.signal,
    });
    return answer instanceof KevaError ? null : endpoint.value;
  }
}

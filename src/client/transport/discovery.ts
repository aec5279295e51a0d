/**
 * Finds the members of the cluster. Each search asks one node for their addresses, which is cheap and
 * needs no permission. Less often it surveys them: which answer and, if the caller may inspect the
 * cluster, which leads and which are healthy.
 */

import { leaderAmong, servesClients } from "../../model/mod.ts";
import { isThisMachine } from "./clear_text.ts";
import { type Endpoint, endpointText, parseEndpoint } from "./endpoint.ts";
import { KevaError } from "../error.ts";
import type { DiscoveredMember, EndpointSelector } from "./node_order.ts";
import type { Transport } from "./transport.ts";
import type { ClusterStatus, EndpointList } from "../types.ts";

const SURVEY_INTERVAL_MS = 30_000;
const TIMEOUT_MS = 3_000;
/** A member that has never answered in this time, for example behind a firewall, is not used. */
const PROBE_TIMEOUT_MS = 1_000;

export class Discovery {
  readonly #transport: Transport;
  readonly #nodes: EndpointSelector;
  readonly #signal: AbortSignal;
  #surveyedAtMs = -Infinity;
  #changedAtMs = -Infinity;
  #listed: readonly Endpoint[] = [];
  #mayInspect = true;
  /** Whether the cluster is on this machine, so that its loopback addresses are valid here. */
  #isLocal = false;

  constructor(transport: Transport, nodes: EndpointSelector, signal: AbortSignal) {
    this.#transport = transport;
    this.#nodes = nodes;
    this.#signal = signal;
  }

  async search(): Promise<void> {
    // If no known node answers, a listed one that has not answered so far may do so now.
    const hasChanged = await this.#list().catch(() => false);
    const nowMs = performance.now();
    if (hasChanged) this.#changedAtMs = nowMs;
    const awaitsNewMember = this.#nodes.members.length < this.#listed.length &&
      nowMs < this.#changedAtMs + SURVEY_INTERVAL_MS;
    const isDue = this.#nodes.isOutdated || nowMs >= this.#surveyedAtMs + SURVEY_INTERVAL_MS;
    if (!hasChanged && !awaitsNewMember && !isDue) return;
    this.#surveyedAtMs = nowMs;
    try {
      if (this.#mayInspect) return await this.#surveyByStatus();
    } catch (error) {
      if (error instanceof KevaError && error.status === 403) this.#mayInspect = false;
    }
    if (this.#listed.length === 0) return;
    const found = await Promise.all(this.#listed.map((endpoint) => this.#probe(endpoint)));
    this.#nodes.setMembers(found.flat());
  }

  /** Asks for the members' addresses, and returns whether they have changed. */
  async #list(): Promise<boolean> {
    const { endpoint, value } = await this.#ask<EndpointList>("/v1/members/endpoints");
    this.#transport.cluster.learn(value.origin, endpoint);
    const before = this.#listed.map(endpointText).join();
    this.#listed = this.#endpointsOf(value.endpoints.toSorted(), endpoint).filter((one) => !!one);
    return this.#listed.map(endpointText).join() !== before;
  }

  async #surveyByStatus(): Promise<void> {
    const { endpoint, value } = await this.#ask<ClusterStatus>("/v1/cluster/status");
    const { answeredBy, members } = value;
    // A node that joins or has wrong data lists no endpoints, and names the cluster's id only here.
    const answering = members.find(({ id }) => id === answeredBy);
    this.#transport.cluster.learn(answering?.status?.origin, endpoint);
    const leader = leaderAmong(members);
    const endpoints = this.#endpointsOf(members.map((one) => one.clientAddress), endpoint);
    const found = await Promise.all(members.map(async (member, at) => {
      const [{ id }, own] = [member, endpoints[at]];
      const reached = id === answeredBy
        ? [{ endpoint, isServing: true }]
        : own
        ? await this.#probe(own)
        : [];
      // A member without a status stays in use if the leader's is missing too, because then the
      // node that answered may be the one that is cut off.
      const isUnknown = member.status === undefined && leader?.status === undefined;
      const isFit = isUnknown || servesClients(member, leader);
      return reached.map((one) => ({ ...one, id, isServing: one.isServing && isFit }));
    }));
    if (!this.#signal.aborted) this.#nodes.setMembers(found.flat(), leader?.id ?? null);
  }

  /**
   * Parses addresses that came from `source`. Behind a tunnel, a loopback address may lead to
   * another cluster, which only TLS would notice, so it becomes null. So does one to which the
   * token must not go.
   */
  #endpointsOf(addresses: readonly string[], source: Endpoint): (Endpoint | null)[] {
    const all = addresses.map((address) => parseEndpoint(address, source.scheme))
      .map((parsed) => parsed.ok && this.#transport.mayUse(parsed.value) ? parsed.value : null);
    this.#isLocal ||= isThisMachine(source) &&
      (source.scheme === "https" || all.some((one) => one?.port === source.port));
    return all.map((one) => one && (this.#isLocal || !isThisMachine(one)) ? one : null);
  }

  /** A member that has answered before stays known while it is down: it may be the first back. */
  async #probe(endpoint: Endpoint): Promise<DiscoveredMember[]> {
    const answer = await this.#transport.sendTo(endpoint, {
      method: "GET",
      target: "/livez",
      isPublic: true,
      timeoutMs: PROBE_TIMEOUT_MS,
      signal: this.#signal,
    });
    const isServing = !(answer instanceof KevaError);
    const isKnown = this.#nodes.members.map(endpointText).includes(endpointText(endpoint));
    return isServing || isKnown ? [{ endpoint, isServing }] : [];
  }

  async #ask<T>(target: string): Promise<{ endpoint: Endpoint; value: T }> {
    const { endpoint, body } = await this.#transport.send({
      method: "GET",
      target,
      isDiscovery: true,
      timeoutMs: TIMEOUT_MS,
      signal: this.#signal,
    });
    return { endpoint, value: JSON.parse(new TextDecoder().decode(body)) };
  }
}

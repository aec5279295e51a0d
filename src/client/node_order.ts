/**
 * The order in which nodes are tried: the leader first for writes, the followers in turn for reads.
 *
 * The order only affects speed, because every node serves every request. So it does no harm if the
 * members or the leader have changed.
 */

import { type Endpoint, endpointText } from "./endpoint.ts";

/** A member of the cluster, and the endpoint at which it answered. */
export type DiscoveredMember = {
  readonly id: string;
  readonly endpoint: Endpoint;
  /** False if the member is drained, cut off or otherwise unfit. It is then tried last. */
  readonly isServing: boolean;
};

/** For this time after a failure, a node is tried after all others. */
const AVOIDED_MS = 3_000;

export class EndpointSelector {
  /** The endpoints that the user gave. Once members are known, these are tried after them. */
  readonly given: readonly Endpoint[];
  #members: readonly DiscoveredMember[] = [];
  #leader: string | null = null;
  /** The endpoint that answered last. */
  #preferred: Endpoint;
  /** Counts reads, to spread them over the nodes. */
  #turn = 0;
  readonly #failedAtMs = new Map<string, number>();
  /** Whether the members or the leader may have changed, so that they should be looked up soon. */
  #isOutdated = false;

  constructor(given: readonly [Endpoint, ...Endpoint[]]) {
    this.given = given;
    this.#preferred = given[0];
  }

  /** All endpoints, in the order in which they should be tried. */
  order(kind: "read" | "write"): Endpoint[] {
    const all = [...this.#ordered(kind), ...rotated(this.given, this.#preferred)];
    const once = new Map(all.map((endpoint) => [endpointText(endpoint), endpoint]));
    const [good, avoided]: [Endpoint[], Endpoint[]] = [[], []];
    for (const endpoint of once.values()) {
      (this.#isAvoided(endpoint) ? avoided : good).push(endpoint);
    }
    return [...good, ...avoided];
  }

  answered(endpoint: Endpoint): void {
    this.#preferred = endpoint;
    this.#failedAtMs.delete(endpointText(endpoint));
  }

  failed(endpoint: Endpoint): void {
    this.#failedAtMs.set(endpointText(endpoint), performance.now());
    this.#isOutdated = true;
  }

  /** Records the leader that a node has named. Null means that there is none at the moment. */
  setLeader(id: string | null): void {
    this.#leader = id;
    if (id === null || !this.#members.some((member) => member.id === id)) this.#isOutdated = true;
  }

  setMembers(members: readonly DiscoveredMember[], leader: string | null): void {
    this.#members = members;
    this.#leader = leader;
    this.#isOutdated = leader === null;
    this.#failedAtMs.clear();
  }

  get isOutdated(): boolean {
    return this.#isOutdated;
  }

  #ordered(kind: "read" | "write"): Endpoint[] {
    const serving = this.#members.filter(({ isServing }) => isServing);
    const unfit = this.#members.filter(({ isServing }) => !isServing);
    const leaders = serving.filter(({ id }) => id === this.#leader);
    const others = serving.filter(({ id }) => id !== this.#leader);
    const first = kind === "read" ? this.#turn++ : 0;
    const turned = others.map((_, i) => others[(first + i) % others.length] as DiscoveredMember);
    const all = kind === "write" ? [...leaders, ...turned] : [...turned, ...leaders];
    return [...all, ...unfit].map(({ endpoint }) => endpoint);
  }

  #isAvoided(endpoint: Endpoint): boolean {
    const failedAtMs = this.#failedAtMs.get(endpointText(endpoint));
    return failedAtMs !== undefined && performance.now() < failedAtMs + AVOIDED_MS;
  }
}

function rotated(endpoints: readonly Endpoint[], first: Endpoint): Endpoint[] {
  const start = Math.max(endpoints.indexOf(first), 0);
  return [...endpoints.slice(start), ...endpoints.slice(0, start)];
}

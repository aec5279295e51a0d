/**
 * The order in which nodes are tried: the leader first for writes, the followers in turn for reads.
 *
 * A client that may not know the leader stays with the node that answered last.
 *
 * The order only affects speed, because every node serves every request. So it does no harm if the
 * members or the leader have changed.
 */

import { type Endpoint, endpointText } from "./endpoint.ts";

/** A member of the cluster, and the endpoint at which it answered. */
export type DiscoveredMember = {
  /** Known only to a caller that may inspect the cluster. */
  readonly id?: string;
  readonly endpoint: Endpoint;
  /** False if the member is drained, cut off or otherwise unfit. It is then tried last. */
  readonly isServing: boolean;
};

type Kind = "read" | "write" | "discovery";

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
  #discoveryTurn = 0;
  readonly #failedAtMs = new Map<string, number>();
  /** Whether the members or the leader may have changed, so that they should be looked up soon. */
  #isOutdated = false;

  constructor(given: readonly [Endpoint, ...Endpoint[]]) {
    this.given = given;
    this.#preferred = given[0];
  }

  get members(): Endpoint[] {
    return this.#members.map(({ endpoint }) => endpoint);
  }

  /** All endpoints, in the order in which they should be tried. */
  order(kind: Kind): Endpoint[] {
    const given = rotated(this.given, this.given.findIndex((one) => this.#isPreferred(one)));
    const all = [...this.#ordered(kind), ...given];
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
    if (!this.#members.some((member) => (member.id ?? id) === id)) this.#isOutdated = true;
  }

  /** Without `leader`, it is not known who leads, nor whether nodes that have failed are healthy. */
  setMembers(members: readonly DiscoveredMember[], leader?: string | null): void {
    this.#members = members;
    this.#leader = leader ?? null;
    this.#isOutdated = leader === null;
    for (const [text, atMs] of this.#failedAtMs) {
      const isOver = leader !== undefined || performance.now() >= atMs + AVOIDED_MS;
      if (isOver) this.#failedAtMs.delete(text);
    }
  }

  get isOutdated(): boolean {
    return this.#isOutdated;
  }

  #ordered(kind: Kind): Endpoint[] {
    const those = (test: (member: DiscoveredMember) => boolean) =>
      this.#members.filter(test).map(({ endpoint }) => endpoint);
    const [serving, unfit] = [those((one) => one.isServing), those((one) => !one.isServing)];
    // The nodes are asked for the members in turn, because one that is cut off has an old list.
    if (kind === "discovery") return [...rotated(serving, this.#discoveryTurn++), ...unfit];
    if (this.#members.every(({ id }) => id === undefined)) {
      const isPreferred = (one: Endpoint) => this.#isPreferred(one);
      const last = unfit.some(isPreferred) ? [] : [...serving, ...this.given].filter(isPreferred);
      return [...last, ...serving, ...unfit];
    }
    const leaders = those(({ id, isServing }) => isServing && id === this.#leader);
    const others = serving.filter((one) => !leaders.includes(one));
    if (kind === "write") return [...leaders, ...others, ...unfit];
    return [...rotated(others, this.#turn++), ...leaders, ...unfit];
  }

  #isPreferred(endpoint: Endpoint): boolean {
    return endpointText(endpoint) === endpointText(this.#preferred);
  }

  #isAvoided(endpoint: Endpoint): boolean {
    const failedAtMs = this.#failedAtMs.get(endpointText(endpoint));
    return failedAtMs !== undefined && performance.now() < failedAtMs + AVOIDED_MS;
  }
}

function rotated(endpoints: readonly Endpoint[], by: number): Endpoint[] {
  const start = Math.max(by, 0) % endpoints.length;
  return [...endpoints.slice(start), ...endpoints.slice(0, start)];
}

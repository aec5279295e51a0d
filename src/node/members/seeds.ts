/** Seeds are DNS names at which to look for members. They do not decide who is a member. */

import {
  type Address,
  err,
  hostAndPort,
  isSameAddress,
  type Network,
  NetworkError,
  ok,
  peerAddressOf,
  type Result,
  untilDeadline,
} from "../../base/mod.ts";
import type { NodeId } from "../../consensus/raft/mod.ts";
import { ownLocation, type Seed } from "../core/options.ts";
import type { MemberParts } from "./parts.ts";

/** Calls an address, and says whether one of `peers` is there. */
type Visit = (peers: readonly NodeId[], address: Address) => Promise<boolean>;

type SeedState = {
  readonly seed: Seed;
  isBusy: boolean;
  /** When to test this DNS name next, even if no member is missing. */
  checkAt: number;
  failingSince: number | null;
  problem: string | null;
  /** Before this time, no further failure is logged. */
  quietUntil: number;
  isLogged: boolean;
};

export const SEED_WARNING = "a seed does not work";

const ADDRESSES_MAX = 100;
const ADDRESSES_SHOWN = 3;
/** The timeout for the DNS lookup of an unreachable member, whose name may no longer resolve. */
const LOOKUP_MS = 1_000;
/** How long a seed must keep failing before a warning, as its nodes may still be starting. */
const GRACE_MS = 3_000;
const CHECK_INTERVAL_MS = 60_000;
/** The minimum time between two warnings about the same seed, in case it flaps. */
const QUIET_MS = 600_000;

/**
 * Looks for unreachable members at the seeds (configured DNS names), and reports seeds that fail.
 * Each seed is also tried at startup, so that a wrong one is noticed before it is needed.
 */
export class Seeds {
  readonly #parts: MemberParts;
  readonly #visit: Visit;
  readonly #states: readonly SeedState[];

  constructor(parts: MemberParts, visit: Visit) {
    this.#parts = parts;
    this.#visit = visit;
    const state = { isBusy: false, checkAt: 0, failingSince: null, problem: null };
    const seeds = parts.node.seeds ?? [];
    this.#states = seeds.map((seed) => ({ seed, ...state, quietUntil: 0, isLogged: false }));
  }

  get problems(): string[] {
    return this.#states.flatMap(({ seed, problem }) => this.#isObsolete(seed) ? [] : problem ?? []);
  }

  /**
   * Whether a seed is the address of a removed member. `keva join` puts members' addresses into the
   * new node's configuration as seeds. Such a seed is expected to fail once its member is removed.
   */
  #isObsolete({ host, port }: Seed): boolean {
    return this.#parts.registry.applied?.removed.some(({ location }) =>
      isSameAddress(peerAddressOf(location), { host, port: port ?? location.peerPort })
    ) ?? false;
  }

  search(): void {
    const { registry, links, node } = this.#parts;
    const missing = [...registry.peers.keys()].filter((id) => !links.isUp(id));
    for (const state of this.#states) {
      const isDue = missing.length > 0 || node.ports.clock.now() >= state.checkAt;
      if (state.isBusy || !isDue) continue;
      state.isBusy = true;
      void this.#follow(state.seed, missing).then((problem) => this.#recordResult(state, problem));
    }
  }

  /**
   * Calls the addresses that `seed` resolves to, except this node's own. Returns an error message
   * if the lookup fails or no member answers, and otherwise null.
   */
  async #follow(seed: Seed, missing: readonly NodeId[]): Promise<string | null> {
    const { registry: { peers }, links, node, clock } = this.#parts;
    const own = peerAddressOf(ownLocation(node));
    const found = await resolveSeed(node.ports.network, seed, own.port);
    if (!found.ok) return found.error;
    const linked = [...peers].filter(([id]) => links.isUp(id));
    const [ownAddresses, linkedAddresses, ...missingAddresses] = await Promise.all([
      this.#withResolved([own]),
      this.#withResolved(linked.flatMap(([, addresses]) => addresses.slice(0, 1))),
      ...missing.map((id) => this.#withResolved(peers.get(id) ?? [], clock.now() + LOOKUP_MS)),
    ]);
    const others = found.value.filter((address) => !contains(ownAddresses, address));
    // An authenticated call needs the receiver's public key, but it is unknown which member is at
    // `address`. The transport tries the members of this list from last to first, and the receiver
    // logs each wrong attempt. So the likeliest member goes last.
    const expectedAt = (address: Address) => {
      const likely = missing.filter((_, at) => contains(missingAddresses[at] ?? [], address));
      return [
        ...linked.map(([id]) => id),
        ...missing.filter((id) => !likely.includes(id)),
        ...likely,
      ];
    };
    const answers = await Promise.all(
      others.map(async (address) =>
        contains(linkedAddresses, address) || await this.#visit(expectedAt(address), address)
      ),
    );
    // A seed that leads only to members is right, even while those are down.
    const isOfMember = (address: Address) => contains(missingAddresses.flat(), address);
    if (others.every(isOfMember) || answers.includes(true)) return null;
    const shown = others.slice(0, ADDRESSES_SHOWN).map(({ host, port }) => hostAndPort(host, port));
    const more = others.length > shown.length ? ` and ${others.length - shown.length} more` : "";
    return `seed ${seedText(seed)}: no other member answers at ${shown.join(", ")}${more}`;
  }

  /** Returns `addresses`, followed by the IP addresses to which their host names resolve. */
  async #withResolved(addresses: readonly Address[], deadlineAt = Infinity): Promise<Address[]> {
    const { node: { ports: { network } }, clock } = this.#parts;
    const found = await Promise.all(
      addresses.map((one) => untilDeadline(clock, resolveSeed(network, one, one.port), deadlineAt)),
    );
    return [...addresses, ...found.flatMap((one) => one?.ok ? one.value : [])];
  }

  #recordResult(state: SeedState, problem: string | null): void {
    const { clock, log, isStopped } = this.#parts;
    if (isStopped()) return;
    const now = clock.now();
    state.isBusy = false;
    if (problem === null) {
      if (state.isLogged) log.info("a seed works again", { seed: seedText(state.seed) });
      state.failingSince = state.problem = null;
      state.isLogged = false;
      state.checkAt = Infinity;
      return;
    }
    state.failingSince ??= now;
    const isLasting = now >= state.failingSince + GRACE_MS;
    state.checkAt = isLasting ? now + CHECK_INTERVAL_MS : now;
    if (!isLasting) return;
    state.problem = problem;
    if (state.isLogged || now < state.quietUntil || this.#isObsolete(state.seed)) return;
    log.warn(SEED_WARNING, { reason: problem });
    state.isLogged = true;
    state.quietUntil = now + QUIET_MS;
  }
}

/**
 * All addresses behind a seed, or why there are none. They are not cached, because they change when
 * the nodes move. `usualPort` is for a seed without a port.
 */
export async function resolveSeed(
  network: Network,
  seed: Seed,
  usualPort: number,
): Promise<Result<Address[], string>> {
  const { host, port = usualPort } = seed;
  const unresolved = `seed ${seedText(seed)} cannot be resolved`;
  try {
    const addresses = host.startsWith("_")
      ? await network.resolveService?.(host) ?? []
      : (await network.resolve?.(host) ?? [host]).map((host) => ({ host, port }));
    if (addresses.length === 0) return err(`${unresolved}: it has no records`);
    return ok(addresses.slice(0, ADDRESSES_MAX));
  } catch (error) {
    if (!(error instanceof NetworkError)) throw error;
    return err(`${unresolved}: ${error.reason.replace(`${host}: `, "")}`);
  }
}

export function seedText({ host, port }: Seed): string {
  return port === undefined ? host : hostAndPort(host, port);
}

function contains(addresses: readonly Address[], address: Address): boolean {
  return addresses.some((one) => isSameAddress(one, address));
}

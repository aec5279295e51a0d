/**
 * What the autopilot does while its node runs: it keeps the node informed, and lets the cluster
 * shrink.
 *
 * Invariant A4: it never removes an initial member, and no voter unless as many others are left as
 * there are initial members.
 */

import { limits, normalizeHost, sleep, type Timer } from "../../base/mod.ts";
import { entryOf, type MemberRegistry, type RegistryEntry } from "../../consensus/members/mod.ts";
import type { Node } from "../../node/mod.ts";
import { isVoter, type NodeId } from "../../consensus/raft/mod.ts";
import type { AutopilotRpcChannel } from "./channel.ts";
import { differentClustersText } from "./joining.ts";
import { haveSameNamePrefix } from "./names.ts";
import type { AutopilotOptions } from "./options.ts";
import {
  findAddresses,
  type ReplicaSurveyResult,
  surveyReplicas,
  uniqueClusterIdOf,
} from "./survey.ts";

const CHECK_INTERVAL_MS = 2_000;
/** How often a healthy replica asks all other replicas, in order to notice a second cluster. */
const QUIET_INTERVAL_MS = 10_000;
const LOOKING = "this replica looks for others before it serves";
const BEGUN = "its removal has begun, and the leader completes it";
const RETRY_MS = 200;
const REPEAT_MS = 60_000;
/** A leaving replica gives up after this long without a leader: the rest are being stopped too. */
const LEADERLESS_MS_MAX = 4_000;

export class Maintenance {
  readonly node: Node;
  readonly #options: AutopilotOptions;
  readonly #channel: AutopilotRpcChannel;
  readonly #timer: Timer;
  /** When each member that DNS does not list was first missed, keyed by its data directory's id. */
  #goneSince = new Map<string, number>();
  /** Whether the last survey has found another cluster that could serve. */
  #hasRival = false;
  #warnAt = 0;
  #surveyAt = 0;
  #isBusy = false;
  #isStopped = false;

  constructor(options: AutopilotOptions, channel: AutopilotRpcChannel, node: Node) {
    this.node = node;
    this.#options = options;
    this.#channel = channel;
    const check = () => {
      if (this.#isBusy) return;
      this.#isBusy = true;
      void this.#check().finally(() => this.#isBusy = false);
    };
    this.#timer = options.ports.clock.every(CHECK_INTERVAL_MS, check);
    // A sole voter may run on a volume from before the cluster grew, so it serves no clients until
    // it has asked the other replicas.
    const servesAlone = node.membership.voters.length === 1 && options.initialMembers.length === 1;
    if (servesAlone) node.reportOtherReplicas(LOOKING);
    check();
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer.cancel();
  }

  /**
   * Removes this replica from the cluster before it stops, because it may never be started again.
   * Initial members stay.
   */
  async leave(): Promise<void> {
    const { self, initialMembers, ports: { clock, log } } = this.#options;
    if (initialMembers.includes(self)) return;
    const deadlineAt = clock.now() + limits.replicaLeaveMs;
    // A node drained by a pre-stop hook would refuse its own removal, so this ends the drain.
    await this.node.endDrain();
    let [ledAt, reason] = [clock.now(), "there is no leader"];
    while (clock.now() < Math.min(deadlineAt, ledAt + LEADERLESS_MS_MAX) && !this.#isStopped) {
      if (this.node.leader !== null || this.node.isRemoved) {
        const problem = await this.#remove(self, Infinity, deadlineAt);
        if (problem === null) return log.info("this replica has left the cluster");
        reason = problem.reason;
        // A member loses its leader during its own removal, so that is no reason to give up.
        if (problem.hasBegun) ledAt = Infinity;
        else if (this.node.leader !== null) ledAt = Math.max(ledAt, clock.now());
      }
      await sleep(clock, RETRY_MS);
    }
    log.warn("this replica stops without having left the cluster", { reason });
  }

  async #check(): Promise<void> {
    const { node } = this;
    const unlinked = this.#unlinked();
    const now = this.#options.ports.clock.now();
    const isQuiet = node.leader !== null && node.membership.voters.length > 1 &&
      unlinked.length === 0 && !this.#hasRival;
    if (isQuiet && now < this.#surveyAt) return this.#goneSince.clear();
    this.#surveyAt = now + QUIET_INTERVAL_MS;
    const surveyed = await surveyReplicas(this.#options, this.#channel);
    if (this.#isStopped) return;
    if (!this.#hasRival) node.reportOtherReplicas(null);
    if (!surveyed.ok) return this.#goneSince.clear();
    // After a long absence the node may know no member's key, so it adopts newer member registries
    // from the other replicas.
    for (const { registry, history } of surveyed.value.found) {
      const contradicts = history !== undefined && node.learnLogHistory(history);
      if (registry !== null && !contradicts) node.learnRegistry(registry);
    }
    this.#checkOtherClusters(surveyed.value);
    await this.#removeGone(unlinked, surveyed.value);
  }

  /**
   * Blocks this node if a second cluster under the same DNS name could serve too, because clients
   * would get answers from both. Two clusters never merge, so an operator must resolve this.
   */
  #checkOtherClusters({ found }: ReplicaSurveyResult): void {
    const { self, initialMembers, ports: { clock, log } } = this.#options;
    const own = uniqueClusterIdOf(this.node.registry);
    const others = found.filter(({ registry }) => (uniqueClusterIdOf(registry) ?? own) !== own);
    const reason = differentClustersText([self, ...others.map(({ name }) => name)]);
    const couldServe = others.some(({ hasLeader, registry }) =>
      hasLeader && (initialMembers.length === 1 || (registry as MemberRegistry).entries.length > 1)
    );
    this.#hasRival = own !== null && couldServe;
    this.node.reportOtherReplicas(this.#hasRival ? reason : null);
    if (own === null || others.length === 0 || clock.now() < this.#warnAt) return;
    this.#warnAt = clock.now() + REPEAT_MS;
    log.warn("this replica waits", { reason });
  }

  /** On the leader, the unreachable members that may have been scaled away. Otherwise empty. */
  #unlinked(): RegistryEntry[] {
    const { node } = this;
    const { initialMembers } = this.#options;
    if (node.leader !== node.id) return [];
    return node.linkKeys().peers.flatMap(({ id, isUp }) => {
      const isFurther = !initialMembers.includes(id) &&
        initialMembers.some((name) => haveSameNamePrefix(name, id));
      return isFurther && !isUp ? entryOf(node.registry, id) ?? [] : [];
    });
  }

  async #removeGone(
    unlinked: readonly RegistryEntry[],
    { found, silent }: ReplicaSurveyResult,
  ): Promise<void> {
    const { clock, log, network } = this.#options.ports;
    const asOf = this.node.registry?.revision ?? 0;
    const before = this.#goneSince;
    this.#goneSince = new Map();
    for (const { id, directory, desiredRole, location } of unlinked) {
      if (desiredRole === "leaving" || found.some(({ name }) => name === id)) continue;
      const hosts = await findAddresses(network, location.host);
      const isListed = hosts.ok &&
        silent.some(({ host }) => hosts.value.map(normalizeHost).includes(normalizeHost(host)));
      if (isListed || entryOf(this.node.registry, id)?.directory !== directory) continue;
      const since = before.get(directory) ?? clock.now();
      this.#goneSince.set(directory, since);
      if (clock.now() < since + limits.replicaGoneMs) continue;
      const problem = await this.#remove(id, asOf, clock.now() + limits.requestTimeoutMs);
      if (problem === null) log.info("removed a replica that DNS does not list", { member: id });
    }
  }

  /** Removes a member. Returns null on success, or the reason why it is still a member. */
  async #remove(
    name: NodeId,
    asOf: number,
    deadlineAt: number,
  ): Promise<{ reason: string; hasBegun?: true } | null> {
    const { node } = this;
    const { initialMembers, ports: { clock } } = this.#options;
    if (node.isRemoved && name === node.id) return null;
    const left = node.membership.voters
      .filter(({ id }) => id !== name && entryOf(node.registry, id)?.desiredRole === "voter")
      .length;
    if (isVoter(node.membership, name) && left < initialMembers.length) {
      return { reason: `only ${left} voters would be left` };
    }
    const until = Math.min(deadlineAt, clock.now() + LEADERLESS_MS_MAX);
    const options = { deadlineAt: until, asOf, author: null };
    const removed = await node.memberOperations.remove(name, options);
    if (node.isRemoved) return name === node.id ? null : { reason: "this node was removed" };
    if (!removed.ok) return removed.error;
    return removed.value.isComplete ? null : { reason: BEGUN, hasBegun: true };
  }
}

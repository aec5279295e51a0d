/**
 * Finds members to which this node has no link. It calls their known addresses, and the seeds
 * (configured DNS names). In each call, the two nodes exchange their addresses and member
 * registries. So a node that was offline learns of new members, new addresses, and its own removal.
 * It could not learn these from the log, because replication needs a link. Discovery never adds a
 * member to the cluster.
 */

import {
  type Address,
  hostAndPort,
  type NodeLocation,
  peerAddressOf,
  printableText,
  type Result,
} from "../../base/mod.ts";
import {
  decodeMemberRpc,
  encodeMemberRpc,
  hasMember,
  isFounderSlotTakenByOther,
  type MemberRegistry,
  type MemberRpcMessage,
  type PastMembershipProof,
  type PeerDiscoveryMessage,
} from "../../consensus/members/mod.ts";
import type { CallTarget, ReceivedCall } from "../../consensus/peers/mod.ts";
import type { Member, NodeId } from "../../consensus/raft/mod.ts";
import { ownLocation } from "../core/options.ts";
import type { ForkedRegistryDetector } from "./foreign_registry.ts";
import type { DuplicateClusterDetector } from "./other_cluster.ts";
import type { MemberParts } from "./parts.ts";
import type { PastMembershipProofs } from "./receipts.ts";
import { Seeds } from "./seeds.ts";

/** The pause between two searches for unreachable members. It doubles up to the maximum. */
const PAUSE_MS_MIN = 250;
const PAUSE_MS_MAX = 4_000;

/** The parts that notice lost data and second clusters. */
type Checks = {
  readonly receipts: PastMembershipProofs;
  readonly foreignRegistry: ForkedRegistryDetector;
  readonly otherCluster: DuplicateClusterDetector;
};

export class Discovery {
  readonly seeds: Seeds;
  readonly #checks: Checks;
  readonly #parts: MemberParts;
  /** The addresses that are being called. */
  readonly #busy = new Set<string>();
  #pauseMs = PAUSE_MS_MIN;
  /**
   * When to call unconnected members next. The first search is due at once: if a restored cluster
   * has replaced this one, the node should learn that before it votes in the old cluster.
   */
  #searchAt = 0;
  #refusalCount = 0;
  /**
   * Why the members last refused a call from this node, or null. It is shown to the operator while
   * this node waits to be readmitted after a restore.
   */
  refusal: string | null = null;

  constructor(parts: MemberParts, checks: Checks) {
    this.#parts = parts;
    this.#checks = checks;
    this.seeds = new Seeds(parts, async (peers, at) => await this.visit(peers, at) !== undefined);
  }

  /** Called when a link breaks or the registry changes. Makes the next member search start soon. */
  hurry(): void {
    const soon = this.#parts.clock.now() + PAUSE_MS_MIN;
    this.#searchAt = Math.min(this.#searchAt, soon);
    this.#pauseMs = PAUSE_MS_MIN;
  }

  tick(): void {
    const { node, registry, links, raft } = this.#parts;
    const now = node.ports.clock.now();
    // A peer that newly refuses our link may be in a second cluster, so the search starts at once.
    const wasRefusedBy = this.#refusalCount;
    this.#refusalCount = links.refusals.size;
    if (now < this.#searchAt && this.#refusalCount <= wasRefusedBy) return;
    this.#pauseMs = Math.min(2 * this.#pauseMs, PAUSE_MS_MAX);
    this.#searchAt = now + this.#pauseMs;
    const { peers } = registry;
    for (const [id, addresses] of peers) {
      // Without a leader even connected peers are called: they may know a new member that leads.
      if (links.isConnected(id) && raft.leader !== null) continue;
      for (const address of addresses) void this.#search([id], address);
    }
    this.seeds.search();
  }

  /** Calls `address`. Returns the node that is there, with the location that it claims. */
  async visit(
    peers: readonly NodeId[],
    address: Address,
  ): Promise<Member & { readonly location: NodeLocation } | undefined> {
    const { registry, links, isStopped } = this.#parts;
    if (isStopped()) return undefined;
    const answer = await this.#call({ peers, address });
    if (isStopped() || !answer.ok || !links.isAuthorised(answer.value)) return undefined;
    const message = decodeMemberRpc(answer.value.body);
    if (!message.ok) return undefined;
    if (message.value.kind === "admission") registry.learn(message.value.registry);
    if (message.value.kind === "refusal") this.refusal = printableText(message.value.reason);
    if (message.value.kind !== "introduction") return undefined;
    if (this.#contradicts(answer.value, message.value)) return undefined;
    if (message.value.registry !== null) registry.learn(message.value.registry);
    registry.found(answer.value, address);
    return { ...answer.value, location: message.value.location };
  }

  async #call(target: CallTarget): Promise<Result<ReceivedCall, string>> {
    const { registry, links, isStopped } = this.#parts;
    const request = (receipt?: PastMembershipProof) =>
      encodeMemberRpc({ ...this.#introduce(registry.newest, true), receipt });
    const answer = await links.call(target, request());
    return answer.ok || isStopped() ? answer : await this.#checks.receipts.call(target, request);
  }

  answer(caller: ReceivedCall, introduction: PeerDiscoveryMessage): MemberRpcMessage {
    const { registry, links } = this.#parts;
    const { location, registry: theirs } = introduction;
    const introduce = (own: MemberRegistry | null) =>
      this.#introduce(own, introduction.history !== undefined);
    const isAuthorised = links.isAuthorised(caller);
    const { receipts, foreignRegistry, otherCluster } = this.#checks;
    if (theirs !== null && receipts.isOfLostDirectory(introduction.receipt, theirs)) {
      otherCluster.examine(caller, theirs);
    }
    const isForgotten = receipts.isForgotten(introduction.receipt);
    if ((isAuthorised || isForgotten) && this.#contradicts(caller, introduction)) {
      if (theirs !== null && hasMember(theirs, caller)) otherCluster.examine(caller, theirs);
      return introduce(null);
    }
    // If the caller has proved that this node lost data, compare the two registries. `examine`
    // halts this node if it does not know a majority of the voters in the caller's registry.
    if (isForgotten && theirs !== null) foreignRegistry.examine(theirs);
    const removal = this.#removalOf(caller, theirs);
    if (removal !== null) return introduce(removal);
    if (!isAuthorised) {
      return { kind: "refusal", isFinal: true, reason: "the key is not authorised" };
    }
    if (theirs !== null && hasMember(theirs, caller) && !registry.learn(theirs)) {
      otherCluster.examine(caller, theirs);
    }
    // This node dials the caller's claimed address only if the caller has authenticated with a key.
    // In a cluster without keys, an operator must confirm a new address.
    if (caller.key !== null && !links.isUp(caller.id)) {
      registry.found(caller, peerAddressOf(location));
    }
    return introduce(registry.newest);
  }

  /** Answers a call from a node with another cluster id. Null means that it is refused. */
  answerOtherCluster(
    caller: ReceivedCall,
    { registry: theirs }: PeerDiscoveryMessage,
  ): MemberRpcMessage | null {
    const notice = this.#checks.otherCluster.noticeFor(caller, theirs);
    return notice === null ? null : this.#introduce(notice);
  }

  #introduce(registry: MemberRegistry | null, withHistory = false): PeerDiscoveryMessage {
    const { node, forks } = this.#parts;
    const history = withHistory ? forks.own : undefined;
    return { kind: "introduction", location: ownLocation(node), registry, history };
  }

  /** Whether the other node's log has forked from ours, so that its registry must be ignored. */
  #contradicts({ id, directory }: Member, { history }: PeerDiscoveryMessage): boolean {
    return history !== undefined &&
      this.#parts.forks.received({ ...history, from: { id, directory } });
  }

  /**
   * If the caller was removed from the cluster, returns the notice that tells it so. The notice has
   * the form of a registry without members. Returns null for any other caller.
   */
  #removalOf(caller: Member, theirs: MemberRegistry | null): MemberRegistry | null {
    const { newest, applied } = this.#parts.registry;
    if (newest === null || hasMember(newest, caller)) return null;
    const { origin } = newest;
    const removed = applied?.removed.find(({ directory }) => directory === caller.directory);
    const wasListed = theirs?.origin === origin && theirs.revision < newest.revision &&
      !isFounderSlotTakenByOther(theirs, newest, caller.id);
    if (removed === undefined && !wasListed) return null;
    return { origin, revision: removed?.revision ?? newest.revision, entries: [] };
  }

  async #search(peers: readonly NodeId[], address: Address): Promise<void> {
    const name = `${peers} ${hostAndPort(address.host, address.port)}`;
    if (this.#busy.has(name)) return;
    this.#busy.add(name);
    if (await this.visit(peers, address) === undefined) {
      // The call has failed. The member may have founded a second cluster, and would then refuse
      // our cluster id. So the call is repeated with each id that such a cluster could accept.
      const { links, isStopped } = this.#parts;
      for (const cluster of this.#checks.otherCluster.idsToTry(peers)) {
        if (!isStopped()) await this.#call({ peers, address, self: { ...links.self, cluster } });
      }
    }
    this.#busy.delete(name);
  }
}

/**
 * Tracks the cluster's members on one node. Keeps the links in line with the member registry,
 * reports member changes, and runs the other parts of this folder.
 *
 * Invariant N10: a node that has taken the name of a removed member is never counted as that
 * member.
 */

import { ChangeNotifier, type PublicKeyBytes } from "../../base/mod.ts";
import {
  decodeMemberRpc,
  deriveUniqueClusterId,
  encodeMemberRpc,
  entryOf,
  hasMember,
  isAwaitingReadmission,
  listedMember,
  memberEvents,
  type MemberRpcMessage,
  openInvitations,
} from "../../consensus/members/mod.ts";
import type { ReceivedCall } from "../../consensus/peers/mod.ts";
import {
  findMemberById,
  isBootstrapping,
  isVoter,
  type Membership,
  type Message,
  type NodeId,
} from "../../consensus/raft/mod.ts";
import type { ListedMember, MemberEvent, MemberList } from "../../model/wire/mod.ts";
import { MemberChanges } from "./changes.ts";
import { Discovery } from "./discovery.ts";
import { BootstrapQuorumPolicy } from "./first_start.ts";
import { ForkedRegistryDetector } from "./foreign_registry.ts";
import { FounderKeySync } from "./founder_keys.ts";
import { DuplicateClusterDetector } from "./other_cluster.ts";
import { RegistryEntryUpdater } from "./own_entry.ts";
import { NodeQuotaUpdater } from "./own_quota.ts";
import type { MemberParts } from "./parts.ts";
import { PastMembershipProofs } from "./receipts.ts";
import { Reconciler } from "./reconciler.ts";
import { twoClustersAdviceText } from "./second_cluster.ts";

/** Membership problems are logged only after this delay, as other nodes may still be starting. */
const GRACE_MS = 3_000;
const REPEAT_MS = 60_000;
/** How long a node that is being removed keeps serving, for requests that are in flight. */
const LEAVING_MS = 1_000;
/**
 * Behind a load balancer, a node that is being removed serves for this long. The balancer keeps
 * sending requests until its next health check.
 */
const LEAVING_BALANCED_MS = 3_000;

const OLD_DATA_ADVICE = "; its data has an old format, so if others still run the old version, " +
  "stop all nodes and start them with the new one, or start this one with its former version again";

const LEAVING = { reason: "this node is being removed from the cluster" };
const JOINING = { reason: "this node has joined the cluster, but does not have its data yet" };
const ONE_VOTER = { reason: "the cluster has one voter, and waits for a second one" };

/** The kinds of Raft message that a follower or voter sends to a leader or candidate. */
const ANSWERS: ReadonlySet<Message["kind"]> = new Set(
  ["voteReply", "accepted", "rejected", "heartbeatResponse", "readRequest"],
);

export class Members {
  readonly operations: MemberChanges;
  readonly founderKeys: FounderKeySync;
  readonly ownQuota: NodeQuotaUpdater;
  readonly receipts: PastMembershipProofs;
  /** Notifies its listeners when `list` may have changed. */
  readonly changes = new ChangeNotifier();
  /** How many events of each kind this process has seen. */
  readonly eventCounts = new Map<MemberEvent["kind"], number>();
  readonly #parts: MemberParts;
  readonly #discovery: Discovery;
  readonly #firstStart: BootstrapQuorumPolicy;
  readonly #foreignRegistry: ForkedRegistryDetector;
  readonly #reconciler: Reconciler;
  readonly #ownEntry: RegistryEntryUpdater;
  #membership: Membership;
  #leader: NodeId | null = null;
  #listed: readonly ListedMember[];
  #version = 0;
  /** The names of replaced members for which Raft's membership still lists the old node. */
  #reusedNames: ReadonlySet<NodeId> = new Set();
  /** Whether this node still lacks the data of its cluster, including tokens and policy. */
  #isJoining = false;
  /** When this node began to leave the cluster, or null if it is not leaving. */
  #leavingSince: number | null = null;
  #logAt: number;
  #compareAt: number;
  #contradictions = "";
  #hasWarnedOfBootstrap = false;

  constructor(parts: MemberParts) {
    const { node, raft, registry } = parts;
    this.#parts = parts;
    this.receipts = new PastMembershipProofs(parts);
    this.#foreignRegistry = new ForkedRegistryDetector(parts);
    this.#discovery = new Discovery(parts, {
      receipts: this.receipts,
      foreignRegistry: this.#foreignRegistry,
      otherCluster: new DuplicateClusterDetector(
        parts,
        () => parts.serving.report({ secondCluster: { reason: secondClusterText(node.self) } }),
      ),
    });
    this.#firstStart = new BootstrapQuorumPolicy(parts);
    this.#reconciler = new Reconciler(parts);
    this.founderKeys = new FounderKeySync(parts);
    this.#ownEntry = new RegistryEntryUpdater(parts);
    this.ownQuota = new NodeQuotaUpdater(parts);
    this.operations = new MemberChanges(parts, this.#discovery);
    this.#membership = raft.membership;
    this.#listed = registry.entries.map((entry) => listedMember(entry, raft.membership));
    this.#logAt = this.#compareAt = node.ports.clock.now() + GRACE_MS;
    registry.onChange = () => this.#registryChanged();
    this.#refresh();
    this.#authorise();
  }

  get list(): MemberList {
    const { node, raft, registry, state, steadyTimeMs } = this.#parts;
    const open = registry.applied === null ? [] : openInvitations(registry.applied, steadyTimeMs());
    return {
      cluster: node.clusterName,
      leader: raft.leader,
      members: this.#listed,
      invitations: open.map(({ name, expiresMs, count }) => ({
        name,
        expiresMs: expiresMs + state().timeSetting.correctionMs,
        ...count !== undefined && { count },
      })),
    };
  }

  get ids(): NodeId[] {
    return this.#listed.map(({ id }) => id);
  }

  /** Why this node cannot take part in the cluster, and what to do. Null if no problem is known. */
  get problem(): string | null {
    return this.#obstacle ?? this.#firstStart.problem;
  }

  /** Why this node cannot take part in the cluster, apart from an unfinished bootstrap. */
  get #obstacle(): string | null {
    const { raft, links, registry, forks, self } = this.#parts;
    if (this.#parts.serving.has("secondCluster")) return secondClusterText(self);
    if (forks.problem !== null) return forks.problem;
    if (isAwaitingReadmission(registry.newest)) {
      return `${self} was restored, and waits for the restored initial members to admit it again` +
        (this.#discovery.refusal === null ? "" : ` (${this.#discovery.refusal})`) +
        `; all need the same backup and --after-revision, and if keys have changed since the backup, ` +
        `${self} needs an empty data directory and a new invitation`;
    }
    if (raft.leader !== null) return null;
    const refusals = [...links.refusals].map(([peer, { reason }]) => `${peer}: ${reason}`);
    const refused = refusals.length === 0
      ? null
      : `other nodes refuse ${self} (${refusals.join("; ")})`;
    if (!this.#hasOldData) return refused;
    return `${refused ?? `${self} waits for a majority with this version`}${OLD_DATA_ADVICE}`;
  }

  /** Without a leader, it is open whether the others are down or too old: 0.1.0 gives no reason. */
  get #hasOldData(): boolean {
    const { level, raft } = this.#parts;
    return level.stored < level.min && raft.status.last.index > 0 &&
      !isBootstrapping(raft.membership);
  }

  get seedProblems(): string[] {
    return this.#discovery.seeds.problems;
  }

  /** The highest format level that each member supports, or null for an unreachable member. */
  get levels(): ReadonlyMap<NodeId, number | null> {
    const { links, level, self } = this.#parts;
    return new Map(this.ids.sort().map((id) => [id, id === self ? level.max : links.levelOf(id)]));
  }

  /**
   * Whether a Raft message must be dropped because it mistakes a new node for a removed member of
   * the same name (invariant N10).
   *
   * Suppose n3 was replaced, but this node's log still lists the old n3. Raft would count the votes
   * and acknowledgements of the new n3 for the old one. So this node must not act as a candidate or
   * leader towards n3. It may still follow n3.
   */
  confusesMembers({ kind, from, to }: Message): boolean {
    // A node that has founded a second cluster by mistake drops all Raft messages, so that its
    // votes and acknowledgements cannot keep that cluster running.
    if (this.#parts.serving.has("secondCluster")) return true;
    this.#followMembership();
    return this.#reusedNames.size > 0 && this.#reusedNames.has(ANSWERS.has(kind) ? from : to);
  }

  announceKey(key: PublicKeyBytes): Promise<void> {
    return this.#ownEntry.announceKey(key);
  }

  /** Reacts to a new registry, membership or leader. Called each turn, after applying entries. */
  review(): void {
    const { raft, registry, state } = this.#parts;
    registry.follow(state());
    this.#followMembership();
    if (raft.leader === this.#leader) return;
    this.#leader = raft.leader;
    this.changes.notify(++this.#version);
  }

  disconnected(): void {
    this.#discovery.hurry();
  }

  tick(): void {
    const { registry } = this.#parts;
    registry.store();
    this.#report();
    if (registry.removal !== null) return;
    this.#firstStart.tick();
    this.#reconciler.tick();
    this.#foreignRegistry.tick();
    this.#discovery.tick();
    this.receipts.tick();
    this.#ownEntry.tick();
    this.ownQuota.tick();
    this.founderKeys.tick();
    this.#logProblem();
    this.#logContradictions();
  }

  async answerCall(caller: ReceivedCall): Promise<Uint8Array> {
    return encodeMemberRpc(await this.#answer(caller));
  }

  async #answer(caller: ReceivedCall): Promise<MemberRpcMessage> {
    const decoded = decodeMemberRpc(caller.body);
    const request = decoded.ok ? decoded.value : undefined;
    const invalid = { kind: "refusal", isFinal: true, reason: "the request is not valid" } as const;
    if (request?.kind !== "introduction" && request?.kind !== "application") return invalid;
    if (caller.cluster !== this.#parts.registry.cluster) {
      return request.kind === "introduction" &&
          this.#discovery.answerOtherCluster(caller, request) ||
        invalid;
    }
    if (request.kind === "introduction" && !isAwaitingReadmission(request.registry)) {
      return this.#discovery.answer(caller, request);
    }
    const admitted = request.kind === "introduction"
      ? await this.operations.readmit(caller, request)
      : await this.operations.admit(caller, request);
    if (admitted.ok) return { kind: "admission", registry: admitted.value };
    const { code, reason, conflict } = admitted.error;
    if (conflict !== undefined) return { kind: "conflict", what: conflict, reason };
    return { kind: "refusal", isFinal: code === "memberRefused", reason };
  }

  #followMembership(): void {
    const { raft, links } = this.#parts;
    if (raft.membership === this.#membership) return;
    this.#membership = raft.membership;
    this.#refresh();
    links.review();
  }

  #registryChanged(): void {
    const { node, registry, links, serving } = this.#parts;
    this.#refresh();
    this.#authorise();
    links.setPeers(registry.peers);
    registry.store();
    if (registry.isSucceeded) {
      return serving.report({ replaced: { ...LEAVING, haltReason: registry.removal as string } });
    }
    this.#discovery.hurry();
    this.#compareAt = node.ports.clock.now() + GRACE_MS;
  }

  #authorise(): void {
    const { registry, links } = this.#parts;
    links.authorise(registry.authorised, [...registry.guests, ...this.receipts.guests]);
  }

  #report(): void {
    const { clock, node, raft, registry: { removal }, serving } = this.#parts;
    const [since, problem] = [this.#leavingSince, this.#isJoining ? this.problem : null];
    const leavingMs = node.mayHaveBalancer ? LEAVING_BALANCED_MS : LEAVING_MS;
    serving.report({
      removed: removal !== null && { ...LEAVING, haltReason: removal },
      left: since !== null && (this.#isJoining || clock.now() >= since + leavingMs) && LEAVING,
      leaving: since !== null && LEAVING,
      cannotJoin: problem !== null && { reason: problem },
      joining: this.#isJoining && JOINING,
      oneVoter: node.needsTwoVoters === true && raft.membership.voters.length === 1 && ONE_VOTER,
    });
  }

  #refresh(): void {
    const { node, registry, raft: { membership } } = this.#parts;
    const successors = registry.entries.filter(({ id, directory, isFounder }) =>
      !isFounder && id !== node.self &&
      (findMemberById(membership, id)?.directory ?? directory) !== directory
    );
    this.#reusedNames = new Set(successors.map(({ id }) => id));
    const wasJoining = this.#isJoining;
    this.#isJoining = registry.hasJoined &&
      (registry.applied === null || !hasMember(registry.applied, registry.self));
    const isLeaving = registry.removal !== null ||
      (entryOf(registry.newest, node.self)?.desiredRole === "leaving" &&
        !isVoter(membership, node.self));
    this.#leavingSince = isLeaving ? this.#leavingSince ?? node.ports.clock.now() : null;
    const before = this.#listed;
    this.#listed = registry.entries.map((entry) => listedMember(entry, membership));
    // A new node that is catching up reports no member events, as they predate its joining.
    const events = wasJoining && this.#isJoining ? [] : memberEvents(before, this.#listed);
    for (const { kind, id } of events) {
      this.eventCounts.set(kind, (this.eventCounts.get(kind) ?? 0) + 1);
      node.ports.log.info(`member ${kind}`, { member: id });
    }
    this.#report();
    this.changes.notify(++this.#version);
  }

  /** Logs why this node cannot take part, at most once a minute. */
  #logProblem(): void {
    const { clock, log } = this.#parts;
    // A node that is being removed logs nothing. Its peers refuse its links shortly before it
    // learns that the removal is complete, which would look like an error.
    if (clock.now() < this.#logAt || this.#leavingSince !== null) return;
    const reason = this.problem;
    if (reason === null) return;
    this.#logAt = clock.now() + REPEAT_MS;
    // Waiting for other nodes is normal in a first start, an upgrade or a restore.
    const isWaiting = this.#obstacle === null ||
      (this.#hasOldData && this.#parts.links.refusals.size === 0) ||
      (isAwaitingReadmission(this.#parts.registry.newest) && this.#discovery.refusal === null);
    log[isWaiting && !this.#parts.serving.has("secondCluster") ? "warn" : "error"](
      "this node takes no part",
      {
        reason,
      },
    );
  }

  /**
   * Warns if `keva.toml` differs from the member registry, or would let this node found a second
   * cluster after losing its disk. The check is delayed, so that nodes with a new address have time
   * to update the registry.
   */
  #logContradictions(): void {
    const { node: { ports: { clock, log }, members, mayFound }, registry } = this.#parts;
    if (clock.now() < this.#compareAt) return;
    this.#compareAt = Infinity;
    const couldFound = members.length === 1 && mayFound !== false && registry.entries.length > 1;
    if (couldFound && !this.#hasWarnedOfBootstrap) {
      this.#hasWarnedOfBootstrap = true;
      log.warn(
        "this node is alone in its configuration, and could bootstrap a second cluster after the loss " +
          "of its disk; set may_found = false under [cluster]",
      );
    }
    const actually = registry.contradictions.join("; ");
    if (actually !== "" && actually !== this.#contradictions) {
      log.warn("the nodes in the configuration are outdated and serve only as seeds", { actually });
    }
    this.#contradictions = actually;
  }
}

/**
 * The unique id of the cluster. Null during the bootstrap, and while a restored node waits to be
 * readmitted.
 */
export function originOf(
  { node, registry, raft }: Pick<MemberParts, "node" | "registry" | "raft">,
): string | null {
  if (isAwaitingReadmission(registry.newest)) return null;
  return registry.newest?.origin ??
    deriveUniqueClusterId(node.ports.hash, raft.committedMembership);
}

function secondClusterText(self: NodeId): string {
  return `${self} is a member of a running cluster, but not with this data directory; ` +
    twoClustersAdviceText(self);
}

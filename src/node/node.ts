/**
 * The interface of a running node to the layers above. It delegates to the node's parts: parts.ts
 * creates them, loop.ts runs them, and inbox.ts passes events to them.
 */

import {
  type ChangeNotifier,
  type Clock,
  err,
  type MemoryBudget,
  ok,
  type PublicKeyBytes,
  type Result,
} from "../base/mod.ts";
import type { Command, KvState, Outcome } from "../state/kv/mod.ts";
import type { MemberRegistry } from "../consensus/members/mod.ts";
import type { KeysByNode, LinkKeyStatus } from "../consensus/peers/mod.ts";
import {
  type Index,
  isVoter,
  type LogHistorySummary,
  type Membership,
  type NodeId,
  type RaftStatus,
} from "../consensus/raft/mod.ts";
import type { Scrub } from "../storage/mod.ts";
import type { MemberList, NodeStatus } from "../model/wire/mod.ts";
import { streamBackup } from "./backups/stream.ts";
import { failures } from "./core/failures.ts";
import type { NodeOptions } from "./core/options.ts";
import type {
  Backup,
  ClientsStatus,
  ClusterStatus,
  Failure,
  MemberOperations,
  NodeMetrics,
  RelayFailure,
  Replica,
} from "./core/types.ts";
import { Inbox } from "./inbox.ts";
import { Loop } from "./loop.ts";
import type { Components, OpenedNodeResources } from "./parts.ts";
import type { Cause } from "./serving/verdict.ts";

/** For this long after its start, a node without a leader counts as catching up, not cut off. */
const FINDING_LEADER_MS = 30_000;

export class Node implements Replica {
  readonly id: NodeId;
  readonly inbox: Inbox;
  readonly advances: ChangeNotifier;
  readonly outages: ChangeNotifier;
  readonly memberChanges: ChangeNotifier;
  readonly memberOperations: MemberOperations;
  readonly #parts: Components;
  readonly #loop: Loop;
  readonly #startedAt: number;

  constructor(options: NodeOptions, started: OpenedNodeResources) {
    this.id = options.self;
    this.#loop = new Loop(options, started);
    this.#parts = this.#loop.components;
    this.#startedAt = this.#parts.clock.now();
    this.inbox = new Inbox(this.#loop);
    this.advances = this.#loop.advances;
    this.outages = this.#parts.serving.changes;
    this.memberChanges = this.#parts.members.changes;
    this.memberOperations = this.#parts.members.operations;
  }

  /**
   * Exposes the parts to tests. The method is static to hide it from other layers, which get only
   * the type `Node` from `mod.ts`, not the class.
   */
  static partsOf(node: Node): Components {
    return node.#parts;
  }

  execute(command: Command, deadlineAt: number): Promise<Result<Outcome, Failure>> {
    const lack = this.#parts.serving.lackOfVoters;
    return lack === null
      ? this.#loop.requests.execute(command, deadlineAt)
      : Promise.resolve(err(lack));
  }

  linearize(deadlineAt: number): Promise<Result<void, Failure>> {
    const lack = this.#parts.serving.lackOfVoters;
    return lack === null ? this.#loop.requests.linearize(deadlineAt) : Promise.resolve(err(lack));
  }

  levels(): ReadonlyMap<NodeId, number | null> {
    return this.#parts.members.levels;
  }

  raiseLevel(level: number, deadlineAt: number): Promise<Result<Outcome, Failure>> {
    const { conversion, node } = this.#parts;
    return conversion.raise(level, deadlineAt, node.planUpgrade?.(this.state, level));
  }

  correctTime(deadlineAt: number): Promise<Result<number, string | Failure>> {
    return this.#parts.timeCorrection.correct(deadlineAt);
  }

  get state(): KvState {
    return this.#parts.applier.kv;
  }

  get leader(): NodeId | null {
    return this.#parts.raft.leader;
  }

  get reachesLeader(): boolean {
    const { leader } = this;
    return leader === this.id || (leader !== null && this.#parts.links.isConnected(leader));
  }

  get isCatchingUp(): boolean {
    const { reads, clock } = this.#parts;
    return this.reachesLeader
      ? reads.isCatchingUp
      : clock.now() < this.#startedAt + FINDING_LEADER_MS;
  }

  get term(): number {
    return this.#parts.raft.term;
  }

  get clusterTimeMs(): number {
    return this.#parts.time.estimateMs;
  }

  get outage(): Failure | null {
    return this.#parts.serving.forClients;
  }

  get inability(): Failure | null {
    return this.#parts.serving.inability ?? this.#parts.serving.lackOfVoters;
  }

  get outageCause(): Cause | undefined {
    return this.#parts.serving.verdict.outage;
  }

  get departure(): Replica["departure"] {
    return this.#parts.serving.verdict.departure;
  }

  /** Resolves when the node has replayed its committed log after the start, or cannot go on. */
  get replayed(): Promise<void> {
    return this.#loop.replayed;
  }

  /**
   * Persists a commit index that covers the last change of a record, such as a token or access
   * rule. After a restart, the node can then apply that change without hearing from a leader.
   */
  keepRecords(): void {
    this.#loop.input(() => this.#parts.raft.storeCommit(this.state.recordsVersion));
  }

  drain(deadlineAt: number): Promise<Result<readonly NodeId[], string>> {
    return this.#parts.drain.begin(deadlineAt);
  }

  transferLeadership(to: NodeId, deadlineAt: number): Promise<boolean> {
    return this.#parts.drain.handOverTo(to, deadlineAt);
  }

  endDrain(): Promise<void> {
    return this.#parts.drain.end();
  }

  relay(to: NodeId, request: object, deadlineAt: number): Promise<Result<unknown, RelayFailure>> {
    return this.#parts.relay.ask(to, request, deadlineAt);
  }

  answerRelayed(answer: (request: unknown) => Promise<object | null>): void {
    this.#parts.relay.onRequest = answer;
  }

  backup(): Result<Backup, Failure> {
    const { raft, applier, memory, repair: { lost } } = this.#parts;
    if (this.#loop.isStopped()) return err(failures.stopping(raft.leader));
    if (lost !== undefined) return err(failures.valueLost(lost, raft.leader));
    // Sending a backup allocates tens of MiB, which are returned to the system when it ends.
    if (applier.isInLogOf(raft)) return ok(streamBackup(this.#parts, () => memory.returnSoon()));
    const reason = "this node could not store its latest entries: ask another node";
    return err(failures.diskFull(reason, raft.leader));
  }

  /** The state of this node in the Raft protocol. It is cheap to read. */
  get consensus(): RaftStatus {
    return this.#parts.raft.status;
  }

  get membership(): Membership {
    return this.#parts.raft.membership;
  }

  /** The index of the last applied entry. */
  get applied(): Index {
    return this.#parts.applier.applied;
  }

  /** A hash of the replicated state at the index `applied`. */
  get digest(): string {
    return this.#parts.applier.kv.digest();
  }

  authorise(authorised: KeysByNode): void {
    this.#parts.registry.setKeysInFiles(authorised);
  }

  keepsTrusting(member: NodeId, key: PublicKeyBytes): boolean {
    return this.#parts.registry.keepsTrusting(member, key);
  }

  announceKey(key: PublicKeyBytes): Promise<void> {
    return this.#parts.members.announceKey(key);
  }

  /** The newest member registry that this node knows. */
  get registry(): MemberRegistry | null {
    return this.#parts.registry.newest;
  }

  /** Adopts `registry` if it is newer than this node's. It must come from a trusted source. */
  learnRegistry(registry: MemberRegistry): void {
    if (this.registry !== null) this.#parts.registry.learn(registry);
  }

  get logHistory(): LogHistorySummary {
    return this.#parts.forks.own;
  }

  /** Records another node's log history, and returns whether it contradicts this node's. */
  learnLogHistory(history: LogHistorySummary): boolean {
    return this.#parts.forks.received(history);
  }

  /**
   * Lets the autopilot keep this node from serving clients, for example while other replicas seem
   * to form a rival cluster. Null lifts that block.
   */
  reportOtherReplicas(reason: string | null): void {
    this.#parts.serving.report({ otherReplicas: reason !== null && { reason } });
  }

  /** Adds a small file of the data directory to those that are checked for damage and repaired. */
  keepFile(file: Parameters<Scrub["keep"]>[0]): void {
    this.#parts.directory.scrub.keep(file);
  }

  get clock(): Clock {
    return this.#parts.clock;
  }

  get isRemoved(): boolean {
    return this.#parts.registry.removal !== null;
  }

  get hasJoined(): boolean {
    return this.#parts.registry.hasJoined;
  }

  get origin(): string | null {
    return this.#parts.origin();
  }

  get budget(): MemoryBudget {
    return this.#parts.budget;
  }

  get hasHung(): boolean {
    return this.#parts.hangs.isRecent;
  }

  memberList(): MemberList {
    return this.#parts.members.list;
  }

  renewLinks(): void {
    this.#parts.links.renew();
  }

  linkKeys(): LinkKeyStatus {
    return this.#parts.links.keys();
  }

  status(): NodeStatus {
    return this.#parts.collector.status();
  }

  /** Adds what `report` returns about clients to the status of this node. */
  reportClients(report: () => ClientsStatus): void {
    this.#parts.collector.clients = report;
  }

  async checkedStatus(): Promise<NodeStatus> {
    await this.#parts.cluster.check(this.id);
    // A node that has just caught up must not seem ready until its next tick if it is too small.
    if (!this.#loop.isStopped()) this.#parts.members.ownQuota.tick();
    return this.status();
  }

  metrics(): NodeMetrics {
    return this.#parts.collector.metrics();
  }

  async clusterStatus(): Promise<ClusterStatus> {
    const { node, members } = this.#parts;
    const reports = await Promise.all(
      members.list.members.map(async ({ version: _, ...member }) => {
        const votes = { isVoter: isVoter(this.membership, member.id) };
        const status = await this.#statusOf(member.id);
        return { ...member, ...votes, reachable: status !== undefined, ...(status && { status }) };
      }),
    );
    return { cluster: node.clusterName, answeredBy: this.id, members: reports };
  }

  appliedByMembers(): Promise<{ id: NodeId; applied: Index | undefined }[]> {
    const { members, cluster } = this.#parts;
    return Promise.all(members.list.members.map(async ({ id }) => {
      return { id, applied: id === this.id ? this.applied : (await cluster.ask(id))?.applied };
    }));
  }

  /** An idle node notices a hanging disk only by a check, which therefore runs alongside. */
  async #statusOf(member: NodeId): Promise<NodeStatus | undefined> {
    const { cluster, collector } = this.#parts;
    const [status, report] = await Promise.all([
      member === this.id ? collector.detailedStatus() : cluster.askStatus(member),
      cluster.check(member),
    ]);
    const diskStalledMs = report?.diskStalledMs;
    return status && { ...status, ...diskStalledMs !== undefined && { diskStalledMs } };
  }

  /** Hands leadership over, finishes open requests for at most `timeoutMs`, and closes the node. */
  stop(timeoutMs: number, dismissClients?: () => Promise<void>): Promise<void> {
    return this.#loop.stop(timeoutMs, dismissClients);
  }
}

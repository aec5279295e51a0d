/**
 * The replica: the loop that connects Raft, storage, the other nodes and the state machine.
 *
 * All inputs of one turn of the event loop (messages, proposals, reads, stored writes, ticks) go
 * into Raft first. At the end of the turn, `take()` returns the results of all of them: one log
 * write, one message per follower, one read round. So batches grow with the load, and nothing waits
 * for a timer.
 */

import {
  ChangeNotifier,
  err,
  hex,
  limits,
  ok,
  type PublicKeyBytes,
  type Result,
  type Timer,
} from "../base/mod.ts";
import {
  type Command,
  commandBytes,
  encodeCommand,
  encodeLongCommand,
  type KvState,
  type Outcome,
  outcomeBytesMax,
  raiseLevelCommand,
} from "../kv/mod.ts";
import type { Authorised, Called, LinkKeys, Links, PeerMessage } from "../peers/mod.ts";
import {
  type Index,
  isVoter,
  type LogWrite,
  type Membership,
  type Message,
  type NodeId,
  Raft,
  type RaftStatus,
} from "../raft/mod.ts";
import {
  type DataDirectory,
  describeStorageError,
  type StorageError,
  writeNote,
} from "../storage/mod.ts";
import { Applier } from "./applier.ts";
import { Backups } from "./backups.ts";
import { ClusterTime } from "./cluster_time.ts";
import { ClusterView, encodeStatus } from "./cluster_view.ts";
import { Digests } from "./digests.ts";
import { Drain } from "./drain.ts";
import { Expirer } from "./expirer.ts";
import { FullDisk, UNREQUESTED } from "./full_disk.ts";
import { Hangs } from "./hangs.ts";
import type { ClusterLevel } from "./cluster_level.ts";
import type { AddressBook } from "./members/address_book.ts";
import { KEY_REPORT } from "./members/founder_keys.ts";
import { Members } from "./members/members.ts";
import { MemoryReturn } from "./memory_return.ts";
import type { PeerStarts } from "./peer_starts.ts";
import { Reads } from "./reads.ts";
import { Snapshots } from "./snapshots.ts";
import type { NodeOptions, Permanence } from "./options.ts";
import { finishRequests } from "./shutdown.ts";
import { failures } from "./submission.ts";
import type {
  Backup,
  ClusterStatus,
  Failure,
  MemberList,
  MemberOperations,
  NodeMetrics,
  NodeStatus,
  Replica,
} from "./types.ts";
import { NodeMetricsCollector } from "./metrics_collector.ts";
import { Writes } from "./writes.ts";

/** The parts that are open before the node is created. */
export type Started = {
  readonly directory: DataDirectory;
  readonly links: Links;
  readonly starts: PeerStarts;
  readonly book: AddressBook;
  readonly kv: KvState;
  readonly level: ClusterLevel;
};

/** Ticks per election timeout. */
const ELECTION_TICKS = 20;

export class Node implements Replica {
  readonly id: NodeId;
  readonly advances = new ChangeNotifier();
  readonly outages = new ChangeNotifier();
  readonly memberChanges: ChangeNotifier;
  readonly memberOperations: MemberOperations;
  readonly #options: NodeOptions;
  readonly #book: AddressBook;
  readonly #raft: Raft;
  readonly #directory: DataDirectory;
  readonly #links: Links;
  readonly #starts: PeerStarts;
  readonly #level: ClusterLevel;
  readonly #applier: Applier;
  readonly #writes: Writes;
  readonly #reads = new Reads();
  readonly #snapshots: Snapshots;
  readonly #fullDisk: FullDisk;
  readonly #cluster: ClusterView;
  readonly #time: ClusterTime;
  readonly #members: Members;
  readonly #collector: NodeMetricsCollector;
  readonly #expirer: Expirer;
  readonly #drain: Drain;
  readonly #backups: Backups | undefined;
  readonly #digests: Digests;
  readonly #memory: MemoryReturn;
  readonly #hangs: Hangs;
  readonly #ticker: Timer;

  #turnScheduled = false;
  #stopping = false;
  #stopped = false;
  #noted: Promise<void> | undefined;

  constructor(options: NodeOptions, started: Started) {
    const { clock } = options.ports;
    const { directory, links, book, kv, level } = started;
    this.id = options.self;
    this.#options = options;
    this.#directory = directory;
    this.#links = links;
    this.#starts = started.starts;
    this.#book = book;
    this.#level = level;
    const tickMs = options.timing.electionTimeoutMs / ELECTION_TICKS;
    const heartbeatTicks = Math.round(options.timing.heartbeatIntervalMs / tickMs);
    this.#raft = new Raft({
      id: options.self,
      directory: hex(directory.identity.directory),
      hasJoined: book.hasJoined,
      random: options.ports.random,
      electionTicks: ELECTION_TICKS,
      heartbeatTicks: Math.min(Math.max(1, heartbeatTicks), Math.floor(ELECTION_TICKS / 3)),
    }, directory.recovered);
    this.#applier = new Applier({
      clock,
      hash: options.ports.hash,
      snapshots: directory.snapshots,
      hooks: {
        onApplied: (entry, outcome) => {
          this.#writes.applied(entry, outcome);
          this.#digests.applied(this.state);
        },
        onRestored: (index) => this.#restored(index),
        onFailure: (reason) => this.#halt(reason),
      },
      levelMax: level.max,
      isWrong: () => this.#digests.wrongAt !== null,
    }, kv);
    this.#digests = new Digests({
      clock,
      log: options.ports.log,
      self: options.self,
      raft: this.#raft,
      links,
      place: { disk: options.ports.disk, path: options.directory },
      applied: () => this.applied,
      storedSnapshot: () => directory.wal.status().mark.index,
      onChange: () => this.#reviewOutage(),
    });
    this.#fullDisk = new FullDisk({
      clock,
      log: options.ports.log,
      self: options.self,
      directory,
      raft: this.#raft,
      links,
      applier: this.#applier,
      patienceMs: options.timing.electionTimeoutMs,
    });
    this.#cluster = new ClusterView({
      clock,
      self: options.self,
      status: () => this.#collector.probedStatus(),
      ask: (to, id) => links.send(to, { kind: "statusRequest", id }),
      timeoutMs: Math.min(500, options.timing.electionTimeoutMs),
    });
    this.#time = new ClusterTime({
      clock,
      log: options.ports.log,
      state: () => this.#applier.kv,
      leader: () => this.#raft.leader,
      self: options.self,
      ask: (member) => this.#cluster.ask(member),
    });
    this.#writes = new Writes({
      clock,
      time: this.#time,
      raft: this.#raft,
      links,
      boot: directory.identity.boot,
      levelMax: level.max,
      diskFull: () => this.#fullDisk.refusal,
      isWrong: () => this.#digests.wrongAt !== null,
    });
    this.#snapshots = new Snapshots({
      node: options,
      directory,
      links,
      raft: this.#raft,
      applier: this.#applier,
      isDiskFull: () => this.#fullDisk.isFull,
      onFull: (error, bytes) => this.#fullDisk.becameFull(error, bytes),
      onLevel: (level) => {
        if (this.#level.raise(level)) this.#levelRaised();
      },
      input: (act) => this.#input(act),
      onFailure: (error) => this.onStorageFailure(error),
    });
    this.#members = new Members({
      node: options,
      era: directory.identity.era,
      book,
      raft: this.#raft,
      links,
      level,
      state: () => this.state,
      clusterTimeMs: () => this.#time.status.clusterTimeMs ?? this.state.timeMs,
      ask: (member) => this.#cluster.check(member),
      linearize: (deadlineAt) => this.linearize(deadlineAt),
      execute: (command, deadlineAt) => this.execute(command, deadlineAt),
      input: (act) => this.#input(act),
      halt: (reason, permanence) => this.#halt(reason, permanence),
      isStopped: () => this.#stopped,
    });
    this.memberChanges = this.#members.changes;
    this.memberOperations = this.#members.operations;
    this.memberChanges.listen(() => this.#reviewOutage());
    this.#drain = new Drain({
      ...options.ports,
      self: options.self,
      raft: this.#raft,
      catchUp: (deadlineAt) => {
        const isWrong = this.#digests.wrongAt !== null; // then this node applies nothing
        return isWrong ? Promise.resolve(ok()) : this.#catchUp(deadlineAt);
      },
      committed: () => Math.max(this.#raft.commit, this.#applier.applied),
      check: (member, deadlineAt) => this.#cluster.check(member, deadlineAt),
      finish: (patienceMs) => this.#finishRequests(() => this.#drain.handOver(), patienceMs),
      onChange: () => {
        options.ports.log.info(this.#drain.isDrained ? "drained" : "in service again");
        this.#reviewOutage();
      },
      isStopped: () => this.#stopped,
    });
    this.#collector = new NodeMetricsCollector({
      node: options,
      tickMs,
      directory,
      links,
      raft: this.#raft,
      applier: this.#applier,
      writes: this.#writes,
      reads: this.#reads,
      snapshots: this.#snapshots,
      members: this.#members,
      book,
      level,
      time: this.#time,
      drain: this.#drain,
      digests: this.#digests,
      isDiskFull: () => this.#fullDisk.isFull,
      outage: () => this.outage,
      backup: () => this.#backups?.status,
    });
    this.#expirer = new Expirer({
      clock,
      time: this.#time,
      raft: this.#raft,
      applier: this.#applier,
      execute: (command, deadlineAt) => this.execute(command, deadlineAt),
    });
    const { backup: plan } = options;
    this.#backups = plan && new Backups({
      node: options,
      plan,
      cluster: directory.identity.cluster,
      origin: () => this.#members.origin,
      raft: this.#raft,
      applier: this.#applier,
      time: this.#time,
      snapshots: this.#snapshots,
      status: () => this.status(),
      ask: (member) => this.#cluster.check(member),
      linearize: (deadlineAt) => this.linearize(deadlineAt),
      execute: (command, deadlineAt) => this.execute(command, deadlineAt),
    });
    this.#memory = new MemoryReturn(options.ports);
    this.#hangs = new Hangs(clock, tickMs);
    directory.forgetRecovered();
    this.#ticker = clock.every(tickMs, () => this.#tick());
    this.#schedule();
  }

  // --- Replica ----------------------------------------------------------------------------------

  execute(command: Command, deadlineAt: number): Promise<Result<Outcome, Failure>> {
    const submit = (encoded: Uint8Array): Promise<Result<Outcome, Failure>> => {
      if (this.#stopping) return Promise.resolve(err(failures.stopping(this.#raft.leader)));
      if (this.outage !== null) return Promise.resolve(err(this.outage));
      this.#schedule();
      const bytesMax = outcomeBytesMax(command);
      return this.#writes.submit({ command: encoded, outcomeBytesMax: bytesMax, deadlineAt });
    };
    if (commandBytes(command) <= limits.turnBytesMax) return submit(encodeCommand(command));
    return encodeLongCommand(command, this.#options.ports.clock).then(submit);
  }

  levels(): ReadonlyMap<NodeId, number | null> {
    return this.#members.levels;
  }

  raiseLevel(level: number, deadlineAt: number): Promise<Result<Outcome, Failure>> {
    return this.execute(raiseLevelCommand(this.state.records("setting"), level), deadlineAt);
  }

  linearize(deadlineAt: number): Promise<Result<void, Failure>> {
    if (this.#stopped) return Promise.resolve(err(failures.stopping(this.#raft.leader)));
    const { outage } = this;
    return outage === null ? this.#catchUp(deadlineAt) : Promise.resolve(err(outage));
  }

  #catchUp(deadlineAt: number): Promise<Result<void, Failure>> {
    this.#schedule();
    return this.#reads.wait(this.#raft.read(), deadlineAt);
  }

  get state(): KvState {
    return this.#applier.kv;
  }

  get outage(): Failure | null {
    const { leader } = this.#raft;
    const { wrongAt } = this.#digests;
    if (wrongAt !== null) return failures.dataWrong(wrongAt, leader);
    if (this.#members.isLeaving) return failures.leaving(leader);
    if (this.#members.isJoining) return failures.joining(leader, this.#members.trouble);
    return this.#drain.isDrained ? failures.drained(leader) : null;
  }

  drain(deadlineAt: number): Promise<Result<readonly NodeId[], string>> {
    return this.#drain.begin(deadlineAt);
  }

  endDrain(): Promise<void> {
    return this.#drain.end();
  }

  backup(): Result<Backup, Failure> {
    if (this.#stopped) return err(failures.stopping(this.#raft.leader));
    const backup = this.#snapshots.backup();
    if (backup !== null) {
      return ok({ ...backup, clusterId: this.#members.origin ?? backup.clusterId });
    }
    const reason = "this node could not store its latest entries: ask another node";
    return err(failures.diskFull(reason, this.#raft.leader));
  }

  /** The state of this node in the Raft protocol. Cheap. */
  get consensus(): RaftStatus {
    return this.#raft.status;
  }

  get membership(): Membership {
    return this.#raft.membership;
  }

  /** The index of the last applied entry. */
  get applied(): Index {
    return this.#applier.applied;
  }

  /** Digest of the replicated state at `applied`. */
  get digest(): string {
    return this.#applier.kv.digest();
  }

  authorise(authorised: Authorised): void {
    this.#book.setKeysInFiles(authorised);
  }

  keepsTrusting(member: NodeId, key: PublicKeyBytes): boolean {
    return this.#book.keepsTrusting(member, key);
  }

  announceKey(key: PublicKeyBytes): Promise<void> {
    return this.#members.announceKey(key);
  }

  get hasJoined(): boolean {
    return this.#book.hasJoined;
  }

  get origin(): string | null {
    return this.#members.origin;
  }

  get hasHung(): boolean {
    return this.#hangs.isRecent;
  }

  memberList(): MemberList {
    return this.#members.list;
  }

  renewLinks(): void {
    this.#links.renew();
  }

  linkKeys(): LinkKeys {
    return this.#links.keys();
  }

  status(): NodeStatus {
    return this.#collector.status();
  }

  async checkedStatus(): Promise<NodeStatus> {
    return await this.#cluster.check(this.id) ?? this.status();
  }

  metrics(): NodeMetrics {
    return this.#collector.metrics();
  }

  async clusterStatus(): Promise<ClusterStatus> {
    const members = await Promise.all(
      this.#members.list.members.map(async ({ version: _, ...member }) => {
        const votes = { isVoter: isVoter(this.membership, member.id) };
        const status = await this.#cluster.check(member.id);
        return { ...member, ...votes, reachable: status !== undefined, ...(status && { status }) };
      }),
    );
    return { cluster: this.#options.clusterName, answeredBy: this.id, members };
  }

  // --- Events from other nodes and from storage; see start.ts ------------------------------------

  onMessage(from: NodeId, message: PeerMessage): void {
    if (this.#stopped) return;
    switch (message.kind) {
      case "raft":
        return this.#input(() => this.#onRaft(message.message));
      case "forward":
        return this.#input(() => this.#writes.onForward(from, message));
      case "forwardReply":
        return this.#writes.onForwardReply(from, message);
      case "snapshotChunk":
        return this.#snapshots.onChunk(from, message);
      case "snapshotAck":
        return this.#snapshots.onAck(from, message);
      case "statusRequest":
        this.#links.send(from, {
          kind: "statusReply",
          id: message.id,
          status: encodeStatus(this.#collector.probedStatus()),
        });
        return;
      case "statusReply":
        if (message.id === KEY_REPORT) {
          return this.#members.founderKeys.received(from, message.status);
        }
        if (message.id === UNREQUESTED) {
          return this.#input(() => this.#fullDisk.onStatus(from, message.status));
        }
        return this.#cluster.answered(from, message.id, message.status);
      case "digest":
        return this.#input(() => this.#digests.received(from, message));
      case "stateRequest":
        return this.#snapshots.provide(from, message.index);
    }
  }

  /** On a full disk, the log takes only entries that follow its end, up to the next new command. */
  #onRaft(message: Message): void {
    if (this.#members.confusesMembers(message)) return;
    if (message.kind !== "append" || !this.#fullDisk.isFull) return this.#raft.step(message);
    this.#applier.takeUnstored(message);
    const { previous, entries } = message;
    if (previous.index > this.#raft.status.last.index) return;
    const end = entries.findIndex(({ kind, index, term }) =>
      kind === "command" && this.#raft.termAt(index) !== term
    );
    this.#raft.step(end === -1 ? message : { ...message, entries: entries.slice(0, end) });
  }

  onCall(request: Called): Promise<Uint8Array> {
    return this.#members.answerCall(request);
  }

  async answers(peer: NodeId): Promise<boolean> {
    return await this.#cluster.ask(peer) !== undefined;
  }

  onPeerUp(peer: NodeId): void {
    this.#time.connected(peer);
    this.#digests.connected(peer);
    this.#input(() => this.#raft.connected(peer));
  }

  onPeerDown(peer: NodeId): void {
    this.#snapshots.disconnected(peer);
    this.#writes.disconnected(peer);
    this.#members.disconnected();
    this.#input(() => this.#raft.disconnected(peer));
  }

  onStored(writes: readonly LogWrite[]): void {
    if (this.#stopped) return;
    const last = writes.at(-1);
    if (last === undefined) return;
    this.#input(() => this.#raft.stored(last.id));
    for (const write of writes) {
      for (const message of write.thenSend) this.#send(message);
      if (!write.snapshot) continue;
      void this.#snapshots.marked(write.snapshot.position.index);
      this.#digests.snapshotStored();
    }
    this.#writes.dispatch(this.id);
  }

  onStorageFailure(error: StorageError): void {
    this.#halt(describeStorageError(error));
  }

  onDiskFull(error: StorageError): void {
    if (this.#stopped) return;
    this.#fullDisk.becameFull(error);
    this.#input(() => this.#raft.refused());
  }

  onDiskSpace(): void {
    this.#fullDisk.gotSpace();
    this.#input(() => this.#raft.resumed());
  }

  // --- Shutdown ----------------------------------------------------------------------------------

  /**
   * Hands leadership over, finishes open requests for at most `patienceMs`, and closes the node.
   */
  async stop(patienceMs: number): Promise<void> {
    if (this.#stopping) return;
    this.#stopping = true;
    void this.#backups?.close(); // early, because aborting an upload takes time
    await this.#finishRequests(() => void this.#raft.transfer(), patienceMs);
    await this.#close();
  }

  #finishRequests(handOver: () => void, patienceMs: number): Promise<void> {
    return finishRequests({
      clock: this.#options.ports.clock,
      raft: this.#raft,
      links: this.#links,
      heartbeatIntervalMs: this.#options.timing.heartbeatIntervalMs,
      handOver: () => this.#input(handOver),
      hasRequests: () => this.#writes.count + this.#reads.count > 0,
      isStopped: () => this.#stopped,
    }, patienceMs);
  }

  #reviewOutage(): void {
    const { outage } = this;
    if (outage?.code === "dataWrong") {
      this.#reads.failAll(outage);
      this.#writes.disown();
    }
    this.outages.notify(outage === null ? 0 : 1);
  }

  async #close(): Promise<void> {
    if (this.#stopped) return;
    this.#stopped = true;
    this.#ticker.cancel();
    this.#writes.close();
    this.#reads.failAll(failures.stopping(this.#raft.leader));
    this.#cluster.close();
    this.#snapshots.close();
    const backups = this.#backups?.close();
    this.#links.close();
    await Promise.all([this.#noted, this.#book.close(), this.#starts.close()]);
    await backups;
    await this.#directory.release();
  }

  /** Stops immediately, because this node was removed or its state cannot be trusted any more. */
  #halt(reason: string, permanence?: Permanence): void {
    if (this.#stopped) return;
    this.#options.ports.log.error("node halted", { reason });
    void this.#close().then(() => this.#options.onHalt(reason, permanence));
  }

  #haltDamaged(finding: string): void {
    this.#haltForGood(
      `${finding}; with this data directory ${this.id} could make the cluster lose writes, so run ` +
        `"keva member replace ${this.id}"`,
    );
  }

  /** A service manager would start the node again, and it would have forgotten the reason. */
  #haltForGood(reason: string): void {
    if (this.#stopped) return;
    const { ports: { disk, log }, directory: path } = this.#options;
    this.#noted = writeNote({ disk, path }, "halted", reason).then((written) => {
      if (written.ok) return;
      const fields = { reason: written.error.reason };
      log.error(
        "the data directory was not marked as halted; do not start this node again",
        fields,
      );
    });
    this.#halt(reason, { isPermanent: true });
  }

  // --- The loop ----------------------------------------------------------------------------------

  #input(act: () => void): void {
    if (this.#stopped) return;
    act();
    this.#schedule();
  }

  #schedule(): void {
    if (this.#turnScheduled || this.#stopped) return;
    this.#turnScheduled = true;
    this.#options.ports.clock.soon(() => this.#turn());
  }

  #turn(): void {
    this.#turnScheduled = false;
    if (this.#stopped) return;
    this.#writes.dispatch(this.id);
    const ready = this.#raft.take();
    if (ready.halt !== null) {
      return this.#raft.isDamaged ? this.#haltDamaged(ready.halt) : this.#halt(ready.halt);
    }
    if (this.#level.appended(ready.write?.entries ?? [])) this.#levelRaised();
    for (const message of ready.send) this.#send(message);
    if (ready.write) this.#directory.wal.append(ready.write);
    if (ready.restore) this.#applier.restore(ready.restore);
    for (const reads of ready.confirmedReads) this.#reads.confirmed(reads);
    if (this.#applier.advance(this.#raft)) this.#applyMoreSoon();
    else this.#fullDisk.applied(ready.confirmedReads.at(-1)?.index ?? 0);
    this.#members.review();
    this.#reads.applied(this.#applier.applied);
    this.advances.notify(this.#applier.applied);
    this.#snapshots.takeWhenDue();
    this.#collector.reviewRole();
  }

  /** Turns that follow each other directly would delay the messages of an election. */
  #applyMoreSoon(): void {
    if (this.#raft.leader !== null) return this.#schedule();
    void this.#options.ports.clock.yield().then(() => this.#schedule());
  }

  #tick(): void {
    const now = this.#options.ports.clock.now();
    this.#collector.ticked(now);
    this.#hangs.tick();
    const { copyRefusal } = this.#links;
    if (copyRefusal !== null) return this.#haltDamaged(copyRefusal);
    this.#input(() => this.#raft.tick());
    this.#writes.tick();
    this.#input(() => this.#members.tick());
    if (this.#stopped) return; // it was removed
    this.#digests.tick();
    // If no other node could lead before, one may be able to now.
    const isUnfit = this.outage !== null && !this.#members.isJoining &&
      this.#raft.role === "leader";
    if (isUnfit) this.#input(() => this.#drain.handOver());
    this.#reads.expire(now, this.#raft.leader, this.#members.trouble);
    this.#snapshots.tick();
    this.#time.tick();
    this.#input(() => this.#fullDisk.tick());
    this.#expirer.tick();
    this.#backups?.tick();
    this.#memory.tick(this.state, this.#raft.status.snapshot.index);
    // With a stalled disk, the copies of this leader do not count, so writes wait for more
    // followers.
    const stalled = this.#directory.wal.status().pendingSyncMs;
    if (stalled > this.#options.timing.electionTimeoutMs) this.#input(() => this.#raft.transfer());
  }

  /** Excludes older versions, from the links and from the data directory (N9). */
  #levelRaised(): void {
    const { min: level } = this.#level;
    this.#options.ports.log.info("level raised", { level });
    this.#directory.raiseLevel(level);
    this.#links.review();
  }

  #send(message: Message): void {
    if (this.#members.confusesMembers(message)) return;
    if (message.kind === "install") {
      // The snapshots of a node with wrong data may be wrong too.
      if (this.#digests.wrongAt !== null) return this.#raft.lost(message.to);
      if (this.#fullDisk.needsSnapshot(message.to)) return this.#snapshots.send(message);
      return this.#raft.lost(message.to);
    }
    if (message.kind === "append") this.#collector.appended(message.entries.length);
    const sent = this.#links.send(message.to, { kind: "raft", message });
    if (!sent && message.kind === "append") this.#raft.lost(message.to);
  }

  #restored(index: Index): void {
    this.#writes.skippedTo(index);
    this.#digests.restored(index);
    this.#schedule();
  }
}

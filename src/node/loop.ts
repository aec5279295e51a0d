/**
 * The loop that connects Raft, storage, the other nodes and the state machine.
 *
 * All inputs of one turn of the event loop (messages, proposals, reads, stored writes, ticks) go
 * into Raft first. At the end of the turn, `take()` returns the results of all of them: one log
 * write, one message per follower, one read round. So batches grow with the load, and nothing waits
 * for a timer.
 */

import { ChangeNotifier, err, limits, type Result, sleep, untilDeadline } from "../base/mod.ts";
import {
  type Command,
  commandBytes,
  encodeCommand,
  encodeLongCommand,
  type Outcome,
  outcomeBytesMax,
  type Unreadable,
} from "../state/kv/mod.ts";
import type { Links } from "../consensus/peers/mod.ts";
import type { LogDamage, Message } from "../consensus/raft/mod.ts";
import type { LoopControl } from "./core/context.ts";
import { failures } from "./core/failures.ts";
import type { NodeHaltOptions, NodeOptions } from "./core/options.ts";
import { RESTING_TICKS_MAX, type Tick, Ticker } from "./core/ticker.ts";
import type { Failure } from "./core/types.ts";
import { finishRequests, needsBalancerNotice } from "./departure/shutdown.ts";
import { damageAdviceText } from "./integrity/advice.ts";
import { createParts, type OpenedNodeResources, type Parts } from "./parts.ts";

/** The peers to which a long message is being sent, and those from which one is arriving. */
type LinkProgress = ReturnType<Links["takeProgress"]>;

const BACKLOG_SLICE_MS = 20;

export class Loop implements LoopControl {
  readonly parts: Parts;
  /** Notifies its listeners once per turn in which entries were applied. */
  readonly advances = new ChangeNotifier();
  readonly #options: NodeOptions;
  readonly #ticker: Ticker;
  readonly #replay = Promise.withResolvers<void>();
  /** The commit index at startup, up to which the log is replayed. Infinity after the replay. */
  #replayEnd: number;

  /** The time at which the loop must pause applying a backlog, and yield to the event loop. */
  #yieldAt: number | undefined;
  #turnScheduled = false;
  #isStopBegun = false;
  #stopping = false;
  #stopped = false;
  /** Resolves when the node is closed and has released its data directory. */
  readonly #closed = Promise.withResolvers<void>();

  constructor(options: NodeOptions, started: OpenedNodeResources) {
    this.#options = options;
    this.parts = createParts(options, started, this);
    this.#replayEnd = this.parts.raft.commit;
    started.directory.forgetRecovered();
    this.#ticker = new Ticker({
      clock: options.ports.clock,
      tickMs: this.parts.tickMs,
      heartbeatTicks: this.parts.raft.heartbeatTicks,
      isIdle: () => this.#isIdle,
      onTick: (tick) => this.#tick(tick),
    });
    this.schedule();
  }

  isStopped(): boolean {
    return this.#stopped;
  }

  get replayed(): Promise<void> {
    return this.#replay.promise;
  }

  // --- Requests ---------------------------------------------------------------------------------

  execute(command: Command, deadlineAt: number): Promise<Result<Outcome, Failure>> {
    if (!this.parts.applier.kv.needsConversion) return this.submit(command, deadlineAt);
    return this.linearize(deadlineAt).then((done) =>
      done.ok ? this.submit(command, deadlineAt) : done
    );
  }

  submit(command: Command, deadlineAt: number): Promise<Result<Outcome, Failure>> {
    const { raft, serving, writes } = this.parts;
    const submit = (encoded: Uint8Array): Promise<Result<Outcome, Failure>> => {
      if (this.#stopping) return Promise.resolve(err(failures.stopping(raft.leader)));
      if (serving.inability !== null) return Promise.resolve(err(serving.inability));
      this.schedule();
      const bytesMax = outcomeBytesMax(command);
      return writes.submit({ command: encoded, outcomeBytesMax: bytesMax, deadlineAt });
    };
    const encode = () =>
      commandBytes(command) <= limits.turnBytesMax
        ? submit(encodeCommand(command))
        : encodeLongCommand(command, this.#options.ports.clock).then(submit);
    // The values that the command reads are loaded before it is proposed. Once in the log, a
    // command that waits for a value blocks all later entries, forever if the value is lost.
    const { applier: { kv }, scrubber } = this.parts;
    if (serving.inability !== null) return Promise.resolve(err(serving.inability));
    const reading = kv.prefetch(command, { isThorough: scrubber.hasUnrepaired });
    if (!(reading instanceof Promise)) return encode();
    return untilDeadline(this.#options.ports.clock, reading, deadlineAt).then((read) => {
      if (read === undefined) return err(failures.valuesTimedOut(raft.leader));
      return read.ok || read.error.kind !== "damaged"
        ? encode()
        : this.#refuseIfStillLost(command, read.error, deadlineAt);
    });
  }

  /**
   * Called when `command` needs a value that is damaged on this node. Catches up with the leader,
   * and executes the command if the value has been replaced meanwhile, or can now be read (a peer
   * with an intact copy may be back). Refuses the command in all other cases.
   */
  async #refuseIfStillLost(
    command: Command,
    lost: Unreadable,
    deadlineAt: number,
  ): Promise<Result<Outcome, Failure>> {
    const caughtUp = await this.linearize(deadlineAt);
    if (!caughtUp.ok) return caughtUp;
    const { applier: { kv }, clock, raft } = this.parts;
    if (!kv.isReplaced(lost)) {
      const reading = kv.values.readAll([lost.wanted], "client");
      const read = await untilDeadline(clock, reading, deadlineAt);
      if (read === undefined) return err(failures.valuesTimedOut(raft.leader));
      if (!read.ok && !kv.isReplaced(lost)) return err(failures.valueLost(lost, raft.leader));
    }
    return await this.execute(command, deadlineAt);
  }

  linearize(deadlineAt: number): Promise<Result<void, Failure>> {
    const { applier, conversion, raft, serving } = this.parts;
    if (this.#stopped) return Promise.resolve(err(failures.stopping(raft.leader)));
    if (serving.inability !== null) return Promise.resolve(err(serving.inability));
    return applier.kv.needsConversion ? conversion.untilDone(deadlineAt) : this.catchUp(deadlineAt);
  }

  /** Like `linearize`, but also works while this node serves no clients. */
  catchUp(deadlineAt: number): Promise<Result<void, Failure>> {
    const { reads, raft } = this.parts;
    this.schedule();
    return reads.wait(raft.read(), deadlineAt);
  }

  // --- Turns -------------------------------------------------------------------------------------

  /** Runs `act`, which passes input to Raft, and schedules a turn. A heartbeat ends no rest. */
  input(act: () => void, { isHeartbeat = false } = {}): void {
    if (this.#stopped) return;
    if (!isHeartbeat) this.#ticker.wake();
    act();
    this.schedule();
  }

  schedule(): void {
    if (this.#turnScheduled || this.#stopped) return;
    this.#turnScheduled = true;
    this.#options.ports.clock.soon(() => this.#turn());
  }

  #turn(): void {
    const { parts } = this;
    const { raft, applier, reads } = parts;
    this.#turnScheduled = false;
    if (this.#stopped) return;
    parts.writes.dispatch();
    const ready = raft.take();
    if (ready.halt !== null) {
      return raft.damage === null
        ? this.halt(ready.halt)
        : this.#haltDamaged(raft.damage, ready.halt);
    }
    if (parts.level.appended(ready.write?.entries ?? [])) parts.onLevelRaised();
    parts.forks.review();
    for (const message of ready.send) this.send(message);
    if (ready.write) parts.directory.wal.append(ready.write);
    if (ready.restore) applier.restore(ready.restore);
    for (const batch of ready.confirmedReads) reads.confirmed(batch);
    if (applier.advance(raft, parts.largeDeletes)) this.#applyMoreSoon();
    else {
      this.#yieldAt = undefined;
      parts.directory.wal.clearReadCache();
      parts.fullDisk.applied(ready.confirmedReads.at(-1)?.index ?? 0);
    }
    parts.members.review();
    reads.applied(applier.applied);
    this.advances.notify(applier.applied);
    if (applier.applied >= this.#replayEnd || parts.replica.needsRepair || parts.repair.isBlocked) {
      this.#replayEnd = Infinity;
      this.#replay.resolve();
    }
    if (this.#replayEnd === Infinity) parts.snapshots.takeWhenDue();
    parts.collector.reviewRole();
  }

  /**
   * Schedules a turn that applies more of a backlog of entries. Yields to the event loop every
   * `BACKLOG_SLICE_MS`, so that heartbeats are read in time to prevent an election. While there is
   * no leader, yields before every turn, so that votes are not delayed.
   */
  #applyMoreSoon(): void {
    const { clock } = this.#options.ports;
    const yieldAt = this.#yieldAt ??= clock.now() + BACKLOG_SLICE_MS;
    if (this.parts.raft.leader !== null && clock.now() < yieldAt) return this.schedule();
    void clock.yield().then(() => {
      this.#yieldAt = undefined;
      this.schedule();
    });
  }

  get #isIdle(): boolean {
    const { raft, replica, serving, space, writes, reads, cleaner, snapshots } = this.parts;
    const { expirer, tickMs } = this.parts;
    return raft.isIdle && writes.count === 0 && reads.count === 0 && replica.isCurrent &&
      serving.inability === null && !space.isTight && !cleaner.isRunning && snapshots.isIdle &&
      !expirer.isDueWithin(RESTING_TICKS_MAX * tickMs);
  }

  #tick({ count, isBackgroundDue, lateMs }: Tick): void {
    const { parts } = this;
    const now = this.#options.ports.clock.now();
    parts.collector.ticked(now, lateMs);
    parts.hangs.tick();
    const { copyRefusal } = parts.links;
    if (copyRefusal !== null) {
      return this.#haltDamaged(
        copyRefusal.code === "duplicateProcess" ? "clone" : "lost",
        copyRefusal.reason,
      );
    }
    const progress = parts.links.takeProgress();
    this.#tickConsensus(progress, count);
    if (!isBackgroundDue) {
      // It keeps its own time for looking whether the data directory is still there.
      parts.scrubber.tick();
      // Only a leader has something to send. Its expirer would take a missed tick for a pause.
      if (parts.raft.role !== "leader") return;
      parts.expirer.tick();
      return this.schedule();
    }
    // `members`, `forks` and `digests` look for problems. `serving` runs after them, and reacts by
    // halting the node or beginning an outage. A halt skips the rest of the tick.
    for (const part of [parts.members, parts.forks, parts.digests, parts.serving]) {
      if (!this.#stopped) part.tick();
    }
    if (this.#stopped) return;
    this.#handOverIfUnfit();
    parts.priority.tick();
    parts.conversion.tick();
    parts.reads.expire(now, (isConfirmed) => this.#readFailure(isConfirmed));
    this.#tickStorage(progress);
    // Cluster time is checked and corrected first, because expiry and backups depend on it.
    for (const part of [parts.time, parts.timeCorrection, parts.expirer, parts.recipients]) {
      part.tick();
    }
    parts.backups?.tick();
    parts.rollouts.tick();
    parts.memory.tick(parts.applier.kv, parts.raft.status.snapshot.index);
    this.schedule();
  }

  /**
   * Ticks Raft. A long message delays the heartbeats queued behind it, so a healthy peer could time
   * out. To prevent that, Raft is first told which peers are still sending or receiving one.
   */
  #tickConsensus({ to, from }: LinkProgress, count: number): void {
    const { raft, largeDeletes, writes } = this.parts;
    for (const peer of to) raft.transferring(peer, "to");
    for (const peer of from) raft.transferring(peer, "from");
    largeDeletes.tick();
    for (let left = count; left > 0; left--) raft.tick();
    writes.tick();
  }

  /**
   * The order matters. Free disk space is measured first, because the other parts depend on it.
   * Snapshots get to claim that space before the cleaner and the eraser. Those two copy values out
   * of old value files, which frees nothing until a snapshot allows the old files to be deleted.
   */
  #tickStorage({ to, from }: LinkProgress): void {
    const { space, replacedValues, retention, snapshots, transfers, intake } = this.parts;
    const { fullDisk, room, admission, scrubber, historyLimits, cleaner, eraser } = this.parts;
    for (const part of [space, replacedValues, retention, snapshots]) part.tick();
    transfers.sender.tick(to);
    intake.tick(from);
    for (const part of [fullDisk, room, admission]) part.tick();
    const { historyFetcher, historyIndexer, increments } = this.parts;
    for (const part of [scrubber, historyFetcher, historyLimits, cleaner, eraser]) part.tick();
    // These would take a quarter of the time in which clients wait for the replay.
    if (this.#replayEnd === Infinity) {
      for (const part of [historyIndexer, increments]) {
        part.tick();
      }
    }
  }

  #handOverIfUnfit(): void {
    const { directory, drain, largeDeletes, raft, serving } = this.parts;
    if (raft.role !== "leader") return;
    if (serving.beginsHandover()) drain.handOver();
    // A leader whose disk has stalled transfers leadership, because its unsynced log cannot help to
    // commit entries. The check is skipped just after a large delete: such a delete blocks the
    // event loop, so that even a healthy disk's sync looks slow.
    const stalledMs = largeDeletes.isRecent ? 0 : directory.wal.status().pendingSyncMs;
    if (stalledMs > this.#options.timing.electionTimeoutMs) raft.transfer();
  }

  #readFailure(isConfirmed: boolean): Failure {
    const { intake, members, raft: { leader }, repair } = this.parts;
    if (repair.isBlocked) return failures.blocked(leader);
    if (leader === null) return failures.noLeader(null, members.problem);
    const incoming = intake.progress.status;
    if (incoming !== undefined) return failures.awaitsSnapshot(incoming, leader);
    return isConfirmed ? failures.behind(leader) : failures.readTimedOut(leader);
  }

  send(message: Message): void {
    const { members, raft, transfers, collector, links, forks } = this.parts;
    if (members.confusesMembers(message)) return;
    if (!forks.allows(message)) return raft.lost(message.to);
    if (message.kind === "install") return transfers.install(message);
    if (message.kind === "append") collector.appended(message.entries.length);
    const sent = links.send(message.to, { kind: "raft", message });
    if (!sent && message.kind === "append") raft.lost(message.to);
  }

  // --- Shutdown ----------------------------------------------------------------------------------

  /**
   * Hands leadership over, finishes open requests for at most `timeoutMs`, and closes the node.
   *
   * With `dismissClients`, new requests are still served during two initial steps. First, load
   * balancers, if any, get half of `timeoutMs` to notice the shutdown. Then `dismissClients` gets
   * half of the remaining time to send the clients away.
   */
  async stop(timeoutMs: number, dismissClients?: () => Promise<void>): Promise<void> {
    const { backups, clock, priority, raft, snapshots, serving } = this.parts;
    if (this.#isStopBegun) return await this.#closed.promise;
    this.#isStopBegun = true;
    backups?.beginStop();
    const deadlineAt = clock.now() + timeoutMs;
    const finish = (ms: number) =>
      finishRequests(this.parts, () => priority.resign() || raft.transfer(), ms);
    if (dismissClients !== undefined) {
      serving.report({ stopping: failures.stopping(null) });
      const noticeMs = needsBalancerNotice(this.parts) ? timeoutMs / 2 : 0;
      const servingMs = noticeMs + (timeoutMs - noticeMs) / 2;
      const closing = noticeMs > 0 ? sleep(clock, noticeMs).then(dismissClients) : dismissClients();
      const dismissed = untilDeadline(clock, closing, clock.now() + servingMs);
      await Promise.all([dismissed, finish(servingMs)]);
    }
    this.#stopping = true;
    await finish(deadlineAt - clock.now());
    await backups?.continuous?.saveLast();
    // A damaged log segment is deleted in the background once a snapshot covers it. That deletion
    // must finish before the node stops, or the next start would fail on the damage.
    if (this.parts.scrubber.hasUnrepaired) await this.parts.retention.finishDrop(deadlineAt);
    await snapshots.takeBeforeStop(deadlineAt);
    await this.#close();
  }

  async #close(): Promise<void> {
    const { writes, reads, raft, cluster, snapshots, backups, links, registry, starts, directory } =
      this.parts;
    if (this.#stopped) return await this.#closed.promise;
    this.#stopped = true;
    this.#ticker.stop();
    this.#replay.resolve();
    writes.close();
    reads.failAll(failures.stopping(raft.leader));
    cluster.close();
    this.parts.relay.close();
    this.parts.repair.close();
    this.parts.historyFetcher.close();
    this.parts.historyIndexer.close();
    this.parts.memory.close();
    const { transfers, intake, retention, increments } = this.parts;
    transfers.sender.cancelAll();
    const snapshotsClosed = Promise.all(
      [intake, snapshots, increments, retention].map((one) => one.close()),
    );
    const backupsClosed = backups?.close();
    links.close();
    const { scrubber, eraser, space, serving, formers } = this.parts;
    const filesClosed = [serving, scrubber, eraser, space, registry, starts, formers].map((one) =>
      one.close()
    );
    try {
      await Promise.all([snapshotsClosed, backupsClosed, ...filesClosed]);
      await directory.release();
    } finally {
      this.#closed.resolve();
    }
  }

  /** Stops immediately, because this node was removed or its state cannot be trusted any more. */
  halt(reason: string, permanence?: NodeHaltOptions): void {
    if (this.#stopped) return;
    this.#options.ports.log.error("node halted", { reason });
    void this.#close().then(() => this.#options.onHalt(reason, permanence));
  }

  #haltDamaged(damage: LogDamage | "clone", finding: string): void {
    const reason = `${finding}; ${damageAdviceText(this.#options, damage)}`;
    this.parts.serving.report({ unsafeDirectory: { reason } });
  }
}

/**
 * The loop that connects Raft, storage, the other nodes and the state machine.
 *
 * All inputs of one turn of the event loop (messages, proposals, reads, stored writes, ticks) go
 * into Raft first. At the end of the turn, `take()` returns the results of all of them: one log
 * write, one message per follower, one read round. So batches grow with the load, and nothing waits
 * for a timer.
 */

import { ChangeNotifier } from "../base/mod.ts";
import type { Message } from "../consensus/raft/mod.ts";
import type { NodeHaltOptions, NodeOptions } from "./core/options.ts";
import { type Tick, Ticker } from "./core/ticker.ts";
import { type Components, createParts, type OpenedNodeResources, type Wiring } from "./parts.ts";
import type { PartTick } from "./core/part.ts";
import type { RequestPart } from "./writes/part.ts";

const BACKLOG_SLICE_MS = 20;

export class Loop {
  /** What the parts own, for `node.ts` and `inbox.ts`. */
  readonly components: Components;
  /** Notifies its listeners once per turn in which entries were applied. */
  readonly advances = new ChangeNotifier();
  readonly #options: NodeOptions;
  readonly #context: Wiring["context"];
  readonly #parts: Wiring["parts"];
  readonly #ticker: Ticker;
  readonly #replay = Promise.withResolvers<void>();
  /** The commit index at startup, up to which the log is replayed. Infinity after the replay. */
  #replayEnd: number;

  /** The time at which the loop must pause applying a backlog, and yield to the event loop. */
  #yieldAt: number | undefined;
  #turnScheduled = false;
  #isStopBegun = false;
  #stopped = false;
  /** Resolves when the node is closed and has released its data directory. */
  readonly #closed = Promise.withResolvers<void>();

  constructor(options: NodeOptions, started: OpenedNodeResources) {
    this.#options = options;
    const { context, parts, components } = createParts(options, started, this);
    [this.#context, this.#parts, this.components] = [context, parts, components];
    this.#replayEnd = context.raft.commit;
    started.directory.forgetRecovered();
    this.#ticker = new Ticker({
      clock: options.ports.clock,
      tickMs: components.tickMs,
      heartbeatTicks: context.raft.heartbeatTicks,
      isIdle: () => this.#isIdle,
      onTick: (tick) => this.#tick(tick),
    });
    this.schedule();
  }

  isStopped(): boolean {
    return this.#stopped;
  }

  get requests(): RequestPart {
    return this.#parts.requests;
  }

  get replayed(): Promise<void> {
    return this.#replay.promise;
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
    const { directory, level, raft, reads, replica, onLevelRaised } = this.#context;
    const { applier, disk, integrity, maintenance, members, metrics, requests, snapshots } =
      this.#parts;
    this.#turnScheduled = false;
    if (this.#stopped) return;
    requests.writes.dispatch();
    const ready = raft.take();
    if (ready.halt !== null) {
      return raft.damage === null
        ? this.halt(ready.halt)
        : integrity.haltDamaged(raft.damage, ready.halt);
    }
    if (level.appended(ready.write?.entries ?? [])) onLevelRaised();
    integrity.forks.review();
    for (const message of ready.send) this.send(message);
    if (ready.write) directory.wal.append(ready.write);
    if (ready.restore) applier.restore(ready.restore);
    for (const batch of ready.confirmedReads) reads.confirmed(batch);
    if (applier.advance(raft, snapshots.largeDeletes)) this.#applyMoreSoon();
    else {
      this.#yieldAt = undefined;
      directory.wal.clearReadCache();
      disk.fullDisk.applied(ready.confirmedReads.at(-1)?.index ?? 0);
    }
    members.review();
    reads.applied(applier.applied);
    this.advances.notify(applier.applied);
    if (applier.applied >= this.#replayEnd || replica.needsRepair || maintenance.repair.isBlocked) {
      this.#replayEnd = Infinity;
      this.#replay.resolve();
    }
    if (this.#replayEnd === Infinity) snapshots.snapshots.takeWhenDue();
    metrics.reviewRole();
  }

  /**
   * Schedules a turn that applies more of a backlog of entries. Yields to the event loop every
   * `BACKLOG_SLICE_MS`, so that heartbeats are read in time to prevent an election. While there is
   * no leader, yields before every turn, so that votes are not delayed.
   */
  #applyMoreSoon(): void {
    const { clock } = this.#options.ports;
    const yieldAt = this.#yieldAt ??= clock.now() + BACKLOG_SLICE_MS;
    if (this.#context.raft.leader !== null && clock.now() < yieldAt) return this.schedule();
    void clock.yield().then(() => {
      this.#yieldAt = undefined;
      this.schedule();
    });
  }

  get #isIdle(): boolean {
    const [{ raft, replica }, { requests, disk, maintenance, snapshots, time }] = [
      this.#context,
      this.#parts,
    ];
    return raft.isIdle && replica.isCurrent && requests.isIdle && disk.isIdle &&
      maintenance.isIdle && snapshots.isIdle && time.isIdle;
  }

  #tick({ count, isBackgroundDue, lateMs }: Tick): void {
    const { clock, links, raft } = this.#context;
    const { members, integrity, departure, requests, disk, snapshots } = this.#parts;
    const { history, maintenance, time, backups, metrics } = this.#parts;
    metrics.ticked(clock.now(), lateMs);
    time.hangs.tick();
    integrity.checkNoCopy();
    if (this.#stopped) return;
    const tick = { progress: links.takeProgress(), isReplayed: this.#replayEnd === Infinity };
    this.#tickRaft(tick, count);
    if (!isBackgroundDue) {
      // It keeps its own time for looking whether the data directory is still there.
      maintenance.scrubber.tick();
      // Only a leader has something to send. Its expirer would take a missed tick for a pause.
      if (raft.role !== "leader") return;
      time.expirer.tick();
      return this.schedule();
    }
    // The parts that look for problems come first, and a halt skips the rest. The disk is measured
    // before anything needs its space. Snapshots claim that before maintenance, whose copies free
    // nothing until a snapshot allows it. Backups depend on the corrected time.
    const inOrder: { tick(tick: PartTick): void }[] = [
      members,
      integrity,
      departure,
      disk,
      snapshots,
      requests,
      history,
      maintenance,
      time,
      backups,
    ];
    for (const part of inOrder) if (!this.#stopped) part.tick(tick);
    this.schedule();
  }

  /**
   * A long message delays the heartbeats queued behind it, so a healthy peer could time out. To
   * prevent that, Raft is first told which peers are still sending or receiving one.
   */
  #tickRaft({ progress: { to, from } }: PartTick, count: number): void {
    const [{ raft }, { snapshots, requests }] = [this.#context, this.#parts];
    for (const peer of to) raft.transferring(peer, "to");
    for (const peer of from) raft.transferring(peer, "from");
    snapshots.largeDeletes.tick();
    for (let left = count; left > 0; left--) raft.tick();
    requests.writes.tick();
  }

  send(message: Message): void {
    const [{ raft, links }, { members, integrity, snapshots, metrics }] = [
      this.#context,
      this.#parts,
    ];
    if (members.confusesMembers(message)) return;
    if (!integrity.forks.allows(message)) return raft.lost(message.to);
    if (message.kind === "install") return snapshots.transfers.install(message);
    if (message.kind === "append") metrics.appended(message.entries.length);
    const sent = links.send(message.to, { kind: "raft", message });
    if (!sent && message.kind === "append") raft.lost(message.to);
  }

  // --- Shutdown ----------------------------------------------------------------------------------

  /** Lets the node finish its work for at most `timeoutMs`, and closes it. */
  async stop(timeoutMs: number, dismissClients?: () => Promise<void>): Promise<void> {
    if (this.#isStopBegun) return await this.#closed.promise;
    this.#isStopBegun = true;
    await this.#parts.departure.finish(timeoutMs, dismissClients);
    await this.#close();
  }

  async #close(): Promise<void> {
    if (this.#stopped) return await this.#closed.promise;
    const { requests, history, maintenance, snapshots, backups, integrity, disk } = this.#parts;
    const { directory, links, registry, starts } = this.#context;
    this.#stopped = true;
    this.#ticker.stop();
    this.#replay.resolve();
    const closing = [
      requests,
      history,
      maintenance,
      snapshots,
      backups,
      links,
      integrity,
      disk,
      registry,
      starts,
    ]
      .map((one) => one.close());
    try {
      await Promise.all(closing);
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
}

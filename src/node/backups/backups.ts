/**
 * The schedule of backups. When one is due, the leader chooses a node, a follower if possible, and
 * names it in its own status. That node sees this, makes the backup, and shows the result in its
 * own status. Older versions ignore these fields, and are not chosen.
 *
 * If a leader is replaced meanwhile, the next one finds the running backup in the same way. In rare
 * cases two nodes make one, which does no harm.
 */

import {
  BACKUP_CLEANUP_TIMEOUT_MS,
  ScheduledBackupManager,
  type ScheduledBackupSettings,
  StoreError,
} from "../../backup/mod.ts";
import { err, hex, limits, ok, type Result, untilDeadline, utf8 } from "../../base/mod.ts";
import { recentClockJumpsTotalMs } from "../../kv/mod.ts";
import { storedRegistry } from "../../members/mod.ts";
import { memberIds, type NodeId } from "../../raft/mod.ts";
import type { SnapshotReader } from "../../storage/mod.ts";
import type {
  BackupStatus,
  ContinuousBackupStatus,
  LastBackup,
  NodeStatus,
} from "../../wire/mod.ts";
import type { NodeContext } from "../context.ts";
import type { ClusterTime } from "../cluster_time.ts";
import { checkReadiness, type ClusterView } from "../cluster_view.ts";
import { backupIdOf, leaveOtherHistory } from "./backup_id.ts";
import { ContinuousBackup } from "./continuous.ts";
import {
  isNewer,
  readLastBackup,
  recordBackupCommand,
  recordedBackup,
  SETTINGS_FORMAT_LEVEL,
} from "./last_backup.ts";
import { imageChunks } from "../snapshots/images.ts";
import { Pacer } from "../snapshots/pace.ts";
import type { Snapshots } from "../snapshots/snapshots.ts";

type Context = NodeContext & {
  readonly snapshots: Snapshots;
  readonly time: ClusterTime;
  readonly cluster: ClusterView;
  readonly collector: { status(): NodeStatus };
};

/** How often the leader checks whether a backup is due, and a follower whether it was chosen. */
const LOOK_INTERVAL_MS = 5_000;
/** If the chosen node has not begun the backup within this time, the attempt counts as failed. */
const BEGIN_MS_MAX = 30_000;
/** The pause after a failure. It doubles up to the interval of the schedule. */
const RETRY_MS_MIN = 30_000;
/** After a backup, one that closes a gap waits so many times as long as that has taken. */
const GAP_PAUSE_FACTOR = 3;
/** A follower that lacks more entries than this is still catching up. */
const LAG_MAX = 1_000;
/**
 * How long closing waits for a running backup. It is a little longer than the backup store's own
 * cleanup, so that the log can say which files were left behind.
 */
const CLOSE_TIMEOUT_MS = BACKUP_CLEANUP_TIMEOUT_MS + 250;

/** The `keysId` of a backup whose changes are encrypted for other keys. No node has it. */
const MIXED_KEYS = "mixed";

type Task = {
  readonly id: string;
  readonly by: NodeId;
  /** The path of the last backup when the task began. */
  readonly follows: string | undefined;
  readonly begunAt: number;
  /** When the chosen node was last known to work on it. */
  readonly since: number;
};
type Job = NonNullable<BackupStatus["job"]>;

export class Backups {
  readonly continuous: ContinuousBackup | undefined;
  readonly #context: Context;
  readonly #plan: ScheduledBackupSettings;
  /** The cluster id, which is derived from the name, so other clusters may have it too. */
  readonly #clusterId: string;
  /** Stands for the public keys of this node, if it has any. */
  readonly #keys: { readonly keysId?: string };
  readonly #keeper: ScheduledBackupManager;
  readonly #pace: Pacer;
  #closed = false;
  #closeAt: number | undefined;
  #making: Promise<void> | undefined;
  #isLooking = false;
  #lookAt = 0;
  #isSearched = false;
  /** The last backup that its maker was asked to look for, and whether it is gone. */
  #sought: { readonly path: string; readonly isLost: boolean } | undefined;
  #makerAwayAt = Infinity;
  /** The backup before the last one that this leader had made. It needs no second successor. */
  #followed: string | undefined;
  /** The newest backup that other nodes have reported, or that was found in the backup store. */
  #learned: LastBackup | undefined;
  /** The backup that this node is making, or has made last. */
  #job: Job | undefined;
  /** On the leader: the backup that is due, and the node that was chosen to make it. */
  #task: Task | undefined;
  #taskCount = 0;
  /** On the leader: the nodes whose attempts have failed since the last successful backup. */
  readonly #failed = new Set<NodeId>();
  #failures = 0;
  #problem: string | undefined;
  #retryAt = 0;
  /** On the leader: when the next backup may begin, by the schedule and to close a gap. */
  #notBefore = { scheduled: 0, forGap: 0 };

  constructor(context: Context, plan: ScheduledBackupSettings) {
    const { clock, log, directory, node: { ports: { hash }, clusterName: cluster } } = context;
    this.#context = context;
    this.#plan = plan;
    this.#clusterId = hex(directory.identity.cluster);
    const recipients = plan.encryption?.recipients.toSorted().join() ?? "";
    this.#keys = recipients ? { keysId: hex(hash.sha256(utf8(recipients)).subarray(0, 4)) } : {};
    this.#pace = new Pacer(clock);
    this.#keeper = new ScheduledBackupManager({
      plan,
      hash,
      log,
      cluster,
      origin: () => context.origin() as string,
      backupId: this.#backupId,
      sharedId: this.#clusterId,
      originIn: ({ head, records }) => storedRegistry(records, hex(head.cluster))?.origin,
      pause: () => this.#pause(),
    });
    this.continuous = !plan.isContinuous ? undefined : new ContinuousBackup(context, {
      plan,
      keeper: this.#keeper,
      last: () => this.#last,
      backupId: this.#backupId,
      recordKeys: () => this.#recordKeys(),
      nowMs: () => this.#nowMs(),
      onRecovered: () => this.#retryAt = 0,
    });
  }

  get status(): BackupStatus {
    const last = this.#last;
    const isLeader = this.#context.raft.role === "leader";
    const continuous = this.continuous?.status;
    return {
      everyMs: this.#plan.everyMs,
      ...this.#keys,
      ...this.#sought?.isLost && this.#sought.path === last?.path && { lost: last.path },
      ...continuous && { continuous },
      ...last !== undefined && { last },
      ...this.#job !== undefined && { job: this.#job },
      ...isLeader && this.#task !== undefined && { task: { id: this.#task.id, by: this.#task.by } },
      ...isLeader && this.#problem !== undefined && { problem: this.#problem },
    };
  }

  tick(): void {
    const now = this.#context.clock.now();
    this.continuous?.tick();
    if (this.#closed || this.#isLooking || now < this.#lookAt) return;
    this.#lookAt = now + LOOK_INTERVAL_MS;
    this.#isLooking = true;
    void this.#look().finally(() => this.#isLooking = false);
  }

  /** Aborts a running full backup early, because aborting an upload takes time. */
  beginStop(): void {
    this.#closed = true;
    this.#closeAt ??= this.#context.clock.now() + CLOSE_TIMEOUT_MS;
    // Otherwise the store is left working, because the last changes may need to list it.
    if (this.#job?.isRunning) this.#keeper.interrupt();
    this.continuous?.beginStop();
  }

  /** Aborts all work, and waits briefly until its incomplete files are removed. */
  async close(): Promise<void> {
    this.beginStop();
    this.#keeper.interrupt();
    const running = Promise.all([this.#making, this.continuous?.close()]);
    await untilDeadline(this.#context.clock, running, this.#closeAt as number);
  }

  async #look(): Promise<void> {
    const { raft, self } = this.#context;
    if (raft.leader === null || this.#context.origin() === null) return;
    if (raft.role === "leader") return await this.#lead();
    this.#task = undefined;
    this.#problem = undefined;
    const leader = await this.#ask(raft.leader);
    const { task, continuous } = leader?.backup ?? {};
    if (continuous !== undefined) this.continuous?.learn(continuous);
    if (task?.by === self) this.#begin(task.id);
    if (isUnshared(continuous) && this.#last?.by === self) await this.#seek(this.#last);
  }

  /** A leader that does not see the last backup cannot tell if it is gone, or on another machine. */
  async #seek(last: LastBackup): Promise<void> {
    if (this.#sought?.path === last.path) return;
    const listed = await this.#keeper.list(last);
    if (!listed.ok) return;
    const isLost = !listed.value.full.some(({ file }) => last.path.endsWith(file));
    this.#sought = { path: last.path, isLost };
  }

  async #ask(member: NodeId): Promise<NodeStatus | undefined> {
    const { self, cluster, collector } = this.#context;
    const answer = member === self ? collector.status() : await cluster.check(member);
    this.#learn(readLastBackup(answer?.backup?.last));
    return answer;
  }

  #learn(last: LastBackup | undefined): void {
    if (last !== undefined && this.#isOwn(last) && isNewer(last, this.#ownLearned)) {
      this.#learned = last;
    }
  }

  /** Whether the backup is of this cluster. Keva 0.1.0 also reports those of same-named ones. */
  #isOwn({ by, path }: LastBackup): boolean {
    const origin = this.#context.origin();
    if (origin === null) return by !== "";
    return (by !== "" && this.#backupId() === origin) || this.#keeper.hasOwnName(path);
  }

  readonly #backupId = (): string =>
    backupIdOf(this.#context.state(), this.#context.origin() as string);

  get #ownLearned(): LastBackup | undefined {
    return this.#learned && this.#isOwn(this.#learned) ? this.#learned : undefined;
  }

  get #recorded(): LastBackup | undefined {
    const recorded = recordedBackup(this.#context.state(), this.#clusterId);
    return recorded && this.#isOwn(recorded) ? recorded : undefined;
  }

  get #last(): LastBackup | undefined {
    const recorded = this.#recorded;
    const learned = this.#ownLearned;
    return learned !== undefined && isNewer(learned, recorded) ? learned : recorded;
  }

  #nowMs(): number {
    const { clusterTimeMs, wallTimeMs = 0 } = this.#context.time.status;
    return clusterTimeMs ?? wallTimeMs;
  }

  /**
   * How far cluster time has jumped forward since `atMs`, if wrong wall clocks may be the cause.
   * This is subtracted from a backup's age, so that it is not deleted too early.
   */
  #doubtfulSince(atMs: number): number {
    const { timeSetting } = this.#context.state();
    const jumps = timeSetting.jumps.filter(({ toMs }) => toMs > atMs);
    return recentClockJumpsTotalMs({ ...timeSetting, jumps }, this.#nowMs());
  }

  async #pause(): Promise<void> {
    await this.#pace.pause();
    if (this.#closed) throw new StoreError("the node has stopped");
  }

  // --- As leader --------------------------------------------------------------------------------

  async #lead(): Promise<void> {
    if (!this.#isSearched && this.#last === undefined) await this.#search();
    await this.#record();
    if (this.#task !== undefined) return await this.#supervise(this.#task);
    await this.#askMaker();
    if (!this.#isDue) return;
    const { raft } = this.#context;
    const all = await Promise.all(memberIds(raft.membership).map((id) => this.#ask(id)));
    if (raft.role !== "leader" || !this.#isDue) return;
    const nodes = all.filter((status) => status !== undefined);
    const running = nodes.find(({ backup }) => backup?.job?.isRunning);
    const by = running?.id ?? this.#choose(nodes);
    const id = running?.backup?.job?.id ?? `${raft.status.term}.${++this.#taskCount}`;
    const now = this.#context.clock.now();
    // A job of an earlier leader may have other keys, and its result may be the last backup already.
    const follows = running ? undefined : this.#last?.path;
    this.#task = { id, by, follows, begunAt: now, since: now };
    if (by === this.#context.self) this.#begin(id);
  }

  /** A backup that this leader does not see is lost if its maker says so, or stays away. */
  async #askMaker(): Promise<void> {
    const { clock } = this.#context;
    const last = this.#last;
    const isUnseen = last !== undefined && isUnshared(this.continuous?.status);
    const maker = isUnseen ? await this.#ask(last.by) : undefined;
    this.#makerAwayAt = isUnseen && !maker ? Math.min(this.#makerAwayAt, clock.now()) : Infinity;
    const lost = clock.now() >= this.#makerAwayAt + BEGIN_MS_MAX ? last?.path : maker?.backup?.lost;
    if (lost !== undefined) this.#sought = { path: lost, isLost: true };
  }

  get #isDue(): boolean {
    const { time } = this.#context;
    // After a restart, cluster time may leap forward to the wall clocks. Backups wait until the log
    // has recorded that leap, or old backups would be deleted as if the time had really passed.
    if (!time.isKnown || time.jump !== null) return false;
    const ageMs = this.#nowMs() - (this.#last?.atMs ?? 0);
    // A negative age means that clocks were set back while the cluster was down, and counts as due.
    const isOld = ageMs >= this.#plan.everyMs || ageMs < 0;
    const [now, { scheduled, forGap }] = [this.#context.clock.now(), this.#notBefore];
    // After a change of keys, one key must be enough to restore the newest state.
    const hasOtherKeys = this.#last?.keysId !== this.#keys.keysId &&
      this.#last?.path !== this.#followed;
    const isLost = !this.#last || (this.#sought?.isLost && this.#sought.path === this.#last.path);
    const isNeeded = Boolean(this.continuous?.needsFullBackup || isLost);
    return now >= this.#retryAt &&
      (hasOtherKeys || (isOld && now >= scheduled) || (isNeeded && now >= forGap));
  }

  /** Looks in the backup store for the newest backup, which nodes may forget in a restart. */
  async #search(): Promise<void> {
    const newest = await this.#keeper.newest();
    this.#isSearched = true;
    if (newest.ok) this.#learn(newest.value && { ...newest.value, by: "" });
    else this.#context.log.warn("backups not found", { reason: newest.error });
  }

  /**
   * Chooses the node for the next backup. It prefers followers, and among them the one that made
   * the last backup, so that backups to a local directory stay together.
   */
  #choose(nodes: readonly NodeStatus[]): NodeId {
    const { self, raft } = this.#context;
    const able = nodes.filter((status) =>
      status.id === self ||
      (status.backup !== undefined && status.backup.keysId === this.#keys.keysId &&
        checkReadiness(status, raft.commit - LAG_MAX) === null)
    );
    if (able.every(({ id }) => this.#failed.has(id))) this.#failed.clear();
    const last = this.#last?.by;
    const rank = ({ id }: NodeStatus) =>
      (this.#failed.has(id) ? 4 : 0) + (id === self ? 2 : 0) + (id === last ? 0 : 1);
    return able.toSorted((a, b) => rank(a) - rank(b))[0]?.id ?? self;
  }

  async #supervise(task: Task): Promise<void> {
    const { job } = (await this.#ask(task.by))?.backup ?? {};
    if (job?.id === task.id) {
      if (job.isRunning) this.#task = { ...task, since: this.#context.clock.now() };
      else this.#ended(task, job);
    } else if (this.#context.clock.now() > task.since + BEGIN_MS_MAX) {
      this.#ended(task, { problem: "it does not answer" });
    }
  }

  #ended(
    { by, follows, begunAt }: Task,
    { problem, isStoreFull }: Pick<Job, "problem" | "isStoreFull">,
  ): void {
    this.#task = undefined;
    if (problem === undefined) {
      this.#failed.clear();
      this.#failures = 0;
      this.#problem = undefined;
      this.#followed = follows;
      // The next backup waits half an interval of monotonic time, even if cluster time leaps ahead.
      const now = this.#context.clock.now();
      // A store that is too slow for the changes has gaps all the time, and must not get backups only.
      const forGap = now + GAP_PAUSE_FACTOR * (now - begunAt);
      this.#notBefore = { scheduled: now + this.#plan.everyMs / 2, forGap };
      return void this.#record();
    }
    // After the first failure, the node has deleted the changes before the last backup.
    if (isStoreFull && this.#failures > 0) this.continuous?.makeRoom();
    this.#failed.add(by);
    this.#problem = `${by}: ${problem}`;
    const pauseMs = Math.min(RETRY_MS_MIN * 2 ** this.#failures++, this.#plan.everyMs);
    this.#retryAt = this.#context.clock.now() + pauseMs;
  }

  /** Writes the last known backup into the replicated state, if the format level allows it. */
  async #record(): Promise<void> {
    const { state, execute } = this.#context;
    const last = this.#ownLearned;
    if (last === undefined || state().level < SETTINGS_FORMAT_LEVEL) return;
    if (!isNewer(last, this.#recorded)) return;
    // A failure is ignored, because the leader's next periodic check tries again.
    const command = recordBackupCommand(last, this.#clusterId);
    await execute(command, this.#context.clock.now() + limits.requestTimeoutMs);
  }

  /** Tells later leaders that no single key restores the last backup and the changes after it. */
  async #recordKeys(): Promise<Result<void, string>> {
    const { clock, execute } = this.#context;
    const last = this.#last;
    if (last === undefined || [this.#keys.keysId, MIXED_KEYS].includes(last.keysId)) return ok();
    const command = recordBackupCommand({ ...last, keysId: MIXED_KEYS }, this.#clusterId);
    const recorded = await execute(command, clock.now() + limits.requestTimeoutMs);
    return recorded.ok ? ok() : err(recorded.error.reason);
  }

  // --- As the chosen node -----------------------------------------------------------------------

  #begin(id: string): void {
    if (this.#closed || this.#job?.id === id || this.#job?.isRunning) return;
    this.#job = { id, isRunning: true };
    this.#making = this.#make(id);
  }

  async #make(id: string): Promise<void> {
    const { clock, log, self, time, node } = this.#context;
    const startedAt = clock.now();
    const made = await this.#save();
    const isStoreFull = !made.ok && made.error.isStoreFull === true;
    if (made.ok) {
      const ms = Math.round(clock.now() - startedAt);
      log.info("backup made", { path: made.value.path, revision: made.value.revision, ms });
      this.#learn({ ...made.value, by: self, ...this.#keys });
    } else log.error("backup failed", { reason: made.error.reason });
    // Old backups are deleted after a failure too, because a full disk may be the reason.
    if (!this.#closed && time.isKnown) {
      const pruned = await this.#keeper.prune(
        this.#nowMs(),
        (atMs) => this.#doubtfulSince(atMs),
        isStoreFull,
      );
      if (!pruned.ok) log.warn("old backups not deleted", { reason: pruned.error });
      else if (pruned.value > 0) log.info("old backups deleted", { count: pruned.value });
    }
    this.#job = {
      id,
      isRunning: false,
      ...!made.ok && { problem: made.error.reason },
      ...isStoreFull && { isStoreFull },
    };
    // Copying and checking a backup takes tens of MiB, so this returns them to the system.
    if (!this.#closed) node.ports.process.returnMemory?.();
  }

  /**
   * Copies the image of an up-to-date snapshot to the backup store. Streaming the live state instead would
   * keep old versions of items in memory for as long as a slow store takes.
   */
  async #save(): ReturnType<ScheduledBackupManager["save"]> {
    const { clock, linearize, snapshots } = this.#context;
    const atMs = this.#nowMs();
    const current = await linearize(clock.now() + limits.requestTimeoutMs);
    if (!current.ok) return err({ reason: current.error.reason });
    const listed = await this.#keeper.list(this.#last);
    const checked = listed.ok ? await leaveOtherHistory(this.#context, listed.value) : listed;
    const snapshot = checked.ok ? await snapshots.upToDate() : checked;
    if (!snapshot.ok) return err({ reason: snapshot.error });
    const reader = snapshot.value;
    try {
      const revision = reader.ref.position.index;
      return await this.#keeper.save({ revision, atMs, chunks: this.#bytesOf(reader) });
    } finally {
      reader.close();
    }
  }

  async *#bytesOf(reader: SnapshotReader): AsyncGenerator<Uint8Array, void, void> {
    const { node: { ports: { hash } }, directory: { values } } = this.#context;
    for await (const chunk of imageChunks(reader, { hash, values, isForMember: false })) {
      if (!chunk.ok) throw new StoreError(chunk.error);
      yield chunk.value.slice(); // the stream reuses its buffer
      await this.#pause();
    }
  }
}

function isUnshared(status: ContinuousBackupStatus | undefined): boolean {
  return status !== undefined && status.lossMs === undefined;
}

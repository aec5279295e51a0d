/**
 * A node's part in scheduled backups. Nodes coordinate by polling each other's report. When a
 * backup is due, the leader's report names the node that is to make it. That node makes the backup,
 * and shows the result in its own report.
 */

import {
  BACKUP_CLEANUP_TIMEOUT_MS,
  type Encryption,
  keysIdOf,
  ScheduledBackupManager,
  type ScheduledBackupSettings,
} from "../../storage/backup/mod.ts";
import { untilDeadline } from "../../base/mod.ts";
import { storedRegistry } from "../../consensus/members/mod.ts";
import type { BackupReport, PeerReport } from "../../consensus/peers/mod.ts";
import type { NodeId } from "../../consensus/raft/mod.ts";
import type { BackupStatus } from "../../model/wire/mod.ts";
import type { ClusterView } from "../core/cluster_view.ts";
import type { NodeContext } from "../core/context.ts";
import type { MemoryReleaseScheduler } from "../core/memory_return.ts";
import type { LogRetention } from "../snapshots/retention.ts";
import type { Snapshots } from "../snapshots/snapshots.ts";
import type { ClusterTime } from "../time/cluster_time.ts";
import { backupIdOf } from "./backup_id.ts";
import { ContinuousBackup } from "./continuous.ts";
import { KnownBackup } from "./known_backup.ts";
import { LocationCheck } from "./location_check.ts";
import { BackupMaker } from "./maker.ts";
import { MissingBackup } from "./missing_backup.ts";
import type { BackupRecipients } from "./recipients.ts";
import { BackupSchedule } from "./schedule.ts";

type Context = NodeContext & {
  readonly recipients: BackupRecipients;
  readonly snapshots: Snapshots;
  readonly retention: LogRetention;
  readonly time: ClusterTime;
  readonly cluster: ClusterView;
  readonly memory: MemoryReleaseScheduler;
  /** Called when this node needs its own report, which it cannot request over a link. */
  readonly onOwnRequest: () => PeerReport;
};

/**
 * How often the leader checks whether a backup is due. Followers check equally often whether the
 * leader has chosen them to make it.
 */
const LOOK_INTERVAL_MS = 5_000;
/**
 * How long `close` waits for an aborted backup to delete its incomplete files. It is a little
 * longer than the timeout of that cleanup, so that there is time to log which files were left
 * behind.
 */
const CLOSE_TIMEOUT_MS = BACKUP_CLEANUP_TIMEOUT_MS + 250;

export class Backups {
  readonly continuous: ContinuousBackup | undefined;
  readonly #context: Context;
  readonly #settings: Pick<BackupStatus, "everyMs" | "keepMs" | "location">;
  readonly #keysId: () => string | undefined;
  readonly #keeper: ScheduledBackupManager;
  readonly #known: KnownBackup;
  readonly #check: LocationCheck;
  readonly #maker: BackupMaker;
  readonly #missing: MissingBackup;
  readonly #schedule: BackupSchedule;
  #closeAt: number | undefined;
  #isLooking = false;
  #lookAt = 0;

  constructor(context: Context, plan: ScheduledBackupSettings) {
    const { log, node: { ports: { hash }, clusterName: cluster } } = context;
    const { recipients } = context;
    const encryption = (): Encryption | undefined =>
      plan.age &&
      { age: plan.age, recipients: recipients.chosen ?? [], refusal: recipients.refusal };
    const keysId = this.#keysId = () => keysIdOf(encryption(), hash);
    const origin = () => context.origin() as string;
    const backupId = () => backupIdOf(context.state(), origin());
    const nowMs = () => {
      const { clusterTimeMs, wallTimeMs = 0 } = context.time.status;
      return clusterTimeMs ?? wallTimeMs;
    };
    this.#context = context;
    this.#settings = {
      everyMs: plan.everyMs,
      keepMs: [plan.keep.allMs, plan.keep.daysMs, plan.keep.monthsMs],
      location: plan.store.location,
    };
    const keeper = this.#keeper = new ScheduledBackupManager({
      plan,
      encryption,
      hash,
      log,
      cluster,
      origin,
      backupId,
      originIn: ({ head, records }) => storedRegistry(records, head.cluster.toHex())?.origin,
      pause: () => this.#maker.pause(),
    });
    const isObjectStorage = plan.store.location.startsWith("s3://");
    const known = this.#known = new KnownBackup(context, keeper);
    this.#check = new LocationCheck(context, {
      keeper,
      known,
      location: plan.store.location,
    });
    this.#maker = new BackupMaker(context, { keeper, known, keysId, nowMs });
    const onRecovered = () => this.#schedule.retryNow();
    const ask = (member: NodeId) => this.#ask(member);
    const missing = this.#missing = new MissingBackup(context, {
      isObjectStorage,
      location: plan.store.location,
      known,
      onRecovered,
      ask,
    });
    const continuous = this.continuous = !plan.isContinuous
      ? undefined
      : new ContinuousBackup(context, {
        plan,
        encryption,
        keeper,
        last: () => known.last,
        backupId,
        nowMs,
        missing,
        locationOf: async (member) => (await ask(member))?.backup?.location,
        onShared: () => isObjectStorage || known.noteShared(),
        onRecovered,
      });
    this.#schedule = new BackupSchedule(context, {
      everyMs: plan.everyMs,
      keysId,
      known,
      missing,
      continuous,
      nowMs,
      ask,
    });
  }

  get status(): BackupStatus {
    const { last } = this.#known;
    const continuous = this.continuous?.status;
    const keysId = this.#keysId();
    return {
      ...this.#settings,
      ...keysId !== undefined && { keysId },
      ...!this.continuous && { isFullOnly: true },
      ...continuous && { continuous },
      ...last && { last },
      ...this.#check.status,
      ...this.#maker.status,
      ...this.#context.raft.role === "leader" && this.#schedule.status,
    };
  }

  get report(): BackupReport {
    const [unseen, { sought }, { task }] = [
      this.#missing.sought?.path,
      this.#maker,
      this.#schedule,
    ];
    return {
      ...this.status,
      ...this.#check.isUnchecked && { isUnchecked: true },
      ...unseen !== undefined && { unseen },
      ...sought && { sought },
      ...this.#context.raft.role === "leader" && task && { task },
    };
  }

  tick(): void {
    const now = this.#context.clock.now();
    const hadMoved = this.#missing.hasMoved;
    this.continuous?.tick();
    // A new location needs its first backup at once, because no changes are saved until then.
    if (this.#missing.hasMoved && !hadMoved) this.#lookAt = now;
    if (this.#closeAt !== undefined || this.#isLooking || now < this.#lookAt) return;
    this.#lookAt = now + LOOK_INTERVAL_MS;
    this.#isLooking = true;
    void this.#look().finally(() => this.#isLooking = false);
  }

  /**
   * Called when shutdown begins. Stops the periodic saving of changes, and aborts a running full
   * backup. Aborting an upload takes time, so it starts here rather than in `close`.
   */
  beginStop(): void {
    this.#closeAt ??= this.#context.clock.now() + CLOSE_TIMEOUT_MS;
    void this.#maker.close();
    this.continuous?.beginStop();
  }

  /** Aborts all work, and waits briefly until its incomplete files are removed. */
  async close(): Promise<void> {
    this.beginStop();
    this.#keeper.interrupt();
    const running = Promise.all([this.#maker.close(), this.continuous?.close()]);
    await untilDeadline(this.#context.clock, running, this.#closeAt as number);
  }

  async #look(): Promise<void> {
    const { raft, self, origin } = this.#context;
    const { leader } = raft;
    if (leader === null || origin() === null) return;
    void this.#check.runIfDue({ isSavingStuck: this.continuous?.status?.problem !== undefined });
    if (raft.role === "leader") await this.#schedule.lead();
    else this.#schedule.resign();
    const { task, unseen, continuous } = (await this.#ask(leader))?.backup ?? {};
    if (leader !== self) this.#missing.follow(continuous);
    if (continuous !== undefined) this.continuous?.learn(continuous);
    if (task?.by === self) this.#maker.begin(task.id);
    await this.#maker.lookFor(leader === self ? undefined : unseen);
  }

  async #ask(member: NodeId): Promise<PeerReport | undefined> {
    const { self, cluster, onOwnRequest } = this.#context;
    const answer = member === self ? onOwnRequest() : await cluster.check(member);
    this.#known.learn(answer?.backup?.last);
    return answer;
  }
}

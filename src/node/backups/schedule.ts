/**
 * The leader decides when a full backup is due, and which node makes it. Before it assigns one, it
 * checks in the nodes' reports whether a backup from an earlier term is still running. In rare
 * cases two nodes make a backup at once, which does no harm.
 */

import { SET_RECIPIENTS } from "../../storage/backup/mod.ts";
import type { BackupReport, PeerReport } from "../../consensus/peers/mod.ts";
import { memberIds, type NodeId } from "../../consensus/raft/mod.ts";
import type { BackupStatus } from "../../model/wire/mod.ts";
import type { ClusterTime } from "../time/cluster_time.ts";
import { checkReadiness } from "../core/cluster_view.ts";
import type { NodeContext } from "../core/context.ts";
import type { ContinuousBackup } from "./continuous.ts";
import type { KnownBackup } from "./known_backup.ts";
import type { MissingBackup } from "./missing_backup.ts";
import type { BackupRecipients } from "./recipients.ts";

type Context = NodeContext & { readonly time: ClusterTime; readonly recipients: BackupRecipients };

type Options = {
  readonly everyMs: number;
  readonly keysId: () => string | undefined;
  readonly known: KnownBackup;
  readonly missing: MissingBackup;
  readonly continuous: ContinuousBackup | undefined;
  readonly nowMs: () => number;
  readonly ask: (member: NodeId) => Promise<PeerReport | undefined>;
};

type Task = {
  readonly id: string;
  readonly by: NodeId;
  readonly replacesLost: boolean;
  readonly begunAt: number;
  /** When the task was assigned, or when the chosen node last reported the backup as running. */
  readonly since: number;
};
type Outcome = Pick<NonNullable<BackupStatus["job"]>, "problem" | "isStoreFull">;

/** If the chosen node has not begun the backup within this time, the attempt counts as failed. */
const BEGIN_MS_MAX = 30_000;
/**
 * The initial backoff after a backup has failed, or backups have repeatedly gone missing. It
 * doubles each time, up to the interval between scheduled backups.
 */
const RETRY_MS_MIN = 30_000;
/** After a backup, the next unscheduled one waits this many times as long as that backup took. */
const EXTRA_PAUSE_FACTOR = 3;
/** A follower that lags by more entries than this is not chosen to make a backup. */
const LAG_MAX = 1_000;

export class BackupSchedule {
  readonly #context: Context;
  readonly #options: Options;
  /** The backup that is due, and the node that was chosen to make it. */
  #task: Task | undefined;
  #taskCount = 0;
  /** The nodes whose attempts have failed since the last successful backup. */
  readonly #failed = new Set<NodeId>();
  #failures = 0;
  #problem: string | undefined;
  /** How many backups in a row were lost. */
  #losses = 0;
  /**
   * The earliest monotonic time for the next backup, by its kind: `scheduled`, `extra`
   * (unscheduled) or `replacement` (of a lost backup). `any` is the backoff after a failure, and
   * delays all kinds.
   */
  readonly #notBefore = { any: 0, scheduled: 0, extra: 0, replacement: 0 };

  constructor(context: Context, options: Options) {
    this.#context = context;
    this.#options = options;
  }

  get status(): Pick<BackupStatus, "problem"> {
    return this.#problem === undefined ? {} : { problem: this.#problem };
  }

  get task(): BackupReport["task"] {
    return this.#task && { id: this.#task.id, by: this.#task.by };
  }

  retryNow(): void {
    this.#notBefore.any = this.#notBefore.replacement = 0;
  }

  /**
   * Called regularly on a node that does not lead. Clears the task and problem it had as leader.
   */
  resign(): void {
    this.#task = this.#problem = undefined;
  }

  /** Called regularly on the leader. Checks on the running backup, or assigns one if it is due. */
  async lead(): Promise<void> {
    const { clock, raft } = this.#context;
    const { known, missing, ask } = this.#options;
    await known.search();
    await known.record();
    if (this.#task !== undefined) return await this.#supervise(this.#task);
    await missing.check();
    if (!this.#isDue) return;
    const all = await Promise.all(memberIds(raft.membership).map(ask));
    if (raft.role !== "leader" || !this.#isDue) return;
    const nodes = all.filter((report) => report !== undefined);
    // That node has not stored its keys yet.
    const encrypting = nodes.find(({ backup }) => backup?.keysId !== undefined);
    if (encrypting !== undefined && this.#context.recipients.chosen === undefined) {
      this.#problem = `${encrypting.id} encrypts backups, unlike the leader; ${SET_RECIPIENTS}`;
      return;
    }
    const running = nodes.find(({ backup }) => backup?.job?.isRunning);
    const by = running?.id ?? this.#choose(nodes);
    const id = running?.backup?.job?.id ?? `${raft.status.term}.${++this.#taskCount}`;
    const replacesLost = missing.isLost || missing.hasMoved;
    this.#task = { id, by, replacesLost, begunAt: clock.now(), since: clock.now() };
  }

  get #isDue(): boolean {
    const { clock, time } = this.#context;
    const { known: { last }, missing, continuous, everyMs, keysId, nowMs } = this.#options;
    // After each backup, old ones are deleted by age. A forward jump of cluster time is subtracted
    // from their ages only once it is recorded in the log, so wait for that.
    if (!time.isKnown || time.jump !== null) return false;
    const ageMs = nowMs() - (last?.atMs ?? 0);
    // The age is negative if the clocks were set back after the last backup. Its real age is then
    // unknown, so it counts as old.
    const isOld = ageMs >= everyMs || ageMs < 0;
    // An unscheduled full backup is needed if there is none yet, or the continuous backup asks for
    // one. New encryption keys also call for one, so that a restore does not need the old keys.
    const isNeeded = last === undefined || last.keysId !== keysId() || continuous?.needsFullBackup;
    const [now, { any, scheduled, extra, replacement }] = [clock.now(), this.#notBefore];
    return now >= any && (
      (isOld && now >= scheduled) || (isNeeded === true && now >= extra) ||
      ((missing.isLost || missing.hasMoved) && now >= replacement)
    );
  }

  /**
   * Chooses the node for the next backup. Prefers nodes that have not just failed, then those that
   * can read the location, and among them followers.
   *
   * A tie goes to the node that made the last backup, so that local backups stay on one
   * machine. If that backup is lost, another node is preferred, because its maker may have lost the
   * mount of the shared directory.
   */
  #choose(nodes: readonly PeerReport[]): NodeId {
    const { self, raft } = this.#context;
    const { known: { last }, missing, keysId } = this.#options;
    // A follower would learn of its task only seconds later, and no changes are saved until then.
    if (missing.hasMoved && !this.#failed.has(self)) return self;
    const able = nodes.filter((report) =>
      report.id === self ||
      (report.backup !== undefined && report.backup.keysId === keysId() &&
        checkReadiness(report, raft.commit - LAG_MAX) === null)
    );
    if (able.every(({ id }) => this.#failed.has(id))) this.#failed.clear();
    // While `backup.to` is being changed, the leader needs a backup in its own location.
    const location = nodes.find(({ id }) => id === self)?.backup?.location;
    const isUnfit = (backup?: BackupReport) =>
      backup?.accessProblem || (missing.isLost && (backup?.location ?? location) !== location);
    const rank = ({ id, backup }: PeerReport) =>
      (this.#failed.has(id) ? 8 : 0) + (isUnfit(backup) ? 4 : 0) + (id === self ? 2 : 0) +
      ((id === last?.by) === missing.isLost ? 1 : 0);
    return able.toSorted((a, b) => rank(a) - rank(b))[0]?.id ?? self;
  }

  async #supervise(task: Task): Promise<void> {
    const { clock } = this.#context;
    const { job } = (await this.#options.ask(task.by))?.backup ?? {};
    if (job?.id !== task.id) {
      const isOverdue = clock.now() > task.since + BEGIN_MS_MAX;
      if (isOverdue) this.#noteFailure(task, { problem: "it does not answer" });
    } else if (job.isRunning) this.#task = { ...task, since: clock.now() };
    else if (job.problem !== undefined) this.#noteFailure(task, job);
    else this.#noteSuccess(task);
  }

  #noteSuccess({ replacesLost, begunAt }: Task): void {
    const { everyMs, known } = this.#options;
    const now = this.#context.clock.now();
    this.#losses = replacesLost ? this.#losses + 1 : 0;
    this.#task = this.#problem = undefined;
    this.#failed.clear();
    this.#failures = 0;
    // The schedule uses cluster time, so a forward jump could make the next backup due at once. To
    // prevent that, at least half the interval must also pass on the monotonic clock.
    this.#notBefore.scheduled = now + everyMs / 2;
    // If the backup store is slow, log entries may be compacted before they are backed up. Each
    // time, an extra full backup is needed. This pause keeps those from running nonstop.
    this.#notBefore.extra = now + EXTRA_PAUSE_FACTOR * (now - begunAt);
    // A lost backup is replaced by a new one. Repeated losses back off exponentially, because
    // another program may be moving each new backup away.
    this.#notBefore.replacement = this.#losses === 0 ? 0 : now + this.#pauseMs(this.#losses);
    void known.record();
  }

  #noteFailure({ by }: Task, { problem, isStoreFull }: Outcome): void {
    // If the backup store is out of space, it is freed in two steps. After the first failure,
    // `maker.ts` deletes the change files older than the last full backup. If a retry runs out of
    // space too, `makeRoom` may also delete the newer ones.
    if (isStoreFull && this.#failures > 0) this.#options.continuous?.makeRoom();
    this.#task = undefined;
    this.#failed.add(by);
    this.#problem = `${by}: ${problem}`;
    this.#notBefore.any = this.#context.clock.now() + this.#pauseMs(++this.#failures);
  }

  #pauseMs(times: number): number {
    return Math.min(RETRY_MS_MIN * 2 ** (times - 1), this.#options.everyMs);
  }
}

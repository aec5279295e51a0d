/**
 * The leader decides when a full backup is due, and which node makes it. A new leader finds a
 * running backup in the status of its maker. In rare cases two nodes make one, which does no harm.
 */

import { memberIds, type NodeId } from "../../raft/mod.ts";
import type { BackupStatus, NodeStatus } from "../../wire/mod.ts";
import type { ClusterTime } from "../time/cluster_time.ts";
import { checkReadiness } from "../core/cluster_view.ts";
import type { NodeContext } from "../core/context.ts";
import type { ContinuousBackup } from "./continuous.ts";
import type { KnownBackup } from "./known_backup.ts";
import type { MissingBackup } from "./missing_backup.ts";

type Context = NodeContext & { readonly time: ClusterTime };

type Options = {
  readonly everyMs: number;
  readonly keysId: string | undefined;
  readonly known: KnownBackup;
  readonly missing: MissingBackup;
  readonly continuous: ContinuousBackup | undefined;
  readonly nowMs: () => number;
  readonly ask: (member: NodeId) => Promise<NodeStatus | undefined>;
};

type Task = {
  readonly id: string;
  readonly by: NodeId;
  readonly replacesLost: boolean;
  readonly begunAt: number;
  /** When the chosen node was last known to work on it. */
  readonly since: number;
};
type Outcome = Pick<NonNullable<BackupStatus["job"]>, "problem" | "isStoreFull">;

/** If the chosen node has not begun the backup within this time, the attempt counts as failed. */
const BEGIN_MS_MAX = 30_000;
/** The first pause after a failure or a lost backup. It doubles up to the schedule's interval. */
const RETRY_MS_MIN = 30_000;
/** An unscheduled backup waits for this multiple of the duration of the previous backup. */
const EXTRA_PAUSE_FACTOR = 3;
/** A follower that lacks more entries than this is still catching up. */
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
   * The earliest times for the next backup. `any` applies to all, `extra` to unscheduled ones, and
   * `replacement` to those that replace a lost backup.
   */
  readonly #notBefore = { any: 0, scheduled: 0, extra: 0, replacement: 0 };

  constructor(context: Context, options: Options) {
    this.#context = context;
    this.#options = options;
  }

  get status(): Pick<BackupStatus, "task" | "problem"> {
    return {
      ...this.#task && { task: { id: this.#task.id, by: this.#task.by } },
      ...this.#problem !== undefined && { problem: this.#problem },
    };
  }

  retryNow(): void {
    this.#notBefore.any = this.#notBefore.replacement = 0;
  }

  /** Called regularly on a node that does not lead. */
  resign(): void {
    this.#task = this.#problem = undefined;
  }

  /** Called regularly on the leader. */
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
    const nodes = all.filter((status) => status !== undefined);
    const running = nodes.find(({ backup }) => backup?.job?.isRunning);
    const by = running?.id ?? this.#choose(nodes);
    const id = running?.backup?.job?.id ?? `${raft.status.term}.${++this.#taskCount}`;
    this.#task = { id, by, replacesLost: missing.isLost, begunAt: clock.now(), since: clock.now() };
  }

  get #isDue(): boolean {
    const { clock, time } = this.#context;
    const { known: { last }, missing, continuous, everyMs, keysId, nowMs } = this.#options;
    // After a restart, cluster time may leap forward to the wall clocks. Backups wait until the log
    // has recorded that leap, or old backups would be deleted as if the time had really passed.
    if (!time.isKnown || time.jump !== null) return false;
    const ageMs = nowMs() - (last?.atMs ?? 0);
    // A negative age means that clocks were set back while the cluster was down, and counts as due.
    const isOld = ageMs >= everyMs || ageMs < 0;
    // A change of encryption keys needs a full backup, so that a restore needs only the new keys.
    const isNeeded = last === undefined || last.keysId !== keysId || continuous?.needsFullBackup;
    const [now, { any, scheduled, extra, replacement }] = [clock.now(), this.#notBefore];
    return now >= any && (
      (isOld && now >= scheduled) || (isNeeded === true && now >= extra) ||
      (missing.isLost && now >= replacement)
    );
  }

  /**
   * Chooses the node for the next backup, a follower if possible. The follower that made the last
   * backup comes first, so that backups to a local directory stay on one machine. But if that
   * backup is lost, that follower may be writing to the wrong disk, so the others come first.
   */
  #choose(nodes: readonly NodeStatus[]): NodeId {
    const { self, raft } = this.#context;
    const { known: { last }, missing, keysId } = this.#options;
    const able = nodes.filter((status) =>
      status.id === self ||
      (status.backup !== undefined && status.backup.keysId === keysId &&
        checkReadiness(status, raft.commit - LAG_MAX) === null)
    );
    if (able.every(({ id }) => this.#failed.has(id))) this.#failed.clear();
    const rank = ({ id }: NodeStatus) =>
      (this.#failed.has(id) ? 4 : 0) + (id === self ? 2 : 0) +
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
    // The next backup waits half an interval of monotonic time, even if cluster time leaps ahead.
    this.#notBefore.scheduled = now + everyMs / 2;
    // With a slow store, entries are compacted before they reach a change file. Each such gap calls
    // for an extra full backup, so without this pause full backups would run nonstop.
    this.#notBefore.extra = now + EXTRA_PAUSE_FACTOR * (now - begunAt);
    // A lost backup is replaced by a new one. Repeated losses back off exponentially, because
    // another program may be moving each new backup away.
    this.#notBefore.replacement = this.#losses === 0 ? 0 : now + this.#pauseMs(this.#losses);
    void known.record();
  }

  #noteFailure({ by }: Task, { problem, isStoreFull }: Outcome): void {
    // After the first failure on a full store, only change files older than the last full backup
    // are deleted. If the store is still full at the next failure, the newer ones may go too.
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

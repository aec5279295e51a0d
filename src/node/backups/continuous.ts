/**
 * A node's part in the continuous backup. Only the leader writes change files. But any node may be
 * the next leader, so each delays the deletion of log entries that are not backed up yet.
 */

import { ChangeKeeper, type Encryption, StoreError } from "../../storage/backup/mod.ts";
import { untilDeadline } from "../../base/mod.ts";
import type { NodeId } from "../../consensus/raft/mod.ts";
import type { ContinuousBackupStatus, LastBackup } from "../../model/wire/mod.ts";
import type { NodeContext } from "../core/context.ts";
import type { LogRetention } from "../snapshots/retention.ts";
import type { ClusterTime } from "../time/cluster_time.ts";
import { ChangeWriter, type ChangeWriterOptions } from "./change_writer.ts";

type Context = NodeContext & { readonly time: ClusterTime; readonly retention: LogRetention };

type Options = Pick<ChangeWriterOptions, "plan" | "keeper" | "nowMs" | "missing" | "onShared"> & {
  readonly last: () => LastBackup | undefined;
  readonly encryption: () => Encryption | undefined;
  readonly backupId: () => string;
  readonly locationOf: (member: NodeId) => Promise<string | undefined>;
  /** Called when the store works again after a failure. */
  readonly onRecovered: () => void;
};

/**
 * How often a change file is written. A shorter interval loses fewer writes if the cluster is
 * destroyed, but sends more requests to the backup store.
 */
const INTERVAL_MS = 4_000;
/** How long a stopping node tries to save its last changes. */
const LAST_SAVE_MS = 2_000;

export class ContinuousBackup {
  readonly #context: Context;
  readonly #options: Options;
  readonly #changes: ChangeKeeper;
  #leading:
    | { readonly term: number; readonly id: string; readonly writer: ChangeWriter }
    | undefined;
  #working: Promise<void> | undefined;
  #workAt = 0;
  /** A node that is stopping saves only its last changes, and one that is closed saves nothing. */
  #phase: "running" | "stopping" | "closed" = "running";
  /**
   * The leader's last report: whether continuous backup is in use, the last restorable revision,
   * and the monotonic time up to which writes are saved.
   */
  #reported = { isUsed: true, revision: 0, savedAt: -Infinity };
  /**
   * The last revision saved in change files. Later log entries are kept even if a full backup
   * covers them, because restoring to a revision between two full backups needs change files.
   */
  #changesEnd = 0;

  constructor(context: Context, options: Options) {
    const { ports: { hash }, clusterName: cluster } = context.node;
    const { plan: { store }, encryption, backupId } = options;
    this.#context = context;
    this.#options = options;
    const pause = this.#pause;
    this.#changes = new ChangeKeeper({ store, encryption, hash, cluster, backupId, pause });
    this.#holdLog();
  }

  get status(): ContinuousBackupStatus | undefined {
    return this.#writer?.status;
  }

  get needsFullBackup(): boolean {
    return this.#writer?.needsFullBackup ?? false;
  }

  makeRoom(): void {
    this.#writer?.makeRoom();
  }

  /** Remembers how far the leader has backed up the log, so that this node keeps the rest. */
  learn({ lossMs, restorable, changesEnd }: ContinuousBackupStatus): void {
    this.#changesEnd = changesEnd ?? restorable?.last ?? this.#changesEnd;
    this.#reported = {
      isUsed: lossMs !== undefined,
      revision: restorable?.last ?? this.#reported.revision,
      savedAt: lossMs === undefined ? -Infinity : this.#context.clock.now() - lossMs,
    };
  }

  tick(): void {
    this.#holdLog();
    this.#options.missing.observe(this.#writer ? { unseen: this.#writer.unseen } : null);
    if (this.#phase !== "running") return;
    const { clock, raft, retention } = this.#context;
    // A former leader keeps its writer, and goes on saving committed entries, until it learns who
    // leads now. Only then is the writer dropped.
    if (this.#writer === undefined && raft.leader !== null) this.#endTerm(raft.leader);
    const writer = this.#leading?.writer ?? this.#beginTerm();
    this.#writer?.tick();
    const isDue = clock.now() >= this.#workAt || retention.needsSaveNow;
    if (writer !== undefined && this.#working === undefined && isDue) void this.#work(writer);
  }

  /** Stops the periodic saving of changes, because the node begins to shut down. */
  beginStop(): void {
    if (this.#phase === "running") this.#phase = "stopping";
  }

  /**
   * Called at shutdown. Saves the entries that are in no change file yet. They cannot be left to
   * the next leader, because the whole cluster may be stopping.
   */
  async saveLast(): Promise<void> {
    const { clock, log } = this.#context;
    const writer = this.#leading?.writer;
    if (writer === undefined && this.#working === undefined) return;
    const saving = Promise.resolve(this.#working).then(() => writer && this.#work(writer));
    await untilDeadline(clock, saving, clock.now() + LAST_SAVE_MS);
    const count = writer?.unsavedCount ?? 0;
    if (count > 0 && writer === this.#writer) log.warn("last changes not backed up", { count });
  }

  /** Aborts saving, and resolves when any incomplete change file is removed. */
  close(): Promise<void> | undefined {
    this.#phase = "closed";
    this.#changes.interrupt();
    return this.#working;
  }

  #holdLog(): void {
    const { retention } = this.#context;
    const isSaving = this.#writer?.isSaving ?? false;
    retention.holdForBackup(this.#reported.isUsed ? this.#changesEnd : Infinity, { isSaving });
  }

  get #writer(): ChangeWriter | undefined {
    const { raft } = this.#context;
    const isLeading = raft.role === "leader" && raft.term === this.#leading?.term &&
      this.#leading.id === this.#options.backupId();
    return isLeading ? this.#leading?.writer : undefined;
  }

  /**
   * Creates the writer of change files for this leader's term. Returns undefined if that is not yet
   * possible, for example without a full backup, or while entries of earlier terms are unapplied.
   */
  #beginTerm(): ChangeWriter | undefined {
    const { raft, state, time, origin } = this.#context;
    const { last: known, backupId } = this.#options;
    if (raft.role !== "leader" || !time.isKnown || origin() === null) return undefined;
    const { needsConversion, applied } = state();
    const first = !needsConversion && raft.termAt(applied) === raft.term && known();
    if (!first) return undefined;
    const writer = new ChangeWriter(this.#context, {
      ...this.#options,
      changes: this.#changes,
      last: () => known() ?? first,
      term: raft.term,
      pause: this.#pause,
      reported: this.#reported,
    });
    [this.#leading, this.#workAt] = [{ term: raft.term, id: backupId(), writer }, 0];
    return writer;
  }

  /** Drops the writer. If the successor has another backup location, the writer saves once more. */
  #endTerm(successor: NodeId): void {
    const { backupId, locationOf, plan: { store } } = this.#options;
    const leading = this.#leading;
    this.#leading = undefined;
    if (leading === undefined || leading.id !== backupId()) return;
    void Promise.all([locationOf(successor), this.#working]).then(([location = store.location]) => {
      const isFree = this.#working === undefined && this.#leading === undefined;
      if (location !== store.location && isFree) void this.#work(leading.writer);
    });
  }

  #work(writer: ChangeWriter): Promise<void> {
    const { clock } = this.#context;
    if (this.#phase === "closed") return Promise.resolve();
    const wasFailing = writer.isFailing;
    this.#workAt = clock.now() + INTERVAL_MS;
    const isLast = this.#phase === "stopping" || writer !== this.#writer;
    return this.#working = writer.work({ isLast }).then(() => {
      this.#working = undefined;
      if (writer === this.#writer) this.learn(writer.status);
      if (wasFailing && !writer.isFailing) this.#options.onRecovered();
    });
  }

  readonly #pause = async (): Promise<void> => {
    await this.#context.clock.yield();
    if (this.#phase === "closed") throw new StoreError("the node has stopped");
  };
}

/** Makes a full backup when the leader has chosen this node, and then deletes old ones. */

import {
  type ScheduledBackupManager,
  SET_RECIPIENTS,
  StoreError,
} from "../../storage/backup/mod.ts";
import { err, limits } from "../../base/mod.ts";
import type { SnapshotReader } from "../../storage/mod.ts";
import type { BackupReport } from "../../consensus/peers/mod.ts";
import type { BackupStatus } from "../../model/wire/mod.ts";
import type { NodeContext } from "../core/context.ts";
import type { MemoryReleaseScheduler } from "../core/memory_return.ts";
import { Pacer } from "../core/pace.ts";
import { imageChunks } from "../snapshots/images.ts";
import type { Snapshots } from "../snapshots/snapshots.ts";
import type { ClusterTime } from "../time/cluster_time.ts";
import { leaveOtherHistory } from "./backup_id.ts";
import type { KnownBackup } from "./known_backup.ts";
import type { BackupRecipients } from "./recipients.ts";

type Context = NodeContext & {
  readonly recipients: BackupRecipients;
  readonly snapshots: Snapshots;
  readonly time: ClusterTime;
  readonly memory: MemoryReleaseScheduler;
};

type Options = {
  readonly keeper: ScheduledBackupManager;
  readonly known: KnownBackup;
  readonly keysId: () => string | undefined;
  readonly nowMs: () => number;
};

export class BackupMaker {
  readonly #context: Context;
  readonly #options: Options;
  readonly #pace: Pacer;
  #isClosed = false;
  #making: Promise<void> | undefined;
  /** The backup that this node is making, or has made last. */
  #job: BackupStatus["job"];
  #sought: BackupReport["sought"];
  #pruneProblem: string | undefined;

  constructor(context: Context, options: Options) {
    this.#context = context;
    this.#options = options;
    this.#pace = new Pacer(context.clock);
  }

  get status(): Pick<BackupStatus, "job" | "pruneProblem"> {
    // The maker of a later backup has tried again, and reports its own result.
    const isLatest = this.#options.known.last?.by === this.#context.self;
    return {
      ...this.#job && { job: this.#job },
      ...isLatest && this.#pruneProblem && { pruneProblem: this.#pruneProblem },
    };
  }

  get sought(): BackupReport["sought"] {
    return this.#sought;
  }

  begin(id: string): void {
    if (this.#isClosed || this.#job?.id === id || this.#job?.isRunning) return;
    this.#job = { id, isRunning: true };
    this.#making = this.#make(id);
  }

  /**
   * Called when the leader asks whether this node can see the backup file at `path`. The answer
   * goes into this node's report. There is no answer unless the file is the last full backup, and
   * was made by this node or the leader.
   */
  async lookFor(path: string | undefined): Promise<void> {
    const { keeper, known: { last } } = this.#options;
    const { self, raft } = this.#context;
    const isAsked = last !== undefined && last.path === path &&
      [self, raft.leader].includes(last.by);
    const found = isAsked ? await keeper.has(last) : undefined;
    this.#sought = isAsked && found?.ok ? { path: last.path, isThere: found.value } : undefined;
  }

  /** Aborts a running backup, and resolves when the incomplete backup file is removed. */
  close(): Promise<void> | undefined {
    this.#isClosed = true;
    // Requests to the store are aborted only if a full backup is running. Otherwise they must keep
    // working, because the continuous backup may list the store to save its last changes.
    if (this.#job?.isRunning) this.#options.keeper.interrupt();
    return this.#making;
  }

  /** Called between chunks of a backup, to leave time for clients. Throws if the node stops. */
  async pause(): Promise<void> {
    await this.#pace.pause();
    if (this.#isClosed) throw new StoreError("the node has stopped");
  }

  async #make(id: string): Promise<void> {
    const { clock, log, self, time, memory } = this.#context;
    const { keeper, known, keysId, nowMs } = this.#options;
    const startedAt = clock.now();
    const made = await this.#save();
    const isStoreFull = !made.ok && made.error.isStoreFull === true;
    if (made.ok) {
      const ms = Math.round(clock.now() - startedAt);
      log.info("backup made", { path: made.value.path, revision: made.value.revision, ms });
      known.learn({ ...made.value, by: self, keysId: keysId() });
    } else log.error("backup failed", { reason: made.error.reason });
    // Old backups are deleted after a failure too, because a full disk may be the reason.
    if (!this.#isClosed && time.isKnown) {
      const pruned = await keeper.prune(nowMs(), {
        ageMsOf: time.certainAgeMs,
        isStoreFull,
        justSaved: made.ok ? made.value : undefined,
      });
      this.#pruneProblem = pruned.ok ? undefined : pruned.error;
      if (!pruned.ok) log.warn("old backups not deleted", { reason: pruned.error });
      else if (pruned.value > 0) log.info("old backups deleted", { count: pruned.value });
    }
    this.#job = {
      id,
      isRunning: false,
      ...!made.ok && { problem: made.error.reason },
      ...isStoreFull && { isStoreFull },
    };
    // Returns the memory used to copy and check the backup, tens of MiB, to the operating system.
    memory.returnNow();
  }

  /**
   * Copies the image of an up-to-date snapshot to the backup store. Streaming the live state
   * instead would keep old versions of items in memory for as long as a slow store takes.
   */
  async #save(): ReturnType<ScheduledBackupManager["save"]> {
    const { clock, linearize, snapshots } = this.#context;
    const { keeper, known, nowMs } = this.#options;
    const begunAtMs = nowMs();
    const current = await linearize(clock.now() + limits.requestTimeoutMs);
    if (!current.ok) return err({ reason: current.error.reason });
    const listed = await keeper.list(known.last);
    if (!listed.ok) return listed;
    const refusal = await this.#clearTextRefusal();
    if (refusal !== undefined) return err({ reason: refusal });
    const checked = await leaveOtherHistory(this.#context, listed.value);
    const snapshot = checked.ok ? await snapshots.upToDate() : checked;
    if (!snapshot.ok) return err({ reason: snapshot.error });
    const reader = snapshot.value;
    try {
      const revision = reader.ref.position.index;
      // The time in the file name must not be earlier than the last write in the backup.
      const atMs = Math.max(begunAtMs, snapshots.timeOf(revision));
      return await keeper.save({ revision, atMs, chunks: this.#bytesOf(reader) });
    } finally {
      reader.close();
    }
  }

  /** A backup that was decrypted by hand, or is of 0.4.0, may not say that its cluster encrypted. */
  async #clearTextRefusal(): Promise<string | undefined> {
    const { keeper, known } = this.#options;
    if (known.last !== undefined || this.#context.recipients.chosen !== undefined) return undefined;
    const found = await keeper.inspect();
    if (!found.ok) return found.error;
    if (!found.value.hasEncrypted) return undefined;
    return `the backup location has encrypted backups of a cluster with this name; ${SET_RECIPIENTS}`;
  }

  async *#bytesOf(reader: SnapshotReader): AsyncGenerator<Uint8Array, void, void> {
    const { node: { ports: { hash } }, directory: { values } } = this.#context;
    for await (const chunk of imageChunks(reader, { hash, values, isForMember: false })) {
      if (!chunk.ok) throw new StoreError(chunk.error);
      yield chunk.value.slice(); // the stream reuses its buffer
      await this.pause();
    }
  }
}

/**
 * The continuous backup of one leader in one term. Every few seconds it copies the new entries of its
 * log to a change file. It keeps nothing in memory, so a store that hangs costs only log on disk.
 *
 * If the log no longer has the next entry, the change files begin anew at the present, and the next
 * full backup makes them usable. In the other order, a long full backup would leave another gap.
 */

import {
  type ChangeKeeper,
  pathInStore,
  type ScheduledBackupManager,
  type ScheduledBackupSettings,
  unbrokenSince,
} from "../../backup/mod.ts";
import { err, ok, type Result } from "../../base/mod.ts";
import type { Index } from "../../raft/mod.ts";
import type { ContinuousBackupStatus, LastBackup } from "../../wire/mod.ts";
import type { NodeContext } from "../context.ts";
import { committedEntries, hasLogAfter, LOG_GONE } from "./committed_log.ts";

export type ChangeWriterOptions = {
  readonly plan: ScheduledBackupSettings;
  readonly keeper: Pick<ScheduledBackupManager, "list">;
  readonly changes: ChangeKeeper;
  readonly last: () => LastBackup;
  readonly nowMs: () => number;
  readonly pause: () => Promise<void>;
  /** On the monotonic clock, until when all writes are known to be saved. */
  readonly savedAt: number;
};

/** The change files have the entries after `since` up to `through`, which was the last at `at`. */
type Run = { readonly since: Index; readonly through: Index; readonly at: number };

/** A network share may show a new file late, so the last one that was seen counts for this long. */
const UNSEEN_MS_MAX = 120_000;
const LOOK_AGAIN_MS = 20_000;

export class ChangeWriter {
  readonly #context: NodeContext;
  readonly #options: ChangeWriterOptions;
  /** The newest full backup that this node has seen in its place. */
  #base: LastBackup | undefined;
  /** The last backup, if it is not there. `isLost` means that it should be. */
  #unseen: { path: string; since: number; lookAt: number; isLost: boolean } | undefined;
  #hasFoundLost = false;
  #run: Run | undefined;
  #restorable: Index = 0;
  #savedAt: number;
  #problem: string | undefined;

  constructor(context: NodeContext, options: ChangeWriterOptions) {
    this.#context = context;
    this.#options = options;
    this.#savedAt = options.savedAt;
  }

  get status(): ContinuousBackupStatus {
    const { clock, self } = this.#context;
    const base = this.#base;
    if (base === undefined && this.#unseen?.isLost === false) {
      const { path, by } = this.#options.last();
      return { problem: `${self} does not see ${path}, which ${by || "another node"} has made` };
    }
    const problem = this.#problem ?? (this.needsFullBackup ? this.#gapText : undefined);
    return {
      lossMs: this.#isComplete ? 0 : Math.floor(clock.now() - this.#savedAt) + 1,
      ...base && { restorable: { first: base.revision, last: this.#restorable } },
      ...problem !== undefined && { problem },
    };
  }

  get isFailing(): boolean {
    return this.#problem !== undefined;
  }

  /** Whether only a new full backup can make the newest writes restorable. */
  get needsFullBackup(): boolean {
    const last = this.#options.last();
    return last.revision < (this.#run?.since ?? 0) ||
      (this.#unseen?.isLost === true && this.#unseen.path === last.path);
  }

  get #gapText(): string {
    return this.#unseen?.isLost
      ? `${this.#unseen.path} is gone, so a full backup is due`
      : "there is a gap in the saved changes, so a full backup is due";
  }

  get #isComplete(): boolean {
    return this.#base !== undefined && this.#restorable >= this.#context.raft.commit;
  }

  tick(): void {
    if (this.#isComplete) this.#savedAt = this.#context.clock.now();
  }

  /** Saves what is new. Calls must not overlap. */
  async work(): Promise<void> {
    const { log, isStopped } = this.#context;
    const found = await this.#findBase();
    const saved = found.ok ? await this.#save() : found;
    if (isStopped()) return;
    if (!saved.ok && !this.isFailing) log.error("changes not backed up", { reason: saved.error });
    if (saved.ok && this.isFailing) log.info("changes backed up again");
    this.#problem = saved.ok ? undefined : saved.error;
  }

  async #findBase(): Promise<Result<void, string>> {
    const { clock, self } = this.#context;
    const { plan: { store }, keeper } = this.#options;
    const last = this.#options.last();
    const unseen = this.#unseen?.path === last.path ? this.#unseen : undefined;
    if (last.path === this.#base?.path || clock.now() < (unseen?.lookAt ?? 0)) return ok();
    const listed = await keeper.list();
    if (!listed.ok) return listed;
    const name = last.path.slice(last.path.lastIndexOf("/") + 1);
    const at = listed.value.findIndex(({ file }) => file === name);
    if (at === -1) {
      const mayBeLocal = !store.location.startsWith("s3://") && last.by !== self &&
        last.path === pathInStore(store, name);
      // Only one backup is replaced, because the nodes may have been given different places.
      const isLost = unseen?.isLost ?? (!mayBeLocal && !this.#hasFoundLost);
      this.#hasFoundLost ||= isLost;
      const since = this.#unseen?.since ?? clock.now();
      this.#unseen = { path: last.path, since, lookAt: clock.now() + LOOK_AGAIN_MS, isLost };
      if (isLost || clock.now() >= since + UNSEEN_MS_MAX) this.#base = this.#run = undefined;
      return ok();
    }
    if (this.#run === undefined) {
      // The change files may lag behind the last backup, so the search begins at the one before.
      const run = await this.#findRun(last, listed.value[at - 1]?.revision ?? 0);
      if (!run.ok) return run;
      this.#run = run.value;
    }
    [this.#base, this.#unseen, this.#hasFoundLost] = [last, undefined, false];
    this.#advance(this.#run);
    return ok();
  }

  /** Finds out how far earlier leaders have got. */
  async #findRun(base: LastBackup, after: Index): Promise<Result<Run, string>> {
    const { changes } = this.#options;
    const files = await changes.after(after);
    if (!files.ok) return files;
    const newest = files.value.at(-1);
    const runTo = (through: Index): Run => {
      const atMs = files.value.find(({ last }) => last === through)?.atMs ?? 0;
      return { since: unbrokenSince(files.value, through), through, at: this.#momentOf(atMs) };
    };
    // Later revisions can only be from a copy of this cluster, or from a leader after this one.
    if (newest !== undefined && newest.last > this.#context.state().applied) {
      return ok(this.#runFromNow());
    }
    if (newest !== undefined) {
      // The writer of the newest file may yet remove it, but had checked those before.
      const checked = newest.first - 1;
      if (await hasLogAfter(this.#context, checked)) return ok(runTo(checked));
      if (await changes.isSound(newest)) return ok(runTo(newest.last));
    }
    return ok(this.#runFrom(base));
  }

  async #save(): Promise<Result<void, string>> {
    const { clock, directory, raft, log, state, isDiverged } = this.#context;
    const { changes, nowMs, pause } = this.#options;
    if (this.#base === undefined || this.#run === undefined) return ok();
    if (!await hasLogAfter(this.#context, this.#run.through)) {
      const { through } = this.#run;
      const continues = this.#base.revision > through &&
        await hasLogAfter(this.#context, this.#base.revision);
      this.#run = continues ? this.#runFrom(this.#base) : this.#runFromNow();
      log.warn("changes missing in the backup", { first: through + 1, last: this.#run.since });
    }
    const { since, through } = this.#run;
    const [kv, at] = [state(), clock.now()];
    const [index, term] = [kv.applied, raft.termAt(kv.applied)];
    if (index <= through || term === undefined) return ok();
    if (isDiverged()) return err("the data of this node is wrong");
    const saved = await changes.save({
      cluster: directory.identity.cluster,
      level: kv.level,
      first: through + 1,
      last: { index, term },
      digest: kv.digest(),
      reversals: kv.timeSetting.reversals ?? [],
      entries: committedEntries(this.#context, { first: through + 1, last: index }, pause),
    }, { atMs: nowMs(), isStart: since === through });
    if (saved.ok) this.#advance({ since, through: index, at });
    // An entry in the middle may be damaged, which the check of the first one does not show.
    else if (saved.error.startsWith(LOG_GONE)) this.#run = this.#runFromNow();
    return saved;
  }

  #advance(run: Run): void {
    this.#run = run;
    const base = this.#base as LastBackup;
    const { through, at } = base.revision >= run.since ? run : { through: 0, at: -Infinity };
    this.#restorable = Math.max(this.#restorable, base.revision, through);
    this.#savedAt = Math.max(this.#savedAt, this.#momentOf(base.atMs), at);
  }

  #runFrom({ revision, atMs }: LastBackup): Run {
    return { since: revision, through: revision, at: this.#momentOf(atMs) };
  }

  #runFromNow(): Run {
    const { clock, state } = this.#context;
    return { since: state().applied, through: state().applied, at: clock.now() };
  }

  /** Converts cluster time, which can be set back, to the monotonic clock. */
  #momentOf(timeMs: number): number {
    return this.#context.clock.now() - Math.max(0, this.#options.nowMs() - timeMs);
  }
}

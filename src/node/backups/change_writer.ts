/**
 * The continuous backup of one leader in one term. Every few seconds it copies the new entries of its
 * log to a change file. It keeps nothing in memory, so a store that hangs costs only log on disk.
 *
 * If the log no longer has the next entry, the change files begin anew at the present, and the next
 * full backup makes them usable. In the other order, a long full backup would leave another gap.
 */

import {
  type ChangeFile,
  type ChangeKeeper,
  fileNameOf,
  type ScheduledBackupManager,
  type ScheduledBackupSettings,
  unbrokenSince,
} from "../../backup/mod.ts";
import { err, ok, type Result } from "../../base/mod.ts";
import type { Index } from "../../raft/mod.ts";
import type { ContinuousBackupStatus, LastBackup } from "../../wire/mod.ts";
import type { NodeContext } from "../core/context.ts";
import { leaveOtherHistory, termMarkAt } from "./backup_id.ts";
import { committedEntries, hasLogAfter, LOG_GONE } from "./committed_log.ts";
import type { MissingBackup, Unseen } from "./missing_backup.ts";

export type ChangeWriterOptions = {
  readonly plan: ScheduledBackupSettings;
  readonly keeper: Pick<ScheduledBackupManager, "list" | "newest">;
  readonly changes: ChangeKeeper;
  readonly last: () => LastBackup;
  readonly missing: Omit<MissingBackup, "check" | "follow">;
  /** Called when this node finds a backup that another one has made. */
  readonly onShared: () => void;
  readonly nowMs: () => number;
  readonly term: number;
  readonly pause: () => Promise<void>;
  /** What earlier leaders have saved. `savedAt` is on the monotonic clock. */
  readonly reported: { readonly revision: Index; readonly savedAt: number };
};

/** The change files have the entries after `since` up to `through`, which was the last at `at`. */
type Run = { readonly since: Index; readonly through: Index; readonly at: number };

/** A network share may show a new file late, so the last one that was seen counts for this long. */
const UNSEEN_MS_MAX = 120_000;
/** Requests to object storage fail only after minutes, so the status tells of them earlier. */
const SLOW_MS = 15_000;
/** How often the place is listed. A rarer full backup has more change files after it. */
const LOOK = { msMin: 30_000, perBackup: 120, unseenMs: 20_000 };

export class ChangeWriter {
  readonly #context: NodeContext;
  readonly #options: ChangeWriterOptions;
  /** The newest full backup that this node has seen in its place. */
  #base: LastBackup | undefined;
  /** The paths of the backups that were last looked for, and last found. */
  #lookedFor = "";
  #found = "";
  #unseenSince: number | undefined;
  #isPlaceGone = false;
  #lookAt = 0;
  /** The last revision in a change file that is encrypted for other keys than this node's. */
  #otherKeysThrough: Index = 0;
  #mustMakeRoom = false;
  #run: Run | undefined;
  #restorable: Index = 0;
  #savedAt: number;
  /** What `#savedAt` was when the last backup did not yet wait for a follower to find it. */
  #confirmedAt: number;
  #workingSince = Infinity;
  #problem: string | undefined;

  constructor(context: NodeContext, options: ChangeWriterOptions) {
    this.#context = context;
    this.#options = options;
    this.#savedAt = Math.max(options.reported.savedAt, this.#momentOf(options.last().atMs));
    this.#confirmedAt = this.#savedAt;
  }

  get status(): ContinuousBackupStatus {
    const { last, missing } = this.#options;
    const base = this.#base;
    if (base === undefined && this.#unseenSince !== undefined && missing.isElsewhere) {
      return { problem: this.#unseenText };
    }
    const msSince = (at: number) => Math.floor(this.#context.clock.now() - at) + 1;
    if (missing.isUnconfirmed) {
      return { lossMs: msSince(this.#confirmedAt), problem: this.#onlyAtMakerText };
    }
    // Once there is a newer backup, the one that this node has seen may be deleted.
    const first = (this.unseen && base ? base : last()).revision;
    const problem = this.#problem ?? this.#delayText;
    return {
      lossMs: this.#isComplete ? 0 : msSince(this.#savedAt),
      ...base && !this.#isPlaceGone &&
        { restorable: { first, last: Math.max(first, this.#restorable) } },
      ...problem !== undefined && { problem },
    };
  }

  /** Why the newest writes are not restorable, although nothing has failed. */
  get #delayText(): string | undefined {
    const { last, missing } = this.#options;
    if (missing.isLost && missing.isAtMaker) return this.#onlyAtMakerText;
    if (missing.isLost) return `${last().path} is gone, so a full backup is due`;
    if (this.#hasGap) return "there is a gap in the saved changes, so a full backup is due";
    if (this.unseen && this.#base === undefined) return this.#unseenText;
    return this.#isSlow ? "the place is slow, or does not answer" : undefined;
  }

  get #isSlow(): boolean {
    return this.#context.clock.now() > this.#workingSince + SLOW_MS;
  }

  get #onlyAtMakerText(): string {
    const { by, path } = this.#options.last();
    return `only ${by} sees ${path}; mount the same directory on all nodes, or switch ` +
      "backup.continuous off";
  }

  get #unseenText(): string {
    const [{ self }, { path, by }] = [this.#context, this.#options.last()];
    return `${self} does not see ${path}${
      by === "" || by === self ? "" : `, which ${by} has made`
    }`;
  }

  /** How many committed entries the place lacks, or undefined if this node saves none there. */
  get unsavedCount(): number | undefined {
    return this.#base && Math.max(0, this.#context.raft.commit - this.#restorable);
  }

  get isFailing(): boolean {
    return this.#problem !== undefined;
  }

  /** The last backup, if this node does not find it in its place. */
  get unseen(): Unseen | undefined {
    const last = this.#options.last();
    const isUnseen = this.#unseenSince !== undefined && last.path === this.#lookedFor;
    return isUnseen ? { last, wasSeen: last.path === this.#found } : undefined;
  }

  /** Whether only a new full backup makes the newest writes restorable with this node's keys. */
  get needsFullBackup(): boolean {
    return this.#hasGap || this.#options.last().revision < this.#otherKeysThrough;
  }

  get #hasGap(): boolean {
    return this.#options.last().revision < (this.#run?.since ?? 0);
  }

  /** A place in trouble never counts as complete, so that an idle cluster raises the alert too. */
  get #isComplete(): boolean {
    return this.unsavedCount === 0 && !this.isFailing && !this.#isSlow;
  }

  tick(): void {
    const { clock, self } = this.#context;
    if (this.#isComplete) this.#savedAt = clock.now();
    if (this.#options.missing.sought?.by !== self) this.#confirmedAt = this.#savedAt;
  }

  /** Has the changes deleted if they have stalled, because the place is too full for a backup. */
  makeRoom(): void {
    this.#mustMakeRoom = this.isFailing || this.#hasGap;
  }

  /** Saves what is new. `isLast` leaves out all that can wait. Calls must not overlap. */
  async work({ isLast }: { readonly isLast: boolean }): Promise<void> {
    const { clock, log, isStopped } = this.#context;
    this.#workingSince = clock.now();
    let done = isLast && this.#run !== undefined ? ok() : await this.#look();
    if (done.ok && this.#mustMakeRoom && !isLast) done = await this.#deleteChanges();
    this.#mustMakeRoom = false;
    if (done.ok) done = await this.#save();
    this.#workingSince = Infinity;
    if (isStopped()) return;
    if (!done.ok && !this.isFailing) log.error("changes not backed up", { reason: done.error });
    if (done.ok && this.isFailing) log.info("changes backed up again");
    this.#problem = done.ok ? undefined : done.error;
  }

  /** Finds the last backup in the place, and checks from time to time that its chain is still there. */
  async #look(): Promise<Result<void, string>> {
    const { clock, self } = this.#context;
    const { plan, keeper, changes, reported, missing, onShared } = this.#options;
    const last = this.#options.last();
    if (last.path === this.#lookedFor && clock.now() < this.#lookAt) return ok();
    const listed = await keeper.list(last);
    if (!listed.ok) {
      this.#isPlaceGone ||= listed.error.isPlaceGone === true;
      return err(listed.error.reason);
    }
    this.#isPlaceGone = false;
    const hasNewId = await leaveOtherHistory(this.#context, listed.value);
    if (!hasNewId.ok) return hasNewId;
    if (hasNewId.value) return ok(this.#base = this.#run = undefined);
    const { full, changes: files } = listed.value;
    const isListed = (one?: LastBackup) =>
      full.some(({ file }) => one && file === fileNameOf(one.path));
    const isThere = isListed(last);
    const pauseMs = !isThere ? LOOK.unseenMs : Math.max(LOOK.msMin, plan.everyMs / LOOK.perBackup);
    [this.#lookedFor, this.#lookAt] = [last.path, clock.now() + pauseMs];
    this.#unseenSince = isThere ? undefined : this.#unseenSince ?? clock.now();
    if (this.#unseenSince !== undefined) {
      const isUsable = this.#base && isListed(this.#base) && !missing.wasLost(this.#base);
      if (isUsable && clock.now() < this.#unseenSince + UNSEEN_MS_MAX) return ok();
      this.#forgetChanges();
      return ok(this.#base = this.#run = undefined);
    }
    if (last.by !== self && last.by !== "") onShared();
    this.#otherKeysThrough = files.filter(({ keysId }) => keysId !== changes.keysId)
      .reduce((max, { last }) => Math.max(max, last), 0);
    const run = this.#run ?? await this.#findRun(last, files);
    const since = Math.max(run.since, unbrokenSince(files, run.through));
    // Files may have vanished that this leader has saved, or that an earlier one has reported.
    const hasVanished = this.#run === undefined
      ? since > last.revision || Math.max(run.through, last.revision) < reported.revision
      : since > Math.max(run.since, last.revision);
    [this.#base, this.#found] = [last, last.path];
    if (hasVanished) this.#forgetChanges();
    this.#advance(since > last.revision ? { ...run, since } : run);
    return ok();
  }

  /** Finds out how far earlier leaders have got. */
  async #findRun(base: LastBackup, files: readonly ChangeFile[]): Promise<Run> {
    const { changes, reported } = this.#options;
    const newest = files.at(-1);
    if (newest === undefined) return this.#runFrom(base);
    const runTo = (through: Index): Run => {
      const atMs = files.find(({ last }) => last === through)?.atMs ?? 0;
      return { since: unbrokenSince(files, through), through, at: this.#momentOf(atMs) };
    };
    // The writer of the newest file may yet remove it, unless it has reported it as saved.
    const checked = files.some(({ last }) => last === reported.revision)
      ? Math.max(reported.revision, newest.first - 1)
      : newest.first - 1;
    if (await hasLogAfter(this.#context, checked)) return runTo(checked);
    return await changes.isSound(newest) ? runTo(newest.last) : this.#runFrom(base);
  }

  async #deleteChanges(): Promise<Result<void, string>> {
    const { changes, keeper } = this.#options;
    const sound = await keeper.newest();
    if (!sound.ok) return sound;
    // If the last backup is damaged, the changes are the only way even to that state.
    if (this.#base === undefined || (sound.value?.revision ?? 0) < this.#base.revision) return ok();
    const all = await changes.all();
    if (!all.ok) return all;
    this.#context.log.warn("saved changes deleted, to make room for a full backup");
    this.#forgetChanges();
    this.#run &&= this.#runFromNow();
    return await changes.remove(all.value.map(({ name }) => name));
  }

  /** Only the last full backup is left. */
  #forgetChanges(): void {
    const { revision, atMs } = this.#base ?? this.#options.last();
    [this.#restorable, this.#savedAt] = [revision, this.#momentOf(atMs)];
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
    }, {
      atMs: nowMs(),
      termMark: termMarkAt(this.#context, index),
      writer: this.#options.term,
      isStart: since === through,
    });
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

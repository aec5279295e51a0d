/**
 * The continuous backup of one leader in one term. Every few seconds the leader copies its new log
 * entries to a change file. Unsaved entries wait in the log on disk, so a backup store that hangs
 * costs disk space, but no memory.
 *
 * If an entry is compacted before it was saved, saving resumes at the applied index, which leaves a
 * gap. The change files after the gap become usable with the next full backup. Saving does not wait
 * for that backup, because more entries could be compacted meanwhile.
 */

import {
  type ChangeFile,
  type ChangeKeeper,
  fileNameOf,
  type ScheduledBackupManager,
  type ScheduledBackupSettings,
  unbrokenSince,
} from "../../storage/backup/mod.ts";
import { err, ok, rareBranch, type Result, Transitions } from "../../base/mod.ts";
import type { Index } from "../../consensus/raft/mod.ts";
import type { ContinuousBackupStatus, LastBackup } from "../../model/wire/mod.ts";
import type { NodeContext } from "../core/context.ts";
import { leaveOtherHistory, termMarkAt } from "./backup_id.ts";
import { committedEntries, hasLogAfter } from "./committed_log.ts";
import { type BackupCondition, backupConditionOf, backupProblemText } from "./condition.ts";
import type { MissingBackup, Unseen } from "./missing_backup.ts";

export type ChangeWriterOptions = {
  readonly plan: ScheduledBackupSettings;
  readonly keeper: Pick<ScheduledBackupManager, "list" | "newest">;
  readonly changes: ChangeKeeper;
  readonly last: () => LastBackup;
  readonly missing: MissingBackup;
  /** Called when this node finds another node's backup, which shows that they share a store. */
  readonly onShared: () => void;
  readonly nowMs: () => number;
  readonly term: number;
  readonly pause: () => Promise<void>;
  /**
   * The backup progress that the previous leader reported. `revision` is the last restorable
   * revision. All writes before the monotonic time `savedAt` are backed up.
   */
  readonly reported: { readonly revision: Index; readonly savedAt: number };
};

/**
 * An unbroken sequence of change files, with the log entries from `since + 1` to `through`. `at` is
 * the monotonic time at which `through` was the last applied entry.
 */
type Run = { readonly since: Index; readonly through: Index; readonly at: number };

/** A full backup that this node has seen in the store, and the change files that continue it. */
type Chain = {
  readonly base: LastBackup;
  /** The base, and the change files that continue it, are all from this revision on. */
  readonly neededSince: Index;
  run: Run;
};

/** The path of the backup that the leader last looked for, and when it looks for it again. */
type Look = { readonly path: string; readonly againAt: number };

type Stage =
  /** The leader has yet to find out where the change files end. */
  | { readonly name: "findingBase" }
  | { readonly name: "saving"; readonly look: Look; readonly chain: Chain }
  /** The leader does not see the last backup, and continues the previous chain for a while. */
  | {
    readonly name: "onOlderBase";
    readonly look: Look;
    readonly chain: Chain;
    readonly unseenSince: number;
  }
  /** The leader sees no backup that it could continue, and saves nothing. */
  | { readonly name: "withoutBase"; readonly look: Look; readonly formerBase: LastBackup | null };

const STAGES = new Transitions<Stage["name"]>("continuous backup", {
  findingBase: ["saving", "withoutBase"],
  saving: ["onOlderBase", "withoutBase", "findingBase"],
  onOlderBase: ["saving", "withoutBase", "findingBase"],
  withoutBase: ["findingBase"],
});
const TROUBLES = new Map<BackupCondition, () => void>(
  (["unshared", "failing", "lost", "gap"] as const).map((
    one,
  ) => [one, rareBranch(`continuous backup: ${one}`)]),
);

/**
 * How long a leader that cannot find the newest full backup keeps adding change files to the
 * previous one. On a network share, a new file may take a while to become visible.
 */
const UNSEEN_MS_MAX = 120_000;
/**
 * If saving changes takes longer than this, the status reports the backup store as slow. Waiting
 * for an error instead could take minutes.
 */
const SLOW_MS = 15_000;
/** A leader that is short of disk space stops waiting for a save that takes longer than this. */
const PROMPT_MS = 2_000;
/**
 * How often the leader lists the backup store to check for missing files. It does so `perBackup`
 * times between two full backups (every 12 min for daily backups), but at most once per `msMin`.
 * Rarer backups leave more change files to list, so they get fewer checks per hour. While the last
 * full backup is missing, the leader checks every `unseenMs`.
 */
const LOOK = { msMin: 30_000, perBackup: 120, unseenMs: 20_000 };

export class ChangeWriter {
  readonly #context: NodeContext;
  readonly #options: ChangeWriterOptions;
  #stage: Stage = { name: "findingBase" };
  #isPlaceGone = false;
  /** The highest revision in any change file whose encryption keys differ from this node's. */
  #otherKeysThrough: Index = 0;
  #mustMakeRoom = false;
  #restorable: Index = 0;
  #savedAt: number;
  /**
   * Like `#savedAt`, the time up to which writes are backed up. But after this leader makes a full
   * backup, this time stands still until a follower confirms that it can see the backup.
   */
  #confirmedAt: number;
  #workingSince = Infinity;
  #problem: string | undefined;

  constructor(context: NodeContext, options: ChangeWriterOptions) {
    this.#context = context;
    this.#options = options;
    STAGES.begin(this.#stage.name);
    this.#savedAt = Math.max(options.reported.savedAt, this.#momentOf(options.last().atMs));
    this.#confirmedAt = this.#savedAt;
  }

  get status(): ContinuousBackupStatus {
    const { clock, self } = this.#context;
    const [last, base, condition] = [this.#options.last(), this.#chain?.base, this.#condition];
    const text = backupProblemText(condition, { self, last, failure: this.#problem });
    const problem = text === undefined ? {} : { problem: text };
    if (condition === "separate") return problem;
    const msSince = (at: number) => Math.floor(clock.now() - at) + 1;
    if (this.#options.missing.isUnconfirmed) {
      return { lossMs: msSince(this.#confirmedAt), ...problem };
    }
    // The range of restorable revisions starts at the newest full backup, because older ones may
    // get deleted. If this node cannot find the newest, the range starts at `base`, the older full
    // backup to which it is still adding change files.
    const first = (this.unseen && base ? base : last).revision;
    const restorable = { first, last: Math.max(first, this.#restorable) };
    const changesEnd = this.#chain?.run.through ?? Infinity;
    return {
      lossMs: this.#isComplete ? 0 : msSince(this.#savedAt),
      ...base && !this.#isPlaceGone && { restorable },
      ...changesEnd < restorable.last && { changesEnd },
      ...problem,
    };
  }

  get #condition(): BackupCondition {
    const { missing } = this.#options;
    return backupConditionOf({
      // If the nodes have separate backup directories (`isElsewhere`), use the result of the last
      // search, even if it was for an older backup. `unseen` resets with each new backup, although
      // this leader will probably not find that one either.
      lacksBase: this.#stage.name === "withoutBase" &&
        (missing.isElsewhere || this.unseen !== undefined),
      missing,
      hasFailed: this.isFailing,
      hasGap: this.#hasGap,
      isSlow: this.#isSlow,
    });
  }

  get #chain(): Chain | undefined {
    return "chain" in this.#stage ? this.#stage.chain : undefined;
  }

  get #isSlow(): boolean {
    return this.#context.clock.now() > this.#workingSince + SLOW_MS;
  }

  /**
   * How many committed entries are not backed up, or undefined if there is no chain to continue.
   */
  get unsavedCount(): number | undefined {
    return this.#chain && Math.max(0, this.#context.raft.commit - this.#restorable);
  }

  get isFailing(): boolean {
    return this.#problem !== undefined;
  }

  /** Whether a call of `work` can be expected to save the new entries promptly. */
  get isSaving(): boolean {
    const isLate = this.#context.clock.now() > this.#workingSince + PROMPT_MS;
    return this.#stage.name !== "withoutBase" && !this.isFailing && !isLate;
  }

  /** The last backup, if this node does not find it in the store. */
  get unseen(): Unseen | undefined {
    const [stage, last] = [this.#stage, this.#options.last()];
    if (stage.name === "findingBase" || stage.name === "saving") return undefined;
    if (stage.look.path !== last.path) return undefined;
    const hasBase = stage.name === "onOlderBase";
    return { last, hasBase, wasSeen: !hasBase && stage.formerBase?.path === last.path };
  }

  /**
   * Whether a new full backup is needed, because the change files after the last one have a gap or
   * are encrypted with keys other than this node's.
   */
  get needsFullBackup(): boolean {
    return this.#hasGap || this.#options.last().revision < this.#otherKeysThrough;
  }

  get #hasGap(): boolean {
    return this.#options.last().revision < (this.#chain?.run.since ?? 0);
  }

  /**
   * Whether all committed entries are backed up and the store works. The second condition makes a
   * broken store show in the status even while nobody writes.
   */
  get #isComplete(): boolean {
    return this.unsavedCount === 0 && !this.isFailing && !this.#isSlow;
  }

  tick(): void {
    const { clock, self } = this.#context;
    if (this.#isComplete) this.#savedAt = clock.now();
    if (this.#options.missing.sought?.by !== self) this.#confirmedAt = this.#savedAt;
  }

  /**
   * Called when the store has no room for a full backup. Schedules the deletion of all change files
   * to free space, but only if the continuous backup is already broken: it is failing or has a gap.
   */
  makeRoom(): void {
    this.#mustMakeRoom = this.isFailing || this.#hasGap;
  }

  /**
   * Saves the new log entries to a change file. Calls must not overlap. `isLast` means that the
   * node is stopping or no longer leads, so the periodic check and cleanup of the store are
   * skipped.
   */
  async work({ isLast }: { readonly isLast: boolean }): Promise<void> {
    const { clock, log, isStopped } = this.#context;
    this.#workingSince = clock.now();
    let done = isLast && this.#chain !== undefined ? ok() : await this.#look();
    if (done.ok && this.#mustMakeRoom && !isLast) done = await this.#deleteChanges();
    this.#mustMakeRoom = false;
    if (done.ok) done = await this.#save();
    this.#workingSince = Infinity;
    if (isStopped()) return;
    if (!done.ok && !this.isFailing) log.error("changes not backed up", { reason: done.error });
    if (done.ok && this.isFailing) log.info("changes backed up again");
    this.#problem = done.ok ? undefined : done.error;
    TROUBLES.get(this.#condition)?.();
  }

  /** Finds the last backup in the store, and checks regularly that its chain is still there. */
  async #look(): Promise<Result<void, string>> {
    const { clock, self } = this.#context;
    const { plan, keeper, changes, reported, missing, onShared } = this.#options;
    const [stage, chain, last] = [this.#stage, this.#chain, this.#options.last()];
    const isFresh = "look" in stage && stage.look.path === last.path &&
      clock.now() < stage.look.againAt;
    if (isFresh) return ok();
    const listed = await keeper.list(last, chain?.neededSince);
    if (!listed.ok) {
      this.#isPlaceGone ||= listed.error.isPlaceGone === true;
      return err(listed.error.reason);
    }
    this.#isPlaceGone = false;
    const hasNewId = await leaveOtherHistory(this.#context, listed.value);
    if (!hasNewId.ok) return hasNewId;
    if (hasNewId.value) return ok(this.#enter({ name: "findingBase" }));
    const { full, changes: files } = listed.value;
    const isListed = (one?: LastBackup) =>
      full.some(({ file }) => one && file === fileNameOf(one.path));
    const isThere = isListed(last);
    const pauseMs = !isThere ? LOOK.unseenMs : Math.max(LOOK.msMin, plan.everyMs / LOOK.perBackup);
    const look = { path: last.path, againAt: clock.now() + pauseMs };
    if (!isThere) {
      const unseenSince = stage.name === "onOlderBase" ? stage.unseenSince : clock.now();
      const isUsable = chain && isListed(chain.base) && !missing.wasLost(chain.base) &&
        clock.now() < unseenSince + UNSEEN_MS_MAX;
      if (isUsable) return ok(this.#enter({ name: "onOlderBase", look, chain, unseenSince }));
      this.#forgetChanges();
      const formerBase = stage.name === "withoutBase" ? stage.formerBase : chain?.base ?? null;
      return ok(this.#enter({ name: "withoutBase", look, formerBase }));
    }
    if (chain === undefined) this.#enter({ name: "findingBase" });
    if (last.by !== self && last.by !== "") onShared();
    this.#otherKeysThrough = files.filter(({ keysId }) => keysId !== changes.keysId)
      .reduce((max, { last }) => Math.max(max, last), 0);
    const run = chain?.run ?? await this.#findRun(last, files);
    const since = Math.max(run.since, unbrokenSince(files, run.through));
    // Detects whether saved change files have disappeared from the store. The listed files should
    // cover all entries from the last full backup to the last saved revision. A leader that has no
    // chain yet takes that revision from the previous leader's report.
    const hasVanished = chain === undefined
      ? since > last.revision || Math.max(run.through, last.revision) < reported.revision
      : since > Math.max(run.since, last.revision);
    const bridge = files.find((file) => file.last >= Math.min(last.revision, run.through));
    const neededSince = Math.min(last.revision, run.through, (bridge?.first ?? Infinity) - 1);
    const found = { base: last, neededSince, run: since > last.revision ? { ...run, since } : run };
    this.#enter({ name: "saving", look, chain: found });
    if (hasVanished) this.#forgetChanges();
    this.#noteSaved(found);
    return ok();
  }

  /** Finds where this leader must resume saving, given the change `files` of earlier leaders. */
  async #findRun(base: LastBackup, files: readonly ChangeFile[]): Promise<Run> {
    const { changes, reported } = this.#options;
    const newest = files.at(-1);
    if (newest === undefined) return this.#runFrom(base);
    const runTo = (through: Index): Run => {
      const atMs = files.find(({ last }) => last === through)?.atMs ?? 0;
      return { since: unbrokenSince(files, through), through, at: this.#momentOf(atMs) };
    };
    // The newest change file may yet disappear: the previous leader may still be verifying it, and
    // deletes a file that fails the check. So unless that file was reported as saved, this leader
    // saves the same entries again, if its log still has them.
    const checked = files.some(({ last }) => last === reported.revision)
      ? Math.max(reported.revision, newest.first - 1)
      : newest.first - 1;
    if (await hasLogAfter(this.#context, checked)) return runTo(checked);
    return await changes.isSound(newest) ? runTo(newest.last) : this.#runFrom(base);
  }

  async #deleteChanges(): Promise<Result<void, string>> {
    const { changes, keeper } = this.#options;
    const chain = this.#chain;
    const sound = await keeper.newest();
    if (!sound.ok) return sound;
    // Nothing is deleted if the last full backup is damaged, because a restore then needs an older
    // one and the change files after it.
    if (chain === undefined || (sound.value?.revision ?? 0) < chain.base.revision) return ok();
    const all = await changes.all();
    if (!all.ok) return all;
    this.#context.log.warn("saved changes deleted, to make room for a full backup");
    this.#forgetChanges();
    chain.run = this.#runFromNow();
    return await changes.remove(all.value.map(({ name }) => name));
  }

  /** Counts only the full backup as restorable, because its change files are gone or unusable. */
  #forgetChanges(): void {
    const { revision, atMs } = this.#chain?.base ?? this.#options.last();
    [this.#restorable, this.#savedAt] = [revision, this.#momentOf(atMs)];
  }

  async #save(): Promise<Result<void, string>> {
    const { clock, directory, raft, log, state, replica } = this.#context;
    const { changes, nowMs, pause } = this.#options;
    const chain = this.#chain;
    if (chain === undefined) return ok();
    if (!await hasLogAfter(this.#context, chain.run.through)) {
      const { through } = chain.run;
      const continues = chain.base.revision > through &&
        await hasLogAfter(this.#context, chain.base.revision);
      chain.run = continues ? this.#runFrom(chain.base) : this.#runFromNow();
      log.warn("changes missing in the backup", { first: through + 1, last: chain.run.since });
    }
    const { since, through } = chain.run;
    const [kv, at] = [state(), clock.now()];
    const [index, term] = [kv.applied, raft.termAt(kv.applied)];
    if (index <= through || term === undefined) return ok();
    if (replica.needsRepair) return err("the data of this node is wrong");
    // Called if an entry to be saved turns out to be missing from the log. This save then fails,
    // and the next one starts after the applied index, which leaves a gap in the change files.
    const onGone = () => void (chain.run = this.#runFromNow());
    const saved = await changes.save({
      cluster: directory.identity.cluster,
      level: kv.level,
      first: through + 1,
      last: { index, term },
      digest: kv.digest(),
      reversals: kv.timeSetting.reversals ?? [],
      entries: committedEntries(
        this.#context,
        { first: through + 1, last: index },
        { pause, onGone },
      ),
    }, {
      atMs: nowMs(),
      termMark: termMarkAt(this.#context, index),
      writer: this.#options.term,
      isStart: since === through,
    });
    if (!saved.ok) return saved;
    chain.run = { since, through: index, at };
    this.#noteSaved(chain);
    return saved;
  }

  #enter(stage: Stage): void {
    STAGES.step(this.#stage.name, stage.name);
    this.#stage = stage;
  }

  #noteSaved({ base, run }: Chain): void {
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

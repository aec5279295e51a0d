/**
 * Rebuilds the state of a moment from a full backup and the change files after it.
 *
 * A digest is known only at the end of a change file. So the state is frozen at the wanted moment,
 * and counts only if the rest of that file then leads to the right digest.
 */

import { err, ok, printableText, type Result } from "../../../base/mod.ts";
import { timeText } from "../../../model/mod.ts";
import {
  describeUnreadable,
  type KvState,
  loadSnapshotData,
  misdatingStep,
  repeatingStep,
  type SnapshotData,
  type TimeJump,
  type WantedTime,
} from "../../../state/kv/mod.ts";
import type { BackupReader, BackupSource } from "../../mod.ts";
import {
  type ChangeFile,
  type ClusterFiles,
  type FullFile,
  newestRevision,
} from "../format/chain.ts";
import { readChanges, type StoredEntry } from "../format/change_file.ts";
import { confusionText, stepsBack } from "./clock_steps.ts";
import {
  type BackupFault,
  checkHeadRevisionMatchesData,
  type LoadOptions,
  pathInStore,
  readBackup,
  sourceInStore,
  withoutDamageAdvice,
} from "../format/file.ts";
import { CHANGES_FOLDER } from "../format/name.ts";
import { RecordSet } from "./later_records.ts";
import { readAhead } from "./read_ahead.ts";
import type { Scratch } from "./scratch.ts";
import { type BackupStore, StoreError } from "../store.ts";

/** A revision, or a time of the cluster's clock. */
export type RestoreTarget = number | WantedTime;

export type ReplayOptions = LoadOptions & {
  readonly store: BackupStore;
  readonly files: ClusterFiles;
  readonly unpack: (source: BackupSource) => BackupSource;
  readonly scratch: Scratch;
  /** How often the state will be read. */
  readonly copies?: number;
  /** The flag that gives the target, for the advice in errors. */
  readonly targetName?: string;
  /** Called with the reason if an older full backup is used in place of a damaged one. */
  readonly onSkipped?: (reason: string) => void;
  /** Called with the number of files that are done, and the number that will probably be read. */
  readonly onProgress?: ((count: number, total: number) => void) | undefined;
  /** Called for each change file that was read to its end without a fault. */
  readonly onSound?: (file: ChangeFile) => void;
};

export type ReplayedState = {
  readonly head: BackupReader["head"];
  /** The time of the last write. */
  readonly timeMs: number;
  readonly records: RecordSet;
  /** The frozen state, whose values are in the scratch space. Each copy can be read once. */
  readonly copies: SnapshotData[];
};

/** The state at `target`, or the newest one. An error names the last revision that is restorable. */
export async function replayTo(
  target: RestoreTarget | undefined,
  options: ReplayOptions,
): Promise<Result<ReplayedState, string>> {
  const { files, files: { full }, onSkipped } = options;
  const newest = newestRevision(files);
  const wanted = target ?? newest;
  if (typeof wanted === "number" && wanted > newest) {
    return err(`revision ${wanted} is not in the backups, which end at revision ${newest}`);
  }
  const bases = full.filter(({ revision, atMs }) =>
    typeof wanted === "number" ? revision <= wanted : atMs <= wanted.timeMs
  ).reverse();
  // While the keys are changed, backups for the old and for the new ones can alternate. And
  // an earlier backup may have been brought back from an archive.
  let unread: string | undefined;
  const failed = (reason: string) =>
    err(unread === undefined ? reason : `${unread}\nfrom an earlier backup, ${reason}`);
  for (const [at, base] of bases.entries()) {
    const loaded = await Replay.begin(base, options);
    if (!loaded.ok) {
      const { reason, damage, isDamaged, isOtherKey, isArchived } = loaded.error;
      if (isOtherKey || isArchived) unread ??= reason;
      else if (isDamaged && at < bases.length - 1) {
        onSkipped?.(damage === undefined ? reason : `${damage}; trying the one before`);
      } else return failed(reason);
      continue;
    }
    const replay = loaded.value;
    // The time in a name is rounded down, and older versions name a backup after its beginning.
    if (typeof wanted === "number" || replay.timeMs <= wanted.timeMs) {
      const replayed = await replay.to(wanted);
      return replayed.ok ? replayed : failed(replayed.error);
    }
    replay.close();
  }
  if (unread !== undefined) return err(unread);
  const { revision, atMs } = full.reduce((one, other) => other.atMs < one.atMs ? other : one);
  const first =
    `the oldest full backup, which is of revision ${revision} (made in the second after ${
      timeText(atMs)
    })`;
  return err(`${targetText(wanted)} is before ${first}`);
}

function targetText(target: RestoreTarget): string {
  return typeof target === "number" ? `revision ${target}` : timeText(target.timeMs);
}

class Replay {
  readonly #options: ReplayOptions;
  readonly #folder: BackupStore;
  readonly #state: KvState;
  readonly #head: BackupReader["head"];
  #term: number;
  /** The last state whose digest was compared. */
  #checked: { readonly revision: number; readonly timeMs: number };
  #reached: ReplayedState | undefined;
  /** The first command after a time that was reached. */
  #next: { readonly revision: number; readonly timeMs: number } | undefined;

  private constructor(state: KvState, head: BackupReader["head"], options: ReplayOptions) {
    this.#options = options;
    this.#folder = options.store.folder(CHANGES_FOLDER);
    this.#state = state;
    this.#head = head;
    this.#term = head.ref.position.term;
    this.#checked = { revision: state.applied, timeMs: state.timeMs };
  }

  static begin(base: FullFile, options: ReplayOptions): Promise<Result<Replay, BackupFault>> {
    const { store, hash, scratch, unpack } = options;
    const source = unpack(sourceInStore(store, base.file));
    const pause = (bytes: number) => scratch.room().then(() => options.pause(bytes));
    return readBackup<Replay>(source, async (reader) => {
      const { index } = reader.head.ref.position;
      if (index !== base.revision) return err(`it has revision ${index}, not that in its name`);
      const state = await loadSnapshotData(reader, { hash, pause, values: scratch.values });
      if (!state.ok) return state;
      const fault = checkHeadRevisionMatchesData(reader, state.value);
      return fault === undefined ? ok(new Replay(state.value, reader.head, options)) : err(fault);
    }, hash);
  }

  get timeMs(): number {
    return this.#state.timeMs;
  }

  close(): void {
    this.#state.close();
  }

  async to(target: RestoreTarget): Promise<Result<ReplayedState, string>> {
    if (typeof target === "number") return await this.#applyUpTo(target);
    const steps = await stepsBack(target.timeMs, this.#state, this.#options);
    if (!steps.ok) return steps;
    const refusal = (step: TimeJump) =>
      err(confusionText(step, target.timeMs, this.#options.files));
    const repeating = repeatingStep(steps.value, target);
    if (repeating !== undefined) return refusal(repeating);
    const replayed = await this.#applyUpTo(target);
    const misdating = this.#next && misdatingStep(steps.value, target.timeMs, this.#next);
    return misdating === undefined ? replayed : refusal(misdating);
  }

  async #applyUpTo(target: RestoreTarget): Promise<Result<ReplayedState, string>> {
    const state = this.#state;
    if (target === state.applied) return ok(this.#freeze());
    let fault: string | undefined;
    const [{ files: { changes }, unpack, onProgress, onSound }, folder] = [
      this.#options,
      this.#folder,
    ];
    const files = changes.filter(({ last }) => last > state.applied);
    const total =
      files.filter(({ first, atMs }) =>
        typeof target === "number" ? first <= target : atMs <= target.timeMs
      ).length;
    const open = ({ file }: ChangeFile) => unpack(sourceInStore(folder, file));
    let count = 0;
    for await (const [file, source] of readAhead(files, { open, atOnce: folder.filesAtOnce })) {
      onProgress?.(++count, Math.max(count, total));
      if (file.last <= this.#checked.revision || file.last < state.applied) continue;
      if (file.first > state.applied + 1) break;
      const read = await this.#apply({ file, source }, target);
      // Another file may have the same entries, so the search goes on.
      if (!read.ok) {
        fault ??= withoutDamageAdvice(read.error);
        continue;
      }
      onSound?.(file);
      if (read.value.digest !== state.digest()) {
        const path = printableText(pathInStore(this.#folder, file.file));
        return err(this.#refusal(target, `${path} leads to other data than its cluster had`));
      }
      [fault, this.#checked] = [undefined, { revision: state.applied, timeMs: state.timeMs }];
      if (target === state.applied) this.#reached ??= this.#freeze();
      if (this.#reached !== undefined) return ok(this.#reached);
    }
    return err(this.#refusal(target, fault ?? this.#gapText()));
  }

  #apply(
    { file, source }: { readonly file: ChangeFile; readonly source: BackupSource },
    target: RestoreTarget,
  ): ReturnType<typeof readChanges> {
    const { hash, pause, scratch } = this.#options;
    const state = this.#state;
    return readChanges(source, file, {
      hash,
      onEntries: async (entries, blockBytes) => {
        for (const entry of entries) {
          if (entry.index <= state.applied) continue;
          if (this.#reached === undefined && this.#isAfter(entry, target)) {
            this.#reached = this.#freeze();
            this.#next = { revision: entry.index, timeMs: state.timeOf(entry.command) };
          }
          this.#term = entry.term;
          if (entry.command.length === 0) state.applyOther(entry.index);
          else {
            const needed = state.neededValues();
            while (state.apply(entry.index, entry.command, needed) === null) {
              const loaded = await needed.load("apply");
              if (!loaded.ok) throw new StoreError(describeUnreadable(loaded.error));
            }
          }
        }
        // Without a history, the files of overwritten values are released.
        state.history.dropUntil(state.applied);
        state.tidy(state.timeMs);
        await scratch.room();
        await pause(blockBytes);
      },
    });
  }

  #isAfter({ index, command }: StoredEntry, target: RestoreTarget): boolean {
    if (typeof target === "number") return index > target;
    return command.length > 0 && this.#state.timeOf(command) > target.timeMs;
  }

  #freeze(): ReplayedState {
    const state = this.#state;
    const position = { index: state.applied, term: this.#term };
    const head = { ...this.#head, ref: { ...this.#head.ref, position }, level: state.level };
    const copies = Array.from({ length: this.#options.copies ?? 1 }, () => state.freeze());
    return { head, timeMs: state.timeMs, records: new RecordSet(state), copies };
  }

  #gapText(): string {
    const { revision } = this.#checked;
    const { full, changes } = this.#options.files;
    const next = changes.find(({ first }) => first > revision);
    if (next === undefined) {
      return full.some((base) => base.revision > revision)
        ? "the changes of that time are not in the backups"
        : "no later write is saved, so writes up to that time may be missing";
    }
    return `the change files of the revisions ${revision + 1} to ${next.first - 1} are missing`;
  }

  #refusal(target: RestoreTarget, cause: string): string {
    const { files: { full }, targetName } = this.#options;
    const { revision, timeMs } = this.#checked;
    // A later backup up to the target has been tried already, so it is no way out.
    const triedUpTo = Math.max(this.#state.applied, typeof target === "number" ? target : 0);
    const next = full.find((base) => base.revision > triedUpTo);
    const later = next === undefined
      ? ""
      : `, and the next one is ${next.revision} (about ${timeText(next.atMs)})`;
    const advice = targetName === undefined ? "" : `; give such a revision with ${targetName}`;
    return `${targetText(target)} cannot be restored: ${cause}; the last revision before it that ` +
      `can be is ${revision} (${timeText(timeMs)})${later}${advice}`;
  }
}

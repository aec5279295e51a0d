/**
 * Finds out whether a time names one moment in the backups. That needs all steps back of the clock,
 * also later ones. Each file lists those up to its end, and the name of a change file has the last.
 */

import { err, ok, type Result } from "../../../base/mod.ts";
import { timeText } from "../../../model/mod.ts";
import { type KvState, storedTimeCorrectionState, type TimeJump } from "../../../state/kv/mod.ts";
import type { BackupSource } from "../../mod.ts";
import { type ChangeFile, type ClusterFiles, newestRevision } from "../format/chain.ts";
import { readChanges } from "../format/change_file.ts";
import {
  checkBackup,
  type LoadOptions,
  sourceInStore,
  withoutDamageAdvice,
} from "../format/file.ts";
import { CHANGES_FOLDER } from "../format/name.ts";
import type { BackupStore } from "../store.ts";

type Options = LoadOptions & {
  readonly store: BackupStore;
  readonly files: ClusterFiles;
  readonly unpack: (source: BackupSource) => BackupSource;
};
type Steps = Result<readonly TimeJump[], string>;

/** A few files are tried, because each attempt takes long if the store is away. */
const FILES_TRIED_MAX = 3;

/** The steps back that matter for a restore of `timeMs` from the full backup `base`. */
export async function stepsBack(
  timeMs: number,
  base: Pick<KvState, "applied" | "timeSetting">,
  options: Options,
): Promise<Steps> {
  const { changes } = options.files;
  const later = await stepsAfter(base.applied, options);
  if (!later.ok) {
    return err(
      `${later.error}\nthat file tells whether the ` +
        `cluster's time was set back; without it, ${revisionAdvice(timeMs, changes)}`,
    );
  }
  // As in a node's history, a step counts only while the changes before it are kept.
  const oldest = Math.min(base.applied, (changes[0]?.first ?? Infinity) - 1);
  const all = [...base.timeSetting.reversals ?? [], ...later.value];
  return ok(all.filter(({ revision }) => revision > oldest));
}

export function confusionText(
  { revision, fromMs, toMs }: TimeJump,
  timeMs: number,
  { changes }: ClusterFiles,
): string {
  const advice = revisionAdvice(timeMs, changes.filter(({ last }) => last >= revision));
  return `the cluster's time was set back from ${timeText(fromMs)} to ${timeText(toMs)} ` +
    `at revision ${revision}, so this time does not name one moment; ${advice}`;
}

/** The steps back after `revision`, and perhaps earlier ones. */
async function stepsAfter(revision: number, options: Options): Promise<Steps> {
  const { store, files: { full, changes }, unpack, hash, pause } = options;
  const newest = full.at(-1);
  const savedThrough = Math.max(revision, newestRevision({ full: [], changes }));
  if (newest !== undefined && changes.length > 0 && newest.revision > savedThrough) {
    const read = await checkBackup(unpack(sourceInStore(store, newest.file)), { hash, pause });
    if (!read.ok) return err(withoutDamageAdvice(read.error));
    return ok(storedTimeCorrectionState(read.value.records).reversals ?? []);
  }
  const lastStep = changes.reduce((max, { setBackAt = 0 }) => Math.max(max, setBackAt), 0);
  if (lastStep <= revision) return ok([]);
  const listing = changes.filter(({ setBackAt }) => setBackAt === lastStep);
  // The oldest and the newest of these files may be encrypted for different keys.
  const tried = new Set([...listing.slice(0, FILES_TRIED_MAX - 1), ...listing.slice(-1)]);
  let error = "";
  for (const file of tried) {
    const source = unpack(sourceInStore(store.folder(CHANGES_FOLDER), file.file));
    const read = await readChanges(source, file, { hash, onEntries: (_, bytes) => pause(bytes) });
    if (read.ok) return ok(read.value.reversals);
    error ||= withoutDamageAdvice(read.error);
  }
  return err(error);
}

function revisionAdvice(timeMs: number, changes: readonly ChangeFile[]): string {
  // The time in a name is rounded down to the second.
  const near = changes.findLast(({ atMs }) => atMs + 1_000 <= timeMs);
  return "give a revision" +
    (near ? `, such as ${near.last}, which was saved at ${timeText(near.atMs)}` : "");
}

/** Finds out whether a time names one moment in the backups, although the clock may be set back. */

import { timeText } from "../base/mod.ts";
import type { KvState, TimeJump } from "../kv/mod.ts";
import type { BackupSource } from "../storage/mod.ts";
import type { ChangeFile, ClusterFiles } from "./chain.ts";
import { readChanges } from "./change_file.ts";
import { type LoadOptions, pathInStore } from "./file.ts";
import { CHANGES_FOLDER } from "./name.ts";
import { type BackupStore, StoreError } from "./store.ts";

type Options = LoadOptions & {
  readonly store: BackupStore;
  readonly files: ClusterFiles;
  readonly unpack: (source: BackupSource) => BackupSource;
};

/**
 * How much earlier than the file before it a file may be dated without a step back. The clocks of
 * two leaders differ a little, and a full backup is named after its beginning.
 */
const SLACK_MS = { changes: 5_000, full: 60_000 };
/** After so many files that cannot be read at the moment, the store is probably away. */
const FAILED_READS_MAX = 3;

/** Why `timeMs` cannot be restored from the full backup `base`, if it cannot. */
export async function doubtAboutTime(
  timeMs: number,
  base: Pick<KvState, "applied" | "timeSetting">,
  options: Options,
): Promise<string | undefined> {
  const { files, files: { changes } } = options;
  const newest = await newestReadable(options);
  // As in a node's history, a step counts only while the changes before it are kept.
  const oldest = Math.min(base.applied, (changes[0]?.first ?? Infinity) - 1);
  const step = [...base.timeSetting.reversals ?? [], ...newest?.reversals ?? []]
    .find(({ revision, fromMs, toMs }) => revision > oldest && toMs <= timeMs && timeMs <= fromMs);
  if (step !== undefined) return occurredTwiceText(step, timeMs, changes);
  // A file can be saved long after a step, so its name does not tell how far back that went.
  const unread = newest && datedBack(files, newest.file)
    .find(({ revision, fromMs }) => revision > base.applied && timeMs <= fromMs);
  return unread &&
    `the name of ${unread.file} shows that the cluster's time was set back, so this ` +
      "time may not name one moment; give a revision, or the key of that file if you have left it out";
}

/** The newest change file that can be read, with all steps back up to its end. */
async function newestReadable(
  { store, files, unpack, hash, pause }: Options,
): Promise<{ file: ChangeFile; reversals: readonly TimeJump[] } | undefined> {
  const folder = store.folder(CHANGES_FOLDER);
  const otherKeys = new Set<ChangeFile["keysId"]>();
  let failures = 0;
  for (const file of files.changes.toReversed()) {
    if (otherKeys.has(file.keysId)) continue;
    const source = unpack({ path: pathInStore(folder, file.file), chunks: folder.read(file.file) });
    const read = await readChanges(source, file, { hash, onEntries: (_, bytes) => pause(bytes) });
    if (read.ok) return { file, reversals: read.value.reversals };
    const { reason, isOtherKey, isDamaged } = read.error;
    if (isOtherKey) otherKeys.add(file.keysId);
    else if (!isDamaged && ++failures >= FAILED_READS_MAX) {
      throw new StoreError(`${reason}; the newest files are needed for a time, so give a revision`);
    }
  }
  return undefined;
}

/** The files after `read` that are dated earlier than one before them, which has `fromMs`. */
function datedBack(
  { full, changes }: ClusterFiles,
  read: ChangeFile,
): { file: string; revision: number; fromMs: number }[] {
  const later = [
    ...changes.map((one) => ({ ...one, revision: one.last, slackMs: SLACK_MS.changes })),
    ...full.map((one) => ({ ...one, slackMs: SLACK_MS.full })),
  ].filter(({ revision }) => revision > read.last).sort((a, b) => a.revision - b.revision);
  let latestMs = read.atMs;
  return later.flatMap(({ file, revision, atMs, slackMs }) => {
    latestMs = Math.max(latestMs, atMs);
    return atMs < latestMs - slackMs ? [{ file, revision, fromMs: latestMs + slackMs }] : [];
  });
}

function occurredTwiceText(
  { revision, fromMs, toMs }: TimeJump,
  timeMs: number,
  changes: readonly ChangeFile[],
): string {
  // The time in a name is rounded down to the second.
  const near = changes.findLast(({ last, atMs }) => last >= revision && atMs + 1_000 <= timeMs);
  const hint = near ? `, such as ${near.last}, which was saved at ${timeText(near.atMs)}` : "";
  return `the cluster's time was set back from ${timeText(fromMs)} to ${timeText(toMs)} at ` +
    `revision ${revision}, so this time does not name one moment; give a revision${hint}`;
}

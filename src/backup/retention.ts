/**
 * Deletes old backups: all are kept for a time, then the first of each day, then the first of each
 * month.
 *
 * - A backup is deleted only if the one that is kept in its place can be restored.
 * - The newest one that can be restored is kept for ever.
 */

import { ok, type Result } from "../base/mod.ts";
import { type BackupName, compactUtcTime, parseBackupName } from "./name.ts";

/** How long all backups, daily backups and monthly backups are kept. 0 keeps none of that kind. */
export type RetentionPeriods = {
  readonly allMs: number;
  readonly daysMs: number;
  readonly monthsMs: number;
};

export type RetentionOptions = {
  readonly keep: RetentionPeriods;
  readonly nowMs: number;
  /** How much of the time since `atMs` may be a clock error, and is not counted as age. */
  readonly doubtfulSince?: ((atMs: number) => number) | undefined;
  /** Whether the backup can be restored. An error means that it cannot be read now. */
  readonly isValid: (name: string) => Promise<Result<boolean, string>>;
};

type Backup = BackupName & { readonly file: string };

/** Selects the files to delete among `files`, which are the backups of one cluster. */
export async function expiredBackups(
  files: readonly string[],
  { isValid, ...rest }: RetentionOptions,
): Promise<Result<string[], string>> {
  const verdicts = new Map<string, ReturnType<typeof isValid>>();
  const readOnce = (file: string) => {
    if (!verdicts.has(file)) verdicts.set(file, isValid(file));
    return verdicts.get(file) as ReturnType<typeof isValid>;
  };
  const options = { ...rest, isValid: readOnce };
  // Backups are sorted by revision, because a clock can be set back.
  const sorted = files.map((file): Backup => ({ ...parseBackupName(file) as BackupName, file }))
    .sort((a, b) => a.revision - b.revision || a.atMs - b.atMs);
  const expired: string[] = [];
  for (const [period, group] of Map.groupBy(sorted, (backup) => periodOf(backup, options))) {
    if (period === RECENT) continue;
    const kept = period === OVER ? ok(undefined) : await firstValid(group, options);
    if (!kept.ok) return kept;
    // If no backup of a day or month can be restored, none of them is deleted.
    if (period !== OVER && kept.value === undefined) continue;
    expired.push(...group.filter((one) => one !== kept.value).map(({ file }) => file));
  }
  if (expired.length === 0) return ok(expired);
  const newest = await firstValid(sorted.toReversed(), options);
  if (!newest.ok) return newest;
  return ok(
    newest.value === undefined ? [] : expired.filter((file) => file !== newest.value?.file),
  );
}

const RECENT = "recent";
const OVER = "over";

/** The day or month for which one backup is kept. `RECENT` means keep all, `OVER` keep none. */
function periodOf({ atMs }: Backup, { keep, nowMs, doubtfulSince }: RetentionOptions): string {
  const ageMs = nowMs - atMs - (doubtfulSince?.(atMs) ?? 0);
  if (ageMs <= keep.allMs) return RECENT;
  const time = compactUtcTime(atMs);
  if (ageMs <= keep.daysMs) return time.slice(0, "YYYYMMDD".length);
  return ageMs <= keep.monthsMs ? time.slice(0, "YYYYMM".length) : OVER;
}

/**
 * The first backup that can be restored. A single backup is not read, because no other one is
 * deleted in its favour.
 */
async function firstValid(
  backups: readonly Backup[],
  { isValid }: RetentionOptions,
): Promise<Result<Backup | undefined, string>> {
  if (backups.length === 1) return ok(backups[0]);
  for (const backup of backups) {
    const valid = await isValid(backup.file);
    if (!valid.ok) return valid;
    if (valid.value) return ok(backup);
  }
  return ok(undefined);
}

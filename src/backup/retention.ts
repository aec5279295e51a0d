/**
 * Deletes old backups: all are kept for a time, then the first of each day, then the first of each
 * month.
 *
 * - A backup is deleted only if the one that is kept in its place can be restored.
 * - The newest one that can be restored is kept for ever.
 */

import { ok, type Result } from "../base/mod.ts";
import { type BackupName, compactUtcTime, parseBackupName } from "./name.ts";

/** In milliseconds; 0: none of this kind is kept. */
export type RetentionPeriods = {
  readonly allMs: number;
  readonly daysMs: number;
  readonly monthsMs: number;
};

export type RetentionOptions = {
  readonly keep: RetentionPeriods;
  readonly nowMs: number;
  /** How much of the time since `atMs` may come from wrong clocks, and does not count. */
  readonly doubtfulSince?: ((atMs: number) => number) | undefined;
  /** Whether the backup can be restored. An error: it could not be read now. */
  readonly isValid: (name: string) => Promise<Result<boolean, string>>;
};

type Backup = BackupName & { readonly file: string };

/** Which of `files`, the backups of one cluster, to delete. */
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
  // A clock can be set back, but revisions only increase.
  const sorted = files.map((file): Backup => ({ ...parseBackupName(file) as BackupName, file }))
    .sort((a, b) => a.revision - b.revision || a.atMs - b.atMs);
  const expired: string[] = [];
  for (const [period, group] of Map.groupBy(sorted, (backup) => periodOf(backup, options))) {
    if (period === RECENT) continue;
    const kept = period === OVER ? ok(undefined) : await firstValid(group, options);
    if (!kept.ok) return kept;
    // Of a day without a backup that can be restored, nothing is deleted.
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

/** Backups of one period are represented by the first of them. */
function periodOf({ atMs }: Backup, { keep, nowMs, doubtfulSince }: RetentionOptions): string {
  const ageMs = nowMs - atMs - (doubtfulSince?.(atMs) ?? 0);
  if (ageMs <= keep.allMs) return RECENT;
  const time = compactUtcTime(atMs);
  if (ageMs <= keep.daysMs) return time.slice(0, "YYYYMMDD".length);
  return ageMs <= keep.monthsMs ? time.slice(0, "YYYYMM".length) : OVER;
}

/** A single backup has no other that depends on it, so it is not read. */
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

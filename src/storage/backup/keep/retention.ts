/**
 * Deletes old backups: all are kept for a time, then the first of each day, then the first of each
 * month.
 *
 * - A backup is deleted only if another of its day or month is kept, and was just found sound.
 *   An archived one counts as sound while a later one is.
 * - The newest one that can be restored is kept for ever.
 * - Change files are kept for the first period, back to the sound backup that they continue.
 */

import { ok, type Result } from "../../../base/mod.ts";
import { type FullFile, fullFilesAmong } from "../format/chain.ts";
import { type ChangeFileName, compactUtcTime } from "../format/name.ts";

/** How long all backups, daily backups and monthly backups are kept. 0 keeps none of that kind. */
export type RetentionPeriods = {
  readonly allMs: number;
  readonly daysMs: number;
  readonly monthsMs: number;
};

export type RetentionOptions = {
  readonly keep: RetentionPeriods;
  readonly nowMs: number;
  /** The certain age of a backup from `atMs`, if `nowMs` may come from wrong clocks. */
  readonly ageMsOf?: ((atMs: number) => number) | undefined;
  /** Whether the backup can be restored. An error means that it cannot be read now. */
  readonly isValid: (name: string) => Promise<Result<boolean, string>>;
  readonly isContinuous?: boolean | undefined;
  /** Keeps only the changes after the newest backup, to make room for the next one. */
  readonly isStoreFull?: boolean;
};

export type StoredFiles = {
  readonly full: readonly string[];
  readonly changes: readonly (Pick<ChangeFileName, "first" | "last" | "atMs"> & { name: string })[];
};

type Expired = Result<{ full: string[]; changes: string[] }, string>;

/** Selects the files to delete among those of one cluster. */
export async function expiredFiles(
  files: StoredFiles,
  options: RetentionOptions,
): Promise<Expired> {
  // Each check downloads a backup, so none is made unless there is something to delete.
  const due = await selectExpired(files, { ...options, isValid: () => Promise.resolve(ok(true)) });
  if (due.ok && due.value.full.length + due.value.changes.length === 0) return due;
  return await selectExpired(files, options);
}

/** Whether the change files after this one need not be listed, because they are all kept. */
export function endsExpiredChanges(
  file: { readonly atMs: number },
  options: RetentionOptions,
): boolean {
  return !options.isStoreFull && file.atMs <= options.nowMs && periodOf(file, options) === RECENT;
}

async function selectExpired(
  { full, changes }: StoredFiles,
  { isValid, isStoreFull, isContinuous, ...rest }: RetentionOptions,
): Promise<Expired> {
  const verdicts = new Map<string, ReturnType<typeof isValid>>();
  const readOnce = (file: string) => {
    if (!verdicts.has(file)) verdicts.set(file, isValid(file));
    return verdicts.get(file) as ReturnType<typeof isValid>;
  };
  const options = { ...rest, isValid: readOnce };
  // Backups are sorted by revision, because a clock can be set back.
  const sorted = fullFilesAmong(full);
  if (changes.length === 0 && !isContinuous) {
    const expired = await expiredBackups(sorted, options);
    return expired.ok ? ok({ full: expired.value, changes: [] }) : expired;
  }
  // The times of change files decide, because a backup may have that of a client's clock.
  const old = changes.filter((file) => isStoreFull || periodOf(file, options) !== RECENT);
  // A file before an old one is old too, even if a wrong clock has dated it in the future.
  const oldThrough = old.reduce((max, { last }) => Math.max(max, last), -Infinity);
  const recent = changes.filter(({ last }) => last > oldThrough);
  const first = recent.reduce((min, { first }) => Math.min(min, first), Infinity);
  // The leader learns of a new backup a little later, and until then relies on the one before.
  const candidates = isStoreFull || sorted.length === 1 ? sorted : sorted.slice(0, -1);
  // A restore by time needs a backup from before that time, also if nothing was written since.
  const earlier = candidates.filter((one) =>
    one.revision < first && (isStoreFull || periodOf(one, options) !== RECENT)
  );
  const later = candidates.filter((one) => !earlier.includes(one));
  const base = await firstValid(earlier.reverse(), options);
  if (!base.ok) return base;
  const revision = base.value?.revision ?? sorted[0]?.revision ?? 0;
  const names = changes.filter(({ last }) => last <= revision).map(({ name }) => name);
  // Without an earlier backup, the changes continue the oldest one.
  const needed = base.value ? base : await firstValid(later, options);
  if (!needed.ok) return needed;
  const expired = await expiredBackups(sorted, { ...options, base: needed.value });
  if (!expired.ok) return expired;
  // The next base may expire a moment before the changes that overlap it. If it went, and each later
  // one in its turn, the base would never move on, and no change file would ever be deleted.
  const next = base.value && later.find((one) => one.revision > revision);
  return ok({ full: expired.value.filter((file) => file !== next?.file), changes: names });
}

/** `base` is the backup that the kept changes continue. It stays. */
async function expiredBackups(
  sorted: readonly FullFile[],
  { base, ...options }: RetentionOptions & { readonly base?: FullFile | undefined },
): Promise<Result<string[], string>> {
  const expired: string[] = [];
  for (const [period, group] of Map.groupBy(sorted, (backup) => periodOf(backup, options))) {
    if (period === RECENT) continue;
    // The base has been read already, and stands in for the first backup of its day or month. So
    // that one is read only once, when the base has moved on.
    const baseFirst = group.toSorted((a, b) => Number(b === base) - Number(a === base));
    const sound = period === OVER ? ok(undefined) : await firstValid(baseFirst, options);
    if (!sound.ok) return sound;
    // If no backup of a day or month can be restored, none of them is deleted.
    if (period !== OVER && sound.value === undefined) continue;
    const kept = base !== undefined && sound.value === base ? group[0] : sound.value;
    expired.push(...group.filter((one) => one !== kept && one !== base).map(({ file }) => file));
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
function periodOf(
  { atMs }: { readonly atMs: number },
  { keep, nowMs, ageMsOf }: RetentionOptions,
): string {
  const ageMs = ageMsOf?.(atMs) ?? nowMs - atMs;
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
  backups: readonly FullFile[],
  { isValid }: RetentionOptions,
): Promise<Result<FullFile | undefined, string>> {
  if (backups.length === 1) return ok(backups[0]);
  for (const backup of backups) {
    const valid = await isValid(backup.file);
    if (!valid.ok) return valid;
    if (valid.value) return ok(backup);
  }
  return ok(undefined);
}

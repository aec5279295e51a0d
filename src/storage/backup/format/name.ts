/**
 * The names of backups, as in `shop-7f3a9c21-0000000000004711-20260131T201753Z.snap`: cluster name,
 * unique cluster id, revision and time. They are unique, and in the order of their age for one
 * cluster. A change file has its first and last revision in place of the one revision.
 */

export type BackupName = {
  /** The name of the cluster. In a file name, all but letters, digits and `._-` become `_`. */
  readonly cluster: string;
  /** The first 8 hexadecimal digits of the cluster's unique id. */
  readonly id: string;
  readonly revision: number;
  /** The time of the backup in milliseconds since 1970. A name stores only whole seconds. */
  readonly atMs: number;
};

export type ChangeFileName = Omit<BackupName, "revision"> & {
  readonly first: number;
  readonly last: number;
  /** Six digits that differ between two histories of a cluster at `last`, or {@link NO_TERM_MARK}. */
  readonly termMark: string;
  /** The term in which its writer has led, so that two writers never use the same name. */
  readonly writer: number;
  /** Stands for the public keys for which it is encrypted, if it is. */
  readonly keysId?: string | undefined;
  /** The revision at which cluster time was last set back, so that this is known without reading. */
  readonly setBackAt?: number | undefined;
  /** Whether its writer knew of no change file before it, so that none is missing there. */
  readonly isStart: boolean;
};

export const BACKUP_SUFFIX = ".snap";
export const NO_TERM_MARK = "000000";
export const ENCRYPTED_SUFFIX = ".age";
/** The subfolder of the change files. */
export const CHANGES_FOLDER = "changes";
const ID_LENGTH = 8;
const NAME = /^(.+)-([0-9a-f]{8})-(\d{16})-(\d{8}T\d{6}Z)\.snap(?:\.age)?$/;
const CHANGES_NAME =
  /^(.+)-([0-9a-f]{8})-(\d{16})-(\d{16})-(\d{8}T\d{6}Z)-([0-9a-f]{6})-(\d+)(?:-([0-9a-f]{8}))?(?:-setback(\d+))?(-start)?\.changes(?:\.age)?$/;

export function backupName({ cluster, id, revision, atMs }: BackupName): string {
  return `${nameUpTo({ cluster, id }, revision)}-${compactUtcTime(atMs)}${BACKUP_SUFFIX}`;
}

export function changeFileName(name: ChangeFileName): string {
  const { first, last, atMs, termMark, writer, keysId, setBackAt, isStart } = name;
  const parts = [nameUpTo(name, first), digitsOf(last), compactUtcTime(atMs), termMark, writer];
  const optional = [keysId, setBackAt && `setback${setBackAt}`, isStart && "start"];
  return `${[...parts, ...optional.filter(Boolean)].join("-")}.changes`;
}

/** What the names of all files of a cluster begin with. */
export function namePrefix({ cluster, id }: Pick<BackupName, "cluster" | "id">): string {
  return `${sanitiseClusterName(cluster)}-${id.slice(0, ID_LENGTH)}-`;
}

/** The beginning of a name, up to and including its first revision. */
export function nameUpTo(owner: Pick<BackupName, "cluster" | "id">, revision: number): string {
  return namePrefix(owner) + digitsOf(revision);
}

function digitsOf(revision: number): string {
  return String(revision).padStart(16, "0");
}

export function parseChangeFileName(name: string): ChangeFileName | null {
  const [, cluster, id, first, last, time, termMark = "", writer, keysId, setBack, start] =
    CHANGES_NAME.exec(name) ?? [];
  if (cluster === undefined || id === undefined || time === undefined) return null;
  const atMs = timeOf(time);
  if (atMs === null) return null;
  const numbers = { first: Number(first), last: Number(last), writer: Number(writer) };
  const isStart = start !== undefined;
  return {
    cluster,
    id,
    ...numbers,
    atMs,
    termMark,
    ...keysId && { keysId },
    ...setBack && { setBackAt: Number(setBack) },
    isStart,
  };
}

/** The name of the file to which a checksum file or an unfinished file belongs. */
export function withoutFurtherSuffixes(name: string): string {
  return name.replace(/(\.sha256)?(\.tmp)?$/, "");
}

export function fileNameOf(path: string): string {
  return path.slice(path.lastIndexOf("/") + 1);
}

export function isEncryptedName(name: string): boolean {
  return name.endsWith(ENCRYPTED_SUFFIX);
}

/** Returns null if `name` is not the name of a backup of Keva. */
export function parseBackupName(name: string): BackupName | null {
  const [, cluster, id, revision, time] = NAME.exec(name) ?? [];
  if (cluster === undefined || id === undefined || time === undefined) return null;
  const atMs = timeOf(time);
  return atMs === null ? null : { cluster, id, revision: Number(revision), atMs };
}

/** Replaces the characters of a cluster name that a file name cannot have. */
export function sanitiseClusterName(cluster: string): string {
  return cluster.replace(/[^\w.-]/g, "_");
}

/** Formats a time in UTC, as in `20260131T201753Z`. */
export function compactUtcTime(atMs: number): string {
  const time = Temporal.Instant.fromEpochMilliseconds(Math.floor(atMs));
  return time.toString({ smallestUnit: "second" }).replace(/[-:]/g, "");
}

/** Null for a time that the calendar does not have, such as the 31st of June. */
function timeOf(text: string): number | null {
  // Temporal would accept a leap second, which Keva never writes.
  if (text.endsWith("60Z")) return null;
  try {
    return Temporal.Instant.from(text).epochMilliseconds;
  } catch (error) {
    if (error instanceof RangeError) return null;
    throw error;
  }
}

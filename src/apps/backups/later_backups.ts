/** Reads what the location of a backup knows about the time after it. */

import {
  BACKUP_SUFFIX,
  type BackupStore,
  checkBackup,
  type CheckedBackup,
  type ClusterFiles,
  type LaterOptions,
  listClusters,
  listFiles,
  newestRecords,
  parseBackupName,
  pathInStore,
  type RecordsAt,
  RecordSet,
  sourceInStore,
  splitLocation,
} from "../../storage/backup/mod.ts";
import {
  bytesEqual,
  CommandError,
  ignoreDiskError,
  printableText,
  type Result,
} from "../../base/mod.ts";
import type { BackupLocation } from "../../model/mod.ts";
import { directoryOf } from "../../server/host/mod.ts";
import type { RecordSource } from "../../state/kv/mod.ts";
import {
  PREDECESSOR_CLUSTER_RECORD,
  REVISIONS_SKIPPED,
  storedRegistry,
} from "../../consensus/members/mod.ts";
import { AUTHORITY } from "../../api/service/mod.ts";
import { restoresBefore } from "../../server/setup/mod.ts";
import {
  hasBackupEnding,
  type OwnNames,
  readOwnNames,
  readOwnNamesOfPlace,
  warnOfUnread,
} from "./own_names.ts";
import { keepRecipients, keepRevocations, type LaterState } from "./revocations.ts";
import {
  backupLocation,
  type BackupReadOptions,
  checkBackupFrom,
  interruptBy,
  type Reading,
  readingIn,
} from "./stored_backup.ts";
import type { BackupApp } from "./backup_app.ts";

const NO_OWN_NAMES: OwnNames = { clusters: [], failed: [], skippedCount: 0 };

type Content = Pick<CheckedBackup, "head" | "records">;

export type KeptRevocations = {
  /** The records of the restored moment, and those with which the new cluster begins. */
  readonly before: RecordSet;
  readonly after: RecordSet;
  readonly notes: readonly string[];
  /** The revision up to which all revocations are known. */
  readonly revision: number;
  /** The files of the clusters that were restored from this one. */
  readonly successors: readonly ClusterFiles[];
};

type Request = BackupReadOptions & {
  /** What is restored, if it has been read already. */
  readonly content: Content | undefined;
  /** Clusters that were restored more often than this are left out. */
  readonly restoresMax: number;
};

type Neighbours = {
  readonly store: BackupStore;
  readonly clusters: readonly ClusterFiles[];
  readonly ownNames: OwnNames;
  /** The cluster of the restored backup, if a name tells it. */
  readonly id: string | undefined;
};

/** Undefined if there are no other backups. Throws {@link CommandError} if they cannot be read. */
export async function revocationsAfter(
  app: BackupApp,
  request: Request,
): Promise<KeptRevocations | undefined> {
  const places: Neighbours[] = [];
  for (const location of locationsOf(app, request.argument)) {
    const neighbours = await neighboursOf(app, request, location);
    if (neighbours !== undefined) places.push(neighbours);
  }
  if (places.length === 0) return undefined;
  const content = request.content ?? await checkBackupFrom(app, request);
  const origin = originOf(content);
  let own: RecordsAt = { records: new RecordSet(content.records), revision: revisionOf(content) };
  const heirs: Successor[] = [];
  for (const { store, clusters, ownNames, id } of places) {
    // Without an origin, only the name of a file tells whether it is of the same cluster.
    const { clusters: found, failed } = origin === undefined ? NO_OWN_NAMES : ownNames;
    // An unreadable file may be a later backup of this cluster.
    const unread = failed.find(({ file, isDamaged }) => hasBackupEnding(file) && !isDamaged);
    if (unread !== undefined) {
      const remedy = "if that file is older or of another cluster, move it elsewhere";
      throw unknownRevocations(`${unread.reason}\n${remedy}`);
    }
    const doubts = [...failed];
    const files = [
      ...clusters.filter((one) => (id ?? origin)?.startsWith(one.id)),
      ...found.filter((one) => one.id === content.head.cluster.toHex()),
    ];
    const all = { clusters: [...clusters, ...found], id, restoresMax: request.restoresMax };
    await readingIn(app, { ...request, store }, async (reading) => {
      own = await ownNewest(
        own,
        { files, origin },
        { ...reading, onDamaged: (one) => doubts.push(one) },
      );
      heirs.push(...await successors(content, all, reading));
    });
    // For the newest state of a location, `checkNoNewerFile` has warned already.
    if (!request.moment?.isNewest) warnOfUnread(app, doubts);
  }
  const states = [{ records: own.records, forkedAt: Infinity }, ...heirs];
  const before = new RecordSet(content.records);
  const { hash } = app.ports;
  const restored = { records: new RecordSet(before), level: content.head.level, hash };
  const notes = states.flatMap((later) => {
    keepRecipients(restored.records, later);
    return keepRevocations(restored, later);
  });
  return {
    before,
    after: restored.records,
    notes,
    revision: own.revision,
    successors: heirs.map(({ files }) => files),
  };
}

/**
 * Refuses `content` as the newest state of a place if a file with a name of its own is newer. A file
 * of a cluster that was restored from this one counts too, unless the user has chosen the cluster.
 */
export async function checkNoNewerFile(
  app: BackupApp,
  content: Content,
  { atName, id, isChosen, ...reading }: Reading & { atName: string; id: string; isChosen: boolean },
): Promise<void> {
  const { store, unpack } = reading;
  const { clusters, failed } = await readOwnNamesOfPlace(app, reading);
  // These files may be of another cluster, so they must not stop a restore.
  const doubts = [...failed];
  const start = revisionOf(content);
  const later = clusters.flatMap(({ full }) => full).filter(({ revision }) => revision > start)
    .sort((a, b) => b.revision - a.revision);
  const newestOf = async (files: typeof later, isWanted: (backup: Content) => boolean) => {
    for (const { file, revision } of files) {
      const read = await checkBackup(unpack(sourceInStore(store, file)), reading);
      if (!read.ok) doubts.push({ ...read.error, file });
      else if (isWanted(read.value)) {
        return { path: printableText(pathInStore(store, file)), revision };
      }
    }
    return undefined;
  };
  const restored = later.filter(({ revision }) => restoresBefore(revision) > restoresBefore(start));
  const own = await newestOf(
    later.filter((one) => !restored.includes(one) && one.id === content.head.cluster.toHex()),
    (backup) => originOf(backup) === originOf(content),
  );
  if (own !== undefined) {
    throw new CommandError(
      `${own.path} has revision ${own.revision}, and is newer than the other backups of its ` +
        `cluster there; name that file, or do without it by ${atName} ${start}`,
    );
  }
  const heir = !isChosen &&
    await newestOf(restored, ({ records }) => descendsFrom(records, content));
  if (heir) {
    throw new CommandError(
      `${heir.path} is of another cluster, which was restored from this one; if that has taken ` +
        `over, name that file, and if it was a test, give --cluster-id ${id}`,
    );
  }
  warnOfUnread(app, doubts);
}

async function neighboursOf(
  app: BackupApp,
  request: Request,
  location: BackupLocation,
): Promise<Neighbours | undefined> {
  const { config, signal, moment } = request;
  const { place, name } = moment ? { place: location, name: "" } : splitLocation(location);
  const id = moment?.clusterId ?? parseBackupName(name.replace(/\.gz\b/, ""))?.id;
  const store = await app.openStore(place, config);
  interruptBy(signal, store);
  const names = await listFiles(store);
  // A file with a name of its own may be all that its user is allowed to see.
  if (!names.ok && id === undefined) return undefined;
  const others = known(names).filter((one) => one !== name);
  const read = (reading: Reading) => readOwnNames(app, others, reading);
  const all = await readingIn(app, { ...request, store }, read);
  // The directory of a named file may hold unrelated archives, which deserve no warning.
  const failed = all.failed.filter(({ file, isOtherKey }) =>
    isOtherKey || file.includes(BACKUP_SUFFIX)
  );
  const ownNames = { ...all, failed };
  const clusters = known(await listClusters(store));
  const count = clusters.length + all.clusters.length + failed.length;
  return count === 0 ? undefined : { store, clusters, ownNames, id };
}

/** The later backups may be beside a link, or beside its target if that is in another directory. */
function locationsOf({ ports: { disk } }: BackupApp, argument: string): BackupLocation[] {
  if (argument === "-") return [];
  const given = backupLocation(argument);
  if (given.kind !== "path") return [given];
  const resolve = (path: string) => ignoreDiskError(() => disk.resolve?.(path));
  const target = resolve(given.path);
  const isElsewhere = target?.kind === "file" &&
    directoryOf(target.path) !== resolve(directoryOf(given.path))?.path;
  return isElsewhere ? [given, { ...given, path: target.path }] : [given];
}

type Successor = LaterState & { readonly files: ClusterFiles };

async function ownNewest(
  start: RecordsAt,
  { files, origin }: {
    readonly files: readonly ClusterFiles[];
    readonly origin: string | undefined;
  },
  reading: Reading & Pick<LaterOptions, "onDamaged">,
): Promise<RecordsAt> {
  const newest = await newestRecords(start, {
    ...reading,
    full: files.flatMap(({ full }) => full).sort((a, b) => a.revision - b.revision),
    changes: files.flatMap(({ changes }) => changes),
    isWanted: (backup) => origin === undefined || originOf(backup) === origin,
  });
  return known(newest) ?? start;
}

/** The newest states of the clusters that were restored from this one, oldest first. */
async function successors(
  content: Content,
  { clusters, id, restoresMax }: Pick<Neighbours, "clusters" | "id"> & Pick<Request, "restoresMax">,
  reading: Reading,
): Promise<Successor[]> {
  const restoresOf = ({ full }: ClusterFiles) => restoresBefore(full[0]?.revision ?? 0);
  const candidates = clusters.filter((one) =>
    restoresOf(one) > restoresBefore(revisionOf(content)) && restoresOf(one) <= restoresMax
  ).sort((a, b) => restoresOf(a) - restoresOf(b));
  const states: Successor[] = [];
  for (const files of candidates) {
    const isWanted = ({ records }: Content) => descendsFrom(records, content);
    // A stranger has no wanted backup, and reading all of its files would take long.
    const full = files.full.slice(-2);
    const read = await newestRecords(undefined, { ...reading, ...files, full, isWanted });
    const isNamesake = clusters.some((own) => own.id === id && own.cluster === files.cluster);
    // Strangers that share the location have keys of their own.
    const newest = !read.ok && read.error.isOtherKey && !isNamesake ? undefined : known(read);
    if (newest === undefined) continue;
    // A restored cluster writes its first records right after it has skipped the revisions.
    const first = newest.records.all.map(({ revision }) => revision)
      .filter((revision) => restoresBefore(revision) === restoresOf(files))
      .reduce((lowest, revision) => Math.min(lowest, revision), Infinity);
    states.push({ files, records: newest.records, forkedAt: first - REVISIONS_SKIPPED });
  }
  return states;
}

/** Tokens and the CA are random, so only clusters of one descent have the same. */
function descendsFrom(records: RecordSource, ancestor: Content): boolean {
  const inherited = [
    ...ancestor.records.records("token"),
    ancestor.records.record("setting", AUTHORITY.name) ?? [],
  ].flat();
  const predecessor = PREDECESSOR_CLUSTER_RECORD.get(records);
  return (predecessor !== undefined && predecessor.origin === originOf(ancestor)) ||
    inherited.some(({ kind, name, body }) => {
      const same = records.record(kind, name);
      return same !== undefined && bytesEqual(same.body, body);
    });
}

function originOf({ head, records }: Content): string | undefined {
  return storedRegistry(records, head.cluster.toHex())?.origin;
}

function revisionOf({ head }: Content): number {
  return head.ref.position.index;
}

function known<T>(result: Result<T, string | { readonly reason: string }>): T {
  if (result.ok) return result.value;
  throw unknownRevocations(typeof result.error === "string" ? result.error : result.error.reason);
}

function unknownRevocations(reason: string): CommandError {
  return new CommandError(
    `the later backups tell what must stay revoked, but ${reason}\n` +
      "to restore tokens and rules as they were, give --revive-revoked",
  );
}

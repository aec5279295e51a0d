/**
 * Makes the data directory of a node of a new cluster, which begins with the data of a backup.
 *
 * Each node of the new cluster can do so with the same file: the results differ only in the ids of
 * the directories. As in any new cluster, all founders must be there for the first election.
 */

import {
  type BackupFault,
  BackupToSnapshotConverter,
  readBackup,
  type RestorableBackup,
} from "../../../storage/backup/mod.ts";
import { ByteWriter, err, type Hash, ok, type Result } from "../../../base/mod.ts";
import {
  CERTIFICATE_RECORD_PREFIX,
  encodeRegistry,
  type MemberRegistry,
  registryUntilReadmitted,
  type RestoreConfig,
  type RestoredMembers,
  restoredMembers,
  REVISIONS_SKIPPED,
  storedRegistry,
} from "../../../consensus/members/mod.ts";
import { bootstrapMembership, clusterId, type Ports, type StartError } from "../../../node/mod.ts";
import {
  type BackupReader,
  describeStorageError,
  restoreDataDirectory,
  type RestoredRole,
} from "../../../storage/mod.ts";
import type { RecordChanges, RecordSource } from "../../../state/kv/mod.ts";

export type RestoreOptions = RestoreConfig & {
  readonly ports: Pick<Ports, "clock" | "disk" | "hash" | "random">;
  readonly clusterName: string;
  readonly directory: string;
  /**
   * The new cluster continues after this revision of the old one, if it is higher than the
   * backup's.
   */
  readonly afterRevision?: number | undefined;
  /** Why this node must not bootstrap the new cluster, if only the backup tells whether it would. */
  readonly refusalAsFounder?: string | undefined;
  /** How the records of the new cluster differ from those of the backup. */
  readonly changes?: RecordChanges | undefined;
  /** Awaited after each block of the backup. If it throws, the files written so far are removed. */
  readonly pause: (blockBytes: number) => Promise<void>;
  /** Called after a failure with each file that could not be removed. */
  readonly onLeft?: (path: string) => void;
};

export type RestoredNode = RestoredMembers & {
  /** The number of items. */
  readonly size: number;
  /** The revision after which the new cluster continues. */
  readonly revision: number;
  /** The revision of the backup. */
  readonly from: number;
  /** Whether the backup has tokens or client certificates. */
  readonly hasCredentials: boolean;
};

/** The highest revision that a restore may start from, because revisions have at most 15 digits. */
const REVISION_MAX = 1e15 - REVISIONS_SKIPPED;
const ID_BYTES = 16;

/** Writes the data directory from `backup`, which is verified while it is copied. */
export async function restoreNode(
  options: RestoreOptions,
  backup: RestorableBackup,
): Promise<Result<RestoredNode, StartError>> {
  const { ports, self, clusterName, members, directory, changes, pause, onLeft = () => {} } =
    options;
  const { hash } = ports;
  return await readBackup(backup, async (reader) => {
    const { index, term } = reader.head.ref.position;
    const last = Math.max(index, options.afterRevision ?? 0);
    const revision = last + REVISIONS_SKIPPED;
    if (revision > REVISION_MAX) {
      return refused(`revision ${last} is too high to continue from; use keva import`);
    }
    const cluster = clusterId(hash, clusterName);
    const epoch = epochOf(hash, reader, { digest: backup.digest, last, changes });
    const place = { ...ports, path: directory, cluster, epoch, node: self };
    const ref = { position: { index: revision, term }, membership: bootstrapMembership(members) };
    const snapshotData = new BackupToSnapshotConverter(reader, {
      backup,
      revision,
      changes,
      hash,
      pause,
    });
    const oldRegistry = () =>
      snapshotData.records
        ? storedRegistry(snapshotData.records, reader.head.cluster.toHex())
        : null;
    const restored = await restoreDataDirectory(place, {
      ref,
      level: reader.head.level,
      snapshotData,
      onLeft,
      role: () => roleOf(options, oldRegistry()),
    });
    if (restored.ok) {
      const known = restoredMembers(oldRegistry(), options);
      const hasCredentials = snapshotData.records !== undefined &&
        holdsCredentials(snapshotData.records);
      return known.ok
        ? ok({ ...known.value, size: snapshotData.size, revision, from: index, hasCredentials })
        : refused(known.error);
    }
    const { error } = restored;
    return "isDamaged" in error ? err(error) : refused(describeStorageError(error));
  }, hash);
}

function holdsCredentials(source: RecordSource): boolean {
  return source.records("token").length > 0 ||
    source.records("setting").some(({ name }) => name.startsWith(CERTIFICATE_RECORD_PREFIX));
}

function roleOf(
  options: RestoreOptions,
  old: MemberRegistry | null,
): Result<RestoredRole, BackupFault> {
  const { self, ports: { random } } = options;
  const members = restoredMembers(old, options);
  if (!members.ok) return refused(members.error);
  const { founders } = members.value;
  if (old === null || founders.includes(self)) {
    if (options.refusalAsFounder !== undefined) return refused(options.refusalAsFounder);
    return ok({ kind: "founder", membership: bootstrapMembership(founders.map((id) => ({ id }))) });
  }
  const id = random.bytes(ID_BYTES);
  const registry = encodeRegistry(
    registryUntilReadmitted(old, { id: self, directory: id.toHex() }, options),
  );
  return ok({ kind: "joiner", joined: { id, registry } });
}

function refused(reason: string): Result<never, BackupFault> {
  return err({ reason, isDamaged: false });
}

/**
 * Computes the epoch, an id that keeps nodes of the old cluster out of the new one, even if both
 * have the same name. It is made from the backup, so all nodes that are restored from one backup
 * have the same epoch, unless they continue after different revisions or with different records.
 */
function epochOf(
  hash: Hash,
  { head }: BackupReader,
  { digest, last, changes }: Pick<RestoreOptions, "changes"> & {
    readonly digest: string;
    readonly last: number;
  },
): Uint8Array {
  const { term } = head.ref.position;
  const source = new ByteWriter().raw(head.cluster).u64(last).u64(term).text(digest);
  for (const { kind, name } of changes?.removed ?? []) source.u8(0).text(kind).text(name);
  for (const { kind, name, body, revision } of changes?.added ?? []) {
    source.u8(1).text(kind).text(name).bytes(body).u64(revision);
  }
  return hash.sha256(source.finish()).slice(0, ID_BYTES);
}

/** Compares a moment in the backups with the running cluster, as a node compares two revisions. */

import {
  bytesEqual,
  CommandError,
  compareBytes,
  EMPTY,
  formatLeaseId,
  latin1Text,
  usageError,
} from "../../base/mod.ts";
import { keptReason } from "../../model/mod.ts";
import {
  type Difference,
  type KevaClient,
  KevaError,
  type Listed,
  type Version,
} from "../../client/mod.ts";
import { storedRegistryOfAnyCluster } from "../../consensus/members/mod.ts";
import {
  type BackupApp,
  type BackupItem,
  momentText,
  type PlaceFlags,
  readBackupItems,
  withBackup,
} from "../backups/mod.ts";
import { checkReadable, type Selection } from "./permission.ts";

/** As many as the names of backups have. */
const ID_DIGITS = 8;

export type BackupComparison = Selection & Omit<PlaceFlags, "at"> & {
  readonly backup: string;
  /** By default the newest saved state. */
  readonly since: PlaceFlags["at"];
  /** A later moment in the backups. Only the keys that have changed up to it are compared. */
  readonly until: PlaceFlags["at"];
  /** What the command calls the two moments. */
  readonly flagNames: { readonly since: string; readonly until: string };
  /** The ID of the cluster to be changed. The backup of another one needs `clusterId`. */
  readonly origin?: string | undefined;
  readonly signal: AbortSignal;
  /** Gets the differences in the order of the keys. `after` is always the present item. */
  readonly visit: (difference: Difference) => Promise<void>;
};

/** Returns the revisions that the moments stand for, and whether the backup has other moments too. */
export async function compareWithBackup(
  app: BackupApp,
  client: KevaClient,
  options: BackupComparison,
): Promise<{ since: number; until: number | undefined; isPlace: boolean }> {
  const { key: only, prefix = only as Uint8Array, signal, visit } = options;
  // A key that is hidden in the cluster would look deleted.
  checkReadable(await client.permissions({ signal }), options);
  const itemsAtEnd = new Map<
    string,
    Pick<BackupItem, "revision" | "expiresMs"> & { digest: string }
  >();
  const digestOf = ({ value = EMPTY, contentType, lease, expiresMs }: Version) =>
    [latin1Text(app.ports.hash.sha256(value)), lease ?? expiresMs, contentType].join();
  const { revision: until } = options.until === undefined ? {} : await readMoment(app, options, {
    at: options.until,
    atName: options.flagNames.until,
    take: (item) => {
      const { key, revision, expiresMs = Infinity } = item;
      itemsAtEnd.set(latin1Text(key), { revision, expiresMs, digest: digestOf(versionOf(item)) });
    },
  });
  const alive = new Map<string, boolean>();
  const compare = async (key: Uint8Array, before: Version | null, after: Version | null) => {
    const { revision = 0, expiresMs = Infinity, digest } = itemsAtEnd.get(latin1Text(key)) ?? {};
    const [atEnd, nowMs] = [until === undefined ? null : revision, app.ports.clock.wallTime()];
    if (areSame(before, after) || atEnd === (before?.revision ?? 0)) return;
    if (digest !== undefined && before !== null && digest === digestOf(before)) return;
    if (before?.lease !== undefined && !alive.has(before.lease)) {
      alive.set(before.lease, await isAlive(client, before.lease));
    }
    const kept = keptReason(
      { key, before, after },
      { nowMs, hasEnded: (side) => side === "before" && !alive.get(before?.lease ?? "") },
    );
    const hasLapsed = after === null && expiresMs <= nowMs;
    const hasChanged = !hasLapsed && atEnd !== null && atEnd !== (after?.revision ?? 0);
    await visit({
      key,
      before,
      after,
      ...kept && { kept },
      ...hasChanged && { afterwards: "changed" },
      ...hasChanged && after && digest === digestOf(after) && { againAt: after.revision },
    });
  };
  const listed = client.list({ prefix, values: true, signal, ...only && { limit: 1 } });
  let next: IteratorResult<Listed, unknown> | undefined;
  /** Compares the present items before `end`, which the backup lacks, and returns the one at it. */
  const presentAt = async (end: Uint8Array | null): Promise<Version | null> => {
    while (!(next ??= await listed.next()).done) {
      const { key, ...item } = next.value;
      const order = end === null ? -1 : compareBytes(key, end);
      if (order > 0 || (only && !bytesEqual(key, only))) break;
      next = undefined;
      if (order === 0) return item;
      await compare(key, null, item);
    }
    return null;
  };
  const { revision: since, isPlace } = await readMoment(app, options, {
    at: options.since,
    atName: options.flagNames.since,
    revisionMax: until,
    take: async (item) => await compare(item.key, versionOf(item), await presentAt(item.key)),
  });
  await presentAt(null);
  return { since, until, isPlace };
}

type Reading = {
  readonly at: PlaceFlags["at"];
  readonly atName: string;
  readonly revisionMax?: number | undefined;
  readonly take: (item: BackupItem) => void | Promise<void>;
};

function readMoment(
  app: BackupApp,
  { key, prefix = key as Uint8Array, backup: argument, ...flags }: BackupComparison,
  { at, atName, revisionMax = Infinity, take }: Reading,
): Promise<{ revision: number; isPlace: boolean }> {
  const request = { ...flags, argument, at, atName, copies: 2, checksClusterId: true };
  return withBackup(app, request, async (stored) => {
    let revision = 0;
    await readBackupItems(app, {
      stored,
      prefix,
      onVerified: ({ head, records }) => {
        const saved = storedRegistryOfAnyCluster(records)?.origin;
        checkCluster(flags, { saved, placeId: stored.moment?.clusterId });
        revision = head.ref.position.index;
        if (revision > revisionMax) {
          throw usageError(`revision ${revision} must not be after revision ${revisionMax}`);
        }
        const moment = stored.moment ? momentText(app, stored.moment) : `revision ${revision}`;
        return Promise.resolve(app.notice(`the backup is read as of ${moment}`));
      },
      emit: async (items) => {
        for (const item of items) if (!key || bytesEqual(item.key, key)) await take(item);
      },
    });
    return { revision, isPlace: stored.moment !== undefined };
  });
}

/** A wrong path or profile would give one cluster the items, and the secrets, of another. */
function checkCluster(
  { origin, clusterId }: Pick<BackupComparison, "origin" | "clusterId">,
  { saved, placeId }: { readonly saved: string | undefined; readonly placeId: string | undefined },
): void {
  const id = placeId ?? saved?.slice(0, ID_DIGITS);
  if (!id) return;
  if (clusterId === undefined && (!origin || !saved || saved === origin)) return;
  if (clusterId?.toLowerCase().startsWith(id)) return;
  throw new CommandError(
    clusterId === undefined
      ? "the backup is of another cluster than this command uses, or from before a restore; " +
        `if you mean that, add --cluster-id ${id}`
      : `the backup is not of that cluster, but of ${id}`,
  );
}

/** A lease that the caller may not use counts as ended, because no item could be put into it. */
async function isAlive(client: KevaClient, lease: string): Promise<boolean> {
  try {
    return await client.lease(lease) !== null;
  } catch (error) {
    if (error instanceof KevaError && error.code === "forbidden") return false;
    throw error;
  }
}

function versionOf({ revision, value, contentType = "", expiresMs, heldBy }: BackupItem): Version {
  const lifetime = heldBy
    ? { lease: formatLeaseId(heldBy.id) }
    : expiresMs !== undefined && { expiresMs };
  return { revision, contentType, ...lifetime, bytes: value.length, value };
}

function areSame(a: Version | null, b: Version | null): boolean {
  if (a?.value === undefined || b?.value === undefined) return a === b;
  return a.contentType === b.contentType && a.lease === b.lease &&
    (a.lease !== undefined || a.expiresMs === b.expiresMs) && bytesEqual(a.value, b.value);
}

/** Tells whether the backups of a cluster have writes that the data directory of a node lacks. */

import { type ClusterFiles, listClusters, newestRevision } from "../../storage/backup/mod.ts";
import { printableText } from "../../base/mod.ts";
import type { KvState } from "../../state/kv/mod.ts";
import { storedRegistryOfAnyCluster } from "../../consensus/members/mod.ts";
import { backupIdOf } from "../../node/mod.ts";
import { restoresBefore } from "../../server/setup/mod.ts";
import type { BackupConfig } from "../../server/config/mod.ts";
import type { BackupApp } from "./backup_app.ts";

/**
 * A phrase that says how far the backups go, or undefined if none is newer than `state`. Those of a
 * cluster that was restored since count too, because it may continue this data.
 */
export async function newerBackups(
  app: BackupApp,
  backup: BackupConfig | undefined,
  state: KvState,
): Promise<string | undefined> {
  const origin = storedRegistryOfAnyCluster(state)?.origin;
  if (backup?.to === undefined || origin === undefined) return undefined;
  const store = await app.openStore(backup.to, backup);
  const clusters = await listClusters(store);
  // A recovery must not depend on the location, which the same disaster may have taken.
  if (!clusters.ok) return void app.warn(`the backups may be newer, but ${clusters.error}`);
  const isNewer = (files: ClusterFiles) =>
    backupIdOf(state, origin).startsWith(files.id)
      ? newestRevision(files) > state.applied
      : restoresBefore(newestRevision(files)) > restoresBefore(state.applied);
  const [newer] = clusters.value.filter(isNewer)
    .sort((a, b) => newestRevision(b) - newestRevision(a));
  if (newer === undefined) return undefined;
  const which = printableText(`${newer.cluster} (${newer.id}) in ${store.location}`);
  return `the backups of ${which} go up to revision ${newestRevision(newer)}, and this data only ` +
    `to ${state.applied}`;
}

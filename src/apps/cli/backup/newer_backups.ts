/** Tells whether the backups of a cluster have writes that the data directory of a node lacks. */

import { type ClusterFiles, listClusters, newestRevision } from "../../../storage/backup/mod.ts";
import { catchCommandError, printableText } from "../../../base/mod.ts";
import { SYSTEM_CONFIG_FILE } from "../../../server/host/mod.ts";
import type { KvState } from "../../../state/kv/mod.ts";
import { storedRegistryOfAnyCluster } from "../../../consensus/members/mod.ts";
import { backupIdOf } from "../../../node/mod.ts";
import { restoresBefore } from "../../../server/setup/mod.ts";
import { nodeInDirectory } from "../connect/local_nodes.ts";
import type { Context } from "../context.ts";
import { warn } from "../io/messages.ts";
import { openBackupStore } from "./stored_backup.ts";

/**
 * A phrase that says how far the backups go, or undefined if none is newer than `state`. Those of a
 * cluster that was restored since count too, because it may continue this data.
 */
export async function newerBackups(
  context: Context,
  directory: string,
  state: KvState,
): Promise<string | undefined> {
  // A service's directory that was moved aside has its settings in the service's file.
  const backup = [{}, { configFile: SYSTEM_CONFIG_FILE }].values()
    .map((flags) => catchCommandError(() => nodeInDirectory(context, directory, flags)?.backup))
    .map((found) => found.ok ? found.value : undefined).find((one) => one?.to);
  const origin = storedRegistryOfAnyCluster(state)?.origin;
  if (backup?.to === undefined || origin === undefined) return undefined;
  const store = await openBackupStore(context, backup.to, backup);
  const clusters = await listClusters(store);
  // A recovery must not depend on the location, which the same disaster may have taken.
  if (!clusters.ok) return void warn(context, `the backups may be newer, but ${clusters.error}`);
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

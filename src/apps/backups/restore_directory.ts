/** Makes a data directory from a backup, for `keva restore`, `init --from` and `recover`. */

import {
  type ClusterFiles,
  type RestorableBackup,
  SET_RECIPIENTS,
  storedRecipients,
} from "../../storage/backup/mod.ts";
import {
  bytesText,
  CommandError,
  ignoreDiskError,
  listText,
  printableText,
} from "../../base/mod.ts";
import type { Config } from "../../server/config/mod.ts";
import { nodeHostAndPorts } from "../../server/host/mod.ts";
import type { RecordChanges, RecordSource, StateRecord } from "../../state/kv/mod.ts";
import {
  checkRevisionsUnused,
  type RestoredNode,
  restoreNode,
  type RestoreOptions,
  restoresBefore,
} from "../../server/setup/mod.ts";
import { whileRestoring } from "../../storage/mod.ts";
import { describeError, IncompleteCleanupError } from "../common/mod.ts";
import { type PlaceFlags, withBackup } from "./backup_place.ts";
import { type KeptRevocations, revocationsAfter } from "./later_backups.ts";
import { checkUnused, openRestorable, valueOf, withCounter } from "./stored_backup.ts";
import type { BackupApp } from "./backup_app.ts";

type RestoreRequest = Omit<RestoreOptions, "ports" | "pause" | "onLeft"> & {
  readonly signal: AbortSignal;
  readonly kept?: KeptRevocations | undefined;
};

/** What a node needs for its log and first checkpoint. */
const START_ROOM_BYTES = 4 * 1024 * 1024;

export type RestoreFlags = PlaceFlags & { readonly reviveRevoked?: boolean | undefined };

/** Restores a backup into a data directory. Errors name any files that could not be cleaned up. */
export async function restoreDirectory(
  app: BackupApp,
  backup: RestorableBackup,
  { signal, kept, ...request }: RestoreRequest,
): Promise<RestoredNode> {
  const files: string[] = [];
  const onLeft = (path: string) => void files.push(path);
  try {
    const options = { ...request, changes: kept && changesOf(kept), ports: app.ports, onLeft };
    let dataBytes = 0;
    const restored = valueOf(
      await withCounter(app, signal, (counter) => {
        const pause = (bytes: number) => {
          dataBytes += bytes;
          return counter.pause(bytes);
        };
        return restoreNode({ ...options, pause }, backup);
      }),
    );
    for (const note of kept?.notes ?? []) app.notice(note);
    if (kept?.notes.length) {
      app.notice("the operator token in the data directory can give access back");
    }
    if (restored.hasCredentials) {
      const known = kept?.successors.length
        ? "the last saved write"
        : `revision ${kept?.revision ?? restored.from}`;
      app.warn(
        `tokens and client certificates that were revoked after ${known} are valid again. ` +
          'Before clients connect, check "keva token list", "keva ca list" and "keva policy list", ' +
          'and end them with "keva token revoke" and "keva ca revoke"',
      );
    }
    // The restore has succeeded, and the node reports what is wrong with its disk.
    const freeBytes = ignoreDiskError(() => app.ports.disk.freeBytes(request.directory));
    const lackingBytes = dataBytes + START_ROOM_BYTES - (freeBytes ?? Infinity);
    if (lackingBytes > 0) {
      app.warn(
        `the node copies its values at the first start, and accepts no write until they fit; free ` +
          `${bytesText(lackingBytes)} more on the disk of ${printableText(request.directory)}`,
      );
    }
    return restored;
  } catch (error) {
    if (files.length === 0) throw error;
    const left = `${listText(files)} could not be removed; do that before you try again`;
    throw new IncompleteCleanupError(`${describeError(error, false).text}\n${left}`, left);
  }
}

function changesOf({ before, after }: KeptRevocations): RecordChanges {
  const lackedBy = (other: RecordSource) => (one: StateRecord) =>
    other.record(one.kind, one.name) !== one;
  return { removed: before.all.filter(lackedBy(after)), added: after.all.filter(lackedBy(before)) };
}

type NodeRestoreRequest =
  & Pick<RestoreOptions, "asConfigured" | "afterRevision" | "isOfJoinedNode">
  & { readonly argument: string; readonly flags: RestoreFlags };

export type RestoredMoment = RestoredNode & {
  /** Set if the data is from a place, not from one file. */
  readonly moment: { readonly revision: number; readonly timeMs: number } | undefined;
};

/** Makes the data directory of a configured node from the backup that `argument` names. */
export function restoreConfiguredNode(
  app: BackupApp,
  config: Config,
  { argument, flags: { at, clusterId, ageIdentity, reviveRevoked }, ...request }:
    NodeRestoreRequest,
): Promise<RestoredMoment> {
  const directory = config.workingDirectory;
  const members = config.nodes.map((node) => ({
    id: node.identity,
    location: nodeHostAndPorts(node),
  }));
  const node = { self: config.self.identity, clusterName: config.cluster.name, members, directory };
  const source = { argument, at, clusterId, ageIdentity, config: config.backup };
  // A node that only joins again may be restored when the new cluster has its first backups.
  const mayJoin = request.isOfJoinedNode && !request.asConfigured;
  const restoresMax = mayJoin ? restoresBefore(request.afterRevision ?? 0) : Infinity;
  let refusalAsFounder: string | undefined;
  const checkRevisions = (others: readonly ClusterFiles[], revision = 0) => {
    const continuesAfter = Math.max(revision, request.afterRevision ?? 0);
    refusalAsFounder ??= checkRevisionsUnused(others, continuesAfter);
    if (refusalAsFounder !== undefined && !mayJoin) throw new CommandError(refusalAsFounder);
  };
  const scratch = {
    copies: 1,
    checkChoice: (chosen: ClusterFiles, all: readonly ClusterFiles[]) =>
      checkRevisions(all, chosen.full.at(-1)?.revision),
    scratchPath: () => {
      checkUnused(app, directory);
      return `${directory}/replay.tmp`;
    },
  };
  const restore = (signal: AbortSignal) =>
    withBackup(app, { ...source, ...scratch, signal }, async (stored) => {
      const backup = await openRestorable(app, { ...stored, directory });
      const { content } = backup;
      const kept = reviveRevoked
        ? undefined
        : await revocationsAfter(app, { ...stored, content, restoresMax });
      checkRevisions(kept?.successors ?? [], kept?.revision);
      const records = kept?.after ?? content?.records;
      if (records !== undefined) checkKeysKnown(config, records, ageIdentity !== undefined);
      const options = { ...request, ...node, refusalAsFounder, kept, signal };
      const restored = await restoreDirectory(app, backup, options);
      if (stored.moment === undefined && kept !== undefined && kept.revision > restored.from) {
        app.notice(
          `that file has revision ${restored.from}, and the backups beside it go on to revision ` +
            `${kept.revision}; "keva backup verify" of their location lists them`,
        );
      }
      return { ...restored, moment: stored.moment };
    });
  return app.runInterruptibly(
    "nothing was restored",
    (signal) => whileRestoring({ ...app.ports, path: directory }, () => restore(signal)),
  );
}

/** Refuses a new cluster that could save no backups, or only in clear text after encrypted ones. */
function checkKeysKnown({ backup }: Config, records: RecordSource, wasEncrypted: boolean): void {
  if (backup?.to === undefined || backup.ageRecipients || backup.isClearText) return;
  const keys = storedRecipients(records);
  if (keys === undefined ? !wasEncrypted : keys?.length !== 0) return;
  throw new CommandError(
    `the old cluster's backups are encrypted, but do not tell for which keys; ${SET_RECIPIENTS}`,
  );
}

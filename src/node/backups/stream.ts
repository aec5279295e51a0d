/** Streams the current state to a client that downloads a backup. */

import { imageBlocks } from "../../state/kv/mod.ts";
import { snapshotFrames } from "../../storage/mod.ts";
import type { NodeContext } from "../core/context.ts";
import { pauseWhenBusy } from "../core/pace.ts";
import type { Backup } from "../core/types.ts";
import { backupIdOf } from "./backup_id.ts";
import type { BackupRecipients } from "./recipients.ts";

type Context = NodeContext & { readonly recipients: BackupRecipients };

/**
 * Streams a frozen view of the state as a backup. The caller must first check that the state is
 * valid and not ahead of Raft's log (`Applier.isInLogOf`).
 */
export function streamBackup(context: Context, onClose: () => void): Backup {
  const { directory, node, raft, state } = context;
  const ref = raft.snapshotAt(state().applied);
  const snapshotData = state().freeze();
  const head = { cluster: directory.identity.cluster, ref, level: snapshotData.level };
  const blocks = imageBlocks(snapshotData.blocks(), directory.values);
  const origin = context.origin() ?? head.cluster.toHex();
  const backupId = backupIdOf(state(), origin);
  return {
    cluster: node.clusterName,
    clusterId: head.cluster.toHex(),
    origin,
    ...backupId !== origin && { backupId },
    ...context.recipients.chosen && { needsEncryption: true },
    revision: snapshotData.applied,
    frames: snapshotFrames(node.ports.hash, head, { blocks, digest: snapshotData.digest }),
    pause: pauseWhenBusy(context),
    close() {
      snapshotData.close();
      onClose();
    },
  };
}

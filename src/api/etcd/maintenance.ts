/** The methods of etcd's Maintenance service that work on the data or the leader. */

import { err, ok } from "../../base/mod.ts";
import { backupPadding } from "../service/mod.ts";
import type { ServerStreamHandler, UnaryHandler } from "../grpc/method.ts";
import { BackupStream } from "../http/backup_stream.ts";
import { errors } from "./errors.ts";
import type * as m from "./messages.ts";
import { toNonNegative } from "./operations.ts";
import { buildResponseHeader, numericMemberId } from "./responses.ts";

/** etcd reports this as the compacted revision before the first compaction. */
const NOT_COMPACTED = -1;

/** Sends a backup of Keva, with the padding that makes etcdctl accept its length. */
export const snapshot: ServerStreamHandler<m.Empty, typeof m.SNAPSHOT_RESPONSE> = async (
  _request,
  { service, caller },
) => {
  const backup = await service.admin.backup(caller);
  if (!backup.ok) return backup;
  const stream = new BackupStream(backup.value);
  const header = buildResponseHeader(service, backup.value.revision);
  const overview = service.members.overview(caller);
  const expectedBytes = overview.ok ? overview.value.sizeBytes : 0;
  let [sentBytes, isComplete] = [0, false];
  const next = async () => {
    if (isComplete) return ok(null);
    const frame = await stream.next();
    isComplete = frame === null;
    // A frame is copied because the next one reuses its buffer.
    const blob = frame?.slice() ?? backupPadding(sentBytes);
    sentBytes += blob.length;
    // The size is not known in advance, and some clients stop when nothing remains.
    const remaining_bytes = isComplete ? 0 : Math.max(1, expectedBytes - sentBytes);
    return ok([{ header, remaining_bytes, blob }]);
  };
  return ok({ next, end: () => stream.end() });
};

/** Serves Hash too, which has no revision. The result is equal on all members. */
export const hashKv: UnaryHandler<typeof m.HASH_REQUEST, typeof m.HASH_RESPONSE> = async (
  request,
  { service, caller, options },
) => {
  const revision = toNonNegative(request.revision);
  const hashed = await service.actions.checksum(caller, revision, options);
  if (!hashed.ok) return hashed;
  return ok({
    header: buildResponseHeader(service, hashed.value.newest),
    hash: hashed.value.checksum,
    compact_revision: service.compacted || NOT_COMPACTED,
    hash_revision: revision || hashed.value.newest,
  });
};

export const moveLeader: UnaryHandler<typeof m.MOVE_REQUEST, typeof m.HEADER_ONLY_RESPONSE> =
  async ({ targetID }, { service, caller, options }) => {
    const overview = service.members.overview(caller);
    if (!overview.ok) return overview;
    const { members, leader } = overview.value;
    const { id, origin } = service.position;
    if (leader !== id) return err(errors.notLeader);
    const target = members.find((one) => numericMemberId(origin, one.id) === targetID);
    if (target?.role !== "voter") return err(errors.badTransferee);
    const moved = await service.admin.moveLeader(caller, target.id, options);
    return moved.ok ? ok({ header: buildResponseHeader(service) }) : moved;
  };

/**
 * Opens the data directory: takes the lock, reads the identity and recovers the state. Nothing is
 * changed before all of it is found valid, so a refused start leaves every byte as it was.
 */

import {
  assert,
  type Disk,
  type DiskFile,
  type DiskLock,
  err,
  ok,
  type Result,
  u32At,
} from "../../base/mod.ts";
import type { Index, RecoveredLog } from "../../consensus/raft/mod.ts";
import {
  deriveClusterId,
  type Identity,
  identityBytes,
  identityPath,
  readIdentity,
} from "../files/identity.ts";
import { checkNotHalted, incompleteIndexes, writeMarkerFile } from "../files/marker_files.ts";
import { RepairableFile } from "../files/repairable_file.ts";
import {
  DIRECTORY_RECOVERY_RULES,
  type DirectoryConditions,
  findDecisionRow,
} from "../format/decision.ts";
import {
  fromDiskError,
  type StorageError,
  storageError,
  tryDisk,
  tryDiskAsync,
} from "../format/errors.ts";
import { frameBytes } from "../format/frame.ts";
import {
  compareOwner,
  recordsChecksumSeed,
  rewriteSmallFile,
  segmentName,
  TEMP_SUFFIX,
  writeDurably,
} from "../format/segment.ts";
import { recoverForStartup, segmentSequences, type WalScanResult } from "../repair/recovery.ts";
import { DirectoryScrub } from "../repair/scrub.ts";
import type { DataDirectory, OpenOptions } from "../types.ts";
import { createSpaceReserve } from "../wal/reserve.ts";
import { DurableLogEndWriter } from "../wal/synced_end.ts";
import { SegmentedWal, type WalInitialState, type WalOptions } from "../wal/wal.ts";
import { appendErrorDetail } from "../wal/walk.ts";
import {
  emptyLogState,
  initialise,
  joiningMarkerPath,
  lockDirectory,
  makeFolders,
  restoringMarkerPath,
  SUBFOLDERS,
} from "./initialise.ts";
import { invitationHashFile } from "./joining.ts";

/** Locks, checks and recovers the data directory at `path`. Creates it if it does not exist. */
export async function openDataDirectory(
  options: OpenOptions,
): Promise<Result<DataDirectory, StorageError>> {
  const { disk, hash, path } = options;
  assert(options.cluster.length === 16, "a cluster id has 16 bytes");
  assert(options.node !== "", "a node has a name");
  const locked = lockDirectory(options);
  if (!locked.ok) return locked;
  let lock = locked.value;
  const onDisplaced = (segment: DiskFile) => explainDisplaced({ disk, path, lock }, segment);
  const opened = await openLocked({ ...options, onDisplaced });
  if (!opened.ok) {
    lock.release();
    return opened;
  }
  const { wal, identity, scrub, values } = opened.value;
  const identityFile = new RepairableFile(disk, identityPath(path), identityBytes(hash, identity));
  scrub.keep(identityFile);
  scrub.keep(invitationHashFile(options));
  const synced = new DurableLogEndWriter(options, identity);
  const recorded = await synced.open(wal.syncedEnd);
  if (!recorded.ok) {
    await wal.close();
    lock.release();
    return recorded;
  }
  options.holdValues?.(values);
  values.begin((error) => {
    const remedy = "Start the node again; it gets missing values from its log and the other nodes.";
    wal.fail({ ...fromDiskError(error), ...error.code === "missing" && { remedy } });
  });
  return ok(Object.assign(opened.value, {
    raiseLevel(formatVersion: number) {
      if (formatVersion <= wal.level) return;
      wal.level = formatVersion;
      // A failure to record the new format level here is ignored: older versions still refuse the
      // first log frame of that level, and the next start tries again.
      void identityFile.write(identityBytes(hash, { ...identity, formatVersion }));
    },
    checkPlace() {
      if (!wal.checkPlace()) return false;
      synced.follow(wal.syncedEnd);
      tryDisk(() =>
        SUBFOLDERS.every((name) => disk.exists(`${path}/${name}`)) || makeFolders(disk, path)
      );
      if (lock.isAtPath?.() !== false) return true;
      // The lock file was deleted and cannot keep a second process out, so the lock is taken again.
      lock.release();
      const again = lockDirectory(options);
      if (again.ok) lock = again.value;
      else if (again.error.code === "busy") wal.fail(again.error);
      return again.ok || again.error.code !== "busy";
    },
    async release() {
      await identityFile.idle;
      await values.close();
      await wal.close();
      await synced.close(wal.status().state === "failed" ? undefined : wal.syncedEnd);
      lock.release();
    },
  }));
}

type Opened = Omit<DataDirectory, "raiseLevel" | "checkPlace" | "release" | "wal"> & {
  readonly wal: SegmentedWal;
};
type LockedOptions = OpenOptions & Pick<WalOptions, "onDisplaced">;

async function openLocked(options: LockedOptions): Promise<Result<Opened, StorageError>> {
  const { disk, path } = options;
  const isUnfinished = tryDisk(() =>
    disk.exists(restoringMarkerPath(path)) && !disk.exists(identityPath(path))
  );
  if (!isUnfinished.ok) return isUnfinished;
  if (isUnfinished.value) {
    const reason =
      '"keva restore" or "keva recover" was interrupted here, so the data is incomplete';
    return err(storageError("restoring", path, reason));
  }
  const judged = judgeDirectory(options);
  if (!judged.ok) return judged;
  if (judged.value === undefined) {
    // An interrupted join is an error, because initialising would found a separate cluster.
    if (disk.exists(joiningMarkerPath(path))) {
      return err(storageError("joining", path, "this node has not joined its cluster yet"));
    }
    const { bootstrap } = options;
    if (typeof bootstrap === "string") return err(storageError("missing", path, bootstrap));
    if (["synced", "members"].some((name) => disk.exists(`${path}/${name}`))) {
      const reason = "it has been in use, but its identity and its log are gone";
      options.log.warn("data directory starts empty", { path, reason });
    }
    const initialised = await tryDiskAsync(() => initialise(options, emptyLogState(bootstrap)));
    if (!initialised.ok) return initialised;
  }
  const mayRun = checkNotHalted(options);
  if (!mayRun.ok) return mayRun;
  const before = readIdentity(disk, options.hash, identityPath(path));
  if (!before.ok) return before;
  assert(before.value !== undefined, "an initialised directory has an identity");
  return await recover(options, before.value);
}

/** Checks that the directory is this node's. Returns its identity, or undefined if it is new. */
function judgeDirectory(options: OpenOptions): Result<Identity | undefined, StorageError> {
  const { disk, hash, path } = options;
  const read = readIdentity(disk, hash, identityPath(path));
  if (!read.ok && read.error.code !== "corrupt" && read.error.code !== "version") return read;
  const found = tryDisk(() => ({
    log: logCondition(options),
    snapshots: disk.list(`${path}/snapshots`).some((name) => !name.endsWith(TEMP_SUFFIX)),
  }));
  if (!found.ok) return found;
  const identity = identityCondition(read, options);
  const row = findDecisionRow(DIRECTORY_RECOVERY_RULES, { identity, ...found.value });
  if (row.action === "refuse") {
    const reason = appendErrorDetail(row.reason, describeIdentity(read, options));
    return err(storageError(row.code ?? "corrupt", identityPath(path), reason));
  }
  return row.action === "initialise" || !read.ok ? ok(undefined) : read;
}

function identityCondition(
  read: Result<Identity | undefined, StorageError>,
  options: OpenOptions,
): DirectoryConditions["identity"] {
  if (!read.ok) return read.error.code === "version" ? "newer" : "damaged";
  if (read.value === undefined) return "absent";
  const { directory, epoch } = read.value;
  const cluster = deriveClusterId({ ...options, epoch });
  const owner = compareOwner(read.value, { cluster, node: options.node, directory });
  return owner === "otherCluster" || owner === "otherNode" ? owner : "valid";
}

function describeIdentity(
  read: Result<Identity | undefined, StorageError>,
  options: OpenOptions,
): string | undefined {
  if (!read.ok) return read.error.reason;
  if (read.value === undefined) return undefined;
  const { cluster, epoch, node } = read.value;
  return `it is node ${node} of cluster ${cluster.toHex()}, ` +
    `this process is node ${options.node} of cluster ${
      deriveClusterId({ ...options, epoch }).toHex()
    }`;
}

function logCondition({ disk, path }: OpenOptions): DirectoryConditions["log"] {
  const walPath = `${path}/wal`;
  const sequences = segmentSequences(disk, walPath);
  if (sequences.length === 0) return "none";
  if (sequences.length > 1 || sequences[0] !== 1) return "used";
  const file = tryDisk(() => disk.open(`${walPath}/${segmentName(1)}`, "read"));
  if (!file.ok) return "used"; // the segment exists, so it must not be overwritten
  try {
    // The log is fresh if nothing follows its first frame. The checksum is not verified here,
    // because recovery does that.
    const start = new Uint8Array(12);
    const lengthBytes = file.value.readAt(0, start) < start.length ? 0 : u32At(start, 8);
    return file.value.size() === frameBytes(lengthBytes) ? "fresh" : "used";
  } finally {
    file.value.close();
  }
}

async function recover(
  options: LockedOptions,
  before: Identity,
): Promise<Result<Opened, StorageError>> {
  const { disk, hash, clock, path, settings, events, onDisplaced } = options;
  const found = await recoverForStartup(options, before);
  if (!found.ok) return found;
  const { log, state, snapshots } = found.value;
  const identity = { ...before, boot: before.boot + 1 };
  snapshots.startFrom(state.snapshot);
  const held = snapshots.holdValueFiles();
  if (!held.ok) return held;
  const incomplete = tryDisk(() => incompleteIndexes(options));
  if (!incomplete.ok) return incomplete;
  // The closures below must not capture `log` or `state`, which hold all recovered entries.
  const settled = await prepareWriting(options, log, identity);
  if (!settled.ok) return settled;
  // A snapshot that the log never referred to would take the room of the next one on a full disk.
  const discarded = state.fellBack ? ok() : await snapshots.discardUnreferenced();
  if (!discarded.ok) return discarded;
  for (const { row, path, offset, reason } of [...log.decisions, ...state.decisions]) {
    options.log.warn("recovery decision", { row, path, offset, reason });
  }
  const directory = identity.directory.toHex();
  options.log.info("data directory open", { path, directory, boot: identity.boot });

  const wal = new SegmentedWal(
    { disk, hash, clock, path: `${path}/wal`, identity, settings, events, onDisplaced },
    {
      ...settled.value,
      segments: log.segments,
      end: log.end,
      roomEnd: log.fileBytes,
      shape: state.shape,
      newSegment: log.cut !== undefined || state.fellBack,
    },
  );
  const seed = recordsChecksumSeed(hash, identity.directory);
  let recovered: RecoveredLog | null = state.recovered;
  return ok({
    identity,
    incomplete: incomplete.value,
    get recovered() {
      assert(recovered !== null, "the recovered state is not read after forgetRecovered()");
      return recovered;
    },
    forgetRecovered() {
      recovered = null;
    },
    wal,
    snapshots,
    values: snapshots.values,
    scrub: new DirectoryScrub({ disk, hash, path, seed, wal, snapshots }),
    async retire(index: Index) {
      const through = await wal.retire(index);
      return wal.status().state === "failed" ? ok() : await snapshots.retire(through);
    },
  });
}

/** Cleans up after recovery, sets space aside for a full disk, and opens the last segment. */
function prepareWriting(
  options: OpenOptions,
  log: WalScanResult,
  identity: Identity,
): Promise<Result<Pick<WalInitialState, "file" | "hasReserve">, StorageError>> {
  return tryDiskAsync(async () => {
    await settle(options, log, identity);
    const hasReserve = await createSpaceReserve(options.disk, `${options.path}/wal`);
    return { hasReserve, file: options.disk.open(log.lastFrame.path, "write") };
  });
}

/**
 * Prepares a recovered directory for writing: syncs what may be in the page cache only, cuts off a
 * torn tail and removes temporary files.
 */
async function settle(options: OpenOptions, log: WalScanResult, identity: Identity): Promise<void> {
  const { disk, path, hash } = options;
  const file = disk.open(log.lastFrame.path, "write");
  try {
    if (log.cut !== undefined) file.truncate(log.cut.offset);
    // The previous process may have ended after a failed sync. The kernel then counts pages as
    // clean that are not on the device, and a sync alone would skip them. So the last frame is
    // written again. All earlier frames are durable (invariant W2).
    file.writeAt(log.lastFrame.offset, log.lastFrame.bytes);
    await file.sync();
  } finally {
    file.close();
  }
  makeFolders(disk, path);
  for (const folder of ["wal", "snapshots"]) {
    const folderPath = `${path}/${folder}`;
    const names = disk.list(folderPath).filter((name) => name.endsWith(TEMP_SUFFIX));
    for (const name of names) disk.remove(`${folderPath}/${name}`);
    await disk.syncDirectory(folderPath);
  }
  for (const file of [joiningMarkerPath(path), restoringMarkerPath(path)]) disk.remove(file);
  await rewriteSmallFile(disk, identityPath(path), identityBytes(hash, identity));
}

const HAPPENED = "was deleted, moved or replaced while the node ran";

/**
 * Returns the error with which the node stops when its open segment is no longer at its path.
 * Writes to that segment would still succeed, but the next start would not find them. Nothing is
 * written into a directory that may be a copy.
 */
async function explainDisplaced(
  { disk, path, lock }: { readonly disk: Disk; readonly path: string; readonly lock: DiskLock },
  segment: DiskFile,
): Promise<StorageError> {
  if (lock.isAtPath?.() === false) {
    return storageError("displaced", path, `the data directory ${HAPPENED}`);
  }
  const isAlone = tryDisk(() => disk.exists(`${path}/wal`) && !disk.exists(segment.path));
  if (!isAlone.ok || !isAlone.value) {
    return storageError("displaced", `${path}/wal`, `the log ${HAPPENED}`);
  }
  // Only the newest segment is gone. The next start would take the older ones for a complete log,
  // so the segment is written back from its open handle.
  const saved = await tryDiskAsync(() => {
    const bytes = new Uint8Array(segment.size());
    return writeDurably(disk, segment.path, bytes.subarray(0, segment.readAt(0, bytes)));
  });
  const reason = "the newest segment of the log was deleted or moved while the node ran";
  if (!saved.ok) {
    await writeMarkerFile({ disk, path }, "halted", `${reason}, so it lacks acknowledged writes`);
    return storageError("displaced", segment.path, reason);
  }
  const remedy = "The node has written it back. Find out what removed it, then start again.";
  return { ...storageError("missing", segment.path, reason), remedy };
}

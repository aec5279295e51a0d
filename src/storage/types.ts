/**
 * The interface of storage. Nothing here throws or rejects, except for a broken invariant.
 */

import type { Clock, Disk, Hash, Histogram, Log, Random, Result } from "../base/mod.ts";
import type {
  Entry,
  Index,
  LogWrite,
  Membership,
  NodeId,
  Position,
  ReadPurpose,
  RecoveredLog,
  SnapshotRef,
  Term,
} from "../raft/mod.ts";
import type { StorageError } from "./errors.ts";
import type { RepairableFile } from "./repairable_file.ts";
import type { SnapshotHead } from "./snapshot_file.ts";

export type StorageSettings = {
  /** A new WAL segment is started when the current one has reached this size. */
  readonly segmentBytes: number;
};

/**
 * The identity of a data directory. `directory` is a random id from its creation, and never
 * changes.
 */
export type Identity = {
  readonly formatVersion: number;
  /** Made from the name of the cluster and its epoch. */
  readonly cluster: Uint8Array;
  /**
   * 16 bytes that distinguish clusters of the same name, such as a cluster and its restored copy.
   * All zeros in a cluster that began without data.
   */
  readonly epoch: Uint8Array;
  readonly node: NodeId;
  readonly directory: Uint8Array;
  /** The number of starts with this directory. An old copy of the directory has a lower count. */
  readonly boot: number;
};

export type OpenOptions = {
  readonly disk: Disk;
  readonly hash: Hash;
  readonly random: Random;
  readonly clock: Clock;
  readonly log: Log;
  readonly path: string;
  /** 16 bytes, made from the name of the cluster only. */
  readonly cluster: Uint8Array;
  readonly node: NodeId;
  /** The initial membership. Used only when the directory is created. A text: why it must exist. */
  readonly bootstrap: Membership | string;
  readonly settings: StorageSettings;
  readonly events: WalEvents;
  /** Absent: the directory is read without a pause, its snapshot is only checked, and no entry is evicted. */
  readonly loader?: RecoveryLoader;
};

/** A part of the log or of a snapshot was read. `share`: how much of the whole is done, up to 1. */
export type LoadStep = { readonly bytes: number; readonly share: number };

/** Takes part in recovery, which holds the lock of the directory and has not changed anything yet. */
export type RecoveryLoader = {
  segmentRead(step: LoadStep): Promise<void>;
  /** Whether `recovered.entries` must have this entry even if it is evicted. */
  readonly needs: (entry: Entry) => boolean;
  /**
   * Reads the referenced snapshot, so that recovery need not read it too. True only if it was read to its
   * end without an error. After false, recovery checks it, and may choose another one.
   */
  load(snapshots: SnapshotStore, ref: SnapshotRef): Promise<boolean>;
};

export type DataDirectory = {
  readonly identity: Identity;
  /** The state found by recovery. Not available after `forgetRecovered`. */
  readonly recovered: RecoveredLog;
  /**
   * Frees `recovered` once Raft has taken it over. Otherwise its entries would stay in memory
   * twice.
   */
  forgetRecovered(): void;
  readonly wal: Wal;
  readonly snapshots: SnapshotStore;
  readonly scrub: Scrub;
  /**
   * Returns false, and calls `onFailure`, if the directory or its log is no longer at its path. The
   * log checks that after each sync, so this is for an idle node. Restores empty folders and the lock.
   */
  checkPlace(): boolean;
  /**
   * Writes files of this level from now on, which older versions refuse. Must be called before
   * anything of this level is appended to the log.
   */
  raiseLevel(level: number): void;
  /**
   * Deletes what is only needed to restart from a position before `index`: first segments, oldest
   * first, then snapshots. Never deletes beyond the durable snapshot reference. Pass the index of the
   * second newest snapshot, so that it can replace the newest one if that is damaged.
   */
  retire(index: Index): Promise<Result<void, StorageError>>;
  /** Waits for the frame that is being written, closes the files and releases the lock. */
  release(): Promise<void>;
};

/** Rereads the files of a running node. */
export interface Scrub {
  /** Includes a small file from now on. */
  keep(file: RepairableFile): void;
  /** Reads every file once. */
  all(pause: ScrubPause): AsyncIterable<FileDamage>;
  /** Reads the snapshots from which the node would start, and which it sends. */
  neededSnapshots(pause: ScrubPause): AsyncIterable<FileDamage>;
}

/** Called before each piece of a file is read. After false, the rest of the file is skipped. */
export type ScrubPause = () => Promise<boolean>;

export type FileDamage = {
  readonly fault: StorageError;
  /** Takes the next step, and returns true if the damage is gone. Otherwise call it again later. */
  repair(help: RepairContext): Promise<boolean>;
};

export type RepairContext = {
  readonly pause: ScrubPause;
  /** Asks for a new snapshot of at least `index`. */
  needSnapshot(index: Index): void;
};

/** Called in a later microtask than the `append` or `retry` that caused it. */
export type WalEvents = {
  /** These writes are durable, in the order in which they were appended. */
  onStored(writes: readonly LogWrite[]): void;
  /** Called at most once. From then on nothing is written, and the process must end. */
  onFailure(error: StorageError): void;
  /**
   * The device is full. Writes that were appended but not reported as stored are lost, and must be
   * appended again. Until `onSpace`, only writes without commands may be appended.
   */
  onFull(error: StorageError): void;
  /** A `retry` found space. */
  onSpace(): void;
};

export interface Wal {
  /** Queues the write. All writes appended while a frame is being stored share the next frame. */
  append(write: LogWrite): void;
  /** The durable entries from `from` on that have these terms, or the first of them. */
  read(from: Index, terms: readonly Term[], purpose: ReadPurpose): Result<Entry[], StorageError>;
  /** Frees the memory that `read` keeps for the next entries to apply. */
  freeReadBuffer(): void;
  /** Calls `onSpace` if the disk has at least `bytesNeeded` free. */
  retry(bytesNeeded?: number): void;
  /** Writes to the disk and syncs it if the log is idle, so that `status` shows a disk that hangs. */
  probe(): void;
  status(): WalStatus;
  readonly meters: WalMeters;
}

export type WalMeters = {
  /** Duration of each sync of a frame. */
  readonly syncMs: Histogram;
  /** Number of log entries in each frame. */
  readonly frameEntries: Histogram;
};

export type WalStatus = {
  readonly state: "open" | "full" | "failed" | "closed";
  /** Counters since the start. */
  readonly frames: number;
  readonly bytes: number;
  readonly syncs: number;
  /** How long the log has been waiting for the disk, with one frame or probe; 0 if it is idle. */
  readonly pendingSyncMs: number;
  /** The time since a frame or probe was synced, or since the start. */
  readonly syncedAgoMs: number;
  readonly queuedWrites: number;
  /** Number of segments on disk, and their total size. */
  readonly segments: number;
  readonly sizeBytes: number;
  /** The durable snapshot reference. */
  readonly snapshotRef: Position;
};

export interface SnapshotStore {
  /** The newest snapshot that is durable and verified. The node starts from it and sends it. */
  latest(): SnapshotRef | undefined;
  /** Whether `scrub` has found this snapshot damaged, and it has not been replaced yet. */
  isDamaged(position: Position): boolean;
  /** `level`: of the snapshot data that the snapshot will contain. */
  create(ref: SnapshotRef, level: number): Result<SnapshotWriter, StorageError>;
  /** The file stays on disk until the reader is closed, even if the snapshot is retired. */
  open(position: Position): Result<SnapshotReader, StorageError>;
  /** Starts or continues a transfer of this snapshot, also after a restart. */
  receive(ref: SnapshotRef, sizeBytes: number): Result<SnapshotReceiver, StorageError>;
  /** Receives a snapshot into memory, for a state machine on a full disk. It can be opened once. */
  receiveInMemory(ref: SnapshotRef, sizeBytes: number): SnapshotReceiver;
}

export interface SnapshotWriter {
  /**
   * Appends a block of about `limits.imageBlockBytes` bytes, or with one larger item. Every item
   * fits into a frame, because its command did. Waits for a sync after every MiB. The block may
   * come in pieces.
   */
  append(...block: readonly Uint8Array[]): Promise<Result<void, StorageError>>;
  /** While it is set, `append` waits for a sync only after several MiB. */
  isUrgent: boolean;
  /**
   * Makes the snapshot durable. Only then may a reference to it be appended to the log. Aborts on failure.
   */
  finish(digest: string): Promise<Result<void, StorageError>>;
  /** Removes the file. No effect after `finish`. */
  abort(): void;
}

export interface SnapshotReader {
  readonly head: SnapshotHead;
  readonly ref: SnapshotRef;
  readonly sizeBytes: number;
  /**
   * The next block, verified, and valid until the next call. Undefined after the trailer, which is
   * verified too.
   */
  next(): Result<Uint8Array | undefined, StorageError>;
  /** The digest from the trailer. Undefined until `next` has returned undefined. */
  readonly digest: string | undefined;
  /**
   * Raw bytes of the file, for a peer, which verifies them. Shorter only at the end of the file.
   */
  readRaw(offset: number, lengthBytes: number): Result<Uint8Array, StorageError>;
  close(): void;
}

export interface SnapshotReceiver {
  /** Where the next `write` must start. Greater than 0 if a transfer is continued. */
  readonly offset: number;
  write(offset: number, bytes: Uint8Array): Result<void, StorageError>;
  /** Verifies all frames and the position, and makes the snapshot durable. */
  finish(): Promise<Result<SnapshotHead, StorageError>>;
  /** Closes the file but keeps it, so that `receive` can continue from `offset`. */
  suspend(): void;
}

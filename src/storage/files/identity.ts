/**
 * The identity file: the ids of cluster, node and data directory, the epoch and the boot counter.
 * It is one frame, which is always replaced as a whole, with the boot counter as its sequence.
 */

import { ByteWriter, decode, type Disk, err, type Hash, ok, type Result } from "../../base/mod.ts";
import { LEVELS } from "../../model/mod.ts";
import type { NodeId } from "../../consensus/raft/mod.ts";
import { type StorageError, storageError, tryDisk } from "../format/errors.ts";
import { FrameWriter, parseFrame } from "../format/frame.ts";
import { ID_BYTES, readOwner, writeOwner } from "../format/segment.ts";

/** The epoch, which marks a restored cluster, is stored from this format level on. */
export const EPOCH_FORMAT_LEVEL = 2;

/** The identity of a data directory. `directory` is a random id that never changes. */
export type Identity = {
  readonly formatVersion: number;
  /** The id of the cluster, derived from its name and from `epoch`. */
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

const SEED = 0;
const IDENTITY_BYTES_MAX = 4096;
/** An epoch tells a restored cluster from its predecessor. A cluster that began empty has zeros. */
export const NO_EPOCH: Uint8Array = new Uint8Array(ID_BYTES);

export function identityPath(directory: string): string {
  return `${directory}/identity`;
}

/**
 * The id of a cluster. It is `cluster`, which comes from its name. For a restored cluster it is a
 * hash of that and the epoch, so that it differs from its predecessor's id.
 */
export function deriveClusterId(
  { hash, cluster, epoch = NO_EPOCH }: { hash: Hash; cluster: Uint8Array; epoch?: Uint8Array },
): Uint8Array {
  if (epoch.every((byte) => byte === 0)) return cluster;
  const both = new ByteWriter().raw(cluster).raw(epoch).finish();
  return hash.sha256(both).slice(0, ID_BYTES);
}

export function identityBytes(hash: Hash, identity: Identity): Uint8Array {
  const frame = new FrameWriter(hash, identity.formatVersion);
  const payload = frame.begin();
  writeOwner(payload, identity);
  if (identity.formatVersion >= EPOCH_FORMAT_LEVEL) payload.raw(identity.epoch);
  const place = { kind: "identity", previous: 0, offset: 0, seed: SEED } as const;
  return frame.seal({ ...place, sequence: identity.boot }).bytes;
}

/** Reads the identity file at `path`. Returns undefined if the file does not exist. */
export function readIdentity(
  disk: Disk,
  hash: Hash,
  path: string,
): Result<Identity | undefined, StorageError> {
  const bytes = tryDisk(() => disk.read(path, IDENTITY_BYTES_MAX));
  if (!bytes.ok) return bytes.error.code === "missing" ? ok(undefined) : bytes;
  return parseIdentity(bytes.value, hash, path);
}

/** The name of the node that owns a data directory. Undefined if its identity cannot be read. */
export function readOwnerNodeName(
  { disk, hash }: { disk: Disk; hash: Hash },
  directory: string,
): string | undefined {
  const identity = readIdentity(disk, hash, identityPath(directory));
  return identity.ok ? identity.value?.node : undefined;
}

function parseIdentity(
  bytes: Uint8Array,
  hash: Hash,
  path: string,
): Result<Identity, StorageError> {
  const parsed = parseFrame(bytes, 0, { hash, seed: SEED });
  if (parsed.state === "newer") {
    const reason = `it has format version ${parsed.header?.version}, known is ${LEVELS.max}`;
    return err(storageError("version", path, reason, 0));
  }
  const damaged = err(storageError("corrupt", path, "it does not match its check", 0));
  if (parsed.state !== "valid") return damaged;
  const { header, payload, endOffset } = parsed.frame;
  const read = decode(payload, (reader) => {
    const owner = readOwner(reader);
    const epoch = header.version < EPOCH_FORMAT_LEVEL ? NO_EPOCH : reader.raw(ID_BYTES).slice();
    return { ...owner, epoch };
  });
  if (header.kind !== "identity" || endOffset !== bytes.length || !read.ok) return damaged;
  return ok({ ...read.value, formatVersion: header.version, boot: header.sequence });
}

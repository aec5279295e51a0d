/**
 * Small files beside the log, each replaced as a whole. A node can start without them.
 *
 * - `members`: the newest member registry that this node knows. The registry in the log may be
 *   older, and is applied only when there is a leader. The node needs the addresses to find one.
 * - `peers`: the data directory and boot counter with which each other node last connected.
 * - `authority`: the newest certificate authority of the cluster that this node knows.
 * - `autopilot`: what a replica has promised, and whether it has seen its cluster.
 * - `former`: the histories of states that a snapshot has replaced.
 * - `synced`: how far the log was durable; see `wal/synced_end.ts`.
 */

import { ByteWriter, err, type Hash, ok, type Result, u32At } from "../../base/mod.ts";
import { type StorageError, storageError, tryDisk } from "../format/errors.ts";
import type { DirectoryRefWithHash } from "./directory_ref.ts";
import { RepairableFile } from "./repairable_file.ts";

type SideFileName = "members" | "peers" | "authority" | "autopilot" | "synced" | "former";

const CHECK_BYTES = 4;
const FILE_BYTES_MAX = 1024 * 1024;
/** That file names each block of a history. */
const FORMER_BYTES_MAX = 256 * FILE_BYTES_MAX;

/** Returns the content of the file without its checksum, or undefined if there is no file. */
export function readSideFile(
  { disk, hash, path }: DirectoryRefWithHash,
  name: SideFileName,
): Result<Uint8Array | undefined, StorageError> {
  const file = `${path}/${name}`;
  const read = tryDisk(() =>
    disk.read(file, name === "former" ? FORMER_BYTES_MAX : FILE_BYTES_MAX)
  );
  if (!read.ok) return read.error.code === "missing" ? ok(undefined) : read;
  const content = read.value.subarray(CHECK_BYTES);
  const isValid = content.length > 0 && hash.crc32(content) === u32At(read.value, 0);
  return isValid ? ok(content) : err(storageError("corrupt", file, "it does not match its check"));
}

/** A small checksummed file beside the log, with one writer. It is rewritten if it is damaged. */
export class SideFile extends RepairableFile {
  /** What {@link readSideFile} returned when this object was created. */
  readonly found: ReturnType<typeof readSideFile>;
  readonly #hash: Hash;

  constructor(place: DirectoryRefWithHash, name: SideFileName) {
    const found = readSideFile(place, name);
    const bytes = found.ok && found.value ? prependChecksum(place.hash, found.value) : undefined;
    super(place.disk, `${place.path}/${name}`, bytes);
    this.found = found;
    this.#hash = place.hash;
  }

  store(content: Uint8Array): Promise<Result<void, StorageError>> {
    return this.write(prependChecksum(this.#hash, content));
  }
}

export function prependChecksum(hash: Hash, content: Uint8Array): Uint8Array {
  return new ByteWriter().u32(hash.crc32(content)).raw(content).finish();
}

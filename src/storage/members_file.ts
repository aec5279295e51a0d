/**
 * The file `members`: the newest address book that this node knows. The book in the log may be older,
 * and is applied only when there is a leader. The node needs the addresses to find one.
 */

import { ByteWriter, err, type Hash, ok, type Result, u32At } from "../base/mod.ts";
import { attempt, attemptAsync, type StorageError, storageError } from "./errors.ts";
import { writeDurably } from "./segment.ts";
import type { OpenOptions } from "./types.ts";

type Place = Pick<OpenOptions, "disk" | "hash" | "path">;

const CHECK_BYTES = 4;
const FILE_BYTES_MAX = 1024 * 1024;

/** Undefined if there is no such file. */
export function readMembersFile(
  { disk, hash, path }: Place,
): Result<Uint8Array | undefined, StorageError> {
  const file = membersPath(path);
  const read = attempt(() => disk.read(file, FILE_BYTES_MAX));
  if (!read.ok) return read.error.code === "missing" ? ok(undefined) : read;
  const book = read.value.subarray(CHECK_BYTES);
  const isSound = book.length > 0 && hash.crc32(book) === u32At(read.value, 0);
  return isSound ? ok(book) : err(storageError("corrupt", file, "it does not match its check"));
}

export function writeMembersFile(
  { disk, hash, path }: Place,
  book: Uint8Array,
): Promise<Result<void, StorageError>> {
  return attemptAsync(() => writeDurably(disk, membersPath(path), membersFileBytes(hash, book)));
}

export function membersFileBytes(hash: Hash, book: Uint8Array): Uint8Array {
  return new ByteWriter().u32(hash.crc32(book)).raw(book).finish();
}

export function membersPath(directory: string): string {
  return `${directory}/members`;
}

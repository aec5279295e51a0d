/**
 * The files that hold values and the history.
 *
 * Duty: append bytes to files, read them back by their place, and delete a file when nothing holds
 * it. The files have no structure: what the bytes mean, and their checksums, are in the index that
 * `kv` keeps in memory and in checkpoints. `storage/FORMAT.md` has the details.
 *
 * Invariants:
 * - V1 the bytes at a place never change, and no place is used twice while a process runs.
 * - V2 bytes from the disk are returned only if they match the checksum of their place.
 * - V3 a file is deleted only when nothing holds it.
 * - V4 nothing is written after a failed sync, or a failed write other than "full".
 */

export { placeName } from "./cache.ts";
export { type ValueFile, valueFileName, valueFileNumber } from "./file.ts";
export { describeUnreadable, LOST_VALUE_ADVICE, UnreadableError } from "./unreadable.ts";
export { ValueStore } from "./store.ts";
export type * from "./types.ts";

/**
 * The format of a change file, which has consecutive committed entries of the log. It has the frames
 * of a snapshot file, whose head and trailer name the last entry and the digest after it.
 *
 * ```
 * first block   tag 128 u8, backup id (u16 length), first index u64, count u16, then steps back
 * step back     revision u64, from u64 (ms), to u64 (ms)
 * other blocks  entries: term u64, command (u32 length; empty for other kinds of entry)
 * ```
 *
 * Other entries than commands lose their payload, because the id of a term proves membership.
 */

import {
  ByteWriter,
  decode,
  EMPTY,
  err,
  type Hash,
  limits,
  ok,
  type Result,
} from "../../../base/mod.ts";
import type { TimeJump } from "../../../state/kv/mod.ts";
import { type BackupSource, snapshotFrames } from "../../mod.ts";
import { type BackupFault, readBackup } from "./file.ts";
import type { ChangeFileName } from "./name.ts";

const HEADER_TAG = 128;

export type LoggedEntry = {
  readonly term: number;
  readonly kind: string;
  readonly payload: Uint8Array;
};

export type NewChanges = {
  readonly cluster: Uint8Array;
  /** The id in the names of the cluster's backups, in full. */
  readonly id: string;
  readonly level: number;
  readonly first: number;
  readonly last: { readonly index: number; readonly term: number };
  /** The digest of the state after the last entry, and how its clock was ever set back. */
  readonly digest: string;
  readonly reversals: readonly TimeJump[];
  readonly entries: AsyncIterable<readonly LoggedEntry[]>;
};

/** The bytes of a change file. Each chunk is valid until the next one is requested. */
export function encodeChanges(hash: Hash, changes: NewChanges): AsyncIterable<Uint8Array> {
  const { cluster, level, last: position, digest } = changes;
  const head = { cluster, level, ref: { position, membership: { voters: [], learners: [] } } };
  return snapshotFrames(hash, head, { blocks: blocksOf(changes), digest });
}

async function* blocksOf(
  { id, first, reversals, entries }: NewChanges,
): AsyncGenerator<readonly Uint8Array[], void, void> {
  const writer = new ByteWriter(4_096, limits.turnBytesMax);
  writer.u8(HEADER_TAG).text(id).u64(first).u16(reversals.length);
  for (const { revision, fromMs, toMs } of reversals) writer.u64(revision).u64(fromMs).u64(toMs);
  yield writer.pieces();
  writer.reset();
  for await (const batch of entries) {
    for (const { term, kind, payload } of batch) {
      writer.u64(term).bytes(kind === "command" ? payload : EMPTY);
      if (writer.length < limits.snapshotBlockBytes) continue;
      yield writer.pieces();
      writer.reset();
    }
  }
  if (writer.length > 0) yield writer.pieces();
}

export type StoredEntry = {
  readonly index: number;
  readonly term: number;
  /** Empty if the entry is not a command. */
  readonly command: Uint8Array;
};

export type ChangeFileSummary = Pick<NewChanges, "digest" | "reversals">;

export type ChangeReadOptions = {
  readonly hash: Hash;
  /** Gets the entries of each block. They are valid until it resolves. */
  readonly onEntries: (entries: readonly StoredEntry[], blockBytes: number) => Promise<void>;
};

/** Reads a change file, and checks that it contains what its name says. */
export function readChanges(
  source: BackupSource,
  name: ChangeFileName,
  { hash, onEntries }: ChangeReadOptions,
): Promise<Result<ChangeFileSummary, BackupFault>> {
  return readBackup<ChangeFileSummary>(source, async (reader) => {
    let block = await reader.next();
    if (!block.ok) return block;
    const header = decodeHeader(block.value ?? EMPTY);
    if (!header.ok) return err("it is no change file");
    const { id, first, reversals } = header.value;
    const { index: last } = reader.head.ref.position;
    if (!id.startsWith(name.id)) return err("it belongs to another cluster than its name says");
    if (first !== name.first || last !== name.last) {
      return err(`it has the revisions ${first} to ${last}, not those in its name`);
    }
    let index = first;
    while ((block = await reader.next()).ok && block.value !== undefined) {
      const entries = decode(block.value, (bytes) => {
        const all: StoredEntry[] = [];
        while (bytes.rest.length > 0) {
          all.push({ index: index++, term: bytes.u64(), command: bytes.bytes() });
        }
        return all;
      });
      if (!entries.ok) return entries;
      await onEntries(entries.value, block.value.length);
    }
    if (!block.ok) return block;
    if (index !== last + 1) return err(`its entries end at ${index - 1}, not at ${last}`);
    return ok({ digest: reader.digest as string, reversals });
  }, hash);
}

function decodeHeader(
  block: Uint8Array,
): Result<Pick<NewChanges, "id" | "first" | "reversals">, string> {
  return decode(block, (reader) => {
    reader.tag([HEADER_TAG], "block");
    const [id, first, length] = [reader.text(), reader.u64(), reader.u16()];
    const step = () => ({ revision: reader.u64(), fromMs: reader.u64(), toMs: reader.u64() });
    return { id, first, reversals: Array.from({ length }, step) };
  });
}

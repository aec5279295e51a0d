/**
 * The member registry: who belongs to the cluster, where each member is, and which role it should
 * have. Operators change only the registry. The leader then adapts Raft's membership step by step.
 *
 * Invariant M1: a registry is committed state. So any node may pass it on, and of two registries
 * with the same origin, the one with the higher revision is newer.
 */

import {
  type ByteReader,
  ByteWriter,
  decode,
  type NodeLocation,
  type PublicKeyBytes,
  type Result,
} from "../../base/mod.ts";
import type { Member, NodeId } from "../raft/mod.ts";

/** Invariant M2: the desired role of a member only moves to the right in this list. */
const DESIRED_ROLES = ["spare", "voter", "leaving", "removed"] as const;

export type RegistryEntry = Member & {
  readonly desiredRole: typeof DESIRED_ROLES[number];
  /** Whether the member was in `keva.toml` at the cluster's founding, rather than invited. */
  readonly isFounder: boolean;
  readonly location: NodeLocation;
  /** The member's public keys: two during a rotation, and none in a cluster without keys. */
  readonly keys: readonly PublicKeyBytes[];
  readonly version: string;
};

export type MemberRegistry = {
  /** The unique id of the cluster. */
  readonly origin: string;
  readonly revision: number;
  /** The current members, ordered by name. An empty list tells its receiver that it was removed. */
  readonly entries: readonly RegistryEntry[];
};

const KEY_BYTES = 32;

export function entryOf(registry: MemberRegistry | null, id: NodeId): RegistryEntry | undefined {
  return registry?.entries.find((entry) => entry.id === id);
}

/** The members that vote or are about to, which are all but the spares. */
export function votersOf({ entries }: MemberRegistry): RegistryEntry[] {
  return entries.filter(({ desiredRole }) => desiredRole !== "spare");
}

/** Whether the registry lists this name with this data directory, or with none recorded yet. */
export function hasMember(registry: MemberRegistry, { id, directory }: Member): boolean {
  const listed = entryOf(registry, id)?.directory;
  return listed === directory || listed === "";
}

/**
 * Whether node `id` was never a member, although its own registry lists it. That happens if `own`
 * has a founding member of this name without a data directory, and `newer` shows that another
 * directory has taken that place.
 */
export function isFounderSlotTakenByOther(
  own: MemberRegistry | null,
  newer: MemberRegistry,
  id: NodeId,
): boolean {
  return entryOf(own, id)?.directory === "" && entryOf(newer, id)?.isFounder === true;
}

// --- Encoding; see storage/FORMAT.md ------------------------------------------------------------

export function encodeRegistry(registry: MemberRegistry): Uint8Array {
  return writeRegistry(new ByteWriter(), registry).finish();
}

export function decodeRegistry(bytes: Uint8Array): Result<MemberRegistry, string> {
  return decode(bytes, readRegistry);
}

export function writeRegistry(
  writer: ByteWriter,
  { origin, revision, entries }: MemberRegistry,
): ByteWriter {
  writer.text(origin).u64(revision).u8(entries.length);
  for (const entry of entries) writeRegistryEntry(writer, entry);
  return writer;
}

export function readRegistry(reader: ByteReader): MemberRegistry {
  return {
    origin: reader.text(),
    revision: reader.u64(),
    entries: readU8PrefixedList(reader, readRegistryEntry),
  };
}

export function writeRegistryEntry(writer: ByteWriter, entry: RegistryEntry): ByteWriter {
  writer.text(entry.id).text(entry.directory);
  writer.u8(DESIRED_ROLES.indexOf(entry.desiredRole)).u8(Number(entry.isFounder));
  writeLocation(writer, entry.location);
  return writeKeys(writer, entry.keys).text(entry.version);
}

export function readRegistryEntry(reader: ByteReader): RegistryEntry {
  const readRole = () => reader.tag([...DESIRED_ROLES.keys()], "goal of a member");
  return {
    id: reader.text(),
    directory: reader.text(),
    desiredRole: DESIRED_ROLES[readRole()] as RegistryEntry["desiredRole"],
    isFounder: reader.flag(),
    location: readLocation(reader),
    keys: readKeys(reader),
    version: reader.text(),
  };
}

export function writeLocation(writer: ByteWriter, location: NodeLocation): ByteWriter {
  return writer.text(location.host).u16(location.peerPort).u16(location.userPort);
}

export function readLocation(reader: ByteReader): NodeLocation {
  return { host: reader.text(), peerPort: reader.u16(), userPort: reader.u16() };
}

export function writeKeys(writer: ByteWriter, keys: readonly PublicKeyBytes[]): ByteWriter {
  writer.u8(keys.length);
  for (const key of keys) writer.raw(key);
  return writer;
}

export function readKeys(reader: ByteReader): PublicKeyBytes[] {
  return readU8PrefixedList(reader, () => reader.raw(KEY_BYTES).slice());
}

/** Reads a one-byte count, and then that many elements. */
export function readU8PrefixedList<T>(reader: ByteReader, read: (reader: ByteReader) => T): T[] {
  return Array.from({ length: reader.u8() }, () => read(reader));
}

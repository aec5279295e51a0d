/**
 * The member registry and the invitations as records of the replicated state.
 *
 * Invariant M3: every change checks and rewrites the head record, whose revision is that of the
 * registry. So a change takes effect only if nothing has changed since it was planned.
 */

import {
  type ByteReader,
  type ByteWriter,
  type Hash,
  limits,
  type PublicKeyBytes,
  utf8,
} from "../../base/mod.ts";
import {
  type Check,
  type RecordSource,
  RecordTable,
  type Revision,
  SettingRecord,
  type WithRevision,
  type Write,
} from "../../state/kv/mod.ts";
import type { NodeId } from "../raft/mod.ts";
import { authorNotRevokedCheck, type InvitationAuthor, isRevoked } from "./author.ts";
import {
  entryOf,
  type MemberRegistry,
  readKeys,
  readRegistryEntry,
  type RegistryEntry,
  writeKeys,
  writeRegistryEntry,
} from "./registry.ts";
import { ANY_NODE_NAME } from "./invitation.ts";

const HEAD = new SettingRecord<Pick<StoredRegistry, "cluster" | "origin">>({
  name: "members",
  read: (reader) => ({ cluster: reader.text(), origin: reader.text() }),
  write: (writer, { cluster, origin }) => writer.text(cluster).text(origin),
});

const MEMBERS = new RecordTable<RegistryEntry>({
  kind: "member",
  nameOf: recordName,
  read: readRegistryEntry,
  write: writeRegistryEntry,
});

const INVITATIONS = new RecordTable<StoredInvitation>({
  kind: "invitation",
  nameOf: ({ hash }) => hash,
  read: readInvitation,
  write: writeInvitation,
});

export type StoredInvitation = {
  /** SHA-256 of the invitation's secret, in hexadecimal. */
  readonly hash: string;
  readonly name: NodeId;
  /** The expiry time, in cluster time without clock corrections. 0 if it was withdrawn. */
  readonly expiresMs: number;
  /** The public key that belongs to the invitation's secret; empty in a cluster without keys. */
  readonly keys: readonly PublicKeyBytes[];
  readonly usedBy: { readonly directory: string; readonly host: string } | null;
  /**
   * How many more nodes an invitation for {@link ANY_NODE_NAME} admits. Its `usedBy` stays null.
   */
  readonly count?: number;
  /** The token or certificate that made the invitation. Revoking it withdraws the invitation. */
  readonly author?: InvitationAuthor;
};

export type StoredRegistry = MemberRegistry & {
  /** The id of the cluster, in hexadecimal. */
  readonly cluster: string;
  /** The latest removed members, oldest first, with the revisions of their removals. */
  readonly removed: readonly WithRevision<RegistryEntry>[];
  /** Oldest first. Used and expired ones stay for a while, so that a refusal can say why. */
  readonly invitations: readonly WithRevision<StoredInvitation>[];
};

/** New or changed parts of a registry. */
export type RegistryChange = {
  readonly entries?: readonly RegistryEntry[];
  readonly invitations?: readonly StoredInvitation[];
};

/** The member registry that this cluster has written (not one from a backup), or null. */
export function storedRegistry(state: RecordSource, cluster: string): StoredRegistry | null {
  const registry = storedRegistryOfAnyCluster(state);
  return registry?.cluster === cluster ? registry : null;
}

/** The registry that a restored cluster has from its backup, until it writes its own. */
export function registryFromBackup(state: RecordSource, cluster: string): StoredRegistry | null {
  const registry = storedRegistryOfAnyCluster(state);
  return registry?.cluster === cluster ? null : registry;
}

/** The registry in `state`, whichever cluster has written it. */
export function storedRegistryOfAnyCluster(state: RecordSource): StoredRegistry | null {
  const head = HEAD.get(state);
  if (head === undefined) return null;
  const all = oldestFirst(MEMBERS.all(state));
  const current = all.filter(({ desiredRole }) => desiredRole !== "removed");
  return {
    ...head,
    revision: HEAD.revision(state),
    entries: current.sort((a, b) => a.id < b.id ? -1 : 1),
    removed: all.filter(({ desiredRole }) => desiredRole === "removed"),
    invitations: oldestFirst(INVITATIONS.all(state)).map(({ author, ...invitation }) => ({
      ...invitation,
      ...author && (isRevoked(state, author) ? { expiresMs: 0 } : { author }),
    })),
  };
}

/** A check that holds while the registry has this revision. */
export function registryRevisionCheck(revision: Revision): Check {
  return HEAD.isAt(revision);
}

/** Whether `name` was invited, has joined, or has lost its invitation after `revision`. */
export function invitationChangedSince(
  { invitations }: StoredRegistry,
  name: NodeId,
  revision: number,
): boolean {
  const later = invitations.filter((one) => one.revision > revision);
  const mayBeForgotten = later.length >= limits.invitationsMax;
  return mayBeForgotten || later.some((one) => one.name === name);
}

/** The command that writes a cluster's first member registry, and deletes one from a backup. */
export function firstRegistryCommand(
  state: RecordSource,
  registry: Pick<StoredRegistry, "cluster" | "origin"> & Required<RegistryChange>,
): Write {
  const revision = HEAD.revision(state);
  const deletions = [MEMBERS, INVITATIONS]
    .flatMap((table) => table.names(state).map((name) => table.delete(name)));
  const { checks, mutations } = changeRegistryCommand(
    { ...registry, revision, removed: [], invitations: [] },
    registry,
  );
  return { checks, mutations: [...deletions, ...mutations] };
}

/**
 * The record name of the invitation that readmits a node after a restore. It looks like the hash of
 * an invitation's secret, but no secret matches it.
 */
export function readmissionRecordName(hash: Hash, name: NodeId): string {
  return hash.sha256(utf8(`a node returns after a restore, and its name is ${name}`)).toHex();
}

/**
 * The record name under which a multi-node invitation notes that it has admitted the node with the
 * data directory `directory`. It looks like the hash of a secret, but no secret matches it.
 */
export function admissionRecordName(hash: Hash, invitation: string, directory: string): string {
  return hash.sha256(utf8(`the invitation ${invitation} has admitted ${directory}`)).toHex();
}

/**
 * The write that applies `change` if the registry is still unchanged. It also deletes the oldest
 * removed members and invitations beyond their limits.
 */
export function changeRegistryCommand(registry: StoredRegistry, change: RegistryChange): Write {
  const { entries = [], invitations = [] } = change;
  const mutations = [HEAD.set(registry)];
  for (const entry of registry.removed.slice(0, -limits.removedMembersMax)) {
    mutations.push(MEMBERS.delete(recordName(entry)));
  }
  // The last used invitation is kept, because its revision tells when a node last joined.
  const lastUsed = registry.invitations.findLast(({ usedBy }) => usedBy !== null);
  for (const { hash } of registry.invitations.slice(0, -limits.invitationsMax)) {
    if (hash !== lastUsed?.hash) mutations.push(INVITATIONS.delete(hash));
  }
  for (const entry of entries) {
    const before = entryOf(registry, entry.id);
    if (before?.directory === "" && entry.directory !== "" && entry.isFounder) {
      mutations.push(MEMBERS.delete(recordName(before)));
    }
    mutations.push(MEMBERS.set(entry));
  }
  for (const invitation of invitations) mutations.push(INVITATIONS.set(invitation));
  const authors = invitations.flatMap(({ author }) => author ?? []).map(authorNotRevokedCheck);
  return { checks: [registryRevisionCheck(registry.revision), ...authors], mutations };
}

/** The invitations that can still be used at `nowMs`. */
export function openInvitations(registry: StoredRegistry, nowMs: number): StoredInvitation[] {
  return registry.invitations.filter(({ usedBy, count, expiresMs }) =>
    usedBy === null && count !== 0 && nowMs < expiresMs
  );
}

/** Whether a node has ever joined this cluster, or was told to leave it. */
export function hasChangedMembers({ entries, removed }: StoredRegistry): boolean {
  return [...entries, ...removed].some(({ isFounder, desiredRole }) =>
    !isFounder || desiredRole !== "voter"
  );
}

/** The revision at which a node has last joined or was removed; 0 if there is none. */
export function membersChangedAt({ invitations, removed }: StoredRegistry): number {
  const changes = [...invitations.filter(({ usedBy }) => usedBy !== null), ...removed];
  return Math.max(0, ...changes.map(({ revision }) => revision));
}

/** A member's record is named by its data directory, or by its name if it has never run. */
function recordName({ id, directory }: RegistryEntry): string {
  return directory === "" ? `unbound ${id}` : directory;
}

function writeInvitation(writer: ByteWriter, invitation: StoredInvitation): void {
  const { name, expiresMs, keys, usedBy, count = 0, author } = invitation;
  writeKeys(writer.text(name).u64(expiresMs), keys);
  writer.u8(Number(usedBy !== null));
  if (usedBy !== null) writer.text(usedBy.directory).text(usedBy.host);
  if (name === ANY_NODE_NAME) writer.u8(count);
  if (author !== undefined) writer.text(author.name).u64(author.revision);
}

function readInvitation(reader: ByteReader, hash: string): StoredInvitation {
  const name = reader.text();
  return {
    hash,
    name,
    expiresMs: reader.u64(),
    keys: readKeys(reader),
    usedBy: reader.flag() ? { directory: reader.text(), host: reader.text() } : null,
    ...name === ANY_NODE_NAME && { count: reader.u8() },
    ...reader.remaining > 0 && { author: { name: reader.text(), revision: reader.u64() } },
  };
}

function oldestFirst<T>(values: WithRevision<T>[]): WithRevision<T>[] {
  return values.sort((a, b) => a.revision - b.revision);
}

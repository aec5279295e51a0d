/**
 * The address book and the invitations as records of the replicated state.
 *
 * Invariant M3: every change checks and rewrites the head record, whose revision is that of the book.
 * So a change takes effect only if nothing has changed since it was planned.
 */

import {
  type ByteReader,
  type ByteWriter,
  type Hash,
  hex,
  limits,
  type PublicKeyBytes,
  utf8,
} from "../base/mod.ts";
import {
  type Check,
  type RecordSource,
  RecordTable,
  type Revision,
  SettingRecord,
  type Stored,
  type Write,
} from "../kv/mod.ts";
import type { NodeId } from "../raft/mod.ts";
import { type Author, authorCheck, isRevoked } from "./author.ts";
import {
  type Book,
  type BookEntry,
  entryOf,
  readBookEntry,
  readKeys,
  writeBookEntry,
  writeKeys,
} from "./book.ts";
import { ANY_NAME } from "./invitation.ts";

/** The first level with an address book. */
export const BOOK_LEVEL = 2;

/** The first level at which invitations have authors, and a cluster knows its predecessor. */
export const ORIGIN_LEVEL = 3;

/** The first level with invitations for a number of nodes. */
export const COUNT_LEVEL = 3;

const HEAD = new SettingRecord<Pick<StoredBook, "cluster" | "origin">>({
  name: "members",
  read: (reader) => ({ cluster: reader.text(), origin: reader.text() }),
  write: (writer, { cluster, origin }) => writer.text(cluster).text(origin),
});

const MEMBERS = new RecordTable<BookEntry>({
  kind: "member",
  nameOf: recordName,
  read: readBookEntry,
  write: writeBookEntry,
});

const INVITATIONS = new RecordTable<StoredInvitation>({
  kind: "invitation",
  nameOf: ({ hash }) => hash,
  read: readInvitation,
  write: writeInvitation,
});

export type StoredInvitation = {
  /** SHA-256 of its secret, in hexadecimal. */
  readonly hash: string;
  readonly name: NodeId;
  /** In steady time, which is cluster time without its corrections; 0 if it was withdrawn. */
  readonly expiresMs: number;
  /** The public key that belongs to its secret; none in a cluster without keys. */
  readonly keys: readonly PublicKeyBytes[];
  readonly usedBy: { readonly directory: string; readonly host: string } | null;
  /** Only with {@link ANY_NAME}: how many nodes it still admits. `usedBy` stays null. */
  readonly count?: number;
  /** If it is revoked, the invitation counts as withdrawn. */
  readonly author?: Author;
};

export type StoredBook = Book & {
  /** The id of the cluster, in hexadecimal. */
  readonly cluster: string;
  /** The latest removed members, oldest first, with the revisions of their removals. */
  readonly removed: readonly Stored<BookEntry>[];
  /** Oldest first. Used and expired ones stay for a while, so that a refusal can say why. */
  readonly invitations: readonly Stored<StoredInvitation>[];
};

/** New or changed parts of a book. */
export type BookChange = {
  readonly entries?: readonly BookEntry[];
  readonly invitations?: readonly StoredInvitation[];
};

/** Null if there is none yet. A restored cluster has the book of the old one, which does not count. */
export function storedBook(state: RecordSource, cluster: string): StoredBook | null {
  const book = anyBook(state);
  return book?.cluster === cluster ? book : null;
}

/** The book that a restored cluster has from its backup, until it writes its own. */
export function inheritedBook(state: RecordSource, cluster: string): StoredBook | null {
  const book = anyBook(state);
  return book?.cluster === cluster ? null : book;
}

/** The book in `state`, whichever cluster has written it. */
export function anyBook(state: RecordSource): StoredBook | null {
  const head = HEAD.get(state);
  if (head === undefined) return null;
  const all = oldestFirst(MEMBERS.all(state));
  return {
    ...head,
    revision: HEAD.revision(state),
    entries: all.filter(({ goal }) => goal !== "removed").sort((a, b) => a.id < b.id ? -1 : 1),
    removed: all.filter(({ goal }) => goal === "removed"),
    invitations: oldestFirst(INVITATIONS.all(state)).map(({ author, ...invitation }) => ({
      ...invitation,
      ...author && (isRevoked(state, author) ? { expiresMs: 0 } : { author }),
    })),
  };
}

/** A check that holds while the book has this revision. */
export function bookIsAt(revision: Revision): Check {
  return HEAD.isAt(revision);
}

/** Whether `name` was invited, has joined, or has lost its invitation after `revision`. */
export function hasChangedSince(
  { invitations }: StoredBook,
  name: NodeId,
  revision: number,
): boolean {
  const later = invitations.filter((one) => one.revision > revision);
  const mayBeForgotten = later.length >= limits.invitationsMax;
  return mayBeForgotten || later.some((one) => one.name === name);
}

/** Writes the first book of a cluster. In a restored one, it replaces the records of the old one. */
export function bootstrapCommand(
  state: RecordSource,
  book: Pick<StoredBook, "cluster" | "origin"> & Required<BookChange>,
): Write {
  const revision = HEAD.revision(state);
  const deletions = [MEMBERS, INVITATIONS]
    .flatMap((table) => table.names(state).map((name) => table.delete(name)));
  const { checks, mutations } = changeCommand(
    { ...book, revision, removed: [], invitations: [] },
    book,
  );
  return { checks, mutations: [...deletions, ...mutations] };
}

/** The name of the invitation for a node that returns after a restore. No secret has this hash. */
export function returnHash(hash: Hash, name: NodeId): string {
  return hex(hash.sha256(utf8(`a node returns after a restore, and its name is ${name}`)));
}

/**
 * The name of the record that says that an invitation without a name has admitted a data directory.
 * It is a used invitation for that member, so that all members have one. No secret has this hash.
 */
export function admissionHash(hash: Hash, invitation: string, directory: string): string {
  return hex(hash.sha256(utf8(`the invitation ${invitation} has admitted ${directory}`)));
}

/** Also deletes the oldest removed members and invitations above their limits. */
export function changeCommand(book: StoredBook, change: BookChange): Write {
  const { entries = [], invitations = [] } = change;
  const mutations = [HEAD.set(book)];
  for (const entry of book.removed.slice(0, -limits.removedMembersMax)) {
    mutations.push(MEMBERS.delete(recordName(entry)));
  }
  // The last used one stays, because `membersChangedAt` needs it.
  const lastUsed = book.invitations.findLast(({ usedBy }) => usedBy !== null);
  for (const { hash } of book.invitations.slice(0, -limits.invitationsMax)) {
    if (hash !== lastUsed?.hash) mutations.push(INVITATIONS.delete(hash));
  }
  for (const entry of entries) {
    const before = entryOf(book, entry.id);
    if (before?.directory === "" && entry.directory !== "" && entry.isFounder) {
      mutations.push(MEMBERS.delete(recordName(before)));
    }
    mutations.push(MEMBERS.set(entry));
  }
  for (const invitation of invitations) mutations.push(INVITATIONS.set(invitation));
  const authors = invitations.flatMap(({ author }) => author ?? []).map(authorCheck);
  return { checks: [bookIsAt(book.revision), ...authors], mutations };
}

/** The invitations that can still be used at `nowMs`. */
export function openInvitations(book: StoredBook, nowMs: number): StoredInvitation[] {
  return book.invitations.filter(({ usedBy, count, expiresMs }) =>
    usedBy === null && count !== 0 && nowMs < expiresMs
  );
}

/** Whether a node has ever joined this cluster, or was told to leave it. */
export function hasChangedMembers({ entries, removed }: StoredBook): boolean {
  return [...entries, ...removed].some(({ isFounder, goal }) => !isFounder || goal !== "voter");
}

/** The revision at which a node has last joined or was removed; 0 if there is none. */
export function membersChangedAt({ invitations, removed }: StoredBook): number {
  const changes = [...invitations.filter(({ usedBy }) => usedBy !== null), ...removed];
  return Math.max(0, ...changes.map(({ revision }) => revision));
}

/** A founder that has never run has no data directory. */
function recordName({ id, directory }: BookEntry): string {
  return directory === "" ? `unbound ${id}` : directory;
}

function writeInvitation(writer: ByteWriter, invitation: StoredInvitation): void {
  const { name, expiresMs, keys, usedBy, count = 0, author } = invitation;
  writeKeys(writer.text(name).u64(expiresMs), keys);
  writer.u8(Number(usedBy !== null));
  if (usedBy !== null) writer.text(usedBy.directory).text(usedBy.host);
  if (name === ANY_NAME) writer.u8(count);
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
    ...name === ANY_NAME && { count: reader.u8() },
    ...reader.remaining > 0 && { author: { name: reader.text(), revision: reader.u64() } },
  };
}

function oldestFirst<T>(values: Stored<T>[]): Stored<T>[] {
  return values.sort((a, b) => a.revision - b.revision);
}

/**
 * The records of the cluster, such as tokens and policy rules, and their binary encoding in
 * commands and snapshots. They are few and small, so a plain map is enough.
 *
 * Invariant S8: there are at most `limits.recordsMax`.
 */

import {
  assert,
  type ByteReader,
  type ByteWriter,
  DecodeError,
  type Hash,
  invariant,
  limits,
  utf8,
} from "../../base/mod.ts";
import { type ItemDigestInput, ItemsDigest } from "./items/digest.ts";
import type { Mutation, RecordKind, RecordName, StateRecord } from "./types.ts";

const KINDS: readonly RecordKind[] = [
  "token",
  "policy",
  "setting",
  "member",
  "invitation",
  "login",
];
const KIND_TAGS = KINDS.map((_, at) => at + 1);

/** The heap memory that one record takes in addition to its body. */
const MEMORY_BYTES = 512;

export class Records {
  /** The log index at which any record was last written or deleted. */
  version = 0;
  /** An upper bound for the log index at which a record was last deleted. */
  deletedAt = 0;
  readonly #hash: Hash;
  readonly #digest: ItemsDigest;
  /** By kind and name. A joined key would have to be built and hashed for every request. */
  readonly #records = new Map(KINDS.map((kind) => [kind, new Map<string, StateRecord>()]));
  #size = 0;
  #bodyBytes = 0;

  constructor(hash: Hash) {
    this.#hash = hash;
    this.#digest = new ItemsDigest(hash);
  }

  get size(): number {
    return this.#size;
  }

  get sizeBytes(): number {
    return this.size * MEMORY_BYTES + this.#bodyBytes;
  }

  get(kind: RecordKind, name: string): StateRecord | undefined {
    return this.#named(kind).get(name);
  }

  /** All records of one kind, ordered by name. */
  of(kind: RecordKind): StateRecord[] {
    return [...this.#named(kind).values()].sort((a, b) => a.name < b.name ? -1 : 1);
  }

  /** All records, ordered by kind and name. */
  all(): StateRecord[] {
    return KINDS.toSorted().flatMap((kind) => this.of(kind));
  }

  /** Whether there is room for all records that `mutations` add. */
  hasRoomFor(mutations: readonly Mutation[]): boolean {
    if (mutations.every(({ kind }) => kind !== "setRecord")) return true; // the usual case
    const added = new Set<string>();
    for (const mutation of mutations) {
      if (mutation.kind !== "setRecord" || this.get(mutation.of, mutation.name)) continue;
      added.add(`${mutation.of} ${mutation.name}`);
    }
    return this.size + added.size <= limits.recordsMax;
  }

  /** Stores a record, and returns whether it replaced one. */
  set(record: StateRecord): boolean {
    const existed = this.#remove(record.kind, record.name);
    this.#named(record.kind).set(record.name, record);
    this.#size++;
    this.#bodyBytes += record.body.length;
    invariant("S8", this.size <= limits.recordsMax, () => `${this.size} records`);
    this.#digest.add(...this.#digested(record));
    return existed;
  }

  delete(kind: RecordKind, name: string, index: number): boolean {
    const existed = this.#remove(kind, name);
    if (existed) this.version = this.deletedAt = index;
    return existed;
  }

  /** The numbers that the records contribute to the digest of the whole state. */
  digest(): readonly number[] {
    return [this.size, ...this.#digest.sums];
  }

  #named(kind: RecordKind): Map<string, StateRecord> {
    return this.#records.get(kind) as Map<string, StateRecord>;
  }

  #remove(kind: RecordKind, name: string): boolean {
    const before = this.get(kind, name);
    if (before === undefined) return false;
    this.#digest.remove(...this.#digested(before));
    this.#bodyBytes -= before.body.length;
    this.#size--;
    return this.#named(kind).delete(name);
  }

  #digested({ kind, name, body, revision }: StateRecord): [number, number, ItemDigestInput] {
    const bytes = utf8(name);
    const check = this.#hash.crc32(body);
    const digestible = { check, contentType: kind, length: body.length, revision };
    return [this.#hash.crc32(bytes), bytes.length, digestible];
  }
}

export function writeRecordName(writer: ByteWriter, { of, name }: RecordName): void {
  assert(name.isWellFormed(), "the name of a record can be encoded");
  writer.u8(KINDS.indexOf(of) + 1).text(name);
}

export function readRecordName(reader: ByteReader): RecordName {
  const of = KINDS[reader.tag(KIND_TAGS, "kind of record") - 1] as RecordKind;
  const name = reader.text();
  if (!isName(utf8(name))) throw new DecodeError("record name empty or too long");
  return { of, name };
}

export function readRecordBody(reader: ByteReader): Uint8Array {
  const body = reader.bytes();
  if (body.length > limits.recordBodyBytesMax) throw new DecodeError("record body too long");
  return body;
}

function isName(bytes: Uint8Array): boolean {
  return bytes.length > 0 && bytes.length <= limits.recordNameBytesMax;
}

/**
 * The outcomes of requests with an idempotency key. When a client repeats such a request, on any
 * node, it gets the outcome of the first one, and the request is not applied again.
 *
 * They are part of the replicated data. The oldest ones are forgotten after a time, measured in
 * cluster time, or when there are too many.
 *
 * Invariants:
 * - S10 each name is stored only once, and requests are in the order of the log.
 * - S11 the number of requests and their total size are limited.
 */

import {
  assert,
  ByteReader,
  bytesEqual,
  ByteWriter,
  DecodeError,
  fromUtf8,
  type Hash,
  invariant,
  isAscii,
  limits,
  printable,
  u32At,
} from "../base/mod.ts";
import { ByteQueue, type ElementBatch, type QueuePosition } from "./byte_queue.ts";
import { type ItemDigestInput, ItemsDigest } from "./items/digest.ts";

/** The size of the length field before the name of an encoded request. */
const LENGTH_BYTES = 2;
/** The size of the time (u64) and the checksum (u32) between the name and the outcome. */
const TIME_AND_PROOF_BYTES = 12;
const OUTCOME_LENGTH_BYTES = 4;
/** The memory that one request takes in the lookup maps. */
const INDEX_BYTES = 48;

export type StoredRequest = {
  /** A checksum of the command, to detect another request with the same name. */
  readonly proof: number;
  /** The outcome as `writeOutcome` encodes it. This is a view, not a copy. */
  readonly outcome: Uint8Array;
  /** When the request was applied, in cluster time. */
  readonly timeMs: number;
};

export class IdempotencyStore {
  readonly #hash: Hash;
  readonly #digest: ItemsDigest;
  /** The requests, oldest first. Each is encoded as in a snapshot, in about 70 bytes. */
  readonly #queue = new ByteQueue(lengthAt);
  /** The newest request for each CRC-32 of a name. */
  readonly #newest = new Map<number, QueuePosition>();
  /** For a request, the next older one whose name has the same CRC-32. */
  readonly #older = new Map<QueuePosition, QueuePosition>();
  /** When the oldest request was applied. Not used when there is none. */
  #oldestMs = 0;
  readonly #writer = new ByteWriter();
  #forgottenMs = 0;

  constructor(hash: Hash) {
    this.#hash = hash;
    this.#digest = new ItemsDigest(hash);
  }

  get size(): number {
    return this.#queue.size;
  }

  get sizeBytes(): number {
    return this.#queue.sizeBytes + this.size * INDEX_BYTES;
  }

  /** Whether any request was ever stored. Until then, the state's digest leaves requests out. */
  get isUsed(): boolean {
    return this.size > 0 || this.#forgottenMs > 0;
  }

  /** The time of the last forgotten request; 0 when none was forgotten. */
  get forgottenMs(): number {
    return this.#forgottenMs;
  }

  /** Looks up a request by its name (caller and idempotency key), given in UTF-8. */
  get(name: Uint8Array): StoredRequest | undefined {
    const request = this.#find(this.#hash.crc32(name), name);
    return request && readKept(request);
  }

  /** All requests, encoded for a snapshot, oldest first, in batches of about `bytesMax`. */
  frozen(bytesMax: number): Iterable<ElementBatch> {
    return this.#queue.frozen(bytesMax);
  }

  /**
   * The checksum that detects an idempotency key being reused for another command. A CRC is enough,
   * because a client that forges it can only mislead itself.
   */
  proofOf(command: Uint8Array): number {
    return this.#hash.crc32(command, command.length);
  }

  /** Adds a new request, and forgets the oldest ones if there are too many. */
  add(name: Uint8Array, { proof, outcome, timeMs }: StoredRequest): void {
    const writer = this.#writer.reset().u16(name.length).raw(name);
    this.restore(writer.u64(timeMs).u32(proof).bytes(outcome).view());
    while (this.#isFull) this.#forgetOldest();
  }

  /** Forgets the requests whose retention time has passed at `timeMs`. */
  forgetUntil(timeMs: number): void {
    while (this.size > 0 && this.#oldestMs + limits.requestRetentionMs <= timeMs) {
      this.#forgetOldest();
    }
  }

  /** Changes the times of all requests. `moved` must keep their order. */
  moveTimes(moved: (timeMs: number) => number): void {
    const forgottenMs = this.#forgottenMs && moved(this.#forgottenMs);
    for (let left = this.size; left > 0; left--) {
      const request = this.#queue.at(this.#queue.first).slice();
      const kept = readKept(request);
      this.#forgetOldest();
      this.add(nameOf(request), { ...kept, timeMs: moved(kept.timeMs) });
    }
    this.#forgottenMs = forgottenMs;
  }

  /** Appends an encoded request, such as one from a snapshot. */
  restore(request: Uint8Array): void {
    const name = nameOf(request);
    const check = this.#hash.crc32(name);
    invariant("S10", !this.#find(check, name), () => `request ${printable(name)} twice`);
    const place = this.#queue.push(request);
    const older = this.#newest.get(check);
    if (older !== undefined) this.#older.set(place, older);
    this.#newest.set(check, place);
    if (this.size === 1) this.#oldestMs = timeMsOf(request);
    this.#digest.add(check, name.length, this.#digestible(request));
  }

  restoreForgotten(timeMs: number): void {
    this.#forgottenMs = timeMs;
  }

  /** The numbers that the requests contribute to the digest of the whole state. */
  digest(): readonly number[] {
    return [this.size, this.#forgottenMs, ...this.#digest.sums];
  }

  get #isFull(): boolean {
    return this.size > limits.requestsMax || this.#queue.sizeBytes > limits.requestsBytesMax;
  }

  #digestible(request: Uint8Array): ItemDigestInput {
    const { length } = request;
    return { check: this.#hash.crc32(request), contentType: "", length, revision: 0 };
  }

  #find(check: number, name: Uint8Array): Uint8Array | undefined {
    let place = this.#newest.get(check);
    for (; place !== undefined; place = this.#older.get(place)) {
      const request = this.#queue.at(place);
      if (bytesEqual(nameOf(request), name)) return request;
    }
    return undefined;
  }

  #forgetOldest(): void {
    const place = this.#queue.first;
    const request = this.#queue.at(place);
    const name = nameOf(request);
    const check = this.#hash.crc32(name);
    this.#unlink(check, place);
    this.#digest.remove(check, name.length, this.#digestible(request));
    this.#forgottenMs = this.#oldestMs;
    this.#queue.shift();
    if (this.size > 0) this.#oldestMs = timeMsOf(this.#queue.at(this.#queue.first));
  }

  /** Removes the oldest request from the end of the chain of names with the same CRC-32. */
  #unlink(check: number, oldest: QueuePosition): void {
    let place = this.#newest.get(check) as QueuePosition;
    if (place === oldest) {
      this.#newest.delete(check);
      return;
    }
    for (let next = place; next !== oldest; next = this.#older.get(next) as QueuePosition) {
      place = next;
    }
    this.#older.delete(place);
  }
}

/** The end of the name in the encoded request at `at`. */
function nameEnd(bytes: Uint8Array, at: number): number {
  return at + LENGTH_BYTES + ((bytes[at] as number) | ((bytes[at + 1] as number) << 8));
}

function lengthAt(bytes: Uint8Array, at: number): number {
  const outcomeAt = nameEnd(bytes, at) + TIME_AND_PROOF_BYTES;
  return outcomeAt + OUTCOME_LENGTH_BYTES + u32At(bytes, outcomeAt) - at;
}

function nameOf(request: Uint8Array): Uint8Array {
  return request.subarray(LENGTH_BYTES, nameEnd(request, 0));
}

function timeMsOf(request: Uint8Array): number {
  const at = nameEnd(request, 0);
  return u32At(request, at + 4) * 2 ** 32 + u32At(request, at);
}

function readKept(request: Uint8Array): StoredRequest {
  const reader = new ByteReader(request.subarray(nameEnd(request, 0)));
  return { timeMs: reader.u64(), proof: reader.u32(), outcome: reader.bytes() };
}

export function writeRequestName(writer: ByteWriter, name: string): void {
  assert(name.isWellFormed(), "the name of a request can be encoded");
  writer.text(name);
}

/** Reads a request's name as UTF-8 bytes, because applying a command does not need the text. */
export function readRequestName(reader: ByteReader): Uint8Array {
  const name = reader.raw(reader.u16());
  if (name.length === 0 || name.length > limits.requestNameBytesMax) {
    throw new DecodeError("request name empty or too long");
  }
  if (!isAscii(name) && !fromUtf8(name).ok) {
    throw new DecodeError("request name is not UTF-8");
  }
  return name;
}

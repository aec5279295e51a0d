/**
 * Remembered requests in the order of the log, with an index by name. Each is encoded as in a
 * snapshot, in about 70 bytes.
 *
 * Invariant S10: each name is stored only once.
 */

import {
  ByteReader,
  bytesEqual,
  type ByteWriter,
  type Hash,
  invariant,
  printable,
  u32At,
} from "../../base/mod.ts";
import { ByteQueue, type ElementBatch, type QueuePosition } from "./byte_queue.ts";

/** The size of the length field before the name of an encoded request. */
const LENGTH_BYTES = 2;
/** The size of the time (u64) and the checksum (u32) between the name and the outcome. */
const TIME_AND_PROOF_BYTES = 12;
const OUTCOME_LENGTH_BYTES = 4;

export type StoredRequest = {
  /** A checksum of the command, to detect another request with the same name. */
  readonly proof: number;
  /** The outcome as `writeOutcome` encodes it. This is a view, not a copy. */
  readonly outcome: Uint8Array;
  /** When the request was applied, in cluster time. */
  readonly timeMs: number;
};

export class RequestQueue {
  readonly #hash: Hash;
  readonly #queue = new ByteQueue(lengthAt);
  /** The newest request for each CRC-32 of a name. */
  readonly #newest = new Map<number, QueuePosition>();
  /** For a request, the next older one whose name has the same CRC-32. */
  readonly #older = new Map<QueuePosition, QueuePosition>();
  #oldestMs = Infinity;

  constructor(hash: Hash) {
    this.#hash = hash;
  }

  get size(): number {
    return this.#queue.size;
  }

  /** When the oldest request was applied; Infinity if there is none. */
  get oldestMs(): number {
    return this.#oldestMs;
  }

  get(name: Uint8Array): StoredRequest | undefined {
    const request = this.#find(this.#hash.crc32(name), name);
    return request && decodeStoredRequest(request);
  }

  frozen(bytesMax: number): Iterable<ElementBatch> {
    return this.#queue.frozen(bytesMax);
  }

  /** Appends a copy of an encoded request. */
  push(request: Uint8Array): void {
    const name = storedRequestName(request);
    const check = this.#hash.crc32(name);
    invariant("S10", !this.#find(check, name), () => `request ${printable(name)} twice`);
    const place = this.#queue.push(request);
    const older = this.#newest.get(check);
    if (older !== undefined) this.#older.set(place, older);
    this.#newest.set(check, place);
    if (this.size === 1) this.#oldestMs = timeMsOf(request);
  }

  /** Removes the oldest request, and returns its encoding. */
  shift(): Uint8Array {
    const place = this.#queue.first;
    const request = this.#queue.at(place);
    this.#unlink(this.#hash.crc32(storedRequestName(request)), place);
    this.#queue.shift();
    this.#oldestMs = this.size > 0 ? timeMsOf(this.#queue.at(this.#queue.first)) : Infinity;
    return request;
  }

  #find(check: number, name: Uint8Array): Uint8Array | undefined {
    let place = this.#newest.get(check);
    for (; place !== undefined; place = this.#older.get(place)) {
      const request = this.#queue.at(place);
      if (bytesEqual(storedRequestName(request), name)) return request;
    }
    return undefined;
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

export function writeStoredRequest(
  writer: ByteWriter,
  name: Uint8Array,
  { proof, outcome, timeMs }: StoredRequest,
): ByteWriter {
  return writer.u16(name.length).raw(name).u64(timeMs).u32(proof).bytes(outcome);
}

export function storedRequestName(request: Uint8Array): Uint8Array {
  return request.subarray(LENGTH_BYTES, nameEnd(request, 0));
}

export function decodeStoredRequest(request: Uint8Array): StoredRequest {
  const reader = new ByteReader(request.subarray(nameEnd(request, 0)));
  return { timeMs: reader.u64(), proof: reader.u32(), outcome: reader.bytes() };
}

/** The end of the name in the encoded request at `at`. */
function nameEnd(bytes: Uint8Array, at: number): number {
  return at + LENGTH_BYTES + ((bytes[at] as number) | ((bytes[at + 1] as number) << 8));
}

function lengthAt(bytes: Uint8Array, at: number): number {
  const outcomeAt = nameEnd(bytes, at) + TIME_AND_PROOF_BYTES;
  return outcomeAt + OUTCOME_LENGTH_BYTES + u32At(bytes, outcomeAt) - at;
}

function timeMsOf(request: Uint8Array): number {
  const at = nameEnd(request, 0);
  return u32At(request, at + 4) * 2 ** 32 + u32At(request, at);
}

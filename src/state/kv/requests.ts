/**
 * The outcomes of requests with an idempotency key. When a client repeats such a request, on any
 * node, it gets the outcome of the first one, and the request is not applied again.
 *
 * They are part of the replicated data. The oldest ones are forgotten after a time, measured in
 * cluster time, or when there are too many. From format level 4 on, each caller has a queue with
 * limits of its own. Below that, all share one queue.
 *
 * Invariant S11: the number of requests and their total size are limited.
 */

import {
  type Account,
  assert,
  type ByteReader,
  ByteWriter,
  DecodeError,
  fromUtf8,
  type Hash,
  isAscii,
  latin1Text,
  limits,
  NO_ACCOUNT,
  Pool,
  utf8,
} from "../../base/mod.ts";
import type { ElementBatch } from "./byte_queue.ts";
import { type ItemDigestInput, ItemsDigest } from "./items/digest.ts";
import {
  decodeStoredRequest,
  RequestQueue,
  type StoredRequest,
  storedRequestName,
  writeStoredRequest,
} from "./request_queue.ts";

/** The memory that one request takes in the lookup maps. */
const INDEX_BYTES = 48;
/** Separates the caller from the idempotency key in the name of a request. */
const LINE_FEED = 0x0a;
/**
 * All callers together have room for this many times the limits of one. So whatever one caller
 * does, the others together keep the limits of one. Beyond that, the largest caller loses first.
 */
const FULL_REQUEST_QUEUES_MAX = 2;
/** When the pool is full, the largest caller loses this share at once, as finding it is slow. */
const EVICTED_SHARE = 1 / 64;

export class IdempotencyStore {
  /** The number of requests of each caller, and their bytes. */
  readonly counts = new Pool("idempotency_keys", FULL_REQUEST_QUEUES_MAX * limits.requestsMax);
  readonly bytes = new Pool("idempotency_bytes", FULL_REQUEST_QUEUES_MAX * limits.requestsBytesMax);
  readonly #hash: Hash;
  readonly #digest: ItemsDigest;
  readonly #queues = new Map<Account, RequestQueue>();
  /** For each caller that has lost requests for lack of room, the time of the last one. */
  readonly #evictedMs = new Map<Account, number>();
  readonly #writer = new ByteWriter();
  #isByCaller = false;
  /** No queue begins with a request that is older than this. */
  #oldestMs = Infinity;
  #forgottenMs = 0;

  constructor(hash: Hash) {
    this.#hash = hash;
    this.#digest = new ItemsDigest(hash);
  }

  get size(): number {
    return this.counts.used;
  }

  get sizeBytes(): number {
    return this.bytes.used + this.size * INDEX_BYTES;
  }

  /** Whether any request was ever stored. Until then, the state's digest leaves requests out. */
  get isUsed(): boolean {
    return this.size > 0 || this.#forgottenMs > 0;
  }

  /** Requests of any caller up to this time may be forgotten; 0 when none was. */
  get forgottenMs(): number {
    return this.#forgottenMs;
  }

  /** Like `forgottenMs`, for the callers that have lost later requests for lack of room. */
  get evictedMs(): ReadonlyMap<Account, number> {
    return this.#evictedMs;
  }

  /** Looks up a request by its name (caller and idempotency key), given in UTF-8. */
  get(name: Uint8Array): StoredRequest | undefined {
    return this.#queues.get(this.#accountOf(name))?.get(name);
  }

  /** Up to which time the requests of the caller in `name` may be forgotten; 0 when none was. */
  forgottenMsOf(name: Uint8Array): number {
    return Math.max(this.#forgottenMs, this.#evictedMs.get(this.#accountOf(name)) ?? 0);
  }

  /** All requests, encoded for a snapshot, in batches of about `bytesMax`. */
  frozen(bytesMax: number): Iterable<ElementBatch> {
    const queues = [...this.#queues.keys()].sort()
      .map((account) => (this.#queues.get(account) as RequestQueue).frozen(bytesMax));
    return queues.values().flatMap((batches) => batches);
  }

  /**
   * The checksum that detects an idempotency key being reused for another command. A CRC is enough,
   * because a client that forges it can only mislead itself.
   */
  proofOf(command: Uint8Array): number {
    return this.#hash.crc32(command, command.length);
  }

  /** Sets the bytes that one caller may have. Requests beyond it go when the next one is added. */
  setBytesMax(bytes: number): void {
    this.bytes.max = FULL_REQUEST_QUEUES_MAX * bytes;
  }

  /** Gives each caller a queue of its own from now on. Repeated calls do nothing. */
  separateCallers(): void {
    if (this.#isByCaller) return;
    this.#isByCaller = true;
    this.#rewriteAll((request) => request);
  }

  /** Adds a new request, and forgets old ones if there are too many. */
  add(name: Uint8Array, request: StoredRequest): void {
    const { counts, bytes } = this;
    const own = this.restore(writeStoredRequest(this.#writer.reset(), name, request).view());
    const ownBytesMax = bytes.max / FULL_REQUEST_QUEUES_MAX;
    while (counts.heldBy(own) > limits.requestsMax || bytes.heldBy(own) > ownBytesMax) {
      this.#evict(own);
    }
    while (counts.used > counts.max || bytes.used > bytes.max) {
      const full = counts.used > counts.max ? counts : bytes;
      const largest = full.largest() as Account;
      full.countRefusal();
      for (let left = counts.heldBy(largest) * EVICTED_SHARE; left > 0; left--) {
        this.#evict(largest);
      }
    }
  }

  /** Forgets the requests whose retention time has passed at `timeMs`. */
  forgetUntil(timeMs: number): void {
    const lastMs = timeMs - limits.requestRetentionMs;
    if (this.#oldestMs > lastMs) return;
    this.#oldestMs = Infinity;
    for (const [account, queue] of this.#queues) {
      while (queue.oldestMs <= lastMs) {
        this.#forgottenMs = Math.max(this.#forgottenMs, queue.oldestMs);
        this.#evictedMs.delete(account);
        this.#removeOldest(account);
      }
      this.#oldestMs = Math.min(this.#oldestMs, queue.oldestMs);
    }
  }

  /** Whether the request `name` is remembered, and still is after `forgetUntil(timeMs)`. */
  keeps(name: Uint8Array, timeMs: number): boolean {
    return (this.get(name)?.timeMs ?? -Infinity) > timeMs - limits.requestRetentionMs;
  }

  /** Changes the times of all requests. `moved` must keep their order. */
  moveTimes(moved: (timeMs: number) => number): void {
    this.#forgottenMs &&= moved(this.#forgottenMs);
    for (const [account, timeMs] of this.#evictedMs) this.#evictedMs.set(account, moved(timeMs));
    this.#rewriteAll((request) => {
      const kept = decodeStoredRequest(request);
      const next = { ...kept, timeMs: moved(kept.timeMs) };
      return writeStoredRequest(this.#writer.reset(), storedRequestName(request), next).view();
    });
  }

  /** Changes the encoded outcomes of all requests. */
  replaceOutcomes(replace: (outcome: Uint8Array) => Uint8Array): void {
    this.#rewriteAll((request) => {
      const kept = decodeStoredRequest(request);
      const outcome = replace(kept.outcome);
      if (outcome === kept.outcome) return request;
      const name = storedRequestName(request);
      return writeStoredRequest(this.#writer.reset(), name, { ...kept, outcome }).view();
    });
  }

  /** Appends an encoded request, such as one from a snapshot. Returns whom it is counted for. */
  restore(request: Uint8Array): Account {
    const account = this.#accountOf(storedRequestName(request));
    let queue = this.#queues.get(account);
    if (queue === undefined) this.#queues.set(account, queue = new RequestQueue(this.#hash));
    queue.push(request);
    this.counts.add(account, 1);
    this.bytes.add(account, request.length);
    this.#oldestMs = Math.min(this.#oldestMs, queue.oldestMs);
    this.#digest.add(...this.#digestInput(request));
    return account;
  }

  restoreForgotten(timeMs: number): void {
    this.#forgottenMs = timeMs;
  }

  restoreEvicted(account: Account, timeMs: number): void {
    this.#evictedMs.set(account, timeMs);
  }

  /** The numbers that the requests contribute to the digest of the whole state. */
  digest(): readonly number[] {
    const numbers = [this.size, this.#forgottenMs, ...this.#digest.sums];
    if (this.#evictedMs.size === 0) return numbers;
    const add = (sum: number, [account, timeMs]: [Account, number]) =>
      (sum + this.#hash.crc32(utf8(`${account}\n${timeMs}`))) >>> 0;
    return [...numbers, this.#evictedMs.entries().reduce(add, 0)];
  }

  #accountOf(name: Uint8Array): Account {
    const end = this.#isByCaller ? name.indexOf(LINE_FEED) : -1;
    if (end <= 0) return NO_ACCOUNT;
    return isAscii(name) ? latin1Text(name, 0, end) : new TextDecoder().decode(name.slice(0, end));
  }

  #digestInput(request: Uint8Array): [number, number, ItemDigestInput] {
    const name = storedRequestName(request);
    const input = { check: this.#hash.crc32(request), contentType: "", length: request.length };
    return [this.#hash.crc32(name), name.length, { ...input, revision: 0 }];
  }

  /** Forgets the oldest request of an account for lack of room. */
  #evict(account: Account): void {
    const { oldestMs, size } = this.#queues.get(account) as RequestQueue;
    // The time is kept with the caller only while it has requests, so that the map stays bounded.
    if (this.#isByCaller && size > 1) this.#evictedMs.set(account, oldestMs);
    else {
      this.#forgottenMs = Math.max(this.#forgottenMs, oldestMs);
      this.#evictedMs.delete(account);
    }
    this.#removeOldest(account);
  }

  #removeOldest(account: Account): Uint8Array {
    const queue = this.#queues.get(account) as RequestQueue;
    const request = queue.shift();
    // After a correction of the time, the next request can be older than the removed one.
    this.#oldestMs = Math.min(this.#oldestMs, queue.oldestMs);
    if (queue.size === 0) this.#queues.delete(account);
    this.counts.add(account, -1);
    this.bytes.add(account, -request.length);
    this.#digest.remove(...this.#digestInput(request));
    return request;
  }

  #rewriteAll(rewrite: (request: Uint8Array) => Uint8Array): void {
    for (const [account, count] of [...this.counts.holdings]) {
      for (let left = count; left > 0; left--) this.restore(rewrite(this.#removeOldest(account)));
    }
  }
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

/**
 * The incremental parser of HTTP/1.1 requests, without I/O.
 *
 * The connection reads bytes into `space()`, reports them with `received()`, and calls `next()`:
 * - "more": another read is needed;
 * - "head": a head is complete and a body follows; `acceptBody()` to read it;
 * - "request": the request is complete; after handling it, `finish()`;
 * - "error": the request is not valid; `error` has the reason, and further bytes cannot be parsed.
 *
 * Invariants:
 * - the result does not depend on how the bytes were split into reads;
 * - memory is bounded by the limits, and taken for bytes that came, not for bytes announced;
 * - the head stays in the buffer, unmoved, until `finish()`, and a body that came along with it
 *   until the next `space()`, which comes after the answer.
 */

import { assert, type Connection, EMPTY, latin1Text, limits } from "../../base/mod.ts";
import { startsWith } from "../http/ascii.ts";
import { type HttpError, refusal } from "../http/errors.ts";
import { BodyBuffer } from "../http/body_buffer.ts";
import { BodyDecoder } from "./body_decoder.ts";
import type { Caller } from "../service/mod.ts";
import type { BodyMemoryBudget, BodySender } from "../http/body_memory.ts";
import { HeadParser } from "./head_parser.ts";
import { bodyBytesMaxAt, type RequestLimits } from "../http/limits.ts";
import { type Request, UNKNOWN_BODY_LENGTH } from "../http/request.ts";

/**
 * The initial size of each connection's buffer. It fits most requests, and grows for longer heads.
 */
const BUFFER_BYTES = 2 * 1024;
/** With less free space than this, the buffer is compacted or grown before the next read. */
const SPACE_BYTES_MIN = 1024;

export class RequestReader implements Request {
  readonly certified: string | undefined;
  readonly fingerprint: string | undefined;
  readonly isSecure: boolean;
  anonymous: Caller | undefined;
  body: Uint8Array = EMPTY;
  error: HttpError | null = null;

  readonly #limits: RequestLimits;
  readonly #head: HeadParser;
  readonly #decoder: BodyDecoder;
  readonly #gathered: BodyBuffer;
  #state: "head" | "decide" | "body" | "request" | "error" = "head";
  #buffer: Uint8Array = new Uint8Array(BUFFER_BYTES);
  /**
   * Offsets in `#buffer`: the current request, the first unparsed byte, and the end of the data.
   */
  #start = 0;
  #at = 0;
  #end = 0;
  /** Whether the last `space()` returned the body's own buffer, to read into it without a copy. */
  #direct = false;
  /** Whether the whole body arrived with the head, so that it is used in place, without a copy. */
  #inPlace = false;
  #isFirst = true;
  /** The view of the target is kept, because routing asks for it several times. */
  #target: Uint8Array | undefined;

  constructor(
    limits: RequestLimits,
    memory: BodyMemoryBudget,
    { certified, fingerprint, alpn }: Pick<Connection, "certified" | "fingerprint" | "alpn"> = {},
  ) {
    this.certified = certified;
    this.fingerprint = fingerprint;
    this.isSecure = alpn !== undefined;
    this.#limits = limits;
    this.#head = new HeadParser(limits);
    this.#decoder = new BodyDecoder(limits.headerBytesMax);
    this.#gathered = new BodyBuffer(memory);
  }

  get method(): string {
    return this.#head.method;
  }

  get minorVersion(): number {
    return this.#head.minorVersion;
  }

  get keepAlive(): boolean {
    return this.#head.keepAlive;
  }

  get target(): Uint8Array {
    this.#assertHead();
    return this.#target ??= this.#head.target(this.#buffer, this.#start);
  }

  header(name: string): string | null {
    this.#assertHead();
    return this.#head.field(this.#buffer, this.#start, name);
  }

  get bodyRoomBytes(): number {
    return this.#inPlace ? 0 : this.body.byteOffset;
  }

  get bufferBytes(): number {
    return this.#buffer.length;
  }

  reserve(bytes: number): HttpError | null {
    // After `close`, nothing would release it.
    return this.#buffer === EMPTY ? null : this.#gathered.reserveDecoded(bytes);
  }

  /** Whether a request has arrived in part, but not completely. */
  get midRequest(): boolean {
    return this.#state === "body" || (this.#state === "head" && this.#end > this.#start);
  }

  /** The bytes received so far if they begin HTTP/2, or null. Checked after a parse error. */
  get http2Bytes(): Uint8Array | null {
    const isHttp2 = this.#isFirst && startsWith(this.#buffer, 0, this.#end, "PRI * HTTP/2.0\r\n");
    return isHttp2 ? this.#buffer.subarray(0, this.#end) : null;
  }

  get inBody(): boolean {
    return this.#state === "body";
  }

  /** Whether the client waits for `100 Continue` before it sends the body. */
  get awaitsContinue(): boolean {
    return this.#head.expectsContinue && this.#at === this.#end;
  }

  /** Returns the buffer for the next read, which is neither empty nor too long for one turn. */
  space(): Uint8Array {
    if (this.#state === "body") {
      assert(this.#at === this.#end, "a body is consumed as it comes");
      const free = this.#gathered.free();
      this.#direct = this.#decoder.contiguous > 0 && free.length > 0;
      if (this.#direct) return free.subarray(0, limits.turnBytesMax);
      this.#at = this.#end = this.#start + this.#head.length;
    } else if (this.#start === this.#end) {
      this.#start = this.#end = 0;
    }
    if (this.#buffer.length - this.#end < SPACE_BYTES_MIN) this.#makeRoom();
    return this.#buffer.subarray(this.#end, this.#end + limits.turnBytesMax);
  }

  received(count: number): void {
    if (this.#direct) {
      this.#direct = false;
      this.#gathered.filled(count);
      this.#decoder.skip(count);
    } else {
      this.#end += count;
    }
  }

  next(): "more" | "head" | "request" | "error" {
    switch (this.#state) {
      case "head":
        return this.#nextHead();
      case "body":
        return this.#nextBody();
      case "error":
        return "error";
      case "decide":
      case "request":
        throw new Error("acceptBody() or finish() comes before next()");
    }
  }

  acceptBody(sender?: BodySender): void {
    assert(this.#state === "decide", "a head that announces a body");
    const { bodyLength } = this.#head;
    this.#inPlace = bodyLength !== UNKNOWN_BODY_LENGTH && bodyLength <= this.#end - this.#at;
    this.#state = "body";
    if (this.#inPlace) return this.#gathered.start(0, 0, sender);
    this.#decoder.start(bodyLength);
    this.#gathered.start(bodyLength, this.#bodyBytesMax(), sender);
  }

  /** Discards the handled request, so that the next one can be parsed. */
  finish(): void {
    assert(this.#state === "request", "a complete request");
    this.#start = this.#at;
    this.#isFirst = false;
    this.#head.reset();
    this.#target = undefined;
    this.body = EMPTY;
    this.#state = "head";
  }

  /** Releases the memory reserved for bodies. Call it when all requests so far are answered. */
  release(): void {
    this.#gathered.release();
  }

  /** Drops the buffers when the connection ends, even if the reader itself is still referenced. */
  close(): void {
    this.release();
    this.#buffer = EMPTY;
    this.#target = undefined;
  }

  #nextHead(): "more" | "head" | "request" | "error" {
    if (this.#start === this.#end) return "more";
    const parsed = this.#head.parse(this.#buffer, this.#start, this.#end);
    if (parsed === "more") return "more";
    if (parsed === "error") return this.#fail(this.#head.error as HttpError);
    this.#at = this.#start + this.#head.length;
    if (this.#head.bodyLength === 0) {
      this.#state = "request";
      return "request";
    }
    const { bodyLength } = this.#head;
    if (bodyLength > this.#limits.bodyBytesMax && bodyLength > this.#bodyBytesMax()) {
      const detail = `The body has ${bodyLength} bytes; ${this.#bodyBytesMax()} are allowed.`;
      return this.#fail(refusal("valueTooLarge", detail));
    }
    this.#state = "decide";
    return "head";
  }

  #bodyBytesMax(): number {
    const target = this.#head.target(this.#buffer, this.#start);
    return bodyBytesMaxAt(latin1Text(target).replace(/\?.*/, ""), this.#limits);
  }

  #nextBody(): "more" | "request" | "error" {
    if (this.#inPlace) {
      const start = this.#at;
      this.#at += this.#head.bodyLength;
      return this.#complete(this.#buffer.subarray(start, this.#at));
    }
    for (;;) {
      const found = this.#decoder.next(this.#buffer, this.#at, this.#end);
      this.#at = this.#decoder.at;
      if (found === "more") return "more";
      if (found === "error") return this.#fail(this.#decoder.error as HttpError);
      if (found === "done") break;
      const { dataStart, dataEnd } = this.#decoder;
      const refused = this.#gathered.append(this.#buffer, dataStart, dataEnd);
      if (refused === null) continue;
      this.#gathered.discard();
      return this.#fail(refused);
    }
    return this.#complete(this.#gathered.take());
  }

  #complete(body: Uint8Array): "request" {
    this.body = body;
    this.#state = "request";
    return "request";
  }

  /** Moves the unprocessed bytes to the front of the buffer, or into a larger buffer. */
  #makeRoom(): void {
    const kept = this.#buffer.subarray(this.#start, this.#end);
    const fits = this.#buffer.length - kept.length >= SPACE_BYTES_MIN;
    const target = fits ? this.#buffer : new Uint8Array(2 * this.#buffer.length);
    if (fits) target.copyWithin(0, this.#start, this.#end);
    else target.set(kept);
    this.#buffer = target;
    this.#target = undefined;
    this.#at -= this.#start;
    this.#end -= this.#start;
    this.#start = 0;
  }

  #fail(error: HttpError): "error" {
    this.#state = "error";
    this.error = error;
    return "error";
  }

  #assertHead(): void {
    assert(this.#state !== "head" && this.#state !== "error", "a request is read before await");
  }
}

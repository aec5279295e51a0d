/**
 * Encodes responses into a buffer, so that several can be sent in one write.
 *
 * Invariant: a header value cannot contain a line break, because everything but visible ASCII and
 * spaces is replaced by "?". Stored data could otherwise add headers or responses.
 */

import { assert, EMPTY, latin1Bytes } from "../../base/mod.ts";
import type { DateHeader } from "../http/date_header.ts";
import { isCacheable, type Response } from "../http/response.ts";

export type Framing = {
  /** Whether the body is left out, as in a response to HEAD. */
  readonly headOnly: boolean;
  /** The value of the `Connection` header, or null for none. Only HTTP/1.0 needs `keep-alive`. */
  readonly connection: "close" | "keep-alive" | null;
  /** The body is sent in chunks. */
  readonly chunked?: boolean;
};

const REASONS: Readonly<Record<number, string>> = {
  200: "OK",
  204: "No Content",
  302: "Found",
  304: "Not Modified",
  400: "Bad Request",
  401: "Unauthorized",
  403: "Forbidden",
  404: "Not Found",
  405: "Method Not Allowed",
  408: "Request Timeout",
  409: "Conflict",
  410: "Gone",
  412: "Precondition Failed",
  413: "Content Too Large",
  414: "URI Too Long",
  415: "Unsupported Media Type",
  417: "Expectation Failed",
  421: "Misdirected Request",
  422: "Unprocessable Content",
  429: "Too Many Requests",
  431: "Request Header Fields Too Large",
  500: "Internal Server Error",
  501: "Not Implemented",
  503: "Service Unavailable",
  504: "Gateway Timeout",
  505: "HTTP Version Not Supported",
  507: "Insufficient Storage",
};

/**
 * The first lines of a response, by status. `nosniff` stops browsers from guessing content types.
 */
const PREFIXES = new Map(
  Object.entries(REASONS).map(([status, reason]) => [
    Number(status),
    latin1Bytes(`HTTP/1.1 ${status} ${reason}\r\nX-Content-Type-Options: nosniff\r\n`),
  ]),
);
const NO_STORE = latin1Bytes("Cache-Control: no-store\r\n");
const CLOSE = latin1Bytes("Connection: close\r\n");
const KEEP_ALIVE = latin1Bytes("Connection: keep-alive\r\n");
const CHUNKED = latin1Bytes("Transfer-Encoding: chunked\r\n");
const CONTENT_LENGTH = latin1Bytes("Content-Length: ");
const CONTINUE = latin1Bytes("HTTP/1.1 100 Continue\r\n\r\n");

/**
 * The initial size of each connection's buffer. It fits most responses, and grows for longer ones.
 */
const BUFFER_BYTES = 1024;
/** A buffer that has grown beyond this size is replaced by a small one after use. */
const BUFFER_BYTES_KEPT = 64 * 1024;

/** Whether a response with this status can be written. */
export function hasReasonPhrase(status: number): boolean {
  return PREFIXES.has(status);
}

export class ResponseWriter {
  readonly #date: DateHeader | undefined;
  #buffer: Uint8Array = new Uint8Array(BUFFER_BYTES);
  #length = 0;

  constructor(date?: DateHeader) {
    this.#date = date;
  }

  get length(): number {
    return this.#length;
  }

  get bufferBytes(): number {
    return this.#buffer.length;
  }

  /** Writes a whole response: status line, headers and body. */
  write(response: Response, framing: Framing): void {
    this.writeHead(response, framing);
    if (framing.headOnly || response.body === null) return;
    if (typeof response.body === "string") this.#ascii(response.body);
    else this.#bytes(response.body);
  }

  /** Writes the status line and the headers, but not the body. */
  writeHead(response: Response, framing: Framing): void {
    const prefix = PREFIXES.get(response.status);
    assert(prefix !== undefined, "an answer has a status of REASONS");
    this.#bytes(prefix);
    if (!isCacheable(response)) this.#bytes(NO_STORE);
    if (this.#date !== undefined) this.#bytes(this.#date.line());
    for (const name in response.headers) {
      this.#text(name);
      this.#byte(0x3a);
      this.#byte(0x20);
      this.#text(response.headers[name] as string);
      this.#lineEnd();
    }
    // An empty 200 response, such as a gRPC error, needs a length too, or the client would keep
    // waiting.
    const isEmpty = response.status === 200 && response.stream === undefined && !framing.headOnly;
    const body = response.longBody ?? response.body ?? (isEmpty ? "" : null);
    if (body !== null) {
      this.#bytes(CONTENT_LENGTH);
      this.#text(String(body.length));
      this.#lineEnd();
    }
    if (framing.chunked === true) this.#bytes(CHUNKED);
    if (framing.connection !== null) {
      this.#bytes(framing.connection === "close" ? CLOSE : KEEP_ALIVE);
    }
    this.#lineEnd();
  }

  /** Writes one chunk of a chunked body. An empty one ends the body (RFC 9112, section 7.1). */
  writeChunk(bytes: Uint8Array): void {
    this.beginChunk(bytes.length);
    this.#bytes(bytes);
    this.endChunk();
  }

  /** Writes the size line of a chunk. */
  beginChunk(lengthBytes: number): void {
    this.#ascii(lengthBytes.toString(16));
    this.#lineEnd();
  }

  endChunk(): void {
    this.#lineEnd();
  }

  writeContinue(): void {
    this.#bytes(CONTINUE);
  }

  /** Returns the buffered bytes, which are valid until the next write, and empties the buffer. */
  take(): Uint8Array {
    const bytes = this.#buffer.subarray(0, this.#length);
    if (this.#buffer.length > BUFFER_BYTES_KEPT) this.#buffer = new Uint8Array(BUFFER_BYTES);
    this.#length = 0;
    return bytes;
  }

  /** Drops the buffer when the connection ends, even if the writer itself is still referenced. */
  close(): void {
    this.#buffer = EMPTY;
    this.#length = 0;
  }

  #byte(byte: number): void {
    if (this.#length === this.#buffer.length) this.#grow(1);
    this.#buffer[this.#length++] = byte;
  }

  #lineEnd(): void {
    this.#byte(0x0d);
    this.#byte(0x0a);
  }

  #bytes(bytes: Uint8Array): void {
    if (this.#length + bytes.length > this.#buffer.length) this.#grow(bytes.length);
    this.#buffer.set(bytes, this.#length);
    this.#length += bytes.length;
  }

  #ascii(text: string): void {
    if (this.#length + text.length > this.#buffer.length) this.#grow(text.length);
    for (let i = 0; i < text.length; i++) this.#buffer[this.#length + i] = text.charCodeAt(i);
    this.#length += text.length;
  }

  /** Writes header text. Everything but visible ASCII and spaces becomes "?". */
  #text(text: string): void {
    if (this.#length + text.length > this.#buffer.length) this.#grow(text.length);
    const buffer = this.#buffer;
    let at = this.#length;
    for (let i = 0; i < text.length; i++) {
      const code = text.charCodeAt(i);
      buffer[at++] = code >= 0x20 && code < 0x7f ? code : 0x3f;
    }
    this.#length = at;
  }

  #grow(more: number): void {
    const larger = new Uint8Array(Math.max(2 * this.#buffer.length, this.#length + more));
    larger.set(this.#buffer.subarray(0, this.#length));
    this.#buffer = larger;
  }
}

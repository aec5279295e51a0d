/**
 * Parses the request line and the headers (RFC 9112, sections 3 and 5) without copying them.
 *
 * Ambiguous input is refused (request smuggling): if a proxy and this server disagreed about where
 * a request ends, a client could hide a second request in the first one.
 *
 * Invariants:
 * - the result does not depend on how the bytes were split into reads. A line is only parsed when
 *   it is complete, and no limit depends on how much has arrived;
 * - offsets are relative to the start of the head, because the caller may move it between calls.
 */

import { hasAsciiAt, latin1Text } from "../../base/mod.ts";
import { type HttpError, refusal } from "../http/errors.ts";
import {
  CONTROL_CHAR_IN_LINE,
  equalsIgnoreCase,
  findHttpTokenEnd,
  hasOnlyHostChars,
  hasOnlyRequestTargetChars,
  lineEnd,
  parseDecimal,
  startsWith,
} from "../http/ascii.ts";
import { splitTarget } from "../http/target.ts";
import type { HeadLimits } from "../http/limits.ts";
import { joinValues, UNKNOWN_BODY_LENGTH } from "../http/request.ts";

const METHOD_BYTES_MAX = 16;
const HOST_SHOWN_BYTES_MAX = 253;
/** The most bytes of a request line besides the target: the method, two spaces and the version. */
const REQUEST_LINE_EXTRA_BYTES = METHOD_BYTES_MAX + " HTTP/1.1".length + 1;
const SPACE = 0x20;
const TAB = 0x09;
const COLON = 0x3a;
const SLASH = 0x2f;
const METHODS = ["GET", "PUT", "POST", "HEAD", "DELETE", "OPTIONS"];
const ROOT = Uint8Array.of(SLASH);

export class HeadParser {
  method = "";
  minorVersion = 1;
  /**
   * The length of the body in bytes, or {@link UNKNOWN_BODY_LENGTH} if it is not known in advance.
   */
  bodyLength = 0;
  keepAlive = true;
  expectsContinue = false;
  /** The length of the request line and the headers in bytes; set when they are complete. */
  length = 0;
  error: HttpError | null = null;

  readonly #limits: HeadLimits;
  /** The offset of the current line, and the offset up to which it was searched for a line end. */
  #line = 0;
  #scanned = 0;
  #targetStart = 0;
  #targetEnd = 0;
  /** The start of the headers; 0 until the request line is complete. */
  #section = 0;
  /** Four offsets for each header: start and end of its name, start and end of its value. */
  readonly #fields: number[] = [];
  #fieldCount = 0;
  #hostCount = 0;
  #unknownHost: string | null = null;
  #lengthCount = 0;
  #chunkedCount = 0;
  #closeAsked = false;
  #keepAliveAsked = false;
  /** A connection mostly repeats its token, and the same string need not be made or hashed again. */
  #lastAuthorization = "";

  constructor(limits: HeadLimits) {
    this.#limits = limits;
  }

  /** Prepares for the next request. */
  reset(): void {
    this.method = "";
    this.minorVersion = 1;
    this.bodyLength = 0;
    this.keepAlive = true;
    this.expectsContinue = false;
    this.length = 0;
    this.error = null;
    this.#line = 0;
    this.#scanned = 0;
    this.#section = 0;
    this.#fieldCount = 0;
    this.#hostCount = 0;
    this.#unknownHost = null;
    this.#lengthCount = 0;
    this.#chunkedCount = 0;
    this.#closeAsked = false;
    this.#keepAliveAsked = false;
  }

  /** Continues to parse the request line and headers, of which `start` to `end` have arrived. */
  parse(bytes: Uint8Array, start: number, end: number): "more" | "done" | "error" {
    while (this.error === null) {
      const limit = start + this.#lineLimit();
      const cr = lineEnd(bytes, start + this.#scanned, Math.min(end, limit));
      if (cr === CONTROL_CHAR_IN_LINE) {
        return this.#fail("malformedRequest", "A control byte stands in the head.");
      }
      if (cr < 0) return end >= limit ? this.#tooLong() : this.#wait(bytes, start, end);
      const line = start + this.#line;
      this.#line = this.#scanned = cr + 2 - start;
      if (this.#section === 0) this.#requestLine(bytes, start, line, cr);
      else if (line === cr) return this.#finish(bytes, start);
      else this.#field(bytes, start, line, cr);
    }
    return "error";
  }

  /** Returns the path and query of the request, as a view of `bytes`. */
  target(bytes: Uint8Array, start: number): Uint8Array {
    if (this.#targetStart === this.#targetEnd) return ROOT;
    return bytes.subarray(start + this.#targetStart, start + this.#targetEnd);
  }

  /** Returns the header with the lower-case `name`, or null. Repeated values are joined. */
  field(bytes: Uint8Array, start: number, name: string): string | null {
    let found: string | null = null;
    for (let at = 0; at < 4 * this.#fieldCount; at += 4) {
      const nameStart = start + (this.#fields[at] as number);
      const nameEnd = start + (this.#fields[at + 1] as number);
      if (!equalsIgnoreCase(bytes, nameStart, nameEnd, name)) continue;
      const valueStart = start + (this.#fields[at + 2] as number);
      const valueEnd = start + (this.#fields[at + 3] as number);
      const last = name === "authorization" ? this.#lastAuthorization : "";
      const isSame = last.length === valueEnd - valueStart && hasAsciiAt(bytes, valueStart, last);
      const value = isSame ? last : latin1Text(bytes, valueStart, valueEnd);
      if (name === "authorization") this.#lastAuthorization = value;
      found = joinValues(name, found, value);
    }
    return found;
  }

  /** The offset that the current line, with its CR LF, must not exceed. */
  #lineLimit(): number {
    if (this.#section > 0) return this.#section + this.#limits.headerBytesMax;
    return this.#line + this.#limits.targetBytesMax + REQUEST_LINE_EXTRA_BYTES + 2;
  }

  #tooLong(): "error" {
    const { targetBytesMax, headerBytesMax } = this.#limits;
    return this.#section === 0
      ? this.#fail("targetTooLong", `A target has at most ${targetBytesMax} bytes.`)
      : this.#fail("headersTooLarge", `A header section has at most ${headerBytesMax} bytes.`);
  }

  /** Records how far the line was scanned. A final CR is scanned again when more bytes arrive. */
  #wait(bytes: Uint8Array, start: number, end: number): "more" {
    const endsInCr = end > start + this.#scanned && bytes[end - 1] === 0x0d;
    this.#scanned = end - start - (endsInCr ? 1 : 0);
    return "more";
  }

  #requestLine(bytes: Uint8Array, start: number, line: number, end: number): void {
    if (line === end) {
      // RFC 9112, section 2.2, wants servers to ignore an empty line before a request.
      if (line > start) this.#malformed("More than one empty line stands before the request.");
      return;
    }
    const methodEnd = findHttpTokenEnd(bytes, line, end);
    const target = methodEnd + 1;
    let targetEnd = target;
    while (targetEnd < end && bytes[targetEnd] !== SPACE) targetEnd++;
    const wellFormed = methodEnd > line && methodEnd - line <= METHOD_BYTES_MAX &&
      bytes[methodEnd] === SPACE && targetEnd > target && targetEnd < end;
    if (!wellFormed) return this.#malformed("The request line is not METHOD TARGET VERSION.");
    if (!this.#version(bytes, targetEnd + 1, end)) return;
    if (targetEnd - target > this.#limits.targetBytesMax) return void this.#tooLong();
    if (!hasOnlyRequestTargetChars(bytes, target, targetEnd)) {
      this.#fail("badTarget", "A target is visible ASCII without #; encode other bytes as %XX.");
      return;
    }
    this.method = knownMethod(bytes, line, methodEnd);
    const path = this.#pathStart(bytes, target, targetEnd);
    if (path < 0) return void this.#fail("badTarget", "A target is a path or an http URL.");
    this.#targetStart = path - start;
    this.#targetEnd = targetEnd - start;
    this.#section = this.#line;
  }

  #version(bytes: Uint8Array, at: number, end: number): boolean {
    const known = end - at === 8 && startsWith(bytes, at, end, "HTTP/1.");
    const minor = known ? (bytes[at + 7] as number) - 0x30 : -1;
    if (minor === 0 || minor === 1) {
      this.minorVersion = minor;
      return true;
    }
    const text = latin1Text(bytes, at, Math.min(end, at + 9));
    if (/^HTTP\/[0-9]\.[0-9]$/.test(text)) {
      this.#fail("versionUnsupported", `The request uses ${text}.`);
    } else {
      this.#malformed("The request line does not end in HTTP/1.1.");
    }
    return false;
  }

  /**
   * The start of the path (RFC 9112, section 3.2), or -1 if the target is not valid. The host of an
   * http URL is skipped, because no route depends on it. "*" is only valid for OPTIONS.
   */
  #pathStart(bytes: Uint8Array, target: number, end: number): number {
    if (bytes[target] === SLASH) return target;
    if (this.method === "CONNECT") return target;
    if (this.method === "OPTIONS" && end - target === 1 && bytes[target] === 0x2a) return target;
    const scheme = ["http://", "https://"].find((it) =>
      equalsIgnoreCase(bytes, target, Math.min(end, target + it.length), it)
    );
    if (scheme === undefined) return -1;
    const host = target + scheme.length;
    let path = host;
    while (path < end && bytes[path] !== SLASH) path++;
    return path > host && hasOnlyHostChars(bytes, host, path) ? path : -1;
  }

  #field(bytes: Uint8Array, start: number, line: number, end: number): void {
    const nameEnd = findHttpTokenEnd(bytes, line, end);
    if (nameEnd === line || bytes[nameEnd] !== COLON) {
      return this.#malformed("A header line is not a name, a colon and a value.");
    }
    if (this.#fieldCount === this.#limits.headerFieldsMax) {
      const detail = `A request has at most ${this.#limits.headerFieldsMax} header fields.`;
      return void this.#fail("headersTooLarge", detail);
    }
    let from = nameEnd + 1;
    let to = end;
    while (from < to && isBlank(bytes[from])) from++;
    while (to > from && isBlank(bytes[to - 1])) to--;
    const at = 4 * this.#fieldCount++;
    this.#fields[at] = line - start;
    this.#fields[at + 1] = nameEnd - start;
    this.#fields[at + 2] = from - start;
    this.#fields[at + 3] = to - start;
    this.#interpret(bytes, line, nameEnd, from, to);
  }

  /**
   * Handles the headers that affect framing and the connection. The switch on the length of the
   * name skips most other headers quickly.
   */
  #interpret(bytes: Uint8Array, line: number, nameEnd: number, from: number, to: number): void {
    switch (nameEnd - line) {
      case 4:
        if (equalsIgnoreCase(bytes, line, nameEnd, "host")) this.#host(bytes, from, to);
        break;
      case 6:
        if (equalsIgnoreCase(bytes, line, nameEnd, "expect")) this.#expect(bytes, from, to);
        break;
      case 10:
        if (equalsIgnoreCase(bytes, line, nameEnd, "connection")) {
          this.#connection(latin1Text(bytes, from, to));
        }
        break;
      case 14:
        if (equalsIgnoreCase(bytes, line, nameEnd, "content-length")) {
          this.#contentLength(bytes, from, to);
        }
        break;
      case 17:
        if (equalsIgnoreCase(bytes, line, nameEnd, "transfer-encoding")) {
          this.#transferEncoding(bytes, from, to);
        }
        break;
    }
  }

  #host(bytes: Uint8Array, from: number, to: number): void {
    this.#hostCount++;
    if (this.#hostCount > 1) return this.#malformed("There is more than one Host.");
    if (!hasOnlyHostChars(bytes, from, to)) {
      return this.#malformed("Host is not a host and a port.");
    }
    if (this.#limits.hosts?.accepts(bytes, from, to) === false) {
      this.#unknownHost = latin1Text(bytes, from, Math.min(to, from + HOST_SHOWN_BYTES_MAX));
    }
  }

  #checkUnknownHost(bytes: Uint8Array, start: number): void {
    const { path } = splitTarget(this.target(bytes, start));
    if (this.#limits.paths?.forAnyHost.has(path) && this.field(bytes, start, "origin") === null) {
      return;
    }
    this.#fail("hostUnknown", `The request asks for "${this.#unknownHost}".`);
  }

  #expect(bytes: Uint8Array, from: number, to: number): void {
    if (!equalsIgnoreCase(bytes, from, to, "100-continue")) {
      this.#fail("expectationFailed", "Only 100-continue can be expected.");
    }
    this.expectsContinue = true;
  }

  #connection(value: string): void {
    for (const option of value.toLowerCase().split(",")) {
      if (option.trim() === "close") this.#closeAsked = true;
      if (option.trim() === "keep-alive") this.#keepAliveAsked = true;
    }
  }

  #contentLength(bytes: Uint8Array, from: number, to: number): void {
    this.#lengthCount++;
    this.bodyLength = parseDecimal(bytes, from, to);
    if (this.#lengthCount > 1) return this.#malformed("There is more than one Content-Length.");
    if (this.bodyLength < 0) this.#malformed("Content-Length is not a number.");
  }

  #transferEncoding(bytes: Uint8Array, from: number, to: number): void {
    this.#chunkedCount++;
    if (this.#chunkedCount > 1 || !equalsIgnoreCase(bytes, from, to, "chunked")) {
      this.#malformed("Transfer-Encoding can only be chunked, once.");
    }
  }

  /** Runs the checks that need all headers, and completes the head. */
  #finish(bytes: Uint8Array, start: number): "done" | "error" {
    if (this.#unknownHost !== null) this.#checkUnknownHost(bytes, start);
    const chunked = this.#chunkedCount > 0;
    if (chunked && this.#lengthCount > 0) {
      this.#malformed("Content-Length and Transfer-Encoding exclude each other.");
    } else if (chunked && this.minorVersion === 0) {
      this.#malformed("HTTP/1.0 has no Transfer-Encoding.");
    } else if (this.#hostCount === 0 && this.minorVersion === 1) {
      this.#malformed("HTTP/1.1 asks for a Host.");
    }
    if (this.error !== null) return "error";
    if (chunked) this.bodyLength = UNKNOWN_BODY_LENGTH;
    if (this.minorVersion === 0) this.expectsContinue = false;
    this.keepAlive = !this.#closeAsked && (this.minorVersion === 1 || this.#keepAliveAsked);
    this.length = this.#line;
    return "done";
  }

  #malformed(detail: string): void {
    this.#fail("malformedRequest", detail);
  }

  #fail(code: HttpError["code"], detail: string): "error" {
    this.error ??= refusal(code, detail);
    return "error";
  }
}

function isBlank(byte: number | undefined): boolean {
  return byte === SPACE || byte === TAB;
}

/** Decodes the HTTP method. Common methods return a constant, which avoids an allocation. */
function knownMethod(bytes: Uint8Array, start: number, end: number): string {
  for (const method of METHODS) {
    if (method.length === end - start && startsWith(bytes, start, end, method)) return method;
  }
  return latin1Text(bytes, start, end);
}

/**
 * Finds the content and the end of a request body, with or without chunks (RFC 9112, sections 6 and
 * 7).
 *
 * The decoder consumes every byte that it is given, so it scans nothing twice. Chunk extensions and
 * trailers are dropped. Their total length is limited, and they must not contain control bytes,
 * because a hidden line end could make two parsers disagree.
 */

import { type HttpError, refusal } from "../http/errors.ts";
import { hexDigit } from "../http/ascii.ts";
import { UNKNOWN_BODY_LENGTH } from "../http/request.ts";

const TAB = 0x09;
const SPACE = 0x20;
const SEMICOLON = 0x3b;
const CR = 0x0d;
const LF = 0x0a;
/** The most hexadecimal digits in a chunk size. They allow 4 GiB, far more than any body limit. */
const SIZE_DIGITS_MAX = 8;

type State =
  | "fixed"
  | "size"
  | "extension"
  | "sizeLf"
  | "data"
  | "dataCr"
  | "dataLf"
  | "trailerStart"
  | "trailer"
  | "trailerLf"
  | "endLf"
  | "done"
  | "failed";

export class BodyDecoder {
  /** The range of the content that `next()` found, if it returned "data". */
  dataStart = 0;
  dataEnd = 0;
  /** The offset at which the last call of `next()` stopped. */
  at = 0;
  error: HttpError | null = null;

  readonly #droppedBytesMax: number;
  #state: State = "done";
  /** The number of bytes still expected of the body, or of the current chunk if it is chunked. */
  #left = 0;
  #digits = 0;
  #droppedBytes = 0;

  constructor(droppedBytesMax: number) {
    this.#droppedBytesMax = droppedBytesMax;
  }

  start(bodyLength: number): void {
    this.error = null;
    this.#left = bodyLength === UNKNOWN_BODY_LENGTH ? 0 : bodyLength;
    this.#digits = 0;
    this.#droppedBytes = 0;
    if (bodyLength === UNKNOWN_BODY_LENGTH) this.#state = "size";
    else this.#state = bodyLength === 0 ? "done" : "fixed";
  }

  /**
   * Decodes `bytes` from `at` on. "data": body content is in [dataStart, dataEnd), so call again
   * from `this.at`; "more": more input is needed; "done": the body ended at `this.at`; "error": the
   * body is invalid, and `error` says why.
   */
  next(bytes: Uint8Array, at: number, end: number): "data" | "more" | "done" | "error" {
    while (at < end && this.#state !== "done" && this.#state !== "failed") {
      if (this.#state === "fixed" || this.#state === "data") return this.#content(at, end);
      this.#framing(bytes[at++] as number);
    }
    this.at = at;
    if (this.#state === "done") return "done";
    return this.#state === "failed" ? "error" : "more";
  }

  /** Accounts for body bytes that the caller has read directly into the body's buffer. */
  skip(count: number): void {
    this.#left -= count;
    if (this.#left === 0) this.#state = "done";
  }

  /** The number of bytes that remain of a body with a Content-Length; 0 for a chunked body. */
  get contiguous(): number {
    return this.#state === "fixed" ? this.#left : 0;
  }

  #content(at: number, end: number): "data" {
    this.dataStart = at;
    this.dataEnd = Math.min(end, at + this.#left);
    this.at = this.dataEnd;
    this.#left -= this.dataEnd - at;
    if (this.#left === 0) this.#state = this.#state === "fixed" ? "done" : "dataCr";
    return "data";
  }

  #framing(byte: number): void {
    switch (this.#state) {
      case "size":
        return this.#size(byte);
      case "extension":
        return this.#extension(byte);
      case "sizeLf":
        return this.#expect(byte, LF, this.#left > 0 ? "data" : "trailerStart");
      case "dataCr":
        return this.#expect(byte, CR, "dataLf");
      case "dataLf":
        this.#digits = 0;
        return this.#expect(byte, LF, "size");
      case "trailerStart":
      case "trailer":
        return this.#trailer(byte);
      case "trailerLf":
        return this.#expect(byte, LF, "trailerStart");
      case "endLf":
        return this.#expect(byte, LF, "done");
    }
  }

  #size(byte: number): void {
    const digit = hexDigit(byte);
    if (digit >= 0 && this.#digits < SIZE_DIGITS_MAX) {
      this.#left = this.#left * 16 + digit;
      this.#digits++;
    } else if (byte === CR && this.#digits > 0) {
      this.#state = "sizeLf";
    } else if (this.#digits > 0 && (byte === SEMICOLON || byte === SPACE || byte === TAB)) {
      this.#state = "extension";
    } else {
      this.#fail("A chunk does not start with its size in hexadecimal and a line end.");
    }
  }

  #extension(byte: number): void {
    if (!this.#fits()) return;
    if (byte === CR) this.#state = "sizeLf";
    else if (isControl(byte)) this.#fail("A control byte stands in a chunk extension.");
  }

  /** Counts a byte of an extension or trailer. Fails and returns false if there are too many. */
  #fits(): boolean {
    if (++this.#droppedBytes <= this.#droppedBytesMax) return true;
    const detail = `Chunk extensions and trailers have at most ${this.#droppedBytesMax} bytes.`;
    this.error = refusal("headersTooLarge", detail);
    this.#state = "failed";
    return false;
  }

  #trailer(byte: number): void {
    if (!this.#fits()) return;
    if (byte === CR) {
      this.#state = this.#state === "trailerStart" ? "endLf" : "trailerLf";
    } else if (isControl(byte)) {
      this.#fail("A control byte stands in a trailer.");
    } else {
      this.#state = "trailer";
    }
  }

  #expect(byte: number, expected: number, next: State): void {
    if (byte === expected) this.#state = next;
    else this.#fail("A chunk is longer than its size, or a line does not end in CR LF.");
  }

  #fail(detail: string): void {
    this.error = refusal("malformedRequest", detail);
    this.#state = "failed";
  }
}

function isControl(byte: number): boolean {
  return byte < 0x20 && byte !== TAB || byte === 0x7f;
}

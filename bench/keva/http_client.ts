/**
 * An HTTP client with one connection that needs little CPU time: the caller prepares the bytes of
 * requests, and only the necessary parts of responses are parsed, in the receive buffer.
 */

import type { Socket } from "../load/socket.ts";

const COLON = 0x3a;
const CR = 0x0d;
const SPACE = 0x20;
/** Larger than the head of any response for a key. */
const HEAD_BYTES = 4 * 1024;

const CONTENT_LENGTH = lowerCase("content-length");
const REVISION = lowerCase("keva-revision");
const CONSISTENCY = lowerCase("keva-consistency");
const LINEARIZABLE = lowerCase("linearizable");

export class HttpClient {
  // --- The last response, valid until the next `exchange` ---
  status = 0;
  /** 0 if there is none. */
  revision = 0;
  linearizable = false;
  readonly body: { bytes: Uint8Array<ArrayBuffer>; start: number; end: number };

  readonly #tcp: Socket;

  constructor(tcp: Socket, bodyBytesMax: number) {
    this.#tcp = tcp;
    this.body = { bytes: new Uint8Array(HEAD_BYTES + bodyBytesMax), start: 0, end: 0 };
  }

  /** Sends a request, and waits for the complete response. */
  async exchange(request: Uint8Array): Promise<void> {
    let sent = await this.#tcp.write(request);
    while (sent < request.length) sent += await this.#tcp.write(request.subarray(sent));
    const buffer = this.body.bytes;
    let length = 0;
    do {
      if (length === buffer.length) throw new Error("a response is larger than the buffer");
      const count = await this.#tcp.read(length === 0 ? buffer : buffer.subarray(length));
      if (count === null) throw new Error("closed by the node");
      length += count;
    } while (!this.#isWhole(length));
  }

  close(): void {
    this.#tcp.close();
  }

  /**
   * Parses the response from its beginning each time. Most responses arrive in one piece, so there is
   * no need to continue from an earlier position.
   */
  #isWhole(length: number): boolean {
    const { body, body: { bytes } } = this;
    this.status = 0;
    this.revision = 0;
    this.linearizable = false;
    let contentLength = 0;
    for (let line = 0;;) {
      const end = bytes.indexOf(CR, line);
      if (end < 0 || end + 1 >= length) return false;
      if (end === line) {
        body.start = end + 2;
        body.end = body.start + contentLength;
        return length >= body.end;
      }
      if (line === 0) this.status = decimal(bytes, bytes.indexOf(SPACE) + 1);
      else if (isHeader(bytes, line, CONTENT_LENGTH)) {
        contentLength = decimal(bytes, line + CONTENT_LENGTH.length + 2);
      } else if (isHeader(bytes, line, REVISION)) {
        this.revision = decimal(bytes, line + REVISION.length + 2);
      } else if (isHeader(bytes, line, CONSISTENCY)) {
        this.linearizable = startsWith(bytes, line + CONSISTENCY.length + 2, LINEARIZABLE);
      }
      line = end + 2;
    }
  }
}

/** Compares the position of the colon first, because it differs for most headers. */
function isHeader(bytes: Uint8Array, line: number, name: Uint8Array): boolean {
  return bytes[line + name.length] === COLON && startsWith(bytes, line, name);
}

/** Whether `expected`, in lower case, is at `start`. Ignores case. */
function startsWith(bytes: Uint8Array, start: number, expected: Uint8Array): boolean {
  for (let i = 0; i < expected.length; i++) {
    if (((bytes[start + i] as number) | 0x20) !== ((expected[i] as number) | 0x20)) return false;
  }
  return true;
}

/** Parses the number at `at`. */
function decimal(bytes: Uint8Array, at: number): number {
  let value = 0;
  for (let digit = 0; (digit = (bytes[at++] as number) - 0x30) >= 0 && digit <= 9;) {
    value = value * 10 + digit;
  }
  return value;
}

function lowerCase(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}

/**
 * Tells browsers from other programs by the first message of their TLS handshake. Both offer the
 * same protocols by ALPN, and the runtime shows nothing else of that message.
 *
 * The result only chooses among HTTP versions that the client has offered, so a wrong guess is
 * safe.
 */

import type { Socket } from "node:net";
import { ByteReader, concat, DecodeError } from "../../../base/mod.ts";

const HEADER_BYTES = 5;
const RECORD_BYTES_MAX = 2 ** 14;
const HANDSHAKE = 22;
/** The type and length of the message, a version, and the client's random bytes. */
const FIXED_BYTES = 4 + 2 + 32;
/** Extensions that mark Firefox: delegated_credential (RFC 9345) and encrypted_client_hello. */
const FIREFOX_EXTENSIONS = [34, 0xfe0d];
/** A client that sends more before the server has answered is closed. Usual hellos have 2 KiB. */
const FIRST_BYTES_MAX = 20 * 1024;
/** A client whose hello has more records is closed, because each new byte has all read again. */
const RECORDS_MAX = 64;

/**
 * Calls `arrived` once the ClientHello is complete or clearly invalid. The socket is still read, so
 * that a hang-up is noticed, until `putBack` pauses it and returns the bytes for the handshake.
 */
export function peekAtHello(
  socket: Socket,
  arrived: (record: Uint8Array, putBack: () => void) => void,
): void {
  let bytes: Uint8Array = new Uint8Array(0);
  let hasArrived = false;
  const onData = (more: Uint8Array): void => {
    if (bytes.length + more.length > FIRST_BYTES_MAX) return void socket.destroy();
    bytes = concat([bytes, more]);
    if (hasArrived) return;
    const state = stateOf(bytes);
    if (state === "tooManyRecords") socket.destroy();
    if (state !== "arrived") return;
    hasArrived = true;
    arrived(bytes, () => socket.off("data", onData).pause().unshift(bytes));
  };
  socket.on("data", onData);
}

/** The message may be split into records at any byte. It begins with its type and a 24-bit length. */
function stateOf(bytes: Uint8Array): "arrived" | "incomplete" | "tooManyRecords" {
  const head: number[] = [];
  for (let [at, messageBytes, count] = [0, 0, 0]; at < bytes.length; count++) {
    if (count === RECORDS_MAX) return "tooManyRecords";
    if (bytes[at] !== HANDSHAKE) return "arrived";
    const start = at + HEADER_BYTES;
    if (bytes.length < start) break;
    const length = bigEndian16(new ByteReader(bytes.subarray(start - 2)));
    if (length > RECORD_BYTES_MAX) return "arrived";
    at = start + length;
    head.push(...bytes.subarray(start, Math.min(at, start + 4 - head.length)));
    messageBytes += length;
    const wanted = 4 + head.slice(1).reduce((sum, byte) => sum << 8 | byte, 0);
    if (messageBytes >= wanted) return bytes.length < at ? "incomplete" : "arrived";
  }
  return "incomplete";
}

/** Whether `record` is the ClientHello of a browser (RFC 8446, section 4.1.2). */
export function isBrowserHello(record: Uint8Array): boolean {
  try {
    const hello = new ByteReader(record);
    hello.raw(HEADER_BYTES + FIXED_BYTES);
    hello.raw(hello.u8()); // the session
    const ciphers = new ByteReader(hello.raw(bigEndian16(hello)));
    if (isGrease(bigEndian16(ciphers))) return true;
    hello.raw(hello.u8()); // methods of compression
    const extensions = new ByteReader(hello.raw(bigEndian16(hello)));
    while (extensions.remaining > 0) {
      if (FIREFOX_EXTENSIONS.includes(bigEndian16(extensions))) return true;
      extensions.raw(bigEndian16(extensions));
    }
    return false;
  } catch (error) {
    if (error instanceof DecodeError) return false;
    throw error;
  }
}

/** Chromium and Safari begin their ciphers with one of these reserved numbers (RFC 8701). */
function isGrease(cipher: number): boolean {
  return (cipher & 0x0f0f) === 0x0a0a && cipher >> 8 === (cipher & 0xff);
}

function bigEndian16(reader: ByteReader): number {
  return reader.u8() << 8 | reader.u8();
}

/**
 * Tells browsers from other programs by the first message of their TLS handshake. Both offer the
 * same protocols by ALPN, and this runtime has no callback that chooses among them.
 *
 * The result only chooses among HTTP versions that the client has offered, so a wrong guess is
 * safe.
 */

import type { Socket } from "node:net";
import { ByteReader, concat, DecodeError } from "../../base/mod.ts";

const HEADER_BYTES = 5;
const RECORD_BYTES_MAX = 2 ** 14;
const HANDSHAKE = 22;
/** The type and length of the message, a version, and the client's random bytes. */
const FIXED_BYTES = 4 + 2 + 32;
/** Extensions that mark Firefox: delegated_credential (RFC 9345) and encrypted_client_hello. */
const FIREFOX_EXTENSIONS = [34, 0xfe0d];

/**
 * Calls `arrived` with the first TLS record once it is complete or clearly invalid. The socket is
 * then paused, and the bytes are put back for the handshake to read.
 */
export function peekAtHello(socket: Socket, arrived: (record: Uint8Array) => void): void {
  let bytes: Uint8Array = new Uint8Array(0);
  const onData = (more: Uint8Array): void => {
    bytes = concat([bytes, more]);
    if (isIncomplete(bytes)) return;
    socket.off("data", onData).pause().unshift(bytes);
    arrived(bytes);
  };
  socket.on("data", onData);
}

function isIncomplete(bytes: Uint8Array): boolean {
  if (bytes.length > 0 && bytes[0] !== HANDSHAKE) return false;
  if (bytes.length < HEADER_BYTES) return true;
  const length = bigEndian16(new ByteReader(bytes.subarray(3)));
  return length <= RECORD_BYTES_MAX && bytes.length < HEADER_BYTES + length;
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

/** Compares and converts ASCII bytes directly, which is faster than decoding them to text first. */

const CR = 0x0d;
const LF = 0x0a;

/** The characters of methods and header names (`tchar` in RFC 9110, section 5.6.2). */
const TOKEN = byteSet((byte) => /[!#$%&'*+\-.^_`|~0-9A-Za-z]/.test(String.fromCharCode(byte)));

/**
 * The bytes that a line may contain. Control characters are not allowed, in particular a lone CR or
 * LF.
 */
const LINE = byteSet((byte) => byte === 0x09 || (byte >= 0x20 && byte !== 0x7f));

/** The bytes of a request target: visible ASCII except "#" (RFC 9112, section 3.2). */
const TARGET = byteSet((byte) => byte > 0x20 && byte < 0x7f && byte !== 0x23);

/**
 * The characters of a host with its port; "@", "/" and "," are not allowed (RFC 9110, section 7.2).
 */
const HOST = byteSet((byte) => /[0-9A-Za-z.\-_~%:[\]]/.test(String.fromCharCode(byte)));

/** Returns the offset after the HTTP token that starts at `at`. */
export function findHttpTokenEnd(bytes: Uint8Array, at: number, end: number): number {
  while (at < end && TOKEN[bytes[at] as number] === 1) at++;
  return at;
}

export function hasOnlyRequestTargetChars(bytes: Uint8Array, at: number, end: number): boolean {
  while (at < end && TARGET[bytes[at] as number] === 1) at++;
  return at === end;
}

export function hasOnlyHostChars(bytes: Uint8Array, at: number, end: number): boolean {
  while (at < end && HOST[bytes[at] as number] === 1) at++;
  return at === end;
}

/**
 * Finds the next CR LF. Returns the offset of the CR, `MORE` if the line is not complete yet, or
 * `CONTROL_CHAR_IN_LINE` if it contains a control character, such as a CR without LF.
 */
export function lineEnd(bytes: Uint8Array, at: number, end: number): number {
  while (at < end && LINE[bytes[at] as number] === 1) at++;
  if (at === end) return MORE;
  if (bytes[at] !== CR) return CONTROL_CHAR_IN_LINE;
  if (at + 1 === end) return MORE;
  return bytes[at + 1] === LF ? at : CONTROL_CHAR_IN_LINE;
}

const MORE = -1;
export const CONTROL_CHAR_IN_LINE = -2;

/** Whether a range of bytes equals the lower-case text `lower`, ignoring case. */
export function equalsIgnoreCase(
  bytes: Uint8Array,
  start: number,
  end: number,
  lower: string,
): boolean {
  if (end - start !== lower.length) return false;
  for (let i = 0; i < lower.length; i++) {
    const byte = bytes[start + i] as number;
    const folded = byte >= 0x41 && byte <= 0x5a ? byte | 0x20 : byte;
    if (folded !== lower.charCodeAt(i)) return false;
  }
  return true;
}

/** Whether the bytes from `at` to `end` start with `text`. */
export function startsWith(
  bytes: Uint8Array,
  at: number,
  end: number,
  text: string,
): boolean {
  if (end - at < text.length) return false;
  for (let i = 0; i < text.length; i++) {
    if (bytes[at + i] !== text.charCodeAt(i)) return false;
  }
  return true;
}

/** Returns the value of a hexadecimal digit, or -1 for any other byte. */
export function hexDigit(byte: number): number {
  if (byte >= 0x30 && byte <= 0x39) return byte - 0x30;
  const lower = byte | 0x20;
  return lower >= 0x61 && lower <= 0x66 ? lower - 0x61 + 10 : -1;
}

/**
 * Parses an unsigned decimal number. Returns -1 if there is anything but digits, or more than 15 of
 * them, because a number would not be exact.
 */
export function parseDecimal(bytes: Uint8Array, start: number, end: number): number {
  if (start === end || end - start > 15) return -1;
  let value = 0;
  for (let i = start; i < end; i++) {
    const digit = (bytes[i] as number) - 0x30;
    if (digit < 0 || digit > 9) return -1;
    value = value * 10 + digit;
  }
  return value;
}

function byteSet(contains: (byte: number) => boolean): Uint8Array {
  return Uint8Array.from({ length: 256 }, (_, byte) => contains(byte) ? 1 : 0);
}

/**
 * Reads text files that people have edited: in UTF-8 or UTF-16, with or without a byte order mark,
 * and with the line ends of any system.
 */

import { fromUtf8 } from "./bytes.ts";
import { err, ok, type Result } from "./result.ts";

const BYTE_ORDER_MARK = "\ufeff";
const LINE_FEED = 0x0a;

/** Decodes a text file, drops its byte order mark, and turns all line ends into `\n`. */
export function decodeTextFile(bytes: Uint8Array): Result<string, string> {
  const text = decoded(bytes);
  if (!text.ok) return text;
  const { value } = text;
  const unmarked = value.startsWith(BYTE_ORDER_MARK) ? value.slice(1) : value;
  return ok(unmarked.replace(/\r\n?/g, "\n"));
}

function decoded(bytes: Uint8Array): Result<string, string> {
  const utf16 = utf16Decoder(bytes);
  if (utf16 === null) {
    const text = fromUtf8(bytes);
    return text.ok
      ? text
      : err(`line ${firstWrongLine(bytes)} is not UTF-8 text; save it as UTF-8`);
  }
  try {
    return ok(utf16.decode(bytes));
  } catch {
    return err("it looks like UTF-16, but is damaged; save it as UTF-8");
  }
}

/**
 * Returns a decoder if a text's first two bytes show UTF-16 (a byte order mark, or a zero byte next
 * to an ASCII character), or else null. The decoder throws on damaged text.
 */
export function utf16Decoder([first, second]: Uint8Array): TextDecoder | null {
  if (first === undefined || second === undefined) return null;
  if ((first === 0xff && second === 0xfe) || (first !== 0 && second === 0)) {
    return new TextDecoder("utf-16le", { fatal: true });
  }
  if ((first === 0xfe && second === 0xff) || (first === 0 && second !== 0)) {
    return new TextDecoder("utf-16be", { fatal: true });
  }
  return null;
}

/** Returns the number of the first line that is not valid UTF-8. */
function firstWrongLine(bytes: Uint8Array): number {
  let line = 1;
  for (let from = 0; from < bytes.length; line++) {
    const end = bytes.indexOf(LINE_FEED, from);
    const to = end === -1 ? bytes.length : end + 1;
    if (!fromUtf8(bytes.subarray(from, to)).ok) return line;
    from = to;
  }
  return line;
}

/**
 * Converts text input to UTF-8 without a byte order mark. PowerShell and some editors write UTF-16
 * or such a mark.
 */

import { concat, utf16Decoder, utf8 } from "../../base/mod.ts";
import { CommandError } from "../error.ts";

const MARK_BYTES_MAX = 3;
/** The first bytes of gzip, zstd, xz and zip files. Text never begins with them. */
const COMPRESSED = ["1f8b", "28b52f", "fd377a", "504b03"];

export async function* asUtf8(
  chunks: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array, void, void> {
  let start: Uint8Array | null = new Uint8Array(0);
  let utf16: TextDecoder | null = null;
  for await (const chunk of chunks) {
    let bytes = chunk;
    if (start !== null) {
      start = concat([start, chunk]);
      if (start.length < MARK_BYTES_MAX) continue;
      [bytes, start] = [start, null];
      refuseCompressed(bytes);
      utf16 = utf16Decoder(bytes);
      if (utf16 === null) bytes = withoutMark(bytes);
    }
    yield utf16 === null ? bytes : converted(utf16, bytes);
  }
  if (start !== null) yield withoutMark(start);
  if (utf16 !== null) yield converted(utf16);
}

function refuseCompressed(bytes: Uint8Array): void {
  const beginning = bytes.subarray(0, MARK_BYTES_MAX).toHex();
  if (!COMPRESSED.some((mark) => beginning.startsWith(mark))) return;
  throw new CommandError("it is compressed; unpack it first, for example with gunzip");
}

/** Converts the next bytes, or, without `bytes`, checks that the text is complete. */
function converted(utf16: TextDecoder, bytes?: Uint8Array): Uint8Array {
  try {
    return utf8(bytes === undefined ? utf16.decode() : utf16.decode(bytes, { stream: true }));
  } catch {
    throw new CommandError("it looks like UTF-16, but is damaged; save it as UTF-8");
  }
}

function withoutMark(bytes: Uint8Array): Uint8Array {
  const isMarked = bytes[0] === 0xef && bytes[1] === 0xbb && bytes[2] === 0xbf;
  return isMarked ? bytes.subarray(MARK_BYTES_MAX) : bytes;
}

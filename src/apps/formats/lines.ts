/** Reads text line by line, with the line ends of any system. */

import { CommandError, concat, fromUtf8, utf16Decoder, utf8 } from "../../base/mod.ts";

const NEWLINE = 0x0a;

export type Line = { readonly number: number; readonly text: string };

const MARK_BYTES_MAX = 3;
/** The first bytes of gzip, zstd, xz and zip files. Text never begins with them. */
const COMPRESSED = ["1f8b", "28b52f", "fd377a", "504b03"];

/** Yields the non-empty lines with their numbers. Throws {@link CommandError} if it is not text. */
export async function* readLines(
  chunks: AsyncIterable<Uint8Array>,
  bytesMax: number,
): AsyncGenerator<Line, void, void> {
  let rest: Uint8Array[] = [];
  let length = 0;
  let number = 0;
  const complete = (last: Uint8Array): Line[] => {
    const text = fromUtf8(concat([...rest, last]));
    rest = [];
    length = 0;
    if (!text.ok) {
      throw new CommandError(`line ${number + 1} is not UTF-8 text; save it as UTF-8`);
    }
    const lines = text.value.replace(/\r$/, "").split("\r");
    return lines.map((text) => ({ number: ++number, text })).filter(({ text }) =>
      text.trim() !== ""
    );
  };
  for await (const chunk of asUtf8(chunks)) {
    let start = 0;
    for (let end = chunk.indexOf(NEWLINE); end >= 0; end = chunk.indexOf(NEWLINE, start)) {
      yield* complete(chunk.subarray(start, end));
      start = end + 1;
    }
    rest.push(chunk.slice(start));
    length += chunk.length - start;
    if (length > bytesMax) {
      throw new CommandError(`line ${number + 1} is longer than ${bytesMax} bytes`);
    }
  }
  yield* complete(new Uint8Array(0));
}

/** Converts UTF-16 to UTF-8 and drops a byte order mark, since PowerShell writes both. */
async function* asUtf8(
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
      checkUncompressed(bytes);
      utf16 = utf16Decoder(bytes);
      if (utf16 === null) bytes = withoutMark(bytes);
    }
    yield utf16 === null ? bytes : converted(utf16, bytes);
  }
  if (start !== null) yield withoutMark(start);
  if (utf16 !== null) yield converted(utf16);
}

function checkUncompressed(bytes: Uint8Array): void {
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

/** Reads text line by line, with the line ends of any system. */

import { CommandError, concat, decodePart, decoderFor, EMPTY } from "../../base/mod.ts";

export type Line = { readonly number: number; readonly text: string };

const MARK_BYTES_MAX = 3;
/** The first bytes of gzip, zstd, xz and zip files. Text never begins with them. */
const COMPRESSED = ["1f8b", "28b52f", "fd377a", "504b03"];

/** Yields the non-empty lines with their numbers. Throws {@link CommandError} if it is not text. */
export async function* readLines(
  chunks: AsyncIterable<Uint8Array>,
  lengthMax: number,
): AsyncGenerator<Line, void, void> {
  let decoder: TextDecoder | undefined;
  let beginning: Uint8Array = EMPTY;
  let rest = "";
  let number = 0;
  function* linesOf(bytes: Uint8Array, isLast: boolean): Generator<Line, void, void> {
    decoder ??= decoderFor(uncompressed(bytes));
    const decoded = decodePart(decoder, bytes, { line: number + 1, isLast });
    if (!decoded.ok) throw new CommandError(decoded.error);
    const lines = decoded.value.split("\n");
    lines[0] = rest + lines[0];
    rest = isLast ? "" : lines.pop() as string;
    for (const text of lines.flatMap((line) => line.replace(/\r$/, "").split("\r"))) {
      number++;
      if (text.trim() !== "") yield { number, text };
    }
    if (rest.length > lengthMax) {
      throw new CommandError(`line ${number + 1} is longer than ${lengthMax} bytes`);
    }
  }
  for await (const chunk of chunks) {
    const bytes = decoder ? chunk : beginning = concat([beginning, chunk]);
    if (decoder || bytes.length >= MARK_BYTES_MAX) yield* linesOf(bytes, false);
  }
  yield* linesOf(decoder ? EMPTY : beginning, true);
}

function uncompressed(bytes: Uint8Array): Uint8Array {
  const beginning = bytes.subarray(0, MARK_BYTES_MAX).toHex();
  if (!COMPRESSED.some((mark) => beginning.startsWith(mark))) return bytes;
  throw new CommandError("it is compressed; unpack it first, for example with gunzip");
}

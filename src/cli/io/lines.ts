/** Reads text line by line, with the line ends of any system. */

import { concat, fromUtf8 } from "../../base/mod.ts";
import { CommandError } from "../error.ts";
import { asUtf8 } from "./utf8_input.ts";

const NEWLINE = 0x0a;

export type Line = { readonly number: number; readonly text: string };

/** Empty lines are counted, but not returned. Throws {@link CommandError} if it is not text. */
export async function* linesOf(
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

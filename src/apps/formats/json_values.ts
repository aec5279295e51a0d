/** Reads a sequence of JSON values. Each is on one line, or formatted over several lines. */

import { type JsonFault, jsonFault, usageError } from "../../base/mod.ts";
import type { Line } from "./lines.ts";

export type JsonValueWithLineNumber = {
  /** The number of the line on which the value begins. */
  readonly line: number;
  readonly value: unknown;
};

/** Throws {@link CommandError} with the line and the reason if the input is not valid JSON. */
export async function* readJsonValues(
  lines: AsyncIterable<Line>,
  lengthMax: number,
): AsyncGenerator<JsonValueWithLineNumber, void, void> {
  let open: Line[] = [];
  let depth = 0;
  let length = 0;
  for await (const line of lines) {
    if (open.length === 0) {
      const value = parsed(line.text);
      if (value !== undefined) {
        yield { line: line.number, value };
        continue;
      }
    }
    open.push(line);
    length += line.text.length;
    depth += bracketsLeftOpen(line.text);
    if (depth > 0 && length <= lengthMax) continue;
    yield complete(open);
    [open, depth, length] = [[], 0, 0];
  }
  if (open.length > 0) yield complete(open);
}

function complete(lines: readonly Line[]): JsonValueWithLineNumber {
  const text = lines.map((line) => line.text).join("\n");
  const value = parsed(text);
  if (value !== undefined) return { line: lines[0]?.number ?? 1, value };
  // The line end shows a string that is not closed.
  const whole = bracketsLeftOpen(lines.at(-1)?.text ?? "") === -Infinity ? `${text}\n` : text;
  const fault = jsonFault(whole) as JsonFault;
  const line = lines[whole.slice(0, fault.offset).split("\n").length - 1];
  throw usageError(`line ${line?.number}: it is not valid JSON: ${reasonAt(whole, fault)}`);
}

/** Undefined if the text is not valid JSON. */
function parsed(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/** Counts the brackets that a line of JSON leaves open. -Infinity if a string is not closed. */
function bracketsLeftOpen(line: string): number {
  // The strings are taken out in two steps, because one pattern could exhaust the stack.
  const outside = line.replace(/\\./g, "").replace(/"[ !#-\uffff]*"/g, "");
  if (outside.includes('"')) return -Infinity;
  return outside.replace(/[^[{]/g, "").length - outside.replace(/[^\]}]/g, "").length;
}

function reasonAt(text: string, { offset, text: unexpected }: JsonFault): string {
  if (offset === text.length) return "it is incomplete";
  if (text.charAt(offset) < " ") {
    return "a string does not end on its line; write line ends and tabs in it as \\n and \\t";
  }
  const isAfterComma = /,\s*$/.test(text.slice(0, offset)) && /[\]}]/.test(text.charAt(offset));
  return isAfterComma
    ? `there is a comma before the closing ${text[offset]}`
    : unexpected.replace(/line \d+, /, "");
}

/** Reads a sequence of JSON values. Each is on one line, or formatted over several lines. */

import { usageError } from "../../base/mod.ts";
import type { Line } from "../io/lines.ts";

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
    yield await complete(open);
    [open, depth, length] = [[], 0, 0];
  }
  if (open.length > 0) yield await complete(open);
}

async function complete(lines: readonly Line[]): Promise<JsonValueWithLineNumber> {
  const text = lines.map((line) => line.text).join("\n");
  const value = parsed(text);
  if (value !== undefined) return { line: lines[0]?.number ?? 1, value };
  const fault = await faultIn(text);
  throw usageError(`line ${lines[fault.line - 1]?.number}: ${fault.reason}`);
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
  let count = 0;
  for (let at = 0; at < line.length; at++) {
    const char = line[at];
    if (char === "{" || char === "[") count++;
    else if (char === "}" || char === "]") count--;
    else if (char === '"') {
      at = endOfString(line, at + 1);
      if (at < 0) return -Infinity;
    }
  }
  return count;
}

/** The position of the closing quote. -1 if the line ends or has a control character before it. */
function endOfString(line: string, start: number): number {
  for (let at = start; at < line.length; at++) {
    const char = line[at] as string;
    if (char === '"') return at;
    if (char < " ") return -1;
    if (char === "\\") at++;
  }
  return -1;
}

type TextPosition = { readonly line: number; readonly column: number; readonly offset: number };
type Fault = { readonly line: number; readonly reason: string };

/** Finds the line and the reason of an error, which `JSON.parse` does not always report. */
async function faultIn(text: string): Promise<Fault> {
  const { parse } = await import("@humanwhocodes/momoa");
  const broken = text.split("\n").findIndex((line) => bracketsLeftOpen(line) === -Infinity) + 1;
  try {
    parse(text, { mode: "json" });
  } catch (error) {
    const { message, line, column, offset } = error as Error & TextPosition;
    const isAtEnd = message.startsWith("Unexpected end") || /^[{[]\s*$/.test(text.slice(offset));
    const reason = isAtEnd ? "it is incomplete" : reasonAt(text, { line, column, offset });
    if (broken === 0 || line < broken) return { line, reason: `it is not valid JSON: ${reason}` };
  }
  const reason = "a string does not end on its line; write line ends and tabs in it as \\n and \\t";
  return { line: broken, reason: `it is not valid JSON: ${reason}` };
}

function reasonAt(text: string, { column, offset }: TextPosition): string {
  const char = String.fromCodePoint(text.codePointAt(offset) ?? 0);
  const isAfterComma = /,\s*$/.test(text.slice(0, offset)) && /[\]}]/.test(char);
  if (isAfterComma) return `there is a comma before the closing ${char}`;
  return `unexpected ${char} at column ${column}`;
}

/** Values as text, as indented JSON and as hexadecimal digits, and the way back for the editor. */

import { escapeForTerminal, fromUtf8, jsonFault, utf8 } from "../../../base/mod.ts";

/** Longer values are not indented and not edited, which would keep the browser busy. */
export const EDITABLE_VALUE_BYTES_MAX = 128 * 1_024;
/** The deepest indentation. Without a limit, deeply nested JSON would grow quadratically. */
const INDENT_MAX = 20;
const JSON_TOKEN = /"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s{}[\],:"]+/g;

/** Indents JSON as text, because parsing would round numbers. Returns null for other values. */
export function indentedJson(value: Uint8Array): string | null {
  const text = value.length <= EDITABLE_VALUE_BYTES_MAX ? fromUtf8(value) : null;
  if (!text?.ok || jsonFault(text.value)) return null;
  let depth = 0;
  const line = (): string => `\n${"  ".repeat(Math.min(depth, INDENT_MAX))}`;
  const tokens = Array.from(text.value.matchAll(JSON_TOKEN), ([token]) => {
    if (token === "{" || token === "[") depth++;
    if (token === "}" || token === "]") depth--;
    if (token === "{" || token === "[" || token === ",") return token + line();
    if (token === "}" || token === "]") return line() + token;
    return token === ":" ? ": " : token;
  });
  return tokens.join("");
}

/** The bytes from `start` to `end`, both moved to the beginning of a character. */
export function sliceAtUtf8Boundaries(value: Uint8Array, start: number, end: number): Uint8Array {
  const aligned = (at: number): number => {
    const limit = at === 0 ? 0 : at + 3;
    while (at < limit && ((value[at] ?? 0) & 0xc0) === 0x80) at++;
    return at;
  };
  return value.subarray(aligned(start), aligned(end));
}

/** Lines of offset, digits and ASCII characters. */
export function hexDump(bytes: Uint8Array, place: { offset: number; columns: number }): string {
  const { offset, columns } = place;
  const lines: string[] = [];
  for (let at = 0; at < bytes.length; at += columns) {
    const row = bytes.subarray(at, at + columns);
    const characters = String.fromCharCode(...row).replace(/[^ -~]/g, ".");
    const position = (offset + at).toString(16).padStart(6, "0");
    lines.push(`${position}  ${hexText(row).padEnd(3 * columns)} ${characters}`);
  }
  return lines.join("\n");
}

export function hexText(bytes: Uint8Array): string {
  return bytes.toHex().replace(/..(?!$)/g, "$& ");
}

/** Parses pairs of hexadecimal digits with optional spaces. Returns null for other text. */
export function fromHexText(text: string): Uint8Array | null {
  const words = text.split(/\s+/);
  if (words.some((word) => word.length % 2 === 1 || /[^0-9a-f]/i.test(word))) return null;
  return Uint8Array.from(words.join("").match(/../g) ?? [], (pair) => parseInt(pair, 16));
}

/** The value as text, or null if a text field would hide or change any part of it. */
export function editableText(value: Uint8Array): string | null {
  const text = fromUtf8(value);
  const isKept = text.ok && !text.value.includes("\r") && escapeForTerminal(value) === text.value &&
    utf8(text.value).length === value.length;
  return isKept ? text.value : null;
}

/**
 * The stored inputs of a target in `corpus/NAME.txt`. Each line is an input in hexadecimal, or a JSON
 * string with one character per byte. Lines that start with # are comments.
 */

import { latin1Bytes } from "../../src/base/mod.ts";

export function readCorpus(name: string): Uint8Array[] {
  let text: string;
  try {
    text = Deno.readTextFileSync(corpusFile(name));
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return [];
    throw error;
  }
  return text.split("\n").filter((line) => line !== "" && !line.startsWith("#")).map(parseInput);
}

/** Adds the smallest new inputs of a run, from which later runs start. */
export function growCorpus(name: string, found: readonly Uint8Array[], remark: string): number {
  const kept = found.filter(({ length }) => length <= KEPT_BYTES_MAX)
    .sort((a, b) => a.length - b.length).slice(0, KEPT_MAX);
  const lines = [`# ${remark}`, ...kept.map(inputLine)];
  Deno.writeTextFileSync(corpusFile(name), `${lines.join("\n")}\n`, { append: true });
  return kept.length;
}

const KEPT_BYTES_MAX = 400;
const KEPT_MAX = 40;

function corpusFile(name: string): URL {
  return new URL(`corpus/${name}.txt`, import.meta.url);
}

export function parseInput(line: string): Uint8Array {
  if (line.startsWith('"')) return latin1Bytes(JSON.parse(line));
  return Uint8Array.fromHex(line.trim());
}

/** Formats an input as a line of the corpus. */
export function inputLine(bytes: Uint8Array): string {
  const isText = bytes.every((byte) => byte === 10 || byte === 13 || (byte >= 32 && byte < 127));
  return isText && bytes.length > 0 ? JSON.stringify(String.fromCharCode(...bytes)) : bytes.toHex();
}

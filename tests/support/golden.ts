/**
 * Compares the output of tests with stored files. `KEVA_UPDATE=1` updates the files; then review the
 * diff.
 */

import assert from "node:assert/strict";

export const UPDATE: boolean = Deno.env.get("KEVA_UPDATE") === "1";

/** Fails if the file `name`, relative to `here`, differs from `actual`. */
export function golden(here: string, name: string, actual: string): void {
  const path = new URL(`testdata/${name}`, here);
  if (UPDATE) Deno.writeTextFileSync(path, actual);
  assert.equal(actual, Deno.readTextFileSync(path), `${name} (KEVA_UPDATE=1 accepts the change)`);
}

/** Formats bytes as lines with offset, hexadecimal and printable characters. */
export function hexDump(bytes: Uint8Array): string {
  let text = "";
  for (let at = 0; at < bytes.length; at += 16) {
    const row = bytes.subarray(at, at + 16);
    const digits = row.toHex().replace(/../g, "$& ").padEnd(48);
    const letters = Array.from(row, (byte) => byte > 32 && byte < 127 ? byte : 46);
    text += `${at.toString(16).padStart(4, "0")}  ${digits} ${String.fromCharCode(...letters)}\n`;
  }
  return text;
}

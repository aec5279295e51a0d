/**
 * Values start with a unique number. The rest only determines their size.
 */

import { utf8 } from "../../../src/base/mod.ts";

export function paddedValue(name: string, sizeBytes: number): Uint8Array {
  return utf8(`${name};`.padEnd(sizeBytes, "."));
}

export function nameOf(value: Uint8Array): string {
  const text = new TextDecoder().decode(value);
  const end = text.indexOf(";");
  return end < 0 ? text : text.slice(0, end);
}

/** The output of `--json`: one line per item or event. */

import { fromUtf8 } from "../../base/mod.ts";

/** Control characters and invisible characters, which `JSON.stringify` does not always escape. */
const INVISIBLE = /[\p{C}\p{Zl}\p{Zp}]/gu;

/** A JSON line with `key` and `value` in base64, and as `keyText` and `valueText` if text. */
export function keyValueJsonLine(
  fields: {
    readonly key?: Uint8Array;
    readonly value?: Uint8Array;
    readonly [name: string]: unknown;
  },
): string {
  const bytes: Record<string, string> = {};
  const texts: Record<string, string> = {};
  for (const name of ["key", "value"] as const) {
    const given = fields[name];
    if (given === undefined) continue;
    bytes[name] = given.toBase64();
    const text = fromUtf8(given);
    if (text.ok) texts[`${name}Text`] = text.value;
  }
  return terminalSafeJson({ ...fields, ...bytes, ...texts });
}

/** A line of JSON in which control characters are escaped, so that it cannot control a terminal. */
export function terminalSafeJson(value: unknown): string {
  return `${JSON.stringify(value).replace(INVISIBLE, escape)}\n`;
}

function escape(char: string): string {
  const codes = Array.from({ length: char.length }, (_, at) => char.charCodeAt(at));
  return codes.map((code) => `\\u${code.toString(16).padStart(4, "0")}`).join("");
}

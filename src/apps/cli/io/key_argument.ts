/**
 * Keys in arguments: text, the quoted form in which `keva list` prints some keys, base64 or
 * hexadecimal.
 */

import { Argument, Option } from "@commander-js/extra-typings";
import { limits, parseQuotedKey, usageError, utf8 } from "../../../base/mod.ts";

export type KeyEncodingFlags = { readonly keyBase64?: true; readonly keyHex?: true };

export function keyBase64Option(name = "KEY") {
  return new Option("--key-base64", `${name} is in base64`).conflicts("keyHex");
}

export function keyHexOption(name = "KEY") {
  return new Option("--key-hex", `${name} is in hexadecimal`);
}

export function prefixArgument() {
  return new Argument("[prefix]", "only keys that begin with this").default("", "all keys");
}

export function parseKey(text: string, options: KeyEncodingFlags): Uint8Array {
  const key = parsePrefix(text, options);
  if (key.length === 0) throw usageError("the key is empty; a key has at least one byte");
  return key;
}

/** Like {@link parseKey}, but the prefix may be empty. */
export function parsePrefix(text: string, options: KeyEncodingFlags): Uint8Array {
  const key = keyBytes(text, options);
  if (key.length > limits.keyBytesMax) {
    throw usageError(`the key has ${key.length} bytes; at most ${limits.keyBytesMax} are allowed`);
  }
  return key;
}

function keyBytes(text: string, options: KeyEncodingFlags): Uint8Array {
  try {
    if (options.keyBase64) return Uint8Array.fromBase64(text);
    if (options.keyHex) return Uint8Array.fromHex(text);
  } catch {
    throw usageError(`the key is not valid ${options.keyBase64 ? "base64" : "hexadecimal"}`);
  }
  if (!text.isWellFormed()) throw usageError("the key is not valid text; use --key-base64");
  const quoted = parseQuotedKey(text);
  if (!quoted.ok) throw usageError(`the key is ambiguous: ${quoted.error}`);
  return quoted.value ?? utf8(text);
}

/**
 * The list of authorised keys, in the format of OpenSSH's `authorized_keys`: one public key per
 * line, followed by the identity of its node. A node may have several keys, for example while one
 * replaces another. Empty lines and lines that begin with `#` are ignored, and so is a line
 * that repeats a key for the same node.
 */

import { err, ok, type Result } from "../../base/mod.ts";
import { parsePublicKey, type PublicKey } from "./public_key.ts";

/** The size limit for a file of authorised keys. */
export const AUTHORISED_KEYS_BYTES_MAX = 1024 * 1024;

export type AuthorisedKey = {
  /** The node's identity. */
  readonly node: string;
  readonly key: PublicKey;
  /** The line number in the file, from 1. */
  readonly line: number;
};

/** All keys, or one error for each invalid line. */
export function parseAuthorisedKeys(
  text: string,
): Result<AuthorisedKey[], { readonly line: number; readonly reason: string }[]> {
  const keys = new Map<string, AuthorisedKey>();
  const errors: { line: number; reason: string }[] = [];
  for (const [at, content] of text.split("\n").entries()) {
    const line = at + 1;
    if (content.trim() === "" || content.trimStart().startsWith("#")) continue;
    const parsed = parsePublicKey(content);
    if (!parsed.ok) {
      errors.push({ line, reason: parsed.error });
      continue;
    }
    const key = parsed.value;
    const reason = objection(key, keys.get(key.bytes.toHex()));
    if (reason !== null) errors.push({ line, reason });
    else if (!keys.has(key.bytes.toHex())) {
      keys.set(key.bytes.toHex(), { node: nodeOf(key), key, line });
    }
  }
  return errors.length === 0 ? ok([...keys.values()]) : err(errors);
}

/** The node's identity is the first word of the key's comment. The rest is free text. */
function nodeOf({ comment }: PublicKey): string {
  return comment.split(/\s/, 1)[0] as string;
}

/** Returns why a key is refused, or null. `before` is an earlier line with the same key. */
function objection(key: PublicKey, before: AuthorisedKey | undefined): string | null {
  if (key.comment === "") return "the identity of the node is missing after the key";
  if (before === undefined || before.node === nodeOf(key)) return null;
  return `line ${before.line} has the same key, for ${before.node}`;
}

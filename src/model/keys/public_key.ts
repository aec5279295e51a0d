/** Public keys: `ssh-ed25519 AAAA… host1`, as in OpenSSH's `.pub` and `authorized_keys` files. */

import {
  concat,
  err,
  fromBase64,
  type Hash,
  ok,
  printableText,
  type Result,
  utf8,
} from "../../base/mod.ts";
import { ED25519, KEY_BYTES, SshReader, sshString } from "./ssh_wire.ts";

export type PublicKey = {
  /** The raw Ed25519 key, which has 32 bytes. */
  readonly bytes: Uint8Array;
  /** The text after the key, which may be empty. In a list of authorised keys it names the node. */
  readonly comment: string;
};

const COMMENT_LENGTH_MAX = 255;

export function publicKeyLine({ bytes, comment }: PublicKey): string {
  return `${ED25519} ${blob(bytes).toBase64()} ${comment}`.trimEnd();
}

/** `SHA256:…`, as `ssh-keygen -l` prints it, to compare keys by eye. */
export function fingerprint(hash: Hash, { bytes }: PublicKey): string {
  return `SHA256:${hash.sha256(blob(bytes)).toBase64({ omitPadding: true })}`;
}

export function parsePublicKey(line: string): Result<PublicKey, string> {
  const [type = "", encoded, ...rest] = line.trim().split(/[ \t]+/);
  if (type !== ED25519) return err(otherType(type));
  if (encoded === undefined) return err(`the key is missing after ${ED25519}`);
  const comment = rest.join(" ");
  if (!isValidComment(comment)) {
    return err(`a comment must be at most ${COMMENT_LENGTH_MAX} printable characters`);
  }
  const reader = new SshReader(fromBase64(encoded) ?? new Uint8Array(0));
  const inner = reader.text();
  const bytes = reader.string();
  if (inner !== ED25519 || bytes?.length !== KEY_BYTES || !reader.ended) {
    return err(`the text after ${ED25519} is not a valid key: it is incomplete or mistyped`);
  }
  return ok({ bytes: bytes.slice(), comment });
}

/** Whether `text` can be the comment of a key: one line without terminal control characters. */
export function isValidComment(text: string): boolean {
  return text.length <= COMMENT_LENGTH_MAX && !/[\r\n]/.test(text) && printableText(text) === text;
}

function blob(key: Uint8Array): Uint8Array {
  return concat([sshString(utf8(ED25519)), sshString(key)]);
}

function otherType(type: string): string {
  if (/^(ssh|ecdsa|sk)-/.test(type)) {
    return `the key is of type ${printableText(type)}; only ${ED25519} is supported`;
  }
  return `a public key begins with "${ED25519}"`;
}

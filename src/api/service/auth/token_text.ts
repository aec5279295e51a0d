/**
 * The text of a token, and its record in the cluster. The record can verify the text but does not
 * contain it.
 *
 * ```
 * text     keva_ id _ secret     id: 12 hexadecimal digits; secret: 32 random bytes in base64url
 * record   version u8 (1), id, created at u64 (ms since 1970), roles: count u8, each a text,
 *          salt, SHA-256 of the salt and the text; with version 2 (level 4) its end u64
 *          version 3 (level 4) is a user, whose secret is the scrypt of its password and the salt
 * ```
 *
 * Texts are preceded by their length as u16, salt and hash as u32.
 */

import {
  type ByteReader,
  ByteWriter,
  concat,
  decode,
  DecodeError,
  type Hash,
  limits,
  type Random,
  type Result,
  Secret,
  utf8,
} from "../../../base/mod.ts";
import { isTokenOrRoleName } from "../../../model/access/mod.ts";
import { RecordTable } from "../../../state/kv/mod.ts";

const VERSION = 1;
const VERSION_WITH_END = 2;
const VERSION_OF_USER = 3;
const ID_BYTES = 6;
const SECRET_BYTES = 32;
const SALT_BYTES = 16;
const HASH_BYTES = 32;
const BASE64 = { alphabet: "base64url", omitPadding: true } as const;
const TEXT = /^keva_([0-9a-z]{12})_[A-Za-z0-9_-]{43}$/;
const ID = /^[0-9a-f]{12}$/;

export type TokenVerifier = {
  /** The id of the token, which is the part of its text that is not secret. */
  readonly id: string;
  readonly createdAtMs: number;
  readonly roles: readonly string[];
  /** When it expires, in cluster time without corrections, which must not revive a token. */
  readonly endsAtMs?: number | undefined;
  /** Whether the text is derived from a password. */
  readonly isUser?: true;
  readonly salt: Uint8Array;
  readonly hash: Uint8Array;
};

export const TOKENS = new RecordTable<{ readonly name: string; readonly check: TokenVerifier }>({
  kind: "token",
  nameOf: ({ name }) => name,
  read: (reader, name) => ({ name, check: readTokenVerifier(reader) }),
  write: (writer, { check }) => writer.raw(encodeTokenVerifier(check)),
});

export function newTokenId(random: Random): string {
  return random.bytes(ID_BYTES).toHex();
}

export function newTokenText(id: string, random: Random): Secret {
  return tokenText(id, random.bytes(SECRET_BYTES));
}

export function newLoginSecret(random: Random): Secret {
  return new Secret(random.bytes(SECRET_BYTES).toBase64(BASE64));
}

/** Derives a token from an invitation's secret and the user's nonce, which the inviter lacks. */
export function loginTokenText(
  id: string,
  { secret, nonce }: { readonly secret: string; readonly nonce: string },
  hash: Hash,
): Secret {
  return tokenText(id, hash.sha256(new ByteWriter().text(secret).text(nonce).finish()));
}

export function tokenText(id: string, secret: Uint8Array): Secret {
  return new Secret(`keva_${id}_${secret.toBase64(BASE64)}`);
}

/** The id in the text of a token, or null if `text` is not one. */
export function tokenIdOf(text: string): string | null {
  return TEXT.exec(text)?.[1] ?? null;
}

/** The id within a token's text, or one derived from its hash if an operator chose the text. */
export function parseOrDeriveTokenId(text: string, hash: Hash): string {
  return tokenIdOf(text) ?? hash.sha256(utf8(text)).slice(0, ID_BYTES).toHex();
}

export function saltedHash(
  text: Secret,
  { random, hash }: { random: Random; hash: Hash },
  salt = random.bytes(SALT_BYTES),
): Pick<TokenVerifier, "salt" | "hash"> {
  return { salt, hash: digest(text.reveal(), salt, hash) };
}

/** Verifies a token's text. It compares in constant time, so that timing reveals nothing. */
export function verifyTokenText(text: string, check: TokenVerifier, hash: Hash): boolean {
  return hash.equal(digest(text, check.salt, hash), check.hash);
}

export function encodeTokenVerifier(check: TokenVerifier): Uint8Array {
  const version = check.isUser ? VERSION_OF_USER : check.endsAtMs ? VERSION_WITH_END : VERSION;
  const writer = new ByteWriter().u8(version).text(check.id)
    .u64(check.createdAtMs);
  writer.u8(check.roles.length);
  for (const role of check.roles) writer.text(role);
  writer.bytes(check.salt).bytes(check.hash);
  return (check.endsAtMs ? writer.u64(check.endsAtMs) : writer).finish();
}

/** Decodes the record of a token. Its salt and hash are views of `bytes`, not copies. */
export function decodeTokenVerifier(bytes: Uint8Array): Result<TokenVerifier, string> {
  return decode(bytes, readTokenVerifier);
}

function readTokenVerifier(reader: ByteReader): TokenVerifier {
  const version = reader.tag([VERSION, VERSION_WITH_END, VERSION_OF_USER], "version of a token");
  const id = reader.text();
  if (!ID.test(id)) throw new DecodeError("id of a token");
  const createdAtMs = reader.u64();
  const roles: string[] = [];
  for (let left = reader.u8(); left > 0; left--) roles.push(reader.text());
  if (roles.length > limits.rolesPerTokenMax || !roles.every(isTokenOrRoleName)) {
    throw new DecodeError("roles of a token");
  }
  const salt = reader.bytes();
  const hash = reader.bytes();
  if (salt.length !== SALT_BYTES || hash.length !== HASH_BYTES) throw new DecodeError("hash");
  return {
    id,
    createdAtMs,
    roles,
    salt,
    hash,
    ...version === VERSION_WITH_END && { endsAtMs: reader.u64() },
    ...version === VERSION_OF_USER && { isUser: true },
  };
}

function digest(text: string, salt: Uint8Array, hash: Hash): Uint8Array {
  return hash.sha256(concat([salt, utf8(text)]));
}

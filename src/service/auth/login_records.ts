/**
 * Invitations for users as records of the kind `login`, named as their future tokens.
 *
 * ```
 * body   a record of a token as bytes, whose hash is that of the secret; origin: text;
 *        expiry u64 (steady time); has author u8, then its name: text, and its revision u64
 * ```
 *
 * Invariant: no name has both a token and such a record.
 */

import { assert, ByteWriter, decode, DecodeError, type Result } from "../../base/mod.ts";
import type { Revision, StateRecord } from "../../kv/mod.ts";
import { type Author, isRevoked } from "../../members/mod.ts";
import type { Replica } from "../../node/mod.ts";
import { storedRecords } from "./stored_records.ts";
import { decodeTokenCheck, encodeTokenCheck, type TokenCheck } from "./token_text.ts";

/** The first level with these records. */
export const LOGIN_LEVEL = 3;

export type Login = {
  readonly check: TokenCheck;
  /** Of the cluster that has made it. A restored one refuses it, because it may be used by now. */
  readonly origin: string;
  readonly expiresMs: number;
  /** If it is revoked, the invitation has ended. */
  readonly author: Author | null;
};

export type StoredLogin = Login & { readonly name: string; readonly revision: Revision };

export function encodeLogin({ check, origin, expiresMs, author }: Login): Uint8Array {
  const writer = new ByteWriter().bytes(encodeTokenCheck(check)).text(origin).u64(expiresMs);
  writer.u8(Number(author !== null));
  if (author !== null) writer.text(author.name).u64(author.revision);
  return writer.finish();
}

export function decodeLogin(bytes: Uint8Array): Result<Login, string> {
  return decode(bytes, (reader) => {
    const check = decodeTokenCheck(reader.bytes());
    if (!check.ok) throw new DecodeError(check.error);
    return {
      check: check.value,
      origin: reader.text(),
      expiresMs: reader.u64(),
      author: reader.flag() ? { name: reader.text(), revision: reader.u64() } : null,
    };
  });
}

/** Also those that have ended. */
export const storedLogins = storedRecords("login", loginOf);

export function storedLogin({ state }: Replica, name: string): StoredLogin | undefined {
  const record = state.record("login", name);
  return record && loginOf(record);
}

export function openLogins(replica: Replica): StoredLogin[] {
  return storedLogins(replica).filter((login) => endOf(login, replica) === null);
}

/** Why it cannot be used, as the end of a sentence; or null. */
export function endOf({ origin, expiresMs, author }: Login, replica: Replica): string | null {
  if (origin !== replica.origin) return "was made before the cluster was restored";
  if (author !== null && isRevoked(replica.state, author)) {
    return "was made with a certificate or token that was revoked";
  }
  return steadyTimeMs(replica) < expiresMs ? null : "has expired";
}

/** Cluster time without its corrections, which therefore neither prolong nor revive an invitation. */
export function steadyTimeMs({ clusterTimeMs, state }: Replica): number {
  return clusterTimeMs - state.timeSetting.correctionMs;
}

function loginOf({ name, revision, body }: StateRecord): StoredLogin {
  const login = decodeLogin(body);
  assert(login.ok, `login ${name} is a record that this version can read`);
  return { name, revision, ...login.value };
}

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

import { type ByteReader, type ByteWriter, DecodeError } from "../../../base/mod.ts";
import { RecordTable } from "../../../state/kv/mod.ts";
import { type InvitationAuthor, isRevoked } from "../../../consensus/members/mod.ts";
import type { Replica } from "../../../node/mod.ts";
import {
  decodeTokenVerifier,
  encodeTokenVerifier,
  TOKENS,
  type TokenVerifier,
} from "./token_text.ts";

export type Login = {
  readonly name: string;
  readonly check: TokenVerifier;
  /**
   * The id of the cluster that made the invitation. A restored cluster refuses the invitation,
   * because it may have been used after the backup.
   */
  readonly origin: string;
  readonly expiresMs: number;
  /** The inviter's token or certificate. Revoking it ends the invitation. */
  readonly author: InvitationAuthor | null;
};

/** All stored invitations, including those that have expired or whose inviter was revoked. */
export const LOGINS = new RecordTable<Login>({
  kind: "login",
  nameOf: ({ name }) => name,
  read: readLogin,
  write: writeLogin,
});

export function writeLogin(writer: ByteWriter, { check, origin, expiresMs, author }: Login): void {
  writer.bytes(encodeTokenVerifier(check)).text(origin).u64(expiresMs).u8(Number(author !== null));
  if (author !== null) writer.text(author.name).u64(author.revision);
}

export function readLogin(reader: ByteReader, name: string): Login {
  const check = decodeTokenVerifier(reader.bytes());
  if (!check.ok) throw new DecodeError(check.error);
  return {
    name,
    check: check.value,
    origin: reader.text(),
    expiresMs: reader.u64(),
    author: reader.flag() ? { name: reader.text(), revision: reader.u64() } : null,
  };
}

export function usableLoginInvitations(replica: Replica): Login[] {
  return LOGINS.all(replica.state).filter((login) =>
    checkInvitationUsable(login, replica) === null
  );
}

/** Why the invitation cannot be used, as the end of a sentence; or null. */
export function checkInvitationUsable(
  { origin, expiresMs, author }: Login,
  replica: Replica,
): string | null {
  if (origin !== replica.origin) return "was made before the cluster was restored";
  if (author !== null && isRevoked(replica.state, author)) {
    return "was made with a certificate or token that was revoked";
  }
  if (author !== null && hasTokenExpired(replica, author.name)) {
    return "was made with a token that has expired";
  }
  return uncorrectedClusterTimeMs(replica) < expiresMs ? null : "has expired";
}

export function hasTokenExpired(replica: Replica, name: string): boolean {
  const endsAtMs = TOKENS.get(replica.state, name)?.check.endsAtMs ?? Infinity;
  return uncorrectedClusterTimeMs(replica) >= endsAtMs;
}

/** The replicated clock without its corrections, which must not prolong or revive an invitation. */
export function uncorrectedClusterTimeMs({ clusterTimeMs, state }: Replica): number {
  return clusterTimeMs - state.timeSetting.correctionMs;
}

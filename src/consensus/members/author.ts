/**
 * The token or client certificate with which an invitation was made. Revoking it ends the
 * invitation.
 */

import type { Check, RecordSource, Revision } from "../../state/kv/mod.ts";

export type InvitationAuthor = { readonly name: string; readonly revision: Revision };

/** Starts the record name of a client certificate. No token name can, as those have no spaces. */
export const CERTIFICATE_RECORD_PREFIX = "certificate ";

/** Looks up the record of the token or certificate `name`. The operator token has none. */
export function findInvitationAuthor(
  state: RecordSource,
  name: string,
): InvitationAuthor | undefined {
  const record = state.record(kindOf(name), name);
  return record && { name, revision: record.revision };
}

export function isRevoked(state: RecordSource, { name, revision }: InvitationAuthor): boolean {
  return findInvitationAuthor(state, name)?.revision !== revision;
}

/** A precondition for a write: the token or certificate has not been revoked. */
export function authorNotRevokedCheck({ name, revision }: InvitationAuthor): Check {
  return { kind: "record", of: kindOf(name), name, revision };
}

function kindOf(name: string): "setting" | "token" {
  return name.startsWith(CERTIFICATE_RECORD_PREFIX) ? "setting" : "token";
}

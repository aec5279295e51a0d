/**
 * The token or client certificate with which an invitation was made. Revoking it ends the
 * invitation.
 */

import type { Check, RecordSource, Revision } from "../kv/mod.ts";

export type Author = { readonly name: string; readonly revision: Revision };

/**
 * The record of a client certificate is named by this prefix and its id. Token names have no
 * spaces.
 */
export const CERTIFICATE_PREFIX = "certificate ";

/**
 * Looks up a token or certificate by its record name. Undefined if it has none, like the operator
 * token.
 */
export function authorNamed(state: RecordSource, name: string): Author | undefined {
  const record = state.record(kindOf(name), name);
  return record && { name, revision: record.revision };
}

export function isRevoked(state: RecordSource, { name, revision }: Author): boolean {
  return authorNamed(state, name)?.revision !== revision;
}

/** A transaction check that holds until the author is revoked. */
export function authorCheck({ name, revision }: Author): Check {
  return { kind: "record", of: kindOf(name), name, revision };
}

function kindOf(name: string): "setting" | "token" {
  return name.startsWith(CERTIFICATE_PREFIX) ? "setting" : "token";
}

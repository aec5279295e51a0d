/** Finds the author of an invitation: the token or certificate whose revocation also ends it. */

import { err, ok, type Result } from "../../../base/mod.ts";
import {
  CERTIFICATE_RECORD_PREFIX,
  findInvitationAuthor,
  type InvitationAuthor,
} from "../../../consensus/members/mod.ts";
import type { Replica } from "../../../node/mod.ts";
import type { Caller } from "../access.ts";
import { storedCertificates } from "./authority_records.ts";
import { refusal, type ServiceError } from "../errors.ts";

const REVOKED = err(refusal("unauthenticated", "The certificate of this caller was revoked."));

/**
 * The record of the caller's token or certificate. It is null if the cluster cannot revoke them, as
 * with the operator token or a certificate of another authority. The replica must have caught up
 * before the call.
 */
export function findInviterCredential(
  replica: Replica,
  { name, token, fingerprint }: Caller,
): Result<InvitationAuthor | null, ServiceError> {
  if (token !== undefined) return ok(findInvitationAuthor(replica.state, name ?? "") ?? null);
  if (fingerprint === undefined) return ok(null);
  const found = storedCertificates(replica).find((one) => one.fingerprint === fingerprint);
  return found
    ? ok({ name: CERTIFICATE_RECORD_PREFIX + found.id, revision: found.revision })
    : REVOKED;
}

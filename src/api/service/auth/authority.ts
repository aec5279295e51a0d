/**
 * The certificate authority of the cluster: its creation and rotation, and client certificates.
 *
 * Invariant: its private key is in no answer and in no log line.
 */

import { callerNameFromCommonName } from "../../../model/access/mod.ts";
import {
  assert,
  err,
  type Hash,
  limits,
  type Log,
  ok,
  parsePem,
  type Result,
} from "../../../base/mod.ts";
import type { Revision, WithRevision, Write } from "../../../state/kv/mod.ts";
import type { Replica } from "../../../node/mod.ts";
import type {
  AuthorityIds,
  AuthorityView,
  CertificateList,
  CertificateView,
  IssuedCertificate,
  Revocation,
  Rotation,
} from "../../../model/wire/mod.ts";
import type { Caller } from "../access.ts";
import {
  type AdminChangeContext,
  type AdminDependencies,
  type AdminOptions,
  OUTDATED_REQUEST_ERROR,
} from "../admin_gate.ts";
import { updateAccess } from "./audit.ts";
import {
  AUTHORITY,
  type Authority,
  CERTIFICATES,
  certificateView,
  type ClientCertificate,
  storedAuthority,
  storedCertificates,
  trustedCertificates,
} from "./authority_records.ts";
import { newAuthority, signCertificate, type SigningPorts } from "./authority_signing.ts";
import { holderOf, keepNames } from "./names.ts";
import { planNewCredential } from "./new_credential.ts";
import type { PolicyInForce } from "./policy_in_force.ts";
import { rulesOfName } from "./token_rules.ts";
import { revoke } from "./revocation.ts";
import { type Answer, refusal, type ServiceError } from "../errors.ts";
import { linearize } from "../linearize.ts";
import { updateRecords, waitUntilApplied } from "../record_change.ts";

/** The TLS state of a node that uses the cluster's certificate authority (`tls.authority`). */
export interface NodeTlsAuthorityState {
  /** The authorities that clients should trust, as PEM. Null until the node has its certificate. */
  readonly certificates: string | null;
  /** Whether clients can verify the node. */
  readonly isReady: boolean;
}

export type AuthorityDependencies = SigningPorts & {
  readonly hash: Hash;
  readonly log: Log;
  /** Absent if this node does not use the authority, although the cluster may have one. */
  readonly inUse?: NodeTlsAuthorityState | undefined;
};

export type AuthorityServiceOptions = AdminDependencies & {
  /** The signer and other parts needed to change the authority. Without them, it is read-only. */
  readonly authority?: AuthorityDependencies | undefined;
  readonly policy?: PolicyInForce | undefined;
  /** Whether every client must authenticate. */
  readonly required?: boolean | undefined;
};

export type ClientCertificateRequest = {
  readonly name: string;
  /** The client's public key in PEM format. */
  readonly publicKey: string;
  readonly ttlMs: number;
};

/** The context of a change: the present authority, and the name of the caller. */
type Change = AdminChangeContext & {
  readonly authority: WithRevision<Authority>;
  readonly by: string;
};

/** The maximum length of a common name in X.509. */
const NAME_LENGTH_MAX = 64;
const NAMES_SHOWN_MAX = 20;
const SPARE_OPERATIONS = 4;

const PENDING = refusal("authorityPending", "This node waits for the cluster's authority.");
const MISSING = refusal("authorityMissing", "This cluster has no CA.");

/** Creates the cluster's certificate authority unless it exists. Several nodes may try at once. */
export async function createAuthority(
  parts: SigningPorts & { readonly replica: Replica; readonly log: Log },
  deadlineAt: number,
): Answer<void> {
  const { replica, log } = parts;
  const failed = await linearize(replica, deadlineAt);
  if (failed !== null) return err(failed);
  if (storedAuthority(replica) !== undefined) return ok();
  const authority = await newAuthority(parts);
  const command = { checks: [AUTHORITY.isAt(0)], mutations: [AUTHORITY.set(authority)] };
  const created = await updateRecords(replica, command, deadlineAt);
  if (!created.ok) return created.error === OUTDATED_REQUEST_ERROR ? ok() : created;
  log.info("authority created", { authority: authority.id });
  return ok();
}

export class AuthorityService {
  readonly #options: AuthorityServiceOptions;

  constructor(options: AuthorityServiceOptions) {
    this.#options = options;
  }

  /** Why this node is not ready for clients although it has all data, or null. */
  get notReady(): ServiceError | null {
    return this.#options.authority?.inUse?.isReady === false ? PENDING : null;
  }

  /** Returns the authority's certificates from local state, as anybody may call this. */
  show(): Result<AuthorityView, ServiceError> {
    const { replica, authority: { inUse } = {} } = this.#options;
    const origin = replica.origin === null ? {} : { origin: replica.origin };
    if (inUse !== undefined) {
      const { certificates } = inUse;
      return certificates === null ? err(PENDING) : ok({ certificates, ...origin });
    }
    const stored = storedAuthority(replica);
    return stored === undefined
      ? err(MISSING)
      : ok({ certificates: trustedCertificates(stored), ...origin });
  }

  list(caller: Caller): Answer<CertificateList> {
    const { replica, gate } = this.#options;
    return gate.read(caller, () => {
      const authority = this.#stored();
      if (!authority.ok) return authority;
      return ok({
        ...idsOf(authority.value),
        certificates: storedCertificates(replica).map(certificateView),
      });
    });
  }

  /** Issues a client certificate. A retry with the same `asOf` gets the same certificate. */
  issue(
    caller: Caller,
    request: ClientCertificateRequest,
    options: AdminOptions,
  ): Answer<IssuedCertificate> {
    return this.#change(caller, { action: "ca issue", ...options }, async (change) => {
      const issued = await this.#issue(request, change);
      if (!issued.ok) return issued;
      const { certificate, revision } = issued.value;
      return ok({
        ...certificateView(issued.value),
        certificate,
        ...await waitUntilApplied(this.#options, revision),
        ...rulesOfName(this.#options, holderOf(issued.value)),
      });
    });
  }

  /** Revokes the certificate with this id, or else ends the name of a certificate. */
  revoke(
    caller: Caller,
    nameOrId: string,
    { keepAdmin, ...options }: AdminOptions & { readonly keepAdmin?: boolean },
  ): Answer<Revocation> {
    return this.#change(caller, { action: "ca revoke", ...options }, async (change) => {
      const all = storedCertificates(this.#options.replica);
      const byId = all.find(({ id }) => id === nameOrId.toLowerCase());
      const found = byId ?? all.find(({ name }) => name === nameOrId);
      const missing = refusal("certificateMissing", "No certificate has this name or id.");
      if (found === undefined) return err(missing);
      const kept = keepAdmin ? caller : undefined;
      const request = { ...change, name: holderOf(found), id: byId?.id, missing, kept };
      const ended = await revoke({ ...this.#options, log: this.#parts.log }, request);
      if (!ended.ok) return ended;
      const { certificates: revoked = [], ...rest } = ended.value;
      return ok({ revoked, ...rest });
    });
  }

  /** Creates a new authority. The present one stays valid until the rotation is finished. */
  rotate(caller: Caller, options: AdminOptions): Answer<Rotation> {
    return this.#change(caller, { action: "ca rotate", ...options }, async (change) => {
      const { authority: present, asOf, by } = change;
      if (present.former !== undefined) return ok(await this.#rotation(present));
      // A delayed copy of an earlier request must not begin a second rotation.
      if (present.revision > asOf) return err(OUTDATED_REQUEST_ERROR);
      const next = await newAuthority(this.#parts, present);
      const changed = await this.#write([AUTHORITY.set(next)], change);
      if (!changed.ok) return changed;
      this.#parts.log.info("rotation begun", { authority: next.id, former: present.id, by });
      return ok(await this.#rotation({ ...next, revision: changed.value }, []));
    });
  }

  /**
   * Ends a rotation by removing the former authority and the certificates that it issued. Without
   * `force`, this is refused while a client has only such a certificate.
   */
  finishRotation(
    caller: Caller,
    { force, ...options }: AdminOptions & { readonly force: boolean },
  ): Answer<Rotation> {
    return this.#change(caller, { action: "ca rotate --finish", ...options }, async (change) => {
      const { authority: { former, ...authority }, asOf, by } = change;
      if (former === undefined) return ok(await this.#rotation(authority));
      if (authority.revision > asOf) {
        return err(refusal("rotationRefused", "The rotation is newer than this request."));
      }
      const all = storedCertificates(this.#options.replica);
      const refused = force ? null : this.#checkFinish(all, former.id);
      if (refused !== null) return err(refused);
      const revoked = all.filter((one) => one.authority === former.id);
      const mutations = [AUTHORITY.set(authority), ...this.#deletions(revoked)];
      const changed = await this.#write(mutations, change);
      if (!changed.ok) return changed;
      this.#parts.log.info("rotation finished", { authority: authority.id, former: former.id, by });
      return ok(await this.#rotation({ ...authority, revision: changed.value }, revoked));
    });
  }

  async #issue(
    request: ClientCertificateRequest,
    change: Change,
  ): Answer<WithRevision<ClientCertificate>> {
    const { replica } = this.#options;
    const { name, publicKey } = request;
    const invalid = (why: string) => err(refusal("certificateInvalid", `It is refused: ${why}.`));
    const problem = checkName(name);
    if (problem !== null) return invalid(`the name cannot be used, because ${problem}`);
    const all = storedCertificates(replica);
    const key = this.#sha256(publicKey);
    const earlier = all.find((one) =>
      one.revision > change.asOf && one.name === name && one.keyHash === key
    );
    if (earlier !== undefined) return ok(earlier);
    // A delayed request must not reissue a certificate that was revoked after it was sent.
    if (replica.state.recordDeletedAt > change.asOf) return err(OUTDATED_REQUEST_ERROR);
    const fresh = planNewCredential(this.#options, {
      name: holderOf(request),
      isCertificate: true,
    });
    if (!fresh.ok) return err(refusal("certificateInvalid", fresh.error));
    const isFull = all.length >= limits.clientCertificatesMax;
    const expired = isFull ? all.filter((one) => this.#hasExpired(one)) : [];
    if (isFull && expired.length === 0) {
      return err(refusal("recordsFull", `There are ${all.length} client certificates already.`));
    }
    const { authority } = change;
    const signed = await signCertificate(this.#parts, authority, { ...request, purpose: "client" });
    if (!signed.ok) return invalid(signed.error);
    const fingerprint = this.#sha256(signed.value.certificate);
    const made = { ...signed.value, name, authority: authority.id, keyHash: key, fingerprint };
    const mutations = [...this.#deletions(expired), ...fresh.value, CERTIFICATES.set(made)];
    const written = await this.#write(mutations, change);
    if (!written.ok) return written;
    return ok({ ...made, revision: written.value });
  }

  /** Deletes certificates whose names go on, so that they can be renewed. */
  #deletions(certificates: readonly CertificateView[]): Write["mutations"] {
    const kept = keepNames(this.#options.replica, certificates.map(holderOf));
    const room = limits.operationsPerLargeCommandMax - certificates.length - SPARE_OPERATIONS;
    return [...certificates.map(({ id }) => CERTIFICATES.delete(id)), ...kept.slice(0, room)];
  }

  #checkFinish(all: readonly CertificateView[], former: string): ServiceError | null {
    const valid = all.filter((one) => !this.#hasExpired(one));
    const renewed = new Set(valid.filter((one) => one.authority !== former).map((one) => one.name));
    const left = [...new Set(valid.map(({ name }) => name)).difference(renewed)];
    if (left.length === 0) return null;
    const more = left.length > NAMES_SHOWN_MAX ? ` and ${left.length - NAMES_SHOWN_MAX} more` : "";
    const names = left.slice(0, NAMES_SHOWN_MAX).join(", ") + more;
    return refusal(
      "rotationRefused",
      `These clients have only certificates of the former CA, and would be cut off: ${names}.`,
    );
  }

  /** Builds the answer about a rotation. `revoked` is absent if the request has changed nothing. */
  async #rotation(
    authority: WithRevision<Authority>,
    revoked?: CertificateView[],
  ): Promise<Rotation> {
    return {
      ...idsOf(authority),
      certificates: trustedCertificates(authority),
      isChanged: revoked !== undefined,
      revoked: revoked?.map(certificateView) ?? [],
      ...await waitUntilApplied(this.#options, authority.revision),
    };
  }

  #change<T>(
    caller: Caller,
    request: AdminOptions & { readonly action: string },
    act: (change: Change) => Answer<T>,
  ): Answer<T> {
    return this.#options.gate.change(caller, request, async (bounds) => {
      const authority = this.#stored();
      if (!authority.ok) return authority;
      return await act({ ...bounds, authority: authority.value, by: caller.name ?? "nobody" });
    });
  }

  /** Writes records unless the authority has changed, so no certificate outlives its issuer. */
  #write(mutations: Write["mutations"], change: Change): Answer<Revision> {
    const command = { checks: [AUTHORITY.isAt(change.authority.revision)], mutations };
    return updateAccess({ replica: this.#options.replica, log: this.#parts.log }, command, change);
  }

  #stored(): Result<WithRevision<Authority>, ServiceError> {
    const { replica, authority } = this.#options;
    const stored = storedAuthority(replica);
    if (stored !== undefined) return ok(stored);
    return err(authority?.inUse === undefined ? MISSING : PENDING);
  }

  #hasExpired({ expiresMs }: CertificateView): boolean {
    return expiresMs < this.#options.clock.wallTime();
  }

  /** The hash of the first block in `pem`, in hexadecimal. */
  #sha256(pem: string): string {
    const blocks = parsePem(pem);
    return this.#parts.hash.sha256(blocks.ok && blocks.value[0]?.bytes || new Uint8Array()).toHex();
  }

  get #parts(): AuthorityDependencies {
    const { authority } = this.#options;
    assert(authority !== undefined, "the service was started with what a request administers");
    return authority;
  }
}

function checkName(name: string): string | null {
  if ([...name].length > NAME_LENGTH_MAX) return `it has more than ${NAME_LENGTH_MAX} characters`;
  const spelled = callerNameFromCommonName(name);
  return spelled.ok ? null : spelled.error;
}

function idsOf({ id, former }: Authority): AuthorityIds {
  return { authority: id, former: former?.id ?? null };
}

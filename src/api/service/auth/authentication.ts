/**
 * Identifies the sender of a request by its token, or else by the client certificate of its
 * connection. The token has priority because a program chooses it for each request. An invalid
 * token is refused even if the certificate is valid.
 *
 * A node refuses a revoked token once it has applied the revocation, which `Tokens` waits for.
 */

import {
  err,
  type Hash,
  limits,
  type Log,
  ok,
  type Random,
  type Result,
  type Secret,
  utf8,
} from "../../../base/mod.ts";
import type { KeyRange, Revision } from "../../../state/kv/mod.ts";
import type { Replica } from "../../../node/mod.ts";
import { callerNameFromCommonName } from "../../../model/access/mod.ts";
import {
  type Caller,
  type Credentials,
  type LeaseOwner,
  nobody,
  OPERATOR_ROLE,
} from "../access.ts";
import { deny } from "../denial.ts";
import { FORMER_OWNERS } from "./former_owners.ts";
import { uncorrectedClusterTimeMs } from "./login_records.ts";
import { existingNames } from "./names.ts";
import { ENFORCEMENT } from "./policy_in_force.ts";
import { readFailure, refusal, type ServiceError } from "../errors.ts";
import {
  newTokenText,
  parseOrDeriveTokenId,
  saltedHash,
  tokenIdOf,
  TOKENS,
  type TokenVerifier,
  verifyTokenText,
} from "./token_text.ts";

export type AuthenticationOptions = {
  readonly replica: Replica;
  readonly hash: Hash;
  readonly log?: Log;
  /** Whether requests without a token or certificate are refused. */
  readonly required: boolean;
  /** The token for whoever can read this node's files, if the node has one. */
  readonly operator?: OperatorToken | undefined;
};

export type OperatorToken = { readonly text: Secret; readonly check: TokenVerifier };

type Holder = { readonly caller: Caller; readonly check: TokenVerifier };
type Identified = Result<Caller, ServiceError>;

/** The id of the operator token. No other token can have it, because their ids are hexadecimal. */
const OPERATOR_ID = "nodeoperator";
const OPERATOR_NAME_PREFIX = "operator of ";
const SCHEME = /^bearer +(\S+)$/i;
/**
 * A node's estimate of cluster time may step back by this much without reviving a token. A longer
 * step means that the node had started with a wrong clock, and has now learnt the time.
 */
const STEP_BACK_MS_MAX = 10_000;
const NOBODY = ok(nobody);
const STORED_NAME_BYTES_MAX = limits.requestNameBytesMax - limits.idempotencyKeyBytesMax - 1;

/**
 * A token for whoever can read the files of this node. It is valid on this node until the process
 * ends. It is needed to create the first token of a cluster, and to create one when all others are
 * lost.
 */
export function makeOperatorToken(ports: { random: Random; hash: Hash }): OperatorToken {
  const text = newTokenText(OPERATOR_ID, ports.random);
  const salted = saltedHash(text, ports);
  return { text, check: { id: OPERATOR_ID, createdAtMs: 0, roles: [OPERATOR_ROLE], ...salted } };
}

export class Authentication {
  /** Called when a token has expired, which changes no record. */
  onExpiry = (): void => {};
  readonly #options: AuthenticationOptions;
  /** The caller and the verifier of each token, by the token's id. */
  readonly #holders = new Map<string, Holder>();
  /** Caches callers by `Authorization` header, to avoid hashing the token for each request. */
  readonly #known = new Map<string, Identified>();
  /** Caches callers with certificates of another authority, by common name. */
  readonly #certified = new Map<string, Identified>();
  /** Caches callers with certificates that the cluster has issued, by fingerprint. */
  readonly #issued = new Map<string, Identified>();
  /** The revision since which each name exists. */
  #names = new Map<string, Revision>();
  /** The state's `recordsVersion` when `#holders` was built, to notice changes of tokens. */
  #version = -1;
  #isEnforced = false;
  /** The tokens that have expired, by their ids, and when the next one does. */
  readonly #expired = new Map<string, TokenVerifier>();
  #nextEndMs = Infinity;
  /** If the time falls below this, a token was wrongly taken for expired. */
  #mistakenBeforeMs = -Infinity;

  constructor(options: AuthenticationOptions) {
    this.#options = options;
  }

  identify({ authorization, certified, fingerprint }: Credentials): Identified {
    if (authorization !== null) return this.#bearer(authorization);
    if (certified !== undefined) return this.#named(certified, fingerprint);
    return this.#isRequired() ? err(NO_CREDENTIALS) : NOBODY;
  }

  /** An error if credentials are required and `caller` has none, or else null. */
  checkAuthenticated(caller: Caller): ServiceError | null {
    return caller.name === null && this.#isRequired() ? NO_CREDENTIALS : null;
  }

  /** The error for a request that this node's tokens or rules do not allow. */
  deny(reason: ServiceError): ServiceError {
    return deny(this.#options.replica, reason);
  }

  /** The holder of a name, with the roles of its token. It may be any node's operator token. */
  holderOf(name: string): Caller {
    if (name.startsWith(OPERATOR_NAME_PREFIX)) return { name, roles: [OPERATOR_ROLE] };
    this.follow();
    const roles = TOKENS.get(this.#options.replica.state, name)?.check.roles ?? [];
    return { name, roles, since: this.#names.get(name) ?? 0 };
  }

  /** The keys that the owner of a lease could write, if its token was revoked after the grant. */
  formerKeysOf({ account, revision }: LeaseOwner): readonly KeyRange[] | undefined {
    const { state } = this.#options.replica;
    const former = TOKENS.get(state, account) ? undefined : FORMER_OWNERS.get(state, account);
    return former !== undefined && former.revision > revision ? former.writable : undefined;
  }

  /** Returns false if the token of `caller` has been revoked or has expired. */
  isCurrent({ token }: Caller): boolean {
    if (token === undefined) return true;
    this.follow();
    return this.#holders.has(token);
  }

  /**
   * The caller that a client certificate names. The same object is returned each time, because
   * permissions are cached by caller.
   */
  #named(commonName: string, fingerprint: string | undefined): Identified {
    this.follow();
    const cache = fingerprint === undefined ? this.#certified : this.#issued;
    const known = cache.get(fingerprint ?? commonName);
    if (known !== undefined) return known;
    if (commonName === "") return err(noName("its subject needs exactly one common name"));
    const name = callerNameFromCommonName(commonName);
    if (!name.ok) return err(noName(`its common name is refused, because ${name.error}`));
    const bytes = utf8(name.value);
    // A name too long to store with an idempotency key is replaced there by its hash. The leading
    // comma keeps that apart from real names.
    const short = bytes.length > STORED_NAME_BYTES_MAX &&
      { shortName: `,${this.#options.hash.sha256(bytes).toHex()}` };
    const identified = ok({
      name: name.value,
      roles: [],
      // A node that is behind may not know the name yet, which must not make it an old one.
      since: fingerprint === undefined ? 0 : this.#names.get(name.value) ?? Infinity,
      ...short,
      ...fingerprint && { fingerprint },
    });
    if (cache.size >= limits.knownTokensMax) cache.clear();
    cache.set(fingerprint ?? commonName, identified);
    return identified;
  }

  #bearer(authorization: string): Identified {
    this.follow();
    const known = this.#known.get(authorization);
    if (known !== undefined) return known;
    const text = SCHEME.exec(authorization)?.[1];
    if (text === undefined) return err(NO_TOKEN);
    const id = parseOrDeriveTokenId(text, this.#options.hash);
    const expired = this.#expired.get(id);
    if (expired && verifyTokenText(text, expired, this.#options.hash)) return err(EXPIRED_TOKEN);
    const holder = this.#holders.get(id);
    if (holder === undefined || !verifyTokenText(text, holder.check, this.#options.hash)) {
      const { outage, reachesLeader } = this.#options.replica;
      if (outage?.code === "joining") return err(readFailure(outage));
      if (tokenIdOf(text) === null) return err(NO_TOKEN);
      const isCurrent = reachesLeader && (outage === null || outage.code === "stopping");
      return err(this.deny(isCurrent ? WRONG_TOKEN : TOKEN_UNKNOWN_ON_STALE_NODE));
    }
    const identified = ok(holder.caller);
    if (this.#known.size >= limits.knownTokensMax) this.#known.clear();
    this.#known.set(authorization, identified);
    return identified;
  }

  /** Reloads the tokens from the state if any record may have changed, or one has expired. */
  follow(): void {
    const { replica, operator, log } = this.#options;
    const { recordsVersion } = replica.state;
    const isDue = this.#isDue();
    if (recordsVersion === this.#version && !isDue) return;
    const nowMs = uncorrectedClusterTimeMs(replica);
    const wasValid = new Set(this.#holders.keys());
    const hadExpired = new Set(this.#expired.keys());
    this.#expired.clear();
    this.#nextEndMs = Infinity;
    this.#mistakenBeforeMs = -Infinity;
    this.#version = recordsVersion;
    this.#isEnforced = ENFORCEMENT.get(replica.state) === true;
    this.#known.clear();
    this.#issued.clear();
    this.#holders.clear();
    this.#names = existingNames(replica);
    for (const { name, check } of TOKENS.all(replica.state)) {
      const caller = { name, roles: check.roles, since: this.#names.get(name), token: check.id };
      const { id, endsAtMs = Infinity } = check;
      if (nowMs < endsAtMs - (hadExpired.has(id) ? STEP_BACK_MS_MAX : 0)) {
        this.#holders.set(id, { caller, check });
        this.#nextEndMs = Math.min(this.#nextEndMs, endsAtMs);
        continue;
      }
      this.#expired.set(id, check);
      this.#mistakenBeforeMs = Math.max(this.#mistakenBeforeMs, endsAtMs - STEP_BACK_MS_MAX);
      if (wasValid.has(id)) log?.warn("token expired", { token: name, id });
    }
    if (operator !== undefined) this.#addOperator(operator);
    if (isDue) this.onExpiry();
  }

  #isRequired(): boolean {
    if (this.#options.required) return true;
    this.follow();
    return this.#isEnforced;
  }

  #isDue(): boolean {
    if (this.#nextEndMs === Infinity && this.#expired.size === 0) return false;
    const nowMs = uncorrectedClusterTimeMs(this.#options.replica);
    return nowMs >= this.#nextEndMs || nowMs < this.#mistakenBeforeMs;
  }

  #addOperator(operator: OperatorToken): void {
    const { replica } = this.#options;
    // The operator's name below is reserved, so no other token or certificate can have it.
    const { roles } = operator.check;
    const caller = { name: OPERATOR_NAME_PREFIX + replica.id, roles, token: OPERATOR_ID };
    this.#holders.set(OPERATOR_ID, { caller, check: operator.check });
  }
}

export const NO_CREDENTIALS: ServiceError = {
  ...refusal(
    "unauthenticated",
    "The request has neither a token nor a client certificate.",
  ),
  lacksCredentials: true,
};
const EXPIRED_TOKEN = refusal("unauthenticated", "This token has expired; ask for a new one.");
const NO_TOKEN = refusal(
  "unauthenticated",
  'The field Authorization is not "Bearer" and a token of Keva.',
);
const WRONG_TOKEN = refusal(
  "unauthenticated",
  "This node knows no such token: it is wrong, was revoked, or is the operator token of another " +
    "node or of an earlier start.",
);
export const TOKEN_UNKNOWN_ON_STALE_NODE: ServiceError = {
  ...refusal(
    "unauthenticated",
    `${WRONG_TOKEN.detail} If it is new, use another node, because this one is not up to date.`,
  ),
  isNodeStale: true,
};

function noName(reason: string): ServiceError {
  return refusal("unauthenticated", `The certificate of the connection names nobody: ${reason}.`);
}

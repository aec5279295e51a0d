/**
 * The interface for authentication and authorisation. Protocols pass the credentials of a request
 * to `identify`; the service then checks every operation.
 */

import {
  type Account,
  ChangeNotifier,
  EMPTY,
  NO_ACCOUNT,
  ok,
  type Result,
} from "../../base/mod.ts";
import type { Action, KeyBoundary } from "../../model/access/mod.ts";
import type { KeyRange, Lease, Revision } from "../../state/kv/mod.ts";
import type { ServiceError } from "./errors.ts";

/** The authenticated sender of a request. */
export type Caller = {
  /** The name in the token or client certificate, escaped as in rules; null without either. */
  readonly name: string | null;
  /** A hash that replaces the name if that is too long to be stored with an idempotency key. */
  readonly shortName?: string;
  /** The roles of the token. */
  readonly roles: readonly string[];
  /** The revision since which the name exists. It is 0 for a certificate of an external CA. */
  readonly since?: Revision | undefined;
  /** The id of the token. */
  readonly token?: string;
  /** The fingerprint of the caller's client certificate, if the cluster has issued it. */
  readonly fingerprint?: string;
  /** The account of the client's address, for a caller without a name. */
  readonly address?: Account;
};

/** Whom the caller's use of shared pools is counted for. */
export function accountOf({ name, address }: Caller): Account {
  return name ?? address ?? NO_ACCOUNT;
}

export const nobody: Caller = { name: null, roles: [] };

/**
 * The role of the operator token, which a node writes into its data directory: it may do everything
 * on this node. Other tokens cannot have it, because their roles must not contain a colon.
 */
export const OPERATOR_ROLE = "keva:operator";

/** What a request contains about its sender. */
export type Credentials = {
  /** The common name of the verified client certificate of the connection. */
  readonly certified?: string | undefined;
  /** The fingerprint of the client certificate, if the cluster has issued it. */
  readonly fingerprint?: string | undefined;
  /** The header `Authorization`. */
  readonly authorization: string | null;
};

/** The keys that a caller may read or watch. */
export type VisibleKeys = {
  /** Tests whether a key is visible. It is null if all keys are. */
  readonly includes: KeyFilter | null;
  /** The visible keys as ranges that are sorted and do not overlap. */
  ranges(): readonly KeyRange[];
  /** The starts and ends of `ranges()`, to compare permissions quickly. Null if no rules apply. */
  readonly bounds: readonly KeyBoundary[] | null;
};

export type KeyFilter = (key: Uint8Array) => boolean;

export type LeaseOwner = NonNullable<Lease["owner"]>;

export interface Access {
  /** Whether access is controlled. If not, every client may do everything without credentials. */
  readonly guarded: boolean;
  /** Finds out who sent a request. Invalid credentials are an error, even if none are needed. */
  identify(credentials: Credentials): Result<Caller, ServiceError>;
  /** Returns why `caller` may not do `action`, or null. Actions such as `admin` take no `key`. */
  check(caller: Caller, action: Action, key?: Uint8Array): ServiceError | null;
  /**
   * The reason why `caller` may not do `action` to every key in `range`, or null. It does not
   * depend on which of the keys exist.
   */
  checkRange(caller: Caller, action: Action, range: KeyRange): ServiceError | null;
  /**
   * The keys for which `caller` may do `action`. It fails if the token was revoked, or the policy is
   * not loaded yet.
   */
  readable(caller: Caller, action: "read" | "watch" | "write"): Result<VisibleKeys, ServiceError>;
  /** `caller` may read no value that was gone at this revision. It is 0 for administrators. */
  readsSince(caller: Caller): Revision;
  /**
   * Whether `caller` belongs to the same application as `owner`: they share a role that may write,
   * or `caller` may write all that `owner` may, or could until its token was revoked.
   */
  actsFor(caller: Caller, owner: LeaseOwner): boolean;
  /** Whether `owner` may write all that `caller` may. */
  isNarrowerThan(caller: Caller, owner: LeaseOwner): boolean;
  /** Increases whenever tokens or rules may have changed. `changes` then notifies its listeners. */
  readonly version: number;
  readonly changes: ChangeNotifier;
}

/**
 * Whether a caller may make one request. A node that was cut off has old rules, and would reveal
 * what is denied by now. So a request that waits for the cluster is checked before and after:
 *
 *     permission.check() ?? await linearize(replica, deadlineAt) ?? permission.recheck()
 */
export class PermissionCheck {
  readonly caller: Caller;
  /** Returns the reason why the request is not allowed, or null. */
  readonly check: () => ServiceError | null;
  readonly #access: Access;
  readonly #version: number;

  constructor(access: Access, caller: Caller, check: () => ServiceError | null) {
    this.caller = caller;
    this.check = check;
    this.#access = access;
    this.#version = access.version;
  }

  /** Checks again if tokens or rules have changed since the request began. */
  recheck(): ServiceError | null {
    return this.#access.version === this.#version ? null : this.check();
  }
}

export const ALL_KEYS: KeyRange = { start: EMPTY, end: null };

export const EVERY_KEY: VisibleKeys = {
  includes: null,
  ranges: () => [ALL_KEYS],
  bounds: null,
};

/** Used by tests that need no access control. */
export const openAccess: Access = {
  guarded: false,
  identify: () => ok(nobody),
  check: () => null,
  checkRange: () => null,
  readable: () => ok(EVERY_KEY),
  readsSince: () => 0,
  actsFor: () => true,
  isNarrowerThan: () => true,
  version: 0,
  // Each call creates a notifier, as the listeners of a shared one would keep nodes in memory.
  get changes(): ChangeNotifier {
    return new ChangeNotifier();
  },
};

/** Checks only the caller's credentials, for a request that may name no key at all. */
export function checkIdentity(access: Access, caller: Caller): ServiceError | null {
  const known = access.readable(caller, "read");
  return known.ok ? null : known.error;
}

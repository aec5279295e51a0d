/**
 * Access control of a node: `Authentication` identifies the caller, and the policy says what it may
 * do. Only a node that needs no credentials can be without a policy, and is then open to all.
 *
 * Invariant: a refusal does not depend on stored data, and so cannot reveal it.
 */

import type { Action, Permissions } from "../../../model/access/mod.ts";
import {
  type ChangeNotifier,
  compareBytes,
  err,
  ok,
  printableText,
  type Result,
} from "../../../base/mod.ts";
import type { KeyRange, Revision } from "../../../state/kv/mod.ts";
import {
  type Access,
  type Caller,
  type Credentials,
  EVERY_KEY,
  type LeaseOwner,
  OPERATOR_ROLE,
  type VisibleKeys,
} from "../access.ts";
import { type Authentication, NO_CREDENTIALS } from "./authentication.ts";
import { refusal, type ServiceError } from "../errors.ts";
import type { PolicyInForce } from "./policy_in_force.ts";

/** Longer keys are cut in error messages. */
const SHOWN_LENGTH_MAX = 64;

export class GuardedAccess implements Access {
  /** Requests must be checked even without a policy, because invalid tokens are still refused. */
  readonly guarded = true;
  readonly #authentication: Authentication;
  readonly #policy: PolicyInForce;

  constructor(authentication: Authentication, policy: PolicyInForce) {
    this.#authentication = authentication;
    this.#policy = policy;
    authentication.onExpiry = () => policy.notifyListeners();
  }

  identify(credentials: Credentials): Result<Caller, ServiceError> {
    return this.#authentication.identify(credentials);
  }

  check(caller: Caller, action: Action, key?: Uint8Array): ServiceError | null {
    const permissions = this.#permissionsOf(caller);
    if (!permissions.ok) return permissions.error;
    if (permissions.value === null || permissions.value.of(caller).allows(action, key)) return null;
    return this.#forbid(caller, action, key === undefined ? "" : ` for the key ${shown(key)}`);
  }

  checkRange(caller: Caller, action: Action, { start, end }: KeyRange): ServiceError | null {
    const permissions = this.#permissionsOf(caller);
    if (!permissions.ok) return permissions.error;
    if (permissions.value === null || permissions.value.of(caller).allowsAll(action, start, end)) {
      return null;
    }
    const until = end === null ? "" : ` up to ${shown(end)}`;
    return this.#forbid(caller, action, ` for every key from ${shown(start)}${until}`);
  }

  readable(caller: Caller, action: "read" | "watch" | "write"): Result<VisibleKeys, ServiceError> {
    const permissions = this.#permissionsOf(caller);
    if (!permissions.ok) return permissions;
    if (permissions.value === null) return ok(EVERY_KEY);
    const grants = permissions.value.of(caller);
    return ok({
      includes: (key) => grants.allows(action, key),
      ranges: () => grants.ranges(action),
      bounds: grants.bounds(action),
    });
  }

  readsSince(caller: Caller): Revision {
    const permissions = this.#permissionsOf(caller);
    if (!permissions.ok) return Infinity;
    if (permissions.value === null || permissions.value.of(caller).allows("admin")) return 0;
    // The cluster learns of a name from an external CA only by a rule.
    return caller.since || this.#policy.firstRuleAt(caller.name ?? "");
  }

  actsFor(caller: Caller, owner: LeaseOwner): boolean {
    const permissions = this.#permissionsOf(caller);
    if (!permissions.ok || permissions.value === null) return permissions.ok;
    if (permissions.value.shareWritingRole(caller, this.#callerOf(owner))) return true;
    const theirs = this.#writableBy(owner, permissions.value);
    const own = permissions.value.of(caller);
    return theirs.length > 0 &&
      theirs.every(({ start, end }) => own.allowsAll("write", start, end));
  }

  isNarrowerThan(caller: Caller, owner: LeaseOwner): boolean {
    const permissions = this.#permissionsOf(caller);
    if (!permissions.ok || permissions.value === null) return permissions.ok;
    const theirs = this.#writableBy(owner, permissions.value);
    return permissions.value.of(caller).ranges("write")
      .every((own) => theirs.some((range) => contains(range, own)));
  }

  get changes(): ChangeNotifier {
    return this.#policy.changes;
  }

  get version(): number {
    this.#authentication.follow();
    return this.#policy.version;
  }

  #forbid({ name }: Caller, permission: Action, what: string): ServiceError {
    const detail = `The policy does not give ${name} the permission "${permission}"${what}.`;
    return this.#authentication.deny({ ...refusal("forbidden", detail), permission });
  }

  #callerOf({ account: name }: LeaseOwner): Caller {
    return this.#authentication.holderOf(name);
  }

  #writableBy(owner: LeaseOwner, permissions: Permissions): readonly KeyRange[] {
    const caller = this.#callerOf(owner);
    if (caller.roles.includes(OPERATOR_ROLE)) return EVERY_KEY.ranges();
    return this.#authentication.formerKeysOf(owner) ?? permissions.of(caller).ranges("write");
  }

  /** The permissions that apply to `caller`, or null if the caller may do everything. */
  #permissionsOf(caller: Caller): Result<Permissions | null, ServiceError> {
    const refused = this.#authentication.checkAuthenticated(caller);
    if (refused !== null) return err(refused);
    // The token may have been revoked since `identify`, above all during a watch.
    if (!this.#authentication.isCurrent(caller)) return REVOKED;
    if (caller.roles.includes(OPERATOR_ROLE)) return NO_POLICY;
    // A certificate of an external CA cannot be deleted, so only its name can be refused.
    if (caller.since === 0 && this.#policy.isRevoked(caller.name ?? "")) return NAME_REVOKED;
    const permissions = this.#policy.permissions();
    if (!permissions.ok || permissions.value === null) return permissions;
    return caller.name === null ? err(NO_CREDENTIALS) : permissions;
  }
}

const NO_POLICY = ok(null);
const REVOKED = err(
  refusal("unauthenticated", "The token of this caller was revoked, or has expired."),
);
const NAME_REVOKED = err(
  refusal(
    "unauthenticated",
    "The name in this certificate was revoked; an administrator can admit it by adding a rule for it.",
  ),
);

function contains(outer: KeyRange, { start, end }: KeyRange): boolean {
  return compareBytes(outer.start, start) <= 0 &&
    (outer.end === null || (end !== null && compareBytes(end, outer.end) <= 0));
}

function shown(key: Uint8Array): string {
  const text = new TextDecoder().decode(key);
  const start = printableText(text.slice(0, SHOWN_LENGTH_MAX));
  return text.length > SHOWN_LENGTH_MAX ? `"${start}…"` : `"${start}"`;
}

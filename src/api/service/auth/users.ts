/**
 * Users and roles, as etcd's API manages them. A user is a token with a password, a role's permissions
 * are rules of the policy, and a user gets a role by a rule too.
 *
 * Invariant: nothing here gives a caller more than was asked for. Every change stores the record
 * `ENFORCEMENT`, with which a policy without rules allows nothing.
 */

import {
  callerNameFromCommonName,
  isRuleAbout,
  isTokenOrRoleName,
  roleSubject,
  type Rule,
} from "../../../model/access/mod.ts";
import { err, limits, ok, type Result, utf8 } from "../../../base/mod.ts";
import type { Check, KeyOrRange, Mutation, Revision } from "../../../state/kv/mod.ts";
import { type Caller, checkIdentity } from "../access.ts";
import { type AdminAction, OUTDATED_REQUEST_ERROR } from "../admin_gate.ts";
import { type Answer, refusal, type ServiceError } from "../errors.ts";
import { linearize } from "../linearize.ts";
import { waitUntilApplied } from "../record_change.ts";
import { updateAccess } from "./audit.ts";
import { storedCertificates } from "./authority_records.ts";
import { checkInvitationUsable, LOGINS } from "./login_records.ts";
import { hasPassword, type Passwords } from "./passwords.ts";
import { ENFORCEMENT, ruleRecord, RULES } from "./policy_in_force.ts";
import {
  allowsKeys,
  hasAdministrator,
  isOfRole,
  permissionsOf,
  type RolePermission,
  ROLES,
  ROOT,
  rootRules,
  ruleKeysOf,
  rulesOf,
} from "./role_rules.ts";
import { keepNames } from "./names.ts";
import { planNewCredential } from "./new_credential.ts";
import { checkPolicyEnforced } from "./upgrade_rule.ts";
import { TOKENS, type TokenVerifier } from "./token_text.ts";
import { NAME_RULE, type Tokens, type TokensOptions } from "./tokens.ts";

export type UsersOptions = TokensOptions & {
  readonly tokens: Tokens;
  readonly passwords: Passwords;
};

/** The refusals that etcd has too. */
export const USER_ERRORS = {
  userExists: refusal("tokenExists", "A user, token or invitation has this name already."),
  userMissing: refusal("tokenMissing", "No user has this name."),
  userEmpty: refusal("tokenInvalid", "The name of the user is empty."),
  roleExists: refusal("policyExists", "This role exists already."),
  roleMissing: refusal("policyMissing", "No role has this name."),
  roleEmpty: refusal("policyInvalid", "The name of the role is empty."),
  roleNotGranted: refusal("policyMissing", "The user does not have this role."),
  permissionNotGranted: refusal("policyMissing", "The role does not have this permission."),
  rootMissing: refusal("tokenMissing", "There is no user root."),
  rootLacksRole: refusal("policyMissing", "The user root does not have the role root."),
  rootNeeded: refusal("policyLocksOut", "The user root and its role are needed."),
} as const;

const LAST_ADMINISTRATOR = refusal(
  "policyInvalid",
  "Nobody would have the permission admin any more; give it to somebody else first.",
);

/** A change of records and rules. */
type Plan = {
  readonly checks?: readonly Check[];
  readonly mutations?: readonly Mutation[];
  readonly added?: readonly Rule[];
  readonly removed?: readonly Rule[];
  /** Whether callers need credentials afterwards. By default that stays as it is. */
  readonly isEnforced?: boolean;
};

type Planned = Result<Plan, ServiceError>;

const USER_NAME = /^[\w.@:+/=-]{1,64}$/;
/** One command has room for this many rules, besides its other records. */
const CHANGED_RULES_MAX = 1_000;

export class Users {
  readonly #options: UsersOptions;

  constructor(options: UsersOptions) {
    this.#options = options;
  }

  // --- Authentication ----------------------------------------------------------------------------

  /** Whether callers need credentials, and the revision of the last change of users or roles. */
  status(caller: Caller): Answer<{ readonly isEnforced: boolean; readonly revision: Revision }> {
    const revision = () => ENFORCEMENT.revision(this.#state);
    return this.#read(
      caller,
      true,
      () => ok({ isEnforced: this.#isEnforced, revision: revision() }),
    );
  }

  enable(caller: Caller): Answer<void> {
    return this.#change(caller, { action: "auth enable" }, () => {
      if (this.#isEnforced) return ok({});
      const root = TOKENS.get(this.#state, ROOT);
      if (root === undefined) return err(USER_ERRORS.rootMissing);
      if (!this.#rolesOf(ROOT).includes(ROOT)) return err(USER_ERRORS.rootLacksRole);
      if (
        !hasAdministrator(this.#rules.filter((rule) => isOfRole(rule, ROOT)), [{
          check: { roles: [ROOT] },
        }])
      ) {
        return cannot(
          "The role root lacks the permission admin; delete it with the tokens that have it, and grant it again.",
        );
      }
      if (!hasPassword(root.check) && !this.#mayHaveCertificate(ROOT)) {
        return cannot('The user root could not log in; run "etcdctl user passwd root" first.');
      }
      return ok({ checks: [TOKENS.unchanged(this.#state, ROOT)], isEnforced: true });
    });
  }

  disable(caller: Caller): Answer<void> {
    return this.#change(
      caller,
      { action: "auth disable" },
      () =>
        this.#options.required
          ? cannot("The configuration of this node requires authentication; see access.clients.")
          : ok({ isEnforced: false }),
    );
  }

  // --- Users -------------------------------------------------------------------------------------

  /** The names of all users and tokens. */
  list(caller: Caller): Answer<string[]> {
    return this.#read(caller, false, () => ok(TOKENS.names(this.#state)));
  }

  /** The roles of a user. It may read its own. */
  roles(caller: Caller, name: string): Answer<string[]> {
    return this.#read(
      caller,
      caller.name === name,
      () => TOKENS.get(this.#state, name) ? ok(this.#rolesOf(name)) : err(USER_ERRORS.userMissing),
    );
  }

  /** Adds a user. With an empty password, only a client certificate can have its name. */
  add(caller: Caller, name: string, password: string): Answer<void> {
    return this.#withPassword(caller, { action: "user add", subject: name }, password, (check) => {
      const { replica } = this.#options;
      if (name === "") return err(USER_ERRORS.userEmpty);
      if (!isUserName(name)) return cannot(`The name of a user is ${USER_NAMES}.`);
      const login = LOGINS.get(this.#state, name);
      const isInvited = login !== undefined && checkInvitationUsable(login, replica) === null;
      if (isInvited || TOKENS.get(this.#state, name)) return err(USER_ERRORS.userExists);
      const fresh = planNewCredential(this.#options, { name });
      if (!fresh.ok) return cannot(fresh.error);
      return ok({
        checks: [TOKENS.isAt(name, 0), LOGINS.unchanged(this.#state, name)],
        mutations: [
          TOKENS.set({ name, check }),
          ...fresh.value,
          ...login ? [LOGINS.delete(name)] : [],
        ],
      });
    });
  }

  /** A new password ends the user's logins. The same one does not, so scripts can be repeated. */
  setPassword(caller: Caller, name: string, password: string): Answer<void> {
    return this.#withPassword(
      caller,
      { action: "user passwd", subject: name },
      password,
      (next, sameAsId) => {
        const user = TOKENS.get(this.#state, name);
        if (user === undefined) return err(USER_ERRORS.userMissing);
        if (!user.check.isUser) return cannot(`${name} is a token, which has no password.`);
        const checks = [TOKENS.isAt(name, user.revision)];
        if (user.check.id === sameAsId) return ok({ checks });
        const check = { ...next, createdAtMs: user.check.createdAtMs };
        const kept = keepNames(this.#options.replica, [name]);
        return ok({ checks, mutations: [TOKENS.set({ name, check }), ...kept] });
      },
    );
  }

  /** Ends the name of a user or token, with its certificates and rules. */
  async delete(caller: Caller, name: string): Answer<void> {
    const found = await this.#read(caller, false, () => {
      if (name === ROOT && this.#isEnforced) return err(USER_ERRORS.rootNeeded);
      const token = TOKENS.get(this.#state, name);
      if (token === undefined) return err(USER_ERRORS.userMissing);
      const left = this.#rules.filter((rule) => !isRuleAbout(rule, name));
      return this.#locksOut(left, name) ? err(LAST_ADMINISTRATOR) : ok();
    });
    if (!found.ok) return found;
    const revoked = await this.#options.tokens.revoke(caller, name);
    return revoked.ok ? ok() : revoked;
  }

  grantRole(caller: Caller, name: string, role: string): Answer<void> {
    return this.#change(caller, { action: "user grant-role", subject: name }, () => {
      if (!TOKENS.get(this.#state, name)) return err(USER_ERRORS.userMissing);
      if (role !== ROOT && !this.#roleNames().includes(role)) return err(USER_ERRORS.roleMissing);
      const rule = { kind: "role", name, role } as const;
      const added = [
        ...this.#rolesOf(name).includes(role) ? [] : [rule],
        ...this.#firstRulesOf(role),
      ];
      return ok({ checks: [TOKENS.unchanged(this.#state, name)], added });
    });
  }

  revokeRole(caller: Caller, name: string, role: string): Answer<void> {
    return this.#change(caller, { action: "user revoke-role", subject: name }, () => {
      if (name === ROOT && role === ROOT && this.#isEnforced) return err(USER_ERRORS.rootNeeded);
      const user = TOKENS.get(this.#state, name);
      if (user === undefined) return err(USER_ERRORS.userMissing);
      if (user.check.roles.includes(role)) {
        return cannot(`The token ${name} was created with this role; create another one.`);
      }
      const removed = this.#rules.filter((one) =>
        one.kind === "role" && one.name === name && one.role === role
      );
      return removed.length > 0 ? ok({ removed }) : err(USER_ERRORS.roleNotGranted);
    });
  }

  // --- Roles -------------------------------------------------------------------------------------

  listRoles(caller: Caller): Answer<string[]> {
    return this.#read(caller, false, () => ok(this.#roleNames()));
  }

  /** The permissions of a role. Its holders may read them. */
  permissions(caller: Caller, role: string): Answer<RolePermission[]> {
    const isHolder = [...caller.roles, ...this.#rolesOf(caller.name ?? "")].includes(role);
    return this.#read(caller, isHolder, () => {
      if (!this.#roleNames().includes(role)) return err(USER_ERRORS.roleMissing);
      const rules = this.#rules.filter((rule) => isOfRole(rule, role));
      return rules.some(({ effect }) => effect === "deny")
        ? cannot('The role has rules that deny, which only "keva policy list" can show.')
        : ok(permissionsOf(rules));
    });
  }

  addRole(caller: Caller, role: string): Answer<void> {
    return this.#change(caller, { action: "role add", subject: role }, () => {
      if (role === "") return err(USER_ERRORS.roleEmpty);
      if (!isTokenOrRoleName(role)) return cannot(`The name of a role is ${NAME_RULE}.`);
      // The role root can be granted before it is added.
      const known = role === ROOT ? ROLES.names(this.#state) : this.#roleNames();
      if (known.includes(role)) return err(USER_ERRORS.roleExists);
      return ok({ mutations: [ROLES.set({ name: role })], added: this.#firstRulesOf(role) });
    });
  }

  deleteRole(caller: Caller, role: string): Answer<void> {
    return this.#change(caller, { action: "role delete", subject: role }, () => {
      if (role === ROOT && this.#isEnforced) return err(USER_ERRORS.rootNeeded);
      if (!this.#roleNames().includes(role)) return err(USER_ERRORS.roleMissing);
      const isOwn = (one: Rule) => one.kind === "role" ? one.role === role : isOfRole(one, role);
      if (this.#locksOut(this.#rules.filter((one) => !isOwn(one)))) return err(LAST_ADMINISTRATOR);
      const holder = TOKENS.all(this.#state).find(({ check }) => check.roles.includes(role));
      if (holder) {
        return cannot(`The token ${holder.name} was created with this role; revoke it first.`);
      }
      const removed = this.#rules.filter(isOwn);
      return ok({ mutations: [ROLES.delete(role)], removed });
    });
  }

  /** Gives a role a permission, in place of the one that it has for the same keys. */
  grantPermission(caller: Caller, role: string, permission: RolePermission): Answer<void> {
    return this.#change(caller, { action: "role grant-permission", subject: role }, () => {
      if (!this.#roleNames().includes(role)) return err(USER_ERRORS.roleMissing);
      const added = rulesOf(role, permission);
      if (!added.ok) return cannot(`The permission cannot be a rule, because ${added.error}.`);
      const removed = this.#rulesFor(role, permission.keys);
      return ok({ mutations: [ROLES.set({ name: role })], added: added.value, removed });
    });
  }

  revokePermission(caller: Caller, role: string, keys: KeyOrRange): Answer<void> {
    return this.#change(caller, { action: "role revoke-permission", subject: role }, () => {
      if (!this.#roleNames().includes(role)) return err(USER_ERRORS.roleMissing);
      const removed = this.#rulesFor(role, keys);
      if (removed.length === 0) return err(USER_ERRORS.permissionNotGranted);
      return ok({ mutations: [ROLES.set({ name: role })], removed });
    });
  }

  // --- The present state -------------------------------------------------------------------------

  get #state() {
    return this.#options.replica.state;
  }

  get #rules(): Rule[] {
    return this.#options.policy.rules.map(({ rule }) => rule);
  }

  get #isEnforced(): boolean {
    return this.#options.required === true || this.#options.policy.exists;
  }

  #rolesOf(name: string): string[] {
    const own = TOKENS.get(this.#state, name)?.check.roles ?? [];
    return [...new Set([...own, ...this.#options.policy.rolesOf(name)])].sort();
  }

  #roleNames(): string[] {
    const prefix = roleSubject("");
    const named = this.#rules.flatMap((rule) =>
      rule.kind === "role"
        ? [rule.role]
        : rule.subject.startsWith(prefix)
        ? [rule.subject.slice(prefix.length)]
        : []
    );
    const ofTokens = TOKENS.all(this.#state).flatMap(({ check }) => check.roles);
    return [...new Set([...ROLES.names(this.#state), ...named, ...ofTokens])].sort();
  }

  #rulesFor(role: string, keys: KeyOrRange): Rule[] {
    const ruleKeys = ruleKeysOf(keys);
    // The role root keeps its permission for all keys, whatever is granted or revoked.
    if (!ruleKeys.ok || (role === ROOT && ruleKeys.value.prefix === "")) return [];
    return this.#rules.filter((rule) => isOfRole(rule, role) && allowsKeys(rule, ruleKeys.value));
  }

  /** The role root gets all permissions, unless the name has another meaning in this cluster. */
  #firstRulesOf(role: string): Rule[] {
    return role === ROOT && !this.#roleNames().includes(ROOT) ? rootRules() : [];
  }

  #mayHaveCertificate(name: string): boolean {
    const { acceptsCertificates = false, replica } = this.#options;
    return acceptsCertificates || storedCertificates(replica).some((one) => one.name === name);
  }

  /** Whether the last administrator is lost if only `rules` stay, and the token `deleted` goes. */
  #locksOut(rules: readonly Rule[], deleted?: string): boolean {
    const tokens = TOKENS.all(this.#state);
    return this.#isEnforced && hasAdministrator(this.#rules, tokens) &&
      !hasAdministrator(rules, tokens.filter(({ name }) => name !== deleted));
  }

  // --- Reads and changes -------------------------------------------------------------------------

  /** A linearizable read, which needs the permission `admin` unless it is about the caller. */
  async #read<T>(caller: Caller, isOwn: boolean, look: () => Result<T, ServiceError>): Answer<T> {
    const { gate, replica, access, deadline } = this.#options;
    if (!isOwn) return await gate.read(caller, look);
    const refused = await linearize(replica, deadline()) ?? checkIdentity(access, caller);
    return refused === null ? look() : err(refused);
  }

  /** `plan` gets a new verifier, and the id of the user's present one if the password is the same. */
  async #withPassword(
    caller: Caller,
    action: AdminAction & { readonly subject: string },
    password: string,
    plan: (check: TokenVerifier, sameAsId: string | undefined) => Planned,
  ): Answer<void> {
    const { access, passwords } = this.#options;
    if (utf8(password).length > limits.passwordBytesMax) {
      return cannot(`A password has at most ${limits.passwordBytesMax} bytes.`);
    }
    // A caller that will be refused must not cost the time for a hash.
    const given = access.check(caller, "admin") ? "" : password;
    const check = await passwords.verifierOf(given);
    if (!check.ok) return check;
    const present = TOKENS.get(this.#state, action.subject)?.check;
    const isSame = present && given !== "" ? await passwords.matches(given, present) : ok(false);
    if (!isSame.ok) return isSame;
    const sameAsId = isSame.value ? present?.id : undefined;
    return await this.#change(caller, action, () => plan(check.value, sameAsId));
  }

  #change(caller: Caller, action: AdminAction, plan: () => Planned): Answer<void> {
    const { gate, replica, hash } = this.#options;
    return gate.change(caller, action, async ({ asOf, deadlineAt }) => {
      const open = await checkPolicyEnforced(this.#options, deadlineAt);
      if (open !== null) return err(open);
      const { state } = replica;
      if (Math.max(ENFORCEMENT.revision(state), state.recordDeletedAt) > asOf) {
        return err(OUTDATED_REQUEST_ERROR);
      }
      const planned = plan();
      if (!planned.ok) return planned;
      const { checks = [], mutations = [], isEnforced = this.#isEnforced } = planned.value;
      const added = (planned.value.added ?? []).map((one) => ruleRecord(hash, one));
      const removed = (planned.value.removed ?? []).map((one) => ruleRecord(hash, one).name)
        .filter((name) => !added.some((one) => one.name === name));
      const refused = this.#checkRules(added.length, removed);
      if (refused !== null) return refused;
      const gone = new Set(planned.value.removed);
      if (this.#locksOut(this.#rules.filter((one) => !gone.has(one)))) {
        return err(LAST_ADMINISTRATOR);
      }
      const enforcement = ENFORCEMENT.update(state, isEnforced);
      const changed = await updateAccess(
        this.#options,
        {
          checks: [...enforcement.checks, ...checks],
          mutations: [
            ...enforcement.mutations,
            ...mutations,
            ...removed.map((name) => RULES.delete(name)),
            ...added.map((record) => RULES.set(record)),
          ],
        },
        { by: caller.name, deadlineAt },
      );
      if (!changed.ok) return changed;
      await waitUntilApplied(this.#options, changed.value);
      return ok();
    });
  }

  #checkRules(addedCount: number, removed: readonly string[]): Result<never, ServiceError> | null {
    const { policy, hash } = this.#options;
    if (policy.fileRules.some(({ rule }) => removed.includes(ruleRecord(hash, rule).name))) {
      return cannot('This would change a rule in a policy file; see "keva policy list".');
    }
    if (removed.length > CHANGED_RULES_MAX) {
      return cannot(`This would remove over ${CHANGED_RULES_MAX} rules; remove some first.`);
    }
    return RULES.names(this.#state).length + addedCount - removed.length > limits.policyRulesMax
      ? err(refusal("recordsFull", `There can be at most ${limits.policyRulesMax} rules.`))
      : null;
  }
}

const USER_NAMES = "1 to 64 letters, digits and . _ @ : + / = -, not beginning with role: or keva:";

/** Users may have more characters than tokens, because they also stand for client certificates. */
export function isUserName(name: string): boolean {
  return USER_NAME.test(name) && callerNameFromCommonName(name).ok;
}

function cannot(reason: string): Result<never, ServiceError> {
  return err(refusal("policyInvalid", reason));
}

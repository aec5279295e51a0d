/**
 * Changes of the policy, and questions about it. Rules that are added here are stored as records of
 * the cluster, so that every node applies them. Rules in the files of a node apply on that node
 * only.
 */

import {
  type Action,
  type CallerNameAndRoles,
  casbinRowsOf,
  parseCallerName,
  parseRule,
  type Permissions,
  type Rule,
  ruleText,
  type RuleWithLocation,
  UPGRADE_RULE,
} from "../../../model/access/mod.ts";
import { err, type Hash, limits, type Log, ok, type Result, utf8 } from "../../../base/mod.ts";
import type { Revision } from "../../../state/kv/mod.ts";
import type {
  CredentialVerdict,
  OwnPermissions,
  PolicyChange,
  PolicyVerdict,
  PolicyView,
} from "../../../model/wire/mod.ts";
import { type Caller, OPERATOR_ROLE } from "../access.ts";
import {
  type AdminDependencies,
  type AdminOptions,
  OUTDATED_REQUEST_ERROR,
} from "../admin_gate.ts";
import { type Answer, refusal, type ServiceError } from "../errors.ts";
import {
  ENFORCEMENT,
  POLICY_NEEDS_AUTHENTICATION,
  type PolicyInForce,
  ruleRecord,
  RULES,
} from "./policy_in_force.ts";
import { type ConditionalRecordWrite, waitUntilApplied } from "../record_change.ts";
import { updateAccess } from "./audit.ts";
import { checkInvitationUsable, hasTokenExpired } from "./login_records.ts";
import { credentialsOf, existingNames } from "./names.ts";
import { LAST_RULES } from "./revocation.ts";
import { checkRoleShared } from "./token_rules.ts";
import { checkPolicyEnforced } from "./upgrade_rule.ts";

export type PoliciesOptions = AdminDependencies & {
  readonly hash: Hash;
  readonly log: Log;
  readonly policy: PolicyInForce;
  /** Whether every client must authenticate. */
  readonly required: boolean;
  /** Whether clients may use certificates of an external CA, whose names are unknown here. */
  readonly acceptsCertificates?: boolean;
};

type ChangeOptions = AdminOptions & {
  /** Whether to refuse a change that would leave the caller unable to change the policy. */
  readonly keepAdmin?: boolean;
};

export type PolicyQuestion = {
  readonly name: string;
  /** Roles to assume in addition to those of the token with this name, if there is one. */
  readonly roles: readonly string[];
  readonly action: Action;
  /** The key to ask about. It is absent for actions that do not apply to keys. */
  readonly key?: Uint8Array | undefined;
};

export class Policies {
  readonly #options: PoliciesOptions;

  constructor(options: PoliciesOptions) {
    this.#options = options;
  }

  /** What the caller itself may do, as far as this node knows. It needs no permission. */
  own(caller: Caller): Result<OwnPermissions, ServiceError> {
    const { access } = this.#options;
    const [inspect, admin] = [!access.check(caller, "inspect"), !access.check(caller, "admin")];
    let all: OwnPermissions = { read: [], write: [], watch: [], inspect, admin };
    for (const action of ["read", "write", "watch"] as const) {
      const keys = access.readable(caller, action);
      if (!keys.ok) return keys;
      const ranges = keys.value.ranges().map(({ start, end }) => ({
        start: start.toHex(),
        end: end && end.toHex(),
      }));
      all = { ...all, [action]: ranges };
    }
    return ok(all);
  }

  list(caller: Caller): Answer<PolicyView> {
    const { gate, replica, policy } = this.#options;
    return gate.read(caller, () => {
      const { exists: inForce, reloadError: trouble } = policy;
      return ok({ node: replica.id, inForce, rules: policy.rules.map(view), trouble });
    });
  }

  /** Adds a rule to the cluster's policy. `text` has the form in which `list` returns rules. */
  add(
    caller: Caller,
    text: string,
    { keepAdmin = false, ...options }: ChangeOptions = {},
  ): Answer<PolicyChange> {
    const { gate, replica, required } = this.#options;
    const action = { action: "policy add", ...options };
    return gate.change(caller, action, async ({ asOf, deadlineAt }) => {
      const rule = ruleOf(text);
      if (!rule.ok) return rule;
      if (!required && ENFORCEMENT.get(replica.state) === undefined) {
        return err(refusal("policyInvalid", POLICY_NEEDS_AUTHENTICATION));
      }
      if (rule.value === UPGRADE_RULE) return err(ONLY_BY_UPGRADE);
      const lent = rule.value.kind === "role" ? checkRoleShared(rule.value.role) : null;
      if (lent !== null) return err(refusal("policyInvalid", lent));
      const open = await checkPolicyEnforced(this.#options, deadlineAt);
      if (open !== null) return err(open);
      if (utf8(ruleText(rule.value)).length > limits.policyRuleBytesMax) return err(TOO_LONG);
      // A delayed request must not bring back a rule that was removed after it was sent.
      if (replica.state.recordDeletedAt > asOf) return err(OUTDATED_REQUEST_ERROR);
      if (RULES.names(replica.state).length >= limits.policyRulesMax) {
        return err(refusal("recordsFull", `There are ${limits.policyRulesMax} rules already.`));
      }
      if (keepAdmin && this.#locksOut(caller, (rules) => [...rules, rule.value])) {
        return err(lockedOut(caller));
      }
      const record = ruleRecord(this.#options.hash, rule.value);
      return await this.#change(caller, rule.value, {
        checks: [RULES.isAt(record.name, 0)],
        mutations: [RULES.set(record)],
        conflict: () => EXISTS,
      }, deadlineAt);
    });
  }

  remove(
    caller: Caller,
    text: string,
    { keepAdmin = false, ...options }: ChangeOptions = {},
  ): Answer<PolicyChange> {
    const { gate, replica, policy } = this.#options;
    const action = { action: "policy remove", ...options };
    return gate.change(caller, action, async ({ asOf, deadlineAt }) => {
      const rule = ruleOf(text);
      if (!rule.ok) return rule;
      const stored = (one: Rule) =>
        RULES.get(replica.state, ruleRecord(this.#options.hash, one).name);
      const meant = stored(rule.value) === undefined ? perAction(rule.value) : [rule.value];
      const found = meant.flatMap((one) => stored(one) ?? []);
      const missing = refusal("policyMissing", "The cluster has no such rule.");
      if (found.length < meant.length) return err(missing);
      if (found.some(({ revision }) => revision > asOf)) {
        return err(refusal("policyMissing", "The rule is newer than this request, and stays."));
      }
      const isKept = (one: Rule) => found.every(({ rule }) => rule !== one);
      if (keepAdmin && this.#locksOut(caller, (rules) => rules.filter(isKept))) {
        return err(lockedOut(caller));
      }
      const guard = policy.guardRemoval(found.map(({ name }) => name));
      if (guard === null) return err(LAST_RULES);
      return await this.#change(caller, rule.value, {
        checks: [...found.map(({ name, revision }) => RULES.isAt(name, revision)), ...guard],
        mutations: found.map(({ name }) => RULES.delete(name)),
        conflict: (failed) => guard.includes(failed) ? OUTDATED_REQUEST_ERROR : missing,
      }, deadlineAt);
    });
  }

  /** Asks this node's policy for a decision. Other nodes may have other rules in their files. */
  test(caller: Caller, question: PolicyQuestion): Answer<PolicyVerdict> {
    return this.#options.gate.read(caller, () => this.#decide(question));
  }

  /** Decides for each credential of the name, because only its token has roles of its own. */
  #decide({ name: given, roles, ...asked }: PolicyQuestion): Result<PolicyVerdict, ServiceError> {
    const { replica, policy, clock, acceptsCertificates } = this.#options;
    const permissions = policy.permissions();
    if (!permissions.ok) return permissions;
    const parsed = parseCallerName(given);
    const name = parsed.ok ? parsed.value : ""; // no rule applies to an invalid name
    const { token, login, certificates } = credentialsOf(replica, name);
    const judge = (own: readonly string[], since: Revision | undefined) => {
      const who = { name, roles: [...new Set([...own, ...roles])], since };
      return { ...this.#explain(permissions.value, who, asked), roles: who.roles };
    };
    const since = existingNames(replica).get(name);
    const credentials: CredentialVerdict[] = [];
    const add = (kind: CredentialVerdict["kind"], own: readonly string[], hasEnded: boolean) => {
      const ended = hasEnded && { allowed: false, by: null, hasEnded };
      credentials.push({ kind, ...judge(own, since), ...ended });
    };
    if (token) add("token", token.check.roles, hasTokenExpired(replica, name));
    if (login) add("invitation", login.check.roles, checkInvitationUsable(login, replica) !== null);
    if (credentials.length + certificates.length === 0 && acceptsCertificates) {
      if (policy.isRevoked(name)) add("certificate", [], true);
    } else if (certificates.length > 0) {
      add("certificate", [], certificates.every(({ expiresMs }) => expiresMs < clock.wallTime()));
    }
    const { allowed, by, roles: considered } = credentials.find((one) => one.allowed) ??
      credentials[0] ?? judge([], acceptsCertificates ? 0 : undefined);
    return ok({ allowed, roles: considered, by, inForce: permissions.value !== null, credentials });
  }

  #explain(
    permissions: Permissions | null,
    who: CallerNameAndRoles,
    { action, key }: Pick<PolicyQuestion, "action" | "key">,
  ): Pick<PolicyVerdict, "allowed" | "by"> {
    if (permissions === null) return { allowed: true, by: null };
    const own = permissions.explain(who, action, key);
    // A watch delivers values, so it needs `read` too.
    const read = action === "watch" && own.allowed ? permissions.explain(who, "read", key) : own;
    const { allowed, by } = read.allowed ? own : read;
    const rule = by && this.#options.policy.rules.find((one) => hasRow(one.rule, by));
    return { allowed, by: rule ? view(rule) : null };
  }

  /** Whether `caller` would lose the permission `admin` by a change of the rules. */
  #locksOut(caller: Caller, change: (rules: Rule[]) => Rule[]): boolean {
    const { policy } = this.#options;
    if (!policy.exists || caller.roles.includes(OPERATOR_ROLE)) return false;
    const rules = change(policy.rules.map(({ rule }) => rule));
    return !policy.permissionsWith(rules).of(caller).allows("admin");
  }

  async #change(
    caller: Caller,
    rule: Rule,
    update: ConditionalRecordWrite,
    deadlineAt: number,
  ): Answer<PolicyChange> {
    const changed = await updateAccess(this.#options, update, { by: caller.name, deadlineAt });
    if (!changed.ok) return changed;
    return ok({ rule: ruleText(rule), ...await waitUntilApplied(this.#options, changed.value) });
  }
}

/**
 * One rule for each action, as tokens and `keva init` write them. Earlier releases wrote `consume`
 * and `produce`, so scripts remove their rules by these words.
 */
function perAction(rule: Rule): Rule[] {
  if (rule.kind === "role") return [rule];
  return rule.actions.map((action) => ({ ...rule, word: action, actions: [action] }));
}

const EXISTS = refusal("policyExists", "The cluster has this rule already.");
const ONLY_BY_UPGRADE = refusal("policyInvalid", "Only an upgrade adds this rule.");
const TOO_LONG = refusal(
  "policyInvalid",
  `The rule is not valid: with its escapes it has more than ${limits.policyRuleBytesMax} bytes.`,
);

function lockedOut({ name }: Caller): ServiceError {
  return refusal("policyLocksOut", `With this change, ${name} would lose the permission admin.`);
}

function ruleOf(text: string): Result<Rule, ServiceError> {
  const rule = parseRule(text);
  return rule.ok ? rule : err(refusal("policyInvalid", `The rule is not valid: ${rule.error}.`));
}

function view({ rule, source }: RuleWithLocation): { rule: string; source: string } {
  return { rule: ruleText(rule), source };
}

function hasRow(rule: Rule, row: readonly string[]): boolean {
  return casbinRowsOf([rule]).some((own) => own.every((field, at) => field === row[at]));
}

/**
 * The access rules that are added in the same command as their token.
 *
 * A token for some prefixes gets a role of its own, whose name has the token's id. So no later
 * token inherits its rules, also if a node of an older version revokes it and leaves them.
 */

import {
  type Action,
  type CallerNameAndRoles,
  isRuleAbout,
  type Rule,
  ruleText,
} from "../../../model/access/mod.ts";
import { err, type Hash, latin1Text, limits, ok, type Result, utf8 } from "../../../base/mod.ts";
import type { Replica } from "../../../node/mod.ts";
import type { TokenChange } from "../../../model/wire/mod.ts";
import { refusal, type ServiceError } from "../errors.ts";
import { existingNames } from "./names.ts";
import {
  ENFORCEMENT,
  POLICY_NEEDS_AUTHENTICATION,
  type PolicyInForce,
  RULES,
} from "./policy_in_force.ts";
import { ruleOf } from "./role_rules.ts";

export type TokenRulesOptions = {
  readonly replica: Replica;
  readonly hash: Hash;
  readonly policy: PolicyInForce;
  /** Whether every client must authenticate. */
  readonly required?: boolean;
  /** Whether clients may use certificates of an external CA, whose names are unknown here. */
  readonly acceptsCertificates?: boolean;
};

export type TokenGrant = {
  readonly role: string;
  /** The key prefixes as literal text, without escapes. `*` stands for all keys. */
  readonly prefixes: readonly string[];
  readonly isReadOnly: boolean;
};

const ROLE_LENGTH_MAX = 64;

export function roleOfToken(name: string, id: string): string {
  return `${name.slice(0, ROLE_LENGTH_MAX - id.length - 1)}.${id}`;
}

/** Says why others cannot have a role, or null. They would lose it unawares. */
export function checkRoleShared(role: string): string | null {
  const isOfToken = /\.[0-9a-f]{12}$/.test(role);
  return isOfToken ? `The role ${role} belongs to one token, and ends with it.` : null;
}

/** The rules for a new token with prefixes. */
export function planAddTokenRules(
  { replica, required }: TokenRulesOptions,
  { role, prefixes, isReadOnly }: TokenGrant,
): Result<Rule[], ServiceError> {
  if (!required && ENFORCEMENT.get(replica.state) !== true) {
    return err(refusal("policyInvalid", POLICY_NEEDS_AUTHENTICATION));
  }
  const invalid = whatIsWrong(prefixes);
  if (invalid !== null) return err(refusal("tokenInvalid", invalid));
  const words = ["read", "watch", ...isReadOnly ? [] : ["write"]];
  const wanted = [...new Set(prefixes)].flatMap((text) => {
    const prefix = text === "*" ? "" : latin1Text(utf8(text));
    return words.map((word) => ruleOf(role, { prefix }, word));
  });
  if (RULES.names(replica.state).length + wanted.length > limits.policyRulesMax) {
    return err(refusal("recordsFull", `There can be at most ${limits.policyRulesMax} rules.`));
  }
  const rules: Rule[] = [];
  for (const rule of wanted) {
    if (!rule.ok) return err(refusal("tokenInvalid", `The prefix is too long: ${rule.error}.`));
    rules.push(rule.value);
  }
  return ok(rules);
}

/** Why a token would not be as limited as its prefixes and `isReadOnly` say, or null. */
export function checkLimitsHold(
  { replica, policy }: TokenRulesOptions,
  { name, roles, isReadOnly }: { name: string; roles: readonly string[]; isReadOnly: boolean },
): string | null {
  const permissions = policy.permissions();
  if (!permissions.ok || permissions.value === null) return null;
  const may = (who: CallerNameAndRoles, actions: readonly Action[]) =>
    actions.find((action) => permissions.value?.of(who).ranges(action).length);
  const since = existingNames(replica).get(name);
  const ofName = may({ name, roles: [], since }, ["admin", "write", "read"]);
  if (ofName !== undefined) {
    return `The name ${name} has the permission "${ofName}" already, so prefixes would not limit ` +
      `the token; use another name, or see "keva token list ${name}".`;
  }
  const ofRoles = may({ name: null, roles }, isReadOnly ? ["admin", "write"] : ["admin"]);
  return ofRoles === undefined
    ? null
    : `One of the roles has the permission "${ofRoles}", so ${
      isReadOnly ? "the token would not be read-only" : "prefixes would not limit the token"
    }; leave that role out.`;
}

export function rulesOfName(
  { policy }: { readonly policy?: PolicyInForce | undefined },
  name: string,
): Pick<TokenChange, "rulesOfName"> {
  const found = (policy?.rules ?? []).map(({ rule }) => rule).filter((rule) =>
    isRuleAbout(rule, name)
  );
  return found.length === 0 ? {} : { rulesOfName: found.map(ruleText) };
}

function whatIsWrong(prefixes: readonly string[]): string | null {
  if (prefixes.length > limits.prefixesPerTokenMax) {
    return `A token is created with at most ${limits.prefixesPerTokenMax} prefixes.`;
  }
  if (prefixes.includes("")) return "The prefix is empty: write * for all keys.";
  if (!prefixes.every((prefix) => prefix.isWellFormed())) return "The prefix is not valid Unicode.";
  return prefixes.some((prefix) => prefix !== "*" && prefix.endsWith("*"))
    ? "A prefix matches all keys that begin with it: remove the * at its end."
    : null;
}

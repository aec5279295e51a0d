/**
 * The access rules that are added or removed in the same command as their token.
 *
 * A token for some prefixes gets a role of its own, whose name has the token's id. So no later
 * token inherits its rules, also if a node of an older version revokes it and leaves them.
 */

import {
  callerNameFromCommonName,
  parseRule,
  roleSubject,
  type Rule,
  ruleText,
} from "../../access/mod.ts";
import {
  err,
  type Hash,
  LARGER_COMMANDS_FORMAT_LEVEL,
  latin1Text,
  limits,
  ok,
  type Result,
  utf8,
} from "../../base/mod.ts";
import type { Write } from "../../kv/mod.ts";
import type { Replica } from "../../node/mod.ts";
import type { TokenChange } from "../../wire/mod.ts";
import { refusal, type ServiceError } from "../errors.ts";
import { storedCertificates } from "./authority_records.ts";
import { usableLoginInvitations } from "./login_records.ts";
import { TOKENS } from "./token_text.ts";
import {
  ENFORCEMENT,
  POLICY_NEEDS_AUTHENTICATION,
  policyExistenceGuard,
  type PolicyInForce,
  ruleRecord,
  RULES,
} from "./policy_in_force.ts";

export type TokenRulesOptions = {
  readonly replica: Replica;
  readonly hash: Hash;
  /** The policy of this node. Without it, tokens cannot be limited to prefixes. */
  readonly policy?: PolicyInForce;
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

export type PolicyRulesWrite = Write & { readonly rules: readonly string[] };

export const EMPTY_POLICY_RULES_WRITE: PolicyRulesWrite = { checks: [], mutations: [], rules: [] };

/** The role that existing callers get when the first rule is added, so they keep their access. */
const FULL_ACCESS = "full-access";
/** The most callers or rules per command, which keeps it below `limits.operationsPerCommandMax`. */
const OTHERS_MAX = 100;
const USER_RULES_MAX = 1_000;
const ROLE_LENGTH_MAX = 64;

export function roleOfToken(name: string, id: string): string {
  return `${name.slice(0, ROLE_LENGTH_MAX - id.length - 1)}.${id}`;
}

/**
 * The rules for a new token with prefixes. If they are the cluster's first rules, all existing
 * callers get rules for full access too, so that they are not locked out.
 */
export function planAddTokenRules(
  options: TokenRulesOptions,
  { role, prefixes, isReadOnly }: TokenGrant,
): Result<PolicyRulesWrite, ServiceError> {
  const { replica, hash, policy, required } = options;
  if (policy === undefined || !(required || ENFORCEMENT.get(replica.state) === true)) {
    return err(refusal("policyInvalid", POLICY_NEEDS_AUTHENTICATION));
  }
  const invalid = whatIsWrong(prefixes);
  if (invalid !== null) return err(refusal("tokenInvalid", invalid));
  const words = [...readingWords(replica), ...isReadOnly ? [] : ["write"]];
  const lines = [...new Set(prefixes)].flatMap((text) => {
    const prefix = text === "*" ? "" : latin1Text(utf8(text));
    return words.map((word) => permissionText(role, prefix, word));
  });
  if (!policy.exists) {
    const first = planFirstRules(options);
    if (!first.ok) return first;
    lines.push(...first.value.map(ruleText));
  }
  if (RULES.names(replica.state).length + lines.length > limits.policyRulesMax) {
    return err(refusal("recordsFull", `There can be at most ${limits.policyRulesMax} rules.`));
  }
  const same = policyExistenceGuard(replica);
  const mutations = [...same.mutations];
  for (const line of lines) {
    const rule = parseRule(line);
    if (!rule.ok) return err(refusal("tokenInvalid", `The prefix is too long: ${rule.error}.`));
    mutations.push(RULES.set(ruleRecord(hash, rule.value)));
  }
  return ok({ checks: same.checks, mutations, rules: lines });
}

/** The rules that let all existing callers keep their access when the cluster gets a policy. */
export function planFirstRules(
  { replica, acceptsCertificates }: TokenRulesOptions,
): Result<Rule[], ServiceError> {
  const certified = storedCertificates(replica).map(({ name }) => callerNameFromCommonName(name))
    .flatMap((name) => name.ok ? [name.value] : []);
  const named = [...TOKENS.all(replica.state), ...usableLoginInvitations(replica)];
  const others = [...new Set([...named.map(({ name }) => name), ...certified])];
  if (acceptsCertificates || others.length > OTHERS_MAX) return err(LOCKS_OUT);
  const rules = others.length === 0 ? [] : fullAccess(replica, others).map(parseRule);
  return ok(rules.flatMap((rule) => rule.ok ? [rule.value] : []));
}

/** Takes a user's roles away, so that a later user does not inherit them. */
export function planRemoveUserRules({ state }: Replica, name: string): PolicyRulesWrite {
  const own = RULES.all(state).filter(({ rule }) => rule.kind === "role" && rule.name === name)
    .slice(0, USER_RULES_MAX);
  return {
    // Roles that are granted meanwhile change this record.
    checks: [ENFORCEMENT.isAt(ENFORCEMENT.revision(state))],
    mutations: own.map(({ name }) => RULES.delete(name)),
    rules: own.map(({ rule }) => ruleText(rule)),
  };
}

function isAbout(rule: Rule, name: string): boolean {
  return name === (rule.kind === "role" ? rule.name : rule.subject);
}

/**
 * Removes the rules of a token's role, unless they are the only rules, because a cluster without
 * rules allows everything.
 */
export function planRemoveTokenRules({ state }: Replica, role: string): PolicyRulesWrite {
  const isOwn = (rule: Rule) => rule.kind === "permission" && rule.subject === roleSubject(role);
  const all = RULES.all(state);
  const own = all.filter(({ rule }) => isOwn(rule)).slice(0, OTHERS_MAX);
  const other = all.find(({ rule }) => !isOwn(rule));
  if (own.length === 0 || other === undefined) return EMPTY_POLICY_RULES_WRITE;
  return {
    checks: [RULES.unchanged(state, other.name)],
    mutations: own.map(({ name }) => RULES.delete(name)),
    rules: own.map(({ rule }) => ruleText(rule)),
  };
}

export function rulesOfName(
  { policy }: TokenRulesOptions,
  name: string,
): Pick<TokenChange, "rulesOfName"> {
  const found = (policy?.rules ?? []).map(({ rule }) => rule).filter((rule) => isAbout(rule, name));
  return found.length === 0 ? {} : { rulesOfName: found.map(ruleText) };
}

/** At format level 1, commands are too small for two rules instead of the one with `consume`. */
function readingWords({ state }: Replica): string[] {
  return state.level >= LARGER_COMMANDS_FORMAT_LEVEL ? ["read", "watch"] : ["consume"];
}

function fullAccess(replica: Replica, names: readonly string[]): string[] {
  return [
    ...["admin", ...readingWords(replica), "write"].map((word) =>
      permissionText(FULL_ACCESS, "", word)
    ),
    ...names.map((name) => ruleText({ kind: "role", name, role: FULL_ACCESS })),
  ];
}

function permissionText(role: string, prefix: string, word: string): string {
  const subject = roleSubject(role);
  return ruleText({ kind: "permission", subject, prefix, word, actions: [], effect: "allow" });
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

const LOCKS_OUT: ServiceError = refusal(
  "tokenInvalid",
  "These would be the first rules, and would shut out clients with certificates, or more than " +
    `${OTHERS_MAX} tokens: give them rules with "keva policy add" first.`,
);

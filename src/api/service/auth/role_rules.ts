/** Converts between etcd's permissions of a role and rules of the policy. */

import { parseRule, roleSubject, type Rule, ruleText } from "../../../model/access/mod.ts";
import { bytesEqual, err, latin1Bytes, latin1Text, ok, type Result } from "../../../base/mod.ts";
import { type KeyOrRange, RecordTable } from "../../../state/kv/mod.ts";
import { prefixRange } from "../key_ranges.ts";

export type RolePermission = {
  readonly keys: KeyOrRange;
  readonly reads: boolean;
  readonly writes: boolean;
};

export type PermissionRule = Extract<Rule, { kind: "permission" }>;

/** The keys of a rule: one key, or a prefix. */
export type RuleKeys = Pick<PermissionRule, "prefix" | "isExact">;

/** In etcd, this role may do everything, and the user with this name must have it. */
export const ROOT = "root";

/** Empty records for roles, which exist before they have a rule. */
export const ROLES = new RecordTable<{ readonly name: string }>({
  kind: "setting",
  prefix: "role/",
  nameOf: ({ name }) => name,
  read: (_reader, name) => ({ name }),
  write: () => {},
});

const ALL: RuleKeys = { prefix: "" };

export function rootRules(): Rule[] {
  return ["admin", "consume", "write"].flatMap((word) => {
    const rule = ruleOf(ROOT, ALL, word);
    return rule.ok ? [rule.value] : [];
  });
}

/** The keys of a rule for `keys`. Other ranges than prefixes are refused, not made wider. */
export function ruleKeysOf(keys: KeyOrRange): Result<RuleKeys, string> {
  if (keys instanceof Uint8Array) {
    return keys.length > 0 ? ok({ prefix: latin1Text(keys), isExact: true }) : err("it has no key");
  }
  const prefix = latin1Text(keys.start);
  if (keys.end === null && (prefix === "" || prefix === "\0")) return ok(ALL);
  const { end } = prefixRange(keys.start);
  const isPrefix = end === null || keys.end === null ? end === keys.end : bytesEqual(end, keys.end);
  return isPrefix ? ok({ prefix }) : err("its range is neither one key nor a prefix");
}

export function rulesOf(
  role: string,
  { keys, reads, writes }: RolePermission,
): Result<Rule[], string> {
  const ruleKeys = ruleKeysOf(keys);
  if (!ruleKeys.ok) return ruleKeys;
  const rules: Rule[] = [];
  for (const word of [...reads ? ["consume"] : [], ...writes ? ["write"] : []]) {
    const rule = ruleOf(role, ruleKeys.value, word);
    if (!rule.ok) return rule;
    rules.push(rule.value);
  }
  return ok(rules);
}

export function isOfRole(rule: Rule, role: string): rule is PermissionRule {
  return rule.kind === "permission" && rule.subject === roleSubject(role);
}

/** Whether a rule gives the permission `admin` to a name, or to a role that somebody has. */
export function hasAdministrator(
  rules: readonly Rule[],
  tokens: readonly { readonly check: { readonly roles: readonly string[] } }[],
): boolean {
  const held = new Set([
    ...tokens.flatMap(({ check }) => check.roles),
    ...rules.flatMap((rule) => rule.kind === "role" ? [rule.role] : []),
  ].map(roleSubject));
  return rules.some((rule) =>
    rule.kind === "permission" && rule.effect === "allow" && rule.actions.includes("admin") &&
    (held.has(rule.subject) || !rule.subject.startsWith(roleSubject("")))
  );
}

/** Whether the rule allows reading, watching or writing just these keys. */
export function allowsKeys(rule: PermissionRule, { prefix, isExact }: RuleKeys): boolean {
  return rule.effect === "allow" && rule.prefix === prefix && rule.isExact === isExact &&
    !rule.actions.some((action) => action === "admin" || action === "inspect");
}

/** The permissions that allowing rules give, ordered by key. */
export function permissionsOf(rules: readonly PermissionRule[]): RolePermission[] {
  const ofKeys = rules.filter((rule) => allowsKeys(rule, rule))
    .sort((a, b) => a.prefix < b.prefix ? -1 : Number(a.prefix > b.prefix));
  return [...Map.groupBy(ofKeys, ({ isExact, prefix }) => `${isExact} ${prefix}`).values()]
    .map((group) => {
      const { prefix, isExact } = group[0] as PermissionRule;
      const actions = group.flatMap((rule) => rule.actions);
      const keys = isExact ? latin1Bytes(prefix) : prefixRange(latin1Bytes(prefix));
      return { keys, reads: actions.includes("read"), writes: actions.includes("write") };
    }).filter(({ reads, writes }) => reads || writes);
}

/** The rule is parsed from its text, so that every node can read it again. */
export function ruleOf(role: string, keys: RuleKeys, word: string): Result<Rule, string> {
  const subject = roleSubject(role);
  return parseRule(
    ruleText({ kind: "permission", subject, ...keys, word, actions: [], effect: "allow" }),
  );
}

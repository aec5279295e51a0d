/** Converts the users and roles of an etcd to records. Passwords cannot be read from it. */

import { isTokenOrRoleName, type Rule } from "../../../model/access/mod.ts";
import { type Hash, limits, printableText, printedKey, type Random } from "../../../base/mod.ts";
import { rangeOfKeys, type Revision, type StateRecord } from "../../../state/kv/mod.ts";
import { userWithoutPassword } from "./passwords.ts";
import { ENFORCEMENT, ruleRecord, RULES } from "./policy_in_force.ts";
import { type RolePermission, ROLES, ROOT, rootRules, rulesOf } from "./role_rules.ts";
import { TOKENS } from "./token_text.ts";
import { isUserName } from "./users.ts";

export type ForeignUsers = {
  /** The roles of each user. */
  readonly users: ReadonlyMap<string, readonly string[]>;
  readonly roles: ReadonlyMap<string, readonly RolePermission[]>;
};

export type ImportedUsers = {
  readonly records: readonly StateRecord[];
  /** The users that are in the records, all without a password. */
  readonly users: readonly string[];
  /** What was left out or renamed, and why. */
  readonly notes: readonly string[];
};

type Options = {
  readonly hash: Hash;
  readonly random: Random;
  readonly revision: Revision;
  readonly timeMs: number;
};

/** `keva init` gives this role all permissions, and its first user this name. */
const ADMIN = "admin";
const RENAMED_ADMIN = "admin.etcd";

export function importUsers(foreign: ForeignUsers, options: Options): ImportedUsers {
  const { hash, revision, timeMs } = options;
  const notes: string[] = [];
  const rules: Rule[] = [];
  const ownName = (name: string) => name === ADMIN ? RENAMED_ADMIN : name;
  const isKept = (what: string, name: string, isValid: (name: string) => boolean): boolean => {
    const isOk = isValid(name) && name !== RENAMED_ADMIN;
    if (!isOk) {
      notes.push(`the ${what} ${printableText(name)} is left out: Keva allows no such name`);
    } else if (name === ADMIN) notes.push(`the ${what} ${ADMIN} is now ${RENAMED_ADMIN}`);
    return isOk;
  };
  const roles = [...foreign.roles.keys()].filter((role) => isKept("role", role, isTokenOrRoleName));
  const users = [...foreign.users.keys()].filter((user) => isKept("user", user, isUserName));
  for (const role of roles.filter((name) => name !== ROOT)) {
    for (const permission of foreign.roles.get(role) ?? []) {
      const converted = rulesOf(ownName(role), permission);
      const { start, end } = rangeOfKeys(permission.keys);
      const key = `${printedKey(start)} to ${end === null ? "the end" : printedKey(end)}`;
      if (converted.ok) rules.push(...converted.value);
      else notes.push(`the permission of ${role} for ${key} is left out: ${converted.error}`);
    }
  }
  for (const user of users) {
    const own = foreign.users.get(user)?.filter((role) => role === ROOT || roles.includes(role));
    for (const role of own ?? []) {
      rules.push({ kind: "role", name: ownName(user), role: ownName(role) });
    }
  }
  if (roles.includes(ROOT) || users.some((user) => foreign.users.get(user)?.includes(ROOT))) {
    rules.push(...rootRules());
  }
  const records = [
    ...roles.map((role) => ROLES.toRecord({ name: ownName(role) }, revision)),
    ...users.map((user) =>
      TOKENS.toRecord(
        { name: ownName(user), check: userWithoutPassword(options, timeMs) },
        revision,
      )
    ),
    ...new Map(rules.map((rule) => ruleRecord(hash, rule)).map((one) => [one.name, one])).values()
      .map((one) => RULES.toRecord(one, revision)),
  ];
  // Half of the room stays free for the tokens, certificates and members of the new cluster.
  if (rules.length > limits.policyRulesMax / 2 || records.length > limits.recordsMax / 2) {
    return { records: [], users: [], notes: ["users and roles are left out: there are too many"] };
  }
  // Nobody could log in yet, so the configuration of the new cluster decides whether they must.
  if (records.length > 0) records.push(ENFORCEMENT.toRecord(false, revision));
  return { records, users: users.map(ownName), notes };
}

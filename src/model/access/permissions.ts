/**
 * What each caller may do under one policy, as decided by Casbin.
 *
 * Rules apply to prefixes, so the matching rules are found by search, among those for the caller's
 * name and roles. Casbin is asked once for each combination: rules allow, deny, do both or neither.
 * To explain a decision, it is asked again with the matching rules.
 *
 * One decision of Casbin takes 18 µs with ten rules, and 1 ms with a thousand, so results are
 * cached. A change of the policy replaces this object, and so clears the cache.
 */

import { latin1Text, limits } from "../../base/mod.ts";
import { type CasbinRow, casbinRowsOf, KEY_END, type RuleEvaluator } from "./casbin.ts";
import { isCallerName, isTokenOrRoleName } from "./name.ts";
import { type Action, roleSubject, type Rule, UPGRADE_RULE } from "./rule.ts";
import {
  type AllowedRange,
  type KeyBoundary,
  KeyRangePermissions,
} from "./key_range_permissions.ts";

export type CallerNameAndRoles = {
  readonly name: string | null;
  readonly roles: readonly string[];
  /** The revision since which the name exists. It is 0 for a certificate of an external CA. */
  readonly since?: number | undefined;
};

type Rows = ReadonlyMap<string, readonly CasbinRow[]>;

export class Permissions {
  readonly #evaluator: RuleEvaluator;
  readonly #rows: readonly CasbinRow[];
  /** The rules in Casbin's form, grouped by the name or role that they apply to. */
  readonly #rowsOf: Rows;
  /** The rules that give roles to each name. */
  readonly #rolesOf: ReadonlyMap<string, readonly { readonly role: string }[]>;
  /** Caches permissions by the set of subjects, because many callers have the same roles. */
  readonly #known = new Map<string, CallerPermissions>();
  /** Caches permissions by the caller object, which most requests reuse. */
  readonly #ofCaller = new WeakMap<CallerNameAndRoles, CallerPermissions>();
  readonly #upgradedAt: number;
  readonly #revoked: ReadonlySet<string>;

  /**
   * `upgradedAt` is the revision of {@link UPGRADE_RULE}, if that is among the rules. It does not
   * apply to the `revoked` names, even if they have rules again.
   */
  constructor(
    evaluator: RuleEvaluator,
    rules: readonly Rule[],
    { upgradedAt = 0, revoked = new Set<string>() } = {},
  ) {
    this.#revoked = revoked;
    this.#evaluator = evaluator;
    this.#upgradedAt = upgradedAt;
    this.#rows = casbinRowsOf(rules);
    this.#rowsOf = Map.groupBy(this.#rows, ([subject]) => subject);
    this.#rolesOf = Map.groupBy(rules.filter((rule) => rule.kind === "role"), ({ name }) => name);
  }

  of(who: CallerNameAndRoles): CallerPermissions {
    const known = this.#ofCaller.get(who);
    if (known !== undefined) return known;
    const permissions = this.#bySubjects(this.#subjectsOf(who));
    this.#ofCaller.set(who, permissions);
    return permissions;
  }

  /** Whether both have a role that allows writing some key. */
  shareWritingRole(one: CallerNameAndRoles, other: CallerNameAndRoles): boolean {
    const theirs = this.#subjectsOf(other);
    return this.#subjectsOf(one).some((subject) =>
      theirs.includes(subject) && this.#bySubjects([subject]).ranges("write").length > 0
    );
  }

  /** Casbin's decision with the matching rules, and the row that decided, or null. */
  explain(
    who: CallerNameAndRoles,
    action: Action,
    key?: Uint8Array,
  ): { readonly allowed: boolean; readonly by: CasbinRow | null } {
    const subjects = new Set(this.#subjectsOf(who));
    const text = key === undefined ? "" : latin1Text(key) + KEY_END;
    const matching = this.#rows.filter((row) =>
      subjects.has(row[0]) && row[2] === action && text.startsWith(row[1])
    );
    // Duplicate rules are dropped, as Casbin does, so they cannot change which rule is reported.
    const distinct = new Map(matching.map((row) => [JSON.stringify(row), row]));
    return this.#evaluator.explain([...distinct.values()], text, action);
  }

  #bySubjects(subjects: readonly string[]): CallerPermissions {
    const key = subjects.join(","); // no subject has a comma
    const known = this.#known.get(key);
    if (known !== undefined) return known;
    if (this.#known.size >= limits.knownCallersMax) this.#known.clear();
    const rows = subjects.map((subject) => this.#rowsOf.get(subject) ?? []);
    const permissions = new CallerPermissions(this.#evaluator, rows);
    this.#known.set(key, permissions);
    return permissions;
  }

  /** Those of the caller's name and roles that have rules, sorted and without duplicates. */
  #subjectsOf({ name, roles, since = Infinity }: CallerNameAndRoles): string[] {
    // A name that is not in canonical spelling is ignored, as it could be mistaken for a role.
    const own = name !== null && isCallerName(name)
      ? [name, ...this.#rolesOf.get(name)?.map(({ role }) => roleSubject(role)) ?? []]
      : [];
    const all = new Set([...own, ...roles.filter(isTokenOrRoleName).map(roleSubject)]);
    if (since < this.#upgradedAt && !this.#revoked.has(name ?? "")) all.add(UPGRADE_RULE.subject);
    return [...all].filter((subject) => this.#rowsOf.has(subject)).sort();
  }
}

/** What one caller may do. */
class CallerPermissions {
  readonly #evaluator: RuleEvaluator;
  readonly #rows: readonly (readonly CasbinRow[])[];
  readonly #byAction = new Map<Action, KeyRangePermissions>();

  constructor(evaluator: RuleEvaluator, rows: readonly (readonly CasbinRow[])[]) {
    this.#evaluator = evaluator;
    this.#rows = rows;
  }

  /** Whether `action` is allowed. `key` is absent for actions that do not apply to keys. */
  allows(action: Action, key?: Uint8Array): boolean {
    return this.#of(action).allows(key === undefined ? "" : latin1Text(key));
  }

  /** Whether all keys from `start` to before `end` are allowed. A null `end` is no limit. */
  allowsAll(action: Action, start: Uint8Array, end: Uint8Array | null): boolean {
    return this.#of(action).allowsAll(latin1Text(start), end === null ? null : latin1Text(end));
  }

  /** The ranges of allowed keys, in order. */
  ranges(action: Action): readonly AllowedRange[] {
    return this.#of(action).ranges;
  }

  /** The boundaries of the allowed ranges, which {@link sameBounds} compares. */
  bounds(action: Action): readonly KeyBoundary[] {
    return this.#of(action).bounds;
  }

  #of(action: Action): KeyRangePermissions {
    const known = this.#byAction.get(action);
    if (known !== undefined) return known;
    const allow: string[] = [];
    const deny: string[] = [];
    const keys: string[] = [];
    for (const [, prefix, about, effect] of this.#rows.flat()) {
      if (about !== action) continue;
      if (prefix.endsWith(KEY_END)) keys.push(prefix.slice(0, -1));
      else (effect === "allow" ? allow : deny).push(prefix);
    }
    const ranges = new KeyRangePermissions({ allow, deny, keys }, this.#evaluator.decide);
    this.#byAction.set(action, ranges);
    return ranges;
  }
}

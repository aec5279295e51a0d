/**
 * Casbin with Keva's model. The library is imported only when there is a policy, so that nodes
 * without one, and other commands, need not load it.
 *
 * Casbin's interface for rules is asynchronous, because they may come from a database. Here they
 * are in memory, so they are written to its model directly, and each decision is synchronous.
 */

import type { Enforcer } from "casbin";
import { assert } from "../../base/mod.ts";
import type { Action, Rule } from "./rule.ts";

/** The model in Casbin's format. `begins` compares key and prefix byte by byte. */
export const MODEL = `
[request_definition]
r = sub, obj, act

[policy_definition]
p = sub, obj, act, eft

[role_definition]
g = _, _

[policy_effect]
e = some(where (p.eft == allow)) && !some(where (p.eft == deny))

[matchers]
m = r.act == p.act && begins(r.obj, p.obj) && g(r.sub, p.sub)
`;

/** Once it is loaded, no caller waits for the runtime, whose timing a simulation cannot repeat. */
let evaluator: Promise<RuleEvaluator> | undefined;

export function loadRuleEvaluator(): Promise<RuleEvaluator> {
  return evaluator ??= import("casbin").then((casbin) => new RuleEvaluator(casbin));
}

/** Does what `startsWith` does, in a fifth of the time for long prefixes. */
export function hasTextPrefix(key: string, prefix: string): boolean {
  return key.slice(0, prefix.length) === prefix;
}

/** Ends the key of an exact rule, and each key that is asked about. No byte has this code. */
export const KEY_END = "\u0100";

/** A rule in Casbin's form: one row for each action. */
export type CasbinRow = [subject: string, prefix: string, action: Action, effect: string];

export function casbinRowsOf(rules: readonly Rule[]): CasbinRow[] {
  return rules.flatMap((rule) => {
    if (rule.kind === "role") return [];
    const { subject, actions, effect } = rule;
    const prefix = rule.isExact ? rule.prefix + KEY_END : rule.prefix;
    // `admin` implies `inspect`, because admin commands look at the cluster before changing it.
    const implied = effect === "allow" && actions.includes("admin") ? ["inspect" as const] : [];
    const all = [...new Set([...actions, ...implied])];
    return all.map((action): CasbinRow => [subject, prefix, action, effect]);
  });
}

/** Stands for the caller in requests to Casbin. No real name equals it, as none has quotes. */
const CALLER = '"caller"';

export class RuleEvaluator {
  readonly #enforcer: Enforcer;
  readonly #rows: { policy: string[][] };
  readonly #roles: { clear(): unknown; addLink(name: string, role: string): unknown };
  /** Casbin's four decisions, indexed by bits: 1 if a rule allows, plus 2 if a rule denies. */
  readonly #decisions: readonly boolean[];

  constructor(casbin: typeof import("casbin")) {
    const model = casbin.newModelFromString(MODEL);
    this.#enforcer = new casbin.Enforcer();
    this.#enforcer.setModel(model);
    void this.#enforcer.addFunction("begins", hasTextPrefix);
    const rows = model.model.get("p")?.get("p");
    const roles = model.model.get("g")?.get("g");
    assert(rows !== undefined && roles !== undefined, "the model has rules and roles");
    this.#rows = rows;
    this.#roles = roles.rm;
    const allow: CasbinRow = [CALLER, "", "read", "allow"];
    const deny: CasbinRow = [CALLER, "", "read", "deny"];
    this.#decisions = [[], [allow], [deny], [allow, deny]]
      .map((rules) => this.explain(rules, "", "read").allowed);
  }

  /** Returns Casbin's decision, given whether any matching rule allows and whether any denies. */
  readonly decide = (isAllowed: boolean, isDenied: boolean): boolean =>
    this.#decisions[(isAllowed ? 1 : 0) + (isDenied ? 2 : 0)] as boolean;

  /** Casbin's decision on `key` if `rows` are the matching rules, and the row that decided. */
  explain(
    rows: readonly CasbinRow[],
    key: string,
    action: Action,
  ): { readonly allowed: boolean; readonly by: CasbinRow | null } {
    void this.#roles.clear(); // this and addLink() finish before they return
    for (const subject of new Set(rows.map(([subject]) => subject))) {
      void this.#roles.addLink(CALLER, subject);
    }
    this.#rows.policy = [...rows];
    const [allowed, by] = this.#enforcer.enforceExSync(CALLER, key, action);
    return { allowed, by: by.length === 0 ? null : by as CasbinRow };
  }
}

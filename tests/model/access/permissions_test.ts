/** Permissions are exactly what Casbin decides, and fast to look up. */

import assert from "node:assert/strict";
import { type Enforcer, newEnforcer, newModelFromString } from "casbin";
import { compareBytes, limits } from "../../../src/base/mod.ts";
import { casbinRowsOf, hasTextPrefix, KEY_END, MODEL } from "../../../src/model/access/casbin.ts";
import {
  type Action,
  ACTIONS,
  type CallerNameAndRoles,
  loadRuleEvaluator,
  parseRule,
  Permissions,
  type Rule,
} from "../../../src/model/access/mod.ts";
import { fc } from "../../support/property.ts";
import { NAMES, ROLES, rules } from "./arbitraries.ts";

const evaluator = await loadRuleEvaluator();

function bytes(text: string): Uint8Array {
  return Uint8Array.from(text, (char) => char.charCodeAt(0));
}

function permissionsOf(...lines: string[]): Permissions {
  return new Permissions(
    evaluator,
    lines.map((line) => {
      const rule = parseRule(line);
      assert.ok(rule.ok, line);
      return rule.value;
    }),
  );
}

/** Casbin used as in its documentation, with all rules and its own role manager. */
async function reference(
  rules: readonly Rule[],
  { name, roles }: CallerNameAndRoles,
): Promise<Enforcer> {
  const enforcer = await newEnforcer(newModelFromString(MODEL));
  await enforcer.addFunction("begins", hasTextPrefix);
  for (const row of casbinRowsOf(rules)) await enforcer.addPolicy(...row);
  for (const rule of rules) {
    if (rule.kind === "role") await enforcer.addGroupingPolicy(rule.name, `role:${rule.role}`);
  }
  if (name !== null) await enforcer.addGroupingPolicy("who asks", name);
  for (const role of roles) await enforcer.addGroupingPolicy("who asks", `role:${role}`);
  return enforcer;
}

/** Few different bytes, including 0xff, so that the ends of prefixes coincide. */
const text = fc.string({ unit: fc.constantFrom("a", "b", "\xfe", "\xff", "\0"), maxLength: 4 });
const who = fc.record(
  { name: fc.constantFrom(...NAMES, null), roles: fc.subarray([...ROLES]) },
  { noNullPrototype: true },
);

Deno.test("Permissions decides like Casbin, for keys and for ranges", async () => {
  await fc.assert(
    fc.property(
      fc.array(rules(text), { maxLength: 12 }),
      who,
      fc.constantFrom(...ACTIONS),
      fc.array(text, { minLength: 1, maxLength: 8 }),
      async (rules, who, action, keys) => {
        const permissions = new Permissions(evaluator, rules);
        const grants = permissions.of(who);
        const enforcer = await reference(rules, who);
        const expected = async (key: string) =>
          await enforcer.enforce("who asks", key + KEY_END, action);
        for (const key of keys) {
          assert.equal(grants.allows(action, bytes(key)), await expected(key), JSON.stringify(key));
          const { allowed, by } = permissions.explain(who, action, bytes(key));
          const [, decisive] = await enforcer.enforceEx("who asks", key + KEY_END, action);
          assert.deepEqual([allowed, by ?? []], [await expected(key), decisive]);
          const isIn = grants.ranges(action).some(({ start, end }) =>
            compareBytes(start, bytes(key)) <= 0 &&
            (end === null || compareBytes(bytes(key), end) < 0)
          );
          assert.equal(isIn, await expected(key), "in a range");
        }
        // Permission changes only at the ends of prefixes, so checking these keys is enough.
        const [start = "", end = ""] = keys.slice(0, 2).sort();
        const inside = [
          start,
          ...rules.flatMap((rule) => rule.kind === "role" ? [] : ends(rule.prefix)),
        ]
          .filter((key) => key >= start && key < end);
        const all = (await Promise.all(inside.map(expected))).every((allowed) => allowed);
        if (start < end) {
          assert.equal(grants.allowsAll(action, bytes(start), bytes(end)), all, `${start}-${end}`);
        }
      },
    ),
    { numRuns: 300 },
  );
});

function ends(prefix: string): string[] {
  const cut = prefix.replace(/\xff+$/, "");
  const last = cut.charCodeAt(cut.length - 1);
  const after = cut === "" ? [] : [cut.slice(0, -1) + String.fromCharCode(last + 1)];
  return [prefix, `${prefix}\0`, ...after];
}

Deno.test("Permissions names the same rule if a rule is repeated", () => {
  const lines = ["p, role:ann, *, admin", "p, bob, *, admin"];
  const by = (...lines: string[]) =>
    permissionsOf(...lines).explain({ name: "bob", roles: ["ann"] }, "admin").by;
  assert.deepEqual(by(...lines, "p, role:ann, *, admin"), by(...lines));
});

Deno.test("Permissions keeps names and roles apart", () => {
  const permissions = permissionsOf(
    "p, role:ops, *, admin",
    "p, ann, *, write",
    "g, bob, role:ops",
  );
  const may = (who: CallerNameAndRoles, action: Action) =>
    permissions.of(who).allows(action, bytes("k"));
  assert.ok(may({ name: "x", roles: ["ops"] }, "admin"));
  assert.ok(may({ name: "bob", roles: [] }, "admin"), "by the rule that gives him the role");
  assert.ok(!may({ name: "ops", roles: [] }, "admin"), "who is called as a role is called");
  assert.ok(!may({ name: "role:ops", roles: [] }, "admin"), "no name begins so");
  assert.ok(may({ name: "ann", roles: [] }, "write"));
  assert.ok(
    !may({ name: "x", roles: ["ann"] }, "write"),
    "who has a role that is called as a name",
  );
  assert.ok(!may({ name: null, roles: [] }, "write"));
  // Cached permissions of one caller must not be used for another.
  assert.ok(!may({ name: "a ops", roles: [] }, "admin"));
  assert.ok(!may({ name: "", roles: ["a"] }, "admin"));
});

Deno.test("Permissions refuses a key if any rule denies it", () => {
  const permissions = permissionsOf(
    "p, role:all, *, consume",
    "p, ann, app/secret/, read, deny",
    "p, role:all, app/secret/ann, read",
  );
  const ann = permissions.of({ name: "ann", roles: ["all"] });
  assert.ok(ann.allows("read", bytes("app/")));
  assert.ok(!ann.allows("read", bytes("app/secret/ann")));
  assert.ok(ann.allows("watch", bytes("app/secret/ann")), "only reading is denied");
  const who = { name: "ann", roles: ["all"] };
  assert.deepEqual(permissions.explain(who, "read", bytes("app/secret/ann")), {
    allowed: false,
    by: ["ann", "app/secret/", "read", "deny"],
  });
  assert.equal(permissions.explain(who, "write", bytes("app/")).by, null);
  assert.ok(ann.allowsAll("read", bytes("a"), bytes("app/secret/")));
  assert.ok(!ann.allowsAll("read", bytes("a"), bytes("app/secret/\0")));
  assert.ok(!ann.allowsAll("read", bytes("a"), null));
  assert.ok(ann.allowsAll("read", bytes("b"), null));
});

Deno.test("Permissions does not mix up callers after its cache was cleared", () => {
  const names = Array.from({ length: limits.knownCallersMax + 2 }, (_, at) => `c${at}`);
  const permissions = permissionsOf(
    ...names.map((name, at) => `p, ${name}, k${at}/, read`),
    "p, role:r, *, write",
  );
  const before = permissions.of({ name: "c0", roles: [] });
  for (const [at, name] of names.entries()) {
    const grants = permissions.of({ name, roles: at % 2 === 0 ? ["r"] : [] });
    assert.ok(grants.allows("read", bytes(`k${at}/a`)));
    assert.ok(!grants.allows("read", bytes(`k${at + 1}/a`)));
    assert.equal(grants.allows("write", bytes("k")), at % 2 === 0);
  }
  assert.ok(before.allows("read", bytes("k0/other")), "who holds it may go on to use it");
  assert.notEqual(permissions.of({ name: "c0", roles: [] }), before);
});

Deno.test("Permissions decides faster among thousands of rules than they can be read", () => {
  const count = limits.policyRulesMax;
  const effect = (at: number) => at % 7 === 0 ? ", deny" : "";
  const policies: Record<string, (at: number) => string> = {
    "each within the one before": (at) => `p, ann, ${"a".repeat(at % 4000 + 1)}, read${effect(at)}`,
    "in 50 trees": (at) => `p, ann, ${at % 50}/${"b/".repeat(at / 50)}, read${effect(at)}`,
    "beside each other": (at) => `p, ann, app/${at}/, read${effect(at)}`,
    "of many roles": (at) => at % 2 ? `p, role:r${at}, k${at}, read` : `g, ann, role:r${at + 1}`,
  };
  for (const [name, lineOf] of Object.entries(policies)) {
    const lines = Array.from({ length: count }, (_, at) => lineOf(at));
    const startedAt = performance.now();
    const permissions = permissionsOf(...lines);
    const readAt = performance.now();
    const grants = permissions.of({ name: "ann", roles: [] });
    grants.ranges("read");
    const tookMs = performance.now() - readAt;
    assert.ok(tookMs < 3 * (readAt - startedAt) + 10, `${name}: ${tookMs} ms`);
    for (const key of ["a", "aaaaaaaaa", "7/b/b/", "12/b", "app/14/x", "app/15/x", "k7", "k8"]) {
      const { allowed } = permissions.explain({ name: "ann", roles: [] }, "read", bytes(key));
      assert.equal(grants.allows("read", bytes(key)), allowed, `${name}: ${key}`);
    }
  }
});

Deno.test("admin includes inspect, unless a rule denies that", () => {
  const permissions = permissionsOf(
    "p, ann, *, admin",
    "p, bob, *, admin",
    "p, bob, *, inspect, deny",
    "p, cat, *, inspect",
    "p, cat, *, admin, deny",
  );
  const mayInspect = (name: string) => permissions.of({ name, roles: [] }).allows("inspect");
  assert.deepEqual(["ann", "bob", "cat"].map(mayInspect), [true, false, true]);
});

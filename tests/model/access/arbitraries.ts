/** Generators of rules for property tests. */

import * as fc from "fast-check";
import { parseRule, type Rule } from "../../../src/model/access/mod.ts";

export const NAMES = ["ann", "bob", "ops"] as const;
export const ROLES = ["ops", "ann"] as const;

/** Rules with few names, so that several apply to a caller. `prefix` has one character per byte. */
export function rules(prefix: fc.Arbitrary<string>): fc.Arbitrary<Rule> {
  const subject = fc.constantFrom(...NAMES, ...ROLES.map((role) => `role:${role}`));
  const permission = fc.tuple(
    subject,
    prefix,
    fc.constantFrom("read", "write", "watch", "consume", "produce"),
    fc.constantFrom("allow", "allow", "deny", "exact"),
  ).map(([subject, text, word, effect]) => {
    const escaped = Array.from(
      text,
      (char) => `%${char.charCodeAt(0).toString(16).padStart(2, "0")}`,
    ).join("");
    return `p, ${subject}, ${escaped || (effect === "exact" ? "a" : "*")}, ${word}, ${effect}`;
  });
  const about = fc.tuple(subject, fc.constantFrom("inspect", "admin"))
    .map(([subject, word]) => `p, ${subject}, *, ${word}`);
  const role = fc.tuple(fc.constantFrom(...NAMES), fc.constantFrom(...ROLES))
    .map(([name, role]) => `g, ${name}, role:${role}`);
  return fc.oneof({ weight: 5, arbitrary: permission }, about, role).map((line) => {
    const rule = parseRule(line);
    if (!rule.ok) throw new Error(`${line}: ${rule.error}`);
    return rule.value;
  });
}

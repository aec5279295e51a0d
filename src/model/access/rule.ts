/**
 * One rule of a policy, in the format of Casbin's CSV files:
 *
 * ```
 * p, SUBJECT, KEY-PREFIX, ACTION[, allow|deny]    SUBJECT: a name, or role:NAME
 * p, SUBJECT, KEY, ACTION, exact                  allows it for this one key
 * g, NAME, role:NAME                              gives the role to the name
 * ```
 *
 * {@link UPGRADE_RULE} has a subject and an action that no other rule can have.
 *
 * A prefix is written as in a URL: a comma as `%2C`, and any other byte in the same way. `*` means
 * all keys. It is the only prefix for actions that do not apply to keys. `name.ts` has the spelling
 * of names.
 *
 * Semicolons, tabs, quoted fields and empty fields at the end are accepted too, because
 * spreadsheets write them, and so are capitals in all but names and keys.
 */

import { err, latin1Text, limits, ok, printableText, type Result, utf8 } from "../../base/mod.ts";
import { isTokenOrRoleName, parseCallerName } from "./name.ts";

/** The actions that a caller can be allowed to do. */
export const ACTIONS = ["read", "write", "watch", "inspect", "admin"] as const;

export type Action = typeof ACTIONS[number];

/** Maps the action words of rules to actions. `consume` and `produce` come from mökv's policies. */
const WORDS: Readonly<Record<string, readonly Action[]>> = {
  ...Object.fromEntries(ACTIONS.map((action) => [action, [action]])),
  consume: ["read", "watch"],
  produce: ["write"],
};

export type Effect = "allow" | "deny";

export type Rule =
  | {
    readonly kind: "permission";
    readonly subject: string;
    /** The key prefix, with one character per byte. The empty prefix matches all keys. */
    readonly prefix: string;
    /** The rule allows only the key that equals `prefix`. */
    readonly isExact?: true | undefined;
    /** The action as it was written in the rule, such as `consume`. */
    readonly word: string;
    readonly actions: readonly Action[];
    readonly effect: Effect;
  }
  | { readonly kind: "role"; readonly name: string; readonly role: string };

/** Lets the names that are older than this rule do everything. Only an upgrade adds it. */
export const UPGRADE_RULE = {
  kind: "permission",
  subject: "keva:before-upgrade",
  prefix: "",
  word: "all",
  actions: ACTIONS,
  effect: "allow",
} as const satisfies Rule;

const ROLE = "role:";
const EXACT = "exact";
/** The characters of a prefix that must be escaped. */
const ESCAPED = /[^A-Za-z0-9._~:/?#[\]@!$&'()+;=|^`{}<>\\-]/g;

/** Whether the rule gives the name a role, or has the name as its subject. */
export function isRuleAbout(rule: Rule, name: string): boolean {
  return name === (rule.kind === "role" ? rule.name : rule.subject);
}

/** How a role is written in rules: `role:NAME`. */
export function roleSubject(role: string): string {
  return ROLE + role;
}

/** Parses one line of a policy. An error is one sentence that says what is wrong. */
export function parseRule(line: string): Result<Rule, string> {
  if (line.length > limits.policyRuleBytesMax) {
    return err(`a rule has at most ${limits.policyRuleBytesMax} characters`);
  }
  const split = ruleFields(line);
  if (!split.ok) return split;
  const [first = "", ...fields] = split.value;
  const kind = first.toLowerCase();
  if (`${kind}, ${fields.join(", ")}` === ruleText(UPGRADE_RULE)) return ok(UPGRADE_RULE);
  if (kind === "p") return parsePermission(fields);
  if (kind === "g") return parseRole(fields);
  return err(
    'a rule begins with "p," (who may do what) or "g," (who has which role), a comment with "#"',
  );
}

/** Splits a line at the first kind of separator that it contains. */
export function ruleFields(line: string): Result<string[], string> {
  const separator = /[,;\t]/.exec(line)?.[0] ?? ",";
  const fields: string[] = [];
  let field = "";
  let isOpen = false;
  for (const part of line.split(separator)) {
    field = isOpen ? field + separator + part : part;
    const quotes = part.split('"').length - 1;
    if (quotes % 2 === 1) isOpen = !isOpen;
    if (!isOpen) fields.push(field.trim());
  }
  if (isOpen) return err("a quote is open at the end of the line");
  for (const [at, field] of fields.entries()) {
    if (!field.includes('"')) continue;
    const text = /^"((?:[^"]|"")*)"$/.exec(field)?.[1];
    if (text === undefined) {
      return err("quotes must enclose a whole field: write %22 for a quote inside it");
    }
    fields[at] = text.replaceAll('""', '"').trim();
  }
  while (fields.at(-1) === "") fields.pop();
  return ok(fields);
}

function parsePermission(fields: readonly string[]): Result<Rule, string> {
  const [subjectText = "", prefixText = ""] = fields;
  const [word = "", last = "allow"] = fields.slice(2).map((field) => field.toLowerCase());
  const effect = last === EXACT ? "allow" : last;
  if (fields.length < 3 || fields.length > 4) {
    return err(
      '"p," is followed by a subject, a key prefix, an action and optionally allow, deny or exact',
    );
  }
  const subject = parseSubject(subjectText);
  if (!subject.ok) return err(`${quoted(subjectText)} is not a subject: ${subject.error}`);
  const actions = Object.hasOwn(WORDS, word) ? WORDS[word] : undefined;
  if (actions === undefined) {
    return err(
      `${quoted(fields[2] ?? "")} is not an action: write ${Object.keys(WORDS).join(", ")}`,
    );
  }
  if (effect !== "allow" && effect !== "deny") {
    return err(`${quoted(effect)} is not allow, deny or exact`);
  }
  const prefix = parsePrefix(prefixText);
  if (!prefix.ok) return prefix;
  if (prefix.value !== "" && actions.some((action) => !isAboutKeys(action))) {
    return err(`${word} does not apply to keys: write * instead of ${quoted(prefixText)}`);
  }
  if (last === EXACT && prefix.value === "") return err("exact needs a key instead of *");
  const exact = last === EXACT && { isExact: true } as const;
  const fixed = { subject: subject.value, prefix: prefix.value, ...exact };
  return ok({ kind: "permission", ...fixed, word, actions, effect });
}

function parseSubject(text: string): Result<string, string> {
  if (!text.startsWith(ROLE)) return parseCallerName(text);
  return isTokenOrRoleName(text.slice(ROLE.length)) ? ok(text) : err("write a name, or role:NAME");
}

function parseRole(fields: readonly string[]): Result<Rule, string> {
  const [nameText = "", role = ""] = fields;
  if (fields.length !== 2) return err('"g," is followed by a name and a role');
  if (nameText.startsWith(ROLE)) return err("a role cannot have roles: write a name");
  const name = parseCallerName(nameText);
  if (!name.ok) return err(`${quoted(nameText)} is not a name: ${name.error}`);
  if (!role.startsWith(ROLE) || !isTokenOrRoleName(role.slice(ROLE.length))) {
    return err(`${quoted(role)} is not a role: write role:NAME`);
  }
  return ok({ kind: "role", name: name.value, role: role.slice(ROLE.length) });
}

function isAboutKeys(action: Action): boolean {
  return action !== "inspect" && action !== "admin";
}

function parsePrefix(text: string): Result<string, string> {
  if (text === "*") return ok("");
  if (text === "") return err("the key prefix is missing: write * for all keys");
  if (text.includes("*")) {
    return err(
      `${
        quoted(text)
      } has a *, but a prefix has no wildcards; it matches all keys that begin with it`,
    );
  }
  if (/%(?![0-9A-Fa-f]{2})/.test(text)) {
    return err(`% must be followed by two hexadecimal digits in ${quoted(text)}`);
  }
  const prefix = latin1Text(utf8(text)).replace(
    /%(..)/g,
    (_escape, digits: string) => String.fromCharCode(parseInt(digits, 16)),
  );
  return prefix.length <= limits.keyBytesMax
    ? ok(prefix)
    : err(`a key prefix has at most ${limits.keyBytesMax} bytes`);
}

/** Formats a rule as one line. Rules with equal fields give the same text. */
export function ruleText(rule: Rule): string {
  if (rule.kind === "role") return `g, ${rule.name}, ${roleSubject(rule.role)}`;
  const { subject, prefix, word, effect } = rule;
  const line = `p, ${subject}, ${prefixText(prefix)}, ${word}`;
  if (rule.isExact) return `${line}, ${EXACT}`;
  return effect === "allow" ? line : `${line}, deny`;
}

function prefixText(prefix: string): string {
  if (prefix === "") return "*";
  return prefix.replace(ESCAPED, escaped);
}

function escaped(char: string): string {
  return `%${char.charCodeAt(0).toString(16).toUpperCase().padStart(2, "0")}`;
}

function quoted(text: string): string {
  return `"${printableText(text.slice(0, 64))}"`;
}

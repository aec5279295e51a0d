/**
 * A policy as text, with a rule on each line. Empty lines and comments (`#`) are ignored, and so is
 * a first line that contains column names, as in spreadsheets.
 */

import { type Disk, err, limits, ok, readSavedText, type Result } from "../../base/mod.ts";
import { parseRule, type Rule, ruleFields, ruleText, UPGRADE_RULE } from "./rule.ts";

/** A rule and where it was defined, such as `policy.csv:3`. */
export type RuleWithLocation = { readonly rule: Rule; readonly source: string };

/** Parsing stops after this many errors, because the others are probably of the same kind. */
const ERRORS_SHOWN_MAX = 10;

/** Column names of Casbin, of its database adapters, and common ones. None of them is an action. */
const COLUMN =
  /^(p|p_?type|type|kind|v\d|sub|subject|user|name|obj|object|key|prefix|path|resource|act|action|permission|eft|effect)$/i;
/** Matches a line such as `sep=;`, which tells Excel the separator of the file. */
const SEPARATOR_LINE = /^"?sep=.?"?$/i;

/** All rules, or the errors: one sentence on each line, with file and line number. */
export function parsePolicy(path: string, text: string): Result<RuleWithLocation[], string> {
  const rules = new Map<string, RuleWithLocation>();
  const errors: string[] = [];
  let isFirst = true;
  for (const [at, content] of text.split("\n").entries()) {
    const line = content.trim();
    if (/^[,;\s]*$/.test(line) || /^"?#/.test(line) || SEPARATOR_LINE.test(line)) continue;
    const isHeader = isFirst && namesColumns(line);
    isFirst = false;
    if (isHeader) continue;
    const source = `${path}:${at + 1}`;
    const parsed = parseRule(line);
    if (!parsed.ok) errors.push(`${source}: ${parsed.error}`);
    else if (parsed.value === UPGRADE_RULE) {
      errors.push(`${source}: only an upgrade adds this rule`);
    } else rules.set(ruleText(parsed.value), { rule: parsed.value, source });
    if (errors.length >= ERRORS_SHOWN_MAX) break;
  }
  return errors.length === 0 ? ok([...rules.values()]) : err(errors.join("\n"));
}

function namesColumns(line: string): boolean {
  const fields = ruleFields(line);
  return fields.ok && fields.value.length > 2 && fields.value.every((field) => COLUMN.test(field));
}

/** The rules of all files in `paths`. */
export function readPolicyFiles(
  disk: Pick<Disk, "read">,
  paths: readonly string[],
): Result<RuleWithLocation[], string> {
  const rules: RuleWithLocation[] = [];
  for (const path of paths) {
    const text = readSavedText(disk, path, {
      bytesMax: limits.policyFileBytesMax,
      ifMissing: "the file does not exist, but access.policy names it; an empty file is allowed",
    });
    if (!text.ok) return text;
    const parsed = parsePolicy(path, text.value);
    if (!parsed.ok) return parsed;
    rules.push(...parsed.value);
  }
  const { policyRulesMax: max } = limits;
  if (rules.length <= max) return ok(rules);
  return err(
    `${paths.join(", ")}: there are ${rules.length} rules, but at most ${max} are allowed`,
  );
}

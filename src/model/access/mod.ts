/**
 * What callers may do.
 *
 * Duty: the rules of a policy as text, the model by which Casbin judges them, and its decisions
 * kept so that the next one costs a look-up. Invariants: a decision is exactly what Casbin says
 * about all rules together; what no rule allows is refused; a caller's name never counts as a role,
 * nor a role as a name.
 */

export { casbinRowsOf, loadRuleEvaluator, type RuleEvaluator } from "./casbin.ts";
export { type KeyBoundary, sameBounds } from "./key_range_permissions.ts";
export { callerNameFromCommonName, isTokenOrRoleName, parseCallerName } from "./name.ts";
export { type CallerNameAndRoles, Permissions } from "./permissions.ts";
export { parsePolicy, readPolicyFiles, type RuleWithLocation } from "./policy_file.ts";
export {
  type Action,
  ACTIONS,
  isRuleAbout,
  parseRule,
  roleSubject,
  type Rule,
  ruleText,
  UPGRADE_RULE,
} from "./rule.ts";

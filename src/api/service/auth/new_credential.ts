/** Keeps a new token, certificate or invitation from inheriting the rights of a former holder. */

import { isRuleAbout, ruleText } from "../../../model/access/mod.ts";
import { type Clock, err, ok, type Result, shellWord } from "../../../base/mod.ts";
import { hasFeature } from "../../../model/mod.ts";
import { formatLevelRevision, type Mutation } from "../../../state/kv/mod.ts";
import type { Replica } from "../../../node/mod.ts";
import { hasTokenExpired } from "./login_records.ts";
import { credentialsOf, ENDED, NAMES } from "./names.ts";
import { type PolicyInForce, RULES } from "./policy_in_force.ts";

type Options = {
  readonly replica: Replica;
  readonly clock: Clock;
  readonly policy?: PolicyInForce | undefined;
};

/** What to write together with the credential, or a sentence that says why it is refused. */
export function planNewCredential(
  options: Options,
  { name, isCertificate = false }: { readonly name: string; readonly isCertificate?: boolean },
): Result<Mutation[], string> {
  const { replica, clock } = options;
  const { token, certificates } = credentialsOf(replica, name);
  const record = NAMES.get(replica.state, name);
  const revoke = `"keva token revoke ${shellWord(name)}"`;
  if (token !== undefined || certificates.length > 0 || (record && record.since !== ENDED)) {
    const isValid = (token !== undefined && !hasTokenExpired(replica, name)) ||
      certificates.some(({ expiresMs }) => expiresMs >= clock.wallTime());
    const isRenewal = isCertificate && (token === undefined || certificates.length > 0);
    return isValid || isRenewal ? ok([]) : err(
      `The credentials of ${name} have ended, but the name has not; run ${revoke} first.`,
    );
  }
  const left = formerRule(options, name);
  if (left === undefined) return ok(record ? [NAMES.delete(name)] : []);
  const remedy = left.source === undefined ? `run ${revoke}` : `remove it from ${left.source}`;
  return err(
    `The rule "${left.text}" may be left from a former holder of this name; ` +
      `${remedy} first, or use another name.`,
  );
}

/**
 * A rule that grants something to a name without credentials, and was not added for its next
 * holder. Before format level 5, rules outlived their names, so nothing tells these two apart.
 */
function formerRule(
  { replica: { state }, policy }: Options,
  name: string,
): { readonly text: string; readonly source?: string } | undefined {
  const endedAt = NAMES.revision(state, name);
  const upgradedAt = hasFeature(state, "identities") ? formatLevelRevision(state) : Infinity;
  // No holder can have been revoked after the last deletion of a record.
  const until = endedAt || Math.min(upgradedAt, state.recordDeletedAt);
  const stored = RULES.all(state).filter(({ revision }) => revision < until);
  const inFiles = endedAt === 0 ? [] : policy?.fileRules ?? [];
  const found = [...stored, ...inFiles].find(({ rule }) =>
    isRuleAbout(rule, name) && (rule.kind === "role" || rule.effect === "allow")
  );
  return found && { text: ruleText(found.rule), ..."source" in found && { source: found.source } };
}

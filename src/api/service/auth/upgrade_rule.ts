/**
 * Below format level 5, an empty policy lets every authenticated client do everything. So that no
 * application is locked out, the command that raises the level says this in a rule, which applies
 * only to the names that exist by then.
 */

import { UPGRADE_RULE } from "../../../model/access/mod.ts";
import type { Hash } from "../../../base/mod.ts";
import { hasFeature } from "../../../model/mod.ts";
import type { KvState, Write } from "../../../state/kv/mod.ts";
import type { Commands } from "../commands.ts";
import { refusal, type ServiceError, UPGRADE_INCOMPLETE } from "../errors.ts";
import { CERTIFICATES } from "./authority_records.ts";
import { ENFORCEMENT, type PolicyInForce, ruleRecord, RULES } from "./policy_in_force.ts";
import { TOKENS } from "./token_text.ts";

type Settings = {
  readonly hash: Hash;
  /** Whether rules come from policy files, or from the founding of the cluster. */
  readonly hasOtherPolicy: boolean;
  /** Whether clients may use certificates of an external CA, whose names are unknown here. */
  readonly acceptsCertificates: boolean;
};

/** What to write together with the raise of `state` to `level`. */
export function planUpgradeRule(state: KvState, level: number, settings: Settings): Write {
  const isRaised = !hasFeature(state, "identities") && hasFeature({ level }, "identities");
  const hasPolicy = settings.hasOtherPolicy || RULES.names(state).length > 0 ||
    ENFORCEMENT.get(state) !== undefined;
  const hasClients = settings.acceptsCertificates ||
    TOKENS.names(state).length + CERTIFICATES.names(state).length > 0;
  if (!isRaised || hasPolicy || !hasClients) return { checks: [], mutations: [] };
  return {
    checks: [ENFORCEMENT.isAt(0)],
    mutations: [RULES.set(ruleRecord(settings.hash, UPGRADE_RULE))],
  };
}

/**
 * Refuses to limit anybody while an empty policy allows everything. A role would limit nothing, and
 * a first rule would lock all other clients out.
 */
export async function checkPolicyEnforced(
  { commands, policy }: { readonly commands: Commands; readonly policy: PolicyInForce },
  deadlineAt: number,
): Promise<ServiceError | null> {
  if (!policy.isOpenUntilUpgrade) return null;
  const refused = await commands.checkFeature("identities", deadlineAt);
  return refused === UPGRADE_INCOMPLETE ? STILL_OPEN : refused;
}

const STILL_OPEN = refusal(
  "upgradeIncomplete",
  'Roles and rules need "keva upgrade finish", because until then the empty policy lets every ' +
    "client do everything.",
);

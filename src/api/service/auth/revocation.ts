/**
 * Ends credentials. A name ends with its last credential, and the same command removes the rules
 * about it.
 */

import { isRuleAbout, roleSubject, type Rule, ruleText } from "../../../model/access/mod.ts";
import { type Clock, err, limits, type Log, ok, type Result } from "../../../base/mod.ts";
import type { Check, Mutation, Revision, Write } from "../../../state/kv/mod.ts";
import type { Replica } from "../../../node/mod.ts";
import type { TokenChange } from "../../../model/wire/mod.ts";
import type { Caller } from "../access.ts";
import { type AdminChangeContext, OUTDATED_REQUEST_ERROR } from "../admin_gate.ts";
import { type Answer, refusal, type ServiceError } from "../errors.ts";
import { waitUntilApplied } from "../record_change.ts";
import { updateAccess } from "./audit.ts";
import { CERTIFICATES, certificateView } from "./authority_records.ts";
import { planFormerOwner } from "./former_owners.ts";
import { checkInvitationUsable, hasTokenExpired, LOGINS } from "./login_records.ts";
import {
  credentialsOf,
  ENDED,
  existingNames,
  type HeldCredentials,
  keepNames,
  NAMES,
  storeName,
} from "./names.ts";
import { ENFORCEMENT, type PolicyInForce, RULES } from "./policy_in_force.ts";
import { ROOT } from "./role_rules.ts";
import { roleOfToken } from "./token_rules.ts";
import { TOKENS } from "./token_text.ts";

type Options = {
  readonly replica: Replica;
  readonly clock: Clock;
  readonly log: Log;
  readonly policy?: PolicyInForce | undefined;
  /** Whether every client must authenticate. */
  readonly required?: boolean | undefined;
  /** Whether clients may use certificates of an external CA, which are not stored here. */
  readonly acceptsCertificates?: boolean | undefined;
};

type Request = AdminChangeContext & {
  readonly name: string;
  /** Ends only the credential with this id. */
  readonly id?: string | undefined;
  readonly by: string | null;
  /** A caller whose own credential must stay. */
  readonly kept?: Caller | undefined;
  /** The error if there is nothing to end. */
  readonly missing: ServiceError;
};

/** A command keeps room for this many operations besides its credentials and rules. */
const SPARE_OPERATIONS = 24;

const ROOT_NEEDED = refusal(
  "parameterInvalid",
  'The user root is needed until "etcdctl auth disable".',
);

const OWN_CREDENTIAL = refusal(
  "policyLocksOut",
  "This would revoke the credential that you are using.",
);

type StoredRule = ReturnType<typeof RULES.all>[number];

/** What a request ends. */
type Ending = {
  readonly credentials: HeldCredentials;
  readonly endsName: boolean;
  /** The stored rules that end with these. */
  readonly rules: readonly StoredRule[];
  /** The rules about an ending name that are in policy files. */
  readonly inFiles: readonly Rule[];
};

export async function revoke(options: Options, request: Request): Answer<TokenChange> {
  const { replica, policy } = options;
  const { name } = request;
  const chosen = chooseEnding(options, request);
  if (!chosen.ok) return chosen;
  const { credentials, endsName, rules, inFiles } = chosen.value;
  const room = Math.max(
    0,
    limits.operationsPerLargeCommandMax - countOf(credentials) - SPARE_OPERATIONS,
  );
  const fitting = rules.slice(0, room);
  const guard = policy ? policy.guardRemoval(fitting.map(({ name }) => name)) : [];
  if (guard === null && countOf(credentials) === 0) return err(LAST_RULES);
  const removed = guard === null ? [] : fitting;
  const staying = [...rules.slice(removed.length).map(({ rule }) => rule), ...inFiles]
    .filter((rule) => isRuleAbout(rule, name));
  const changed = await store(options, request, {
    ...{ credentials, endsName, removed, guard: guard ?? [] },
    keepsRules: staying.length > 0,
  });
  if (!changed.ok) return changed;
  const { token, login, certificates } = credentials;
  const leases = endsName ? replica.state.leases.pool.heldBy(name) : 0;
  const tokenId = (token ?? login)?.check.id;
  return ok({
    name,
    ...await waitUntilApplied(options, changed.value),
    ...tokenId !== undefined && { tokenId },
    ...certificates.length > 0 && { certificates: certificates.map(certificateView) },
    ...removed.length > 0 && { rules: removed.map(({ rule }) => ruleText(rule)) },
    ...staying.length > 0 && { rulesOfName: staying.map(ruleText) },
    ...leases > 0 && { leases },
  });
}

function chooseEnding(options: Options, request: Request): Result<Ending, ServiceError> {
  const { replica, policy, required, acceptsCertificates } = options;
  const { state } = replica;
  const { name, asOf, missing } = request;
  const held = credentialsOf(replica, name);
  const named = select(held, request);
  // Expired credentials must not keep a name and its rules for the next holder.
  const isLast = countOf(named) > 0 && !hasValidBesides(options, held, named);
  const ended = isLast ? select(held, { asOf }) : named;
  if (request.kept && includes(ended, request.kept)) return err(OWN_CREDENTIAL);
  const endsName = countOf(ended) === countOf(held);
  const role = ended.token && roleSubject(roleOfToken(name, ended.token.check.id));
  const rules = RULES.all(state).filter(({ rule }) =>
    (endsName && isRuleAbout(rule, name)) || (rule.kind === "permission" && rule.subject === role)
  );
  const record = NAMES.get(state, name);
  const inFiles = (policy?.fileRules ?? []).map(({ rule }) => rule)
    .filter((rule) => endsName && isRuleAbout(rule, name));
  const isLeftOver = rules.length > 0 || (record !== undefined && record.since !== ENDED) ||
    (acceptsCertificates && inFiles.length > 0 && record === undefined);
  if (countOf(held) === 0 && !isLeftOver) {
    // Only a rule tells a name from another CA, which the upgrade's rule admits, from a typing error.
    const mayBeAdmitted = acceptsCertificates && record === undefined && policy?.hasUpgradeRule;
    const advice = ` For a name from another CA, first add the rule "p, ${name}, *, admin, deny".`;
    return err(mayBeAdmitted ? { ...missing, detail: missing.detail + advice } : missing);
  }
  // A delayed request must not end what was made after it was sent.
  if (countOf(ended) === 0 && (!endsName || rules.some(({ revision }) => revision > asOf))) {
    return err({ ...missing, detail: `The name ${name} is newer than this request, and stays.` });
  }
  // Without the setting that requires credentials, there is no operator token to replace root.
  if (ended.token?.name === ROOT && !required && ENFORCEMENT.get(state)) return err(ROOT_NEEDED);
  return ok({ credentials: ended, endsName, rules, inFiles });
}

type Removal = Pick<Ending, "credentials" | "endsName"> & {
  readonly removed: readonly StoredRule[];
  readonly guard: readonly Check[];
  /** Whether rules about the name stay, which a later holder must not inherit. */
  readonly keepsRules: boolean;
};

async function store(options: Options, request: Request, removal: Removal): Answer<Revision> {
  const { replica, policy, acceptsCertificates } = options;
  const { name, missing } = request;
  const { credentials, endsName, removed, guard, keepsRules } = removal;
  const deletions = planDeletions(replica, credentials);
  const write = (more: readonly Mutation[]) =>
    updateAccess(options, {
      checks: [...deletions.checks, ...guard],
      mutations: [...deletions.mutations, ...removed.map((one) => RULES.delete(one.name)), ...more],
      // An invitation may have become a token, or a rule may be gone, which a retry would see.
      conflict: (failed) =>
        "of" in failed && failed.of === "token" ? missing : OUTDATED_REQUEST_ERROR,
    }, request);
  const forgotten = endsName && NAMES.get(replica.state, name) ? [NAMES.delete(name)] : [];
  const isMarked = keepsRules || (acceptsCertificates && policy?.hasUpgradeRule);
  const ending = isMarked ? storeName(replica, name, ENDED) : forgotten;
  const changed = await write([
    ...endsName ? ending : keepNames(replica, [name]),
    ...credentials.token || endsName ? formerOwner(options, name, credentials) : [],
  ]);
  // A lack of room must not keep a credential valid.
  return !changed.ok && changed.error.code === "recordsFull" ? await write(forgotten) : changed;
}

export const LAST_RULES = refusal(
  "upgradeIncomplete",
  'Until "keva upgrade finish", the last rule cannot be removed, because an empty policy would ' +
    "allow everything.",
);

/** The credentials that the request names, and that are not newer than it. */
function select(
  { token, login, certificates }: HeldCredentials,
  request: Pick<Request, "id" | "asOf">,
): HeldCredentials {
  const isMeant = (id: string, revision: Revision) =>
    revision <= request.asOf && id === (request.id ?? id);
  return {
    token: token && isMeant(token.check.id, token.revision) ? token : undefined,
    login: login && isMeant(login.check.id, login.revision) ? login : undefined,
    certificates: certificates.filter(({ id, revision }) => isMeant(id, revision)),
  };
}

function hasValidBesides(
  { replica, clock }: Options,
  { token, login, certificates }: HeldCredentials,
  named: HeldCredentials,
): boolean {
  if (token && !named.token && !hasTokenExpired(replica, token.name)) return true;
  if (login && !named.login && checkInvitationUsable(login, replica) === null) return true;
  return certificates.some((one) =>
    !named.certificates.includes(one) && one.expiresMs >= clock.wallTime()
  );
}

function includes({ token, certificates }: HeldCredentials, caller: Caller): boolean {
  return (token !== undefined && token.check.id === caller.token) ||
    certificates.some(({ fingerprint }) => fingerprint === caller.fingerprint);
}

function countOf({ token, login, certificates }: HeldCredentials): number {
  return Number(token !== undefined) + Number(login !== undefined) + certificates.length;
}

function planDeletions({ state }: Replica, { token, login, certificates }: HeldCredentials): Write {
  const checks: Check[] = [];
  const mutations = certificates.map(({ id }) => CERTIFICATES.delete(id));
  for (const [table, one] of [[TOKENS, token], [LOGINS, login]] as const) {
    if (one === undefined) continue;
    checks.push(table.isAt(one.name, one.revision));
    mutations.push(table.delete(one.name));
  }
  // Roles that are granted to a user meanwhile change this record.
  if (token?.check.isUser) checks.push(ENFORCEMENT.isAt(ENFORCEMENT.revision(state)));
  return { checks, mutations };
}

function formerOwner(
  { replica, policy }: Options,
  name: string,
  ended: HeldCredentials,
): Mutation[] {
  const permissions = policy?.permissions();
  if (!permissions?.ok || permissions.value === null) return [];
  const [roles, since] = [ended.token?.check.roles ?? [], existingNames(replica).get(name)];
  const writable = permissions.value.of({ name, roles, since }).ranges("write");
  return planFormerOwner(replica.state, { name, writable });
}

/**
 * The tokens of clients. They are stored as records of the cluster, so that every node accepts
 * them.
 *
 * Invariant: the text of a token is only in the answer to the request that creates it. It is
 * neither stored nor logged.
 */

import {
  err,
  limits,
  type Log,
  ok,
  type Random,
  type Result,
  type Secret,
  utf8,
} from "../../../base/mod.ts";
import { isTokenOrRoleName, parseCallerName, ruleText } from "../../../model/access/mod.ts";
import {
  type Check,
  type KvState,
  PREFIX_QUOTAS,
  prefixQuotaName,
  type Write,
} from "../../../state/kv/mod.ts";
import type { Replica } from "../../../node/mod.ts";
import { planPrefixQuotas, prefixInWords } from "../sharing/prefix_quotas.ts";
import type { TokenChange, TokenView } from "../../../model/wire/mod.ts";
import type { Caller } from "../access.ts";
import {
  type AdminDependencies,
  type AdminOptions,
  OUTDATED_REQUEST_ERROR,
} from "../admin_gate.ts";
import { type Answer, refusal, type ServiceError } from "../errors.ts";
import {
  checkInvitationUsable,
  hasTokenExpired,
  LOGINS,
  uncorrectedClusterTimeMs,
} from "./login_records.ts";
import { waitUntilApplied } from "../record_change.ts";
import { updateAccess } from "./audit.ts";
import { CERTIFICATES } from "./authority_records.ts";
import { holderOf } from "./names.ts";
import { planNewCredential } from "./new_credential.ts";
import { ruleRecord, RULES } from "./policy_in_force.ts";
import { revoke } from "./revocation.ts";
import { checkPolicyEnforced } from "./upgrade_rule.ts";
import {
  checkLimitsHold,
  checkRoleShared,
  planAddTokenRules,
  roleOfToken,
  rulesOfName,
  type TokenRulesOptions,
} from "./token_rules.ts";
import {
  newTokenId,
  newTokenText,
  parseOrDeriveTokenId,
  saltedHash,
  TOKENS,
  type TokenVerifier,
} from "./token_text.ts";

export type TokensOptions = AdminDependencies & TokenRulesOptions & {
  /** The source of secrets and salts. It must be unpredictable in production. */
  readonly random: Random;
  readonly log: Log;
};

export type TokenRequest = {
  readonly name: string;
  readonly roles: readonly string[];
  /** Key prefixes that the token may access. Rules for them are added with the token. */
  readonly prefixes?: readonly string[] | undefined;
  /** If true, the rules for the prefixes allow reads and watches, but no writes. */
  readonly readOnly?: boolean | undefined;
  /** The quota that each of the prefixes gets. */
  readonly quotaBytes?: number | undefined;
  /** How long the token is valid. By default it does not expire. */
  readonly lifetimeMs?: number | undefined;
};

export type NewToken = TokenView & TokenChange & { readonly token: Secret };

export class Tokens {
  readonly #options: TokensOptions;

  constructor(options: TokensOptions) {
    this.#options = options;
  }

  list(caller: Caller): Answer<TokenView[]> {
    const { gate, replica, policy } = this.#options;
    const view = ({ name, check }: { name: string; check: TokenVerifier }): TokenView => ({
      ...tokenView(replica.state, name, check),
      ...check.isUser && { isUser: true, roles: policy.rolesOf(name).sort() },
    });
    return gate.read(caller, () => ok(TOKENS.all(replica.state).map(view)));
  }

  /** Creates a token. The answer has its text, which is not stored and cannot be read again. */
  create(
    caller: Caller,
    { name, prefixes = [], readOnly = false, quotaBytes, ...request }: TokenRequest,
    options: AdminOptions = {},
  ): Answer<NewToken> {
    const { gate, replica, clock, hash, random } = this.#options;
    const action = { action: "token create", ...options };
    return gate.change(caller, action, async ({ asOf, deadlineAt }) => {
      const invalid = checkNameAndRoles(name, request.roles) ??
        whatIsWrongWithAccess({ name, roles: request.roles, prefixes, readOnly, quotaBytes });
      if (invalid !== null) return err(refusal("tokenInvalid", invalid));
      const isLimited = request.roles.length + prefixes.length > 0;
      const open = isLimited ? await checkPolicyEnforced(this.#options, deadlineAt) : null;
      if (open !== null) return err(open);
      const { state } = replica;
      // A delayed request must not bring back a token that was revoked after it was sent.
      if (state.recordDeletedAt > asOf) return err(OUTDATED_REQUEST_ERROR);
      const login = LOGINS.get(state, name);
      if (login !== undefined && checkInvitationUsable(login, replica) === null) {
        return err(refusal("tokenExists", `There is an open invitation for ${name}.`));
      }
      if (TOKENS.get(state, name) !== undefined) return err(nameTakenError(replica, name));
      const fresh = planNewCredential(this.#options, { name });
      if (!fresh.ok) return err(refusal("tokenExists", fresh.error));
      const wanted = { name, roles: request.roles, isReadOnly: readOnly };
      const wider = prefixes.length > 0 ? checkLimitsHold(this.#options, wanted) : null;
      if (wider !== null) return err(refusal("tokenInvalid", wider));
      const end = tokenEnd(replica, request.lifetimeMs);
      if (!end.ok) return end;
      const keys = [...new Set(prefixes)].map((text) => utf8(text === "*" ? "" : text));
      const quotas = quotaBytes === undefined
        ? ok<Write>({ checks: [], mutations: [] })
        : planPrefixQuotas(state, keys, quotaBytes);
      if (!quotas.ok) return quotas;
      // A delayed request must not undo a later change of a quota.
      const isNewer = (key: Uint8Array) =>
        PREFIX_QUOTAS.revision(state, prefixQuotaName(key)) > asOf;
      if (quotaBytes !== undefined && keys.some(isNewer)) return err(OUTDATED_REQUEST_ERROR);
      const differing = keys.map((key) => PREFIX_QUOTAS.get(state, prefixQuotaName(key)))
        .find((one) => one && quotaBytes !== undefined && one.quotaBytes !== quotaBytes);
      if (differing !== undefined) return err(otherQuotaError(differing.prefix));
      const id = newTokenId(random);
      const role = roleOfToken(name, id);
      const added = prefixes.length === 0
        ? ok([])
        : planAddTokenRules(this.#options, { role, prefixes, isReadOnly: readOnly });
      if (!added.ok) return added;
      const roles = prefixes.length === 0 ? request.roles : [...request.roles, role];
      const token = newTokenText(id, random);
      const createdAtMs = clock.wallTime();
      const check = { id, createdAtMs, roles, ...end.value, ...saltedHash(token, this.#options) };
      const checks = [TOKENS.isAt(name, 0), LOGINS.unchanged(state, name), ...quotas.value.checks];
      const mutations = [
        TOKENS.set({ name, check }),
        ...fresh.value,
        ...added.value.map((rule) => RULES.set(ruleRecord(hash, rule))),
        ...quotas.value.mutations,
      ];
      if (login !== undefined) mutations.push(LOGINS.delete(name));
      const conflict = (failed: Check) =>
        quotas.value.checks.includes(failed)
          ? OUTDATED_REQUEST_ERROR
          : nameTakenError(replica, name);
      const write = { checks, mutations, conflict };
      const changed = await updateAccess(this.#options, write, { by: caller.name, deadlineAt });
      if (!changed.ok) return changed;
      return ok({
        ...tokenView(state, name, check),
        ...await waitUntilApplied(this.#options, changed.value),
        ...added.value.length > 0 && { rules: added.value.map(ruleText) },
        ...rulesOfName(this.#options, name),
        token,
      });
    });
  }

  /** Ends a name with all its credentials and rules, or only the credential with an id. */
  revoke(
    caller: Caller,
    nameOrId: string,
    { keepAdmin, ...options }: AdminOptions & { readonly keepAdmin?: boolean } = {},
  ): Answer<TokenChange> {
    const { gate, replica } = this.#options;
    return gate.change(caller, { action: "token revoke", ...options }, (bounds) => {
      const all = [
        ...[...TOKENS.all(replica.state), ...LOGINS.all(replica.state)]
          .map(({ name, check }) => ({ name, id: check.id })),
        ...CERTIFICATES.all(replica.state).map((one) => ({ name: holderOf(one), id: one.id })),
      ];
      const byId = all.some(({ name }) => name === nameOrId)
        ? undefined
        : all.find(({ id }) => id === nameOrId);
      const spelled = parseCallerName(nameOrId);
      const name = byId?.name ?? (spelled.ok ? spelled.value : undefined);
      const missing = refusal("tokenMissing", "No token has this name or id.");
      if (name === undefined) return Promise.resolve(err(missing));
      const request = { ...bounds, name, id: byId?.id, by: caller.name, missing };
      return revoke(this.#options, { ...request, kept: keepAdmin ? caller : undefined });
    });
  }
}

/** Stores a token whose text an operator has chosen, in place of one with its name. */
export async function storePresetToken(
  options: Pick<TokensOptions, "replica" | "clock" | "hash" | "random" | "log">,
  { name, roles, text }: Pick<TokenRequest, "name" | "roles"> & { readonly text: Secret },
): Answer<void> {
  const { clock, hash } = options;
  const id = parseOrDeriveTokenId(text.reveal(), hash);
  const check = { id, createdAtMs: clock.wallTime(), roles, ...saltedHash(text, options) };
  const command = { checks: [], mutations: [TOKENS.set({ name, check })] };
  const deadlineAt = clock.now() + limits.requestTimeoutMsMax;
  const stored = await updateAccess(options, command, { by: "bootstrap", deadlineAt });
  return stored.ok ? ok() : stored;
}

/** A new token does not change a quota, because other applications may depend on it. */
function otherQuotaError(prefix: Uint8Array): ServiceError {
  const detail = `There is another quota for ${prefixInWords(prefix)} already; leave the quota ` +
    'out, or change it with "keva quota set".';
  return refusal("tokenInvalid", detail);
}

export function nameTakenError(replica: Replica, name: string): ServiceError {
  const advice = hasTokenExpired(replica, name) ? " It has expired." : "";
  return refusal("tokenExists", `There is a token named ${name} already.${advice}`);
}

export function tokenView(state: KvState, name: string, check: TokenVerifier): TokenView {
  const { id, roles, createdAtMs, endsAtMs } = check;
  const end = endsAtMs !== undefined && { endsAtMs: endsAtMs + state.timeSetting.correctionMs };
  return { name, id, roles, createdAtMs, ...end };
}

/** The end of a token that is made now with this lifetime, as its record stores it. */
export function tokenEnd(
  replica: Replica,
  lifetimeMs: number | undefined,
): Result<Pick<TokenVerifier, "endsAtMs">, ServiceError> {
  if (lifetimeMs === undefined) return ok({});
  if (!Number.isInteger(lifetimeMs) || lifetimeMs <= 0 || lifetimeMs > limits.ttlMsMax) {
    return err(
      refusal("tokenInvalid", "The lifetime of a token is above 0, and at most ten years."),
    );
  }
  return ok({ endsAtMs: Math.floor(uncorrectedClusterTimeMs(replica)) + lifetimeMs });
}

export const NAME_RULE = "1 to 64 letters, digits and . _ @ -, the first a letter or a digit";

export function checkNameAndRoles(name: string, roles: readonly string[]): string | null {
  if (!isTokenOrRoleName(name)) return `The name of a token is ${NAME_RULE}.`;
  if (!roles.every(isTokenOrRoleName)) return `The name of a role is ${NAME_RULE}.`;
  const lent = roles.map(checkRoleShared).find(Boolean);
  if (lent) return lent;
  if (new Set(roles).size < roles.length) return "A role is given twice.";
  return roles.length > limits.rolesPerTokenMax
    ? `A token has at most ${limits.rolesPerTokenMax} roles.`
    : null;
}

function whatIsWrongWithAccess(
  { roles, prefixes = [], readOnly, quotaBytes }: TokenRequest,
): string | null {
  if (prefixes.length === 0) {
    if (quotaBytes !== undefined) return "A quota needs a prefix.";
    return readOnly ? "A token that only reads needs a prefix; * is every key." : null;
  }
  return roles.length < limits.rolesPerTokenMax
    ? null
    : `A token with prefixes has at most ${limits.rolesPerTokenMax - 1} other roles.`;
}

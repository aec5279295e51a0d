/**
 * The tokens of clients. They are stored as records of the cluster, so that every node accepts
 * them.
 *
 * Invariant: the text of a token is only in the answer to the request that creates it. It is
 * neither stored nor logged.
 */

import {
  assert,
  type Clock,
  err,
  limits,
  type Log,
  ok,
  type Random,
  type Secret,
} from "../../base/mod.ts";
import { callerName, isName } from "../../access/mod.ts";
import type { Mutation, Revision } from "../../kv/mod.ts";
import type { TokenChange, TokenView } from "../../wire/mod.ts";
import type { Caller } from "../access.ts";
import { type ChangeTerms, OUTDATED } from "../admin_gate.ts";
import { storedCertificates } from "./authority_records.ts";
import { type Answer, refusal, type ServiceError } from "../errors.ts";
import { linearize } from "../linearize.ts";
import { endOf, LOGIN_LEVEL, openLogins, storedLogin, storedLogins } from "./login_records.ts";
import { failedCheck, revisionOf, settled, unchanged } from "../record_change.ts";
import { storedRecords } from "./stored_records.ts";
import {
  addedRules,
  NO_RULES,
  ownRole,
  removedRules,
  rulesOfName,
  type TokenRulesOptions,
} from "./token_rules.ts";
import {
  anyTokenId,
  decodeTokenCheck,
  encodeTokenCheck,
  newTokenId,
  newTokenText,
  saltedHash,
  type TokenCheck,
} from "./token_text.ts";

export type TokensOptions = TokenRulesOptions & {
  readonly clock: Clock;
  /** Must be unpredictable in production. */
  readonly random: Random;
  readonly log: Log;
};

export type TokenRequest = {
  readonly name: string;
  readonly roles: readonly string[];
  /** The token gets rules for the keys that begin with these texts. */
  readonly prefixes?: readonly string[] | undefined;
  /** These rules do not allow writes. */
  readonly readOnly?: boolean | undefined;
};

export type NewToken = TokenView & TokenChange & { readonly token: Secret };

export class Tokens {
  readonly #options: TokensOptions;

  constructor(options: TokensOptions) {
    this.#options = options;
  }

  async list(deadlineAt: number): Answer<TokenView[]> {
    const { replica } = this.#options;
    const failed = await linearize(replica, deadlineAt);
    if (failed !== null) return err(failed);
    return ok(storedTokens(replica).map(({ name, check }) => tokenView(name, check)));
  }

  async create(
    caller: Caller,
    { name, prefixes = [], readOnly = false, ...request }: TokenRequest,
    { asOf, deadlineAt }: ChangeTerms,
  ): Answer<NewToken> {
    const { replica, clock, random, log } = this.#options;
    const { state } = replica;
    const invalid = whatIsWrong(name, request.roles) ??
      whatIsWrongWithAccess({ name, roles: request.roles, prefixes, readOnly });
    if (invalid !== null) return err(refusal("tokenInvalid", invalid));
    if (state.recordDeletedAt > asOf) return err(OUTDATED); // perhaps this very token
    const login = storedLogin(replica, name);
    if (login !== undefined && endOf(login, replica) === null) {
      return err(refusal("tokenExists", `There is an open invitation for ${name}.`));
    }
    const id = newTokenId(random);
    const role = ownRole(name, id);
    const added = prefixes.length === 0
      ? ok(NO_RULES)
      : addedRules(this.#options, { role, prefixes, isReadOnly: readOnly, others: this.#names() });
    if (!added.ok) return added;
    const roles = prefixes.length === 0 ? request.roles : [...request.roles, role];
    const token = newTokenText(id, random);
    const createdAtMs = clock.wallTime();
    const check = { id, createdAtMs, roles, ...saltedHash(token, this.#options) };
    const checks = [
      { kind: "record", of: "token", name, revision: 0 } as const,
      ...state.level >= LOGIN_LEVEL ? [unchanged(replica, "login", name)] : [],
      ...added.value.checks,
    ];
    const mutations: Mutation[] = [
      { kind: "setRecord", of: "token", name, body: encodeTokenCheck(check) },
      ...added.value.mutations,
    ];
    if (login !== undefined) mutations.push({ kind: "deleteRecord", of: "login", name });
    const outcome = await replica.execute({ checks, mutations }, deadlineAt);
    if (added.value.checks.some((one) => one === failedCheck(outcome, checks))) {
      return err(OUTDATED);
    }
    const changed = revisionOf(outcome);
    if (!changed.ok) return changed;
    if (changed.value === null) return err(nameTaken(name));
    const { value: revision } = changed;
    const { rules } = added.value;
    const by = caller.name ?? "nobody";
    log.info("token created", { token: name, id, roles: roles.join(" "), by, revision });
    for (const rule of rules) log.info("policy rule added", { rule, by, revision });
    return ok({ ...tokenView(name, check), ...await this.#change(name, revision, rules), token });
  }

  /** Also an invitation for a token. */
  async revoke(
    caller: Caller,
    nameOrId: string,
    { asOf, deadlineAt }: ChangeTerms,
  ): Answer<TokenChange> {
    const { replica, log } = this.#options;
    const all = [...storedTokens(replica), ...storedLogins(replica)];
    const found = all.find(({ name }) => name === nameOrId) ??
      all.find(({ check }) => check.id === nameOrId);
    const missing = () => err(refusal("tokenMissing", "No token has this name or id."));
    if (found === undefined) return missing();
    const { name, check: { id } } = found;
    if (found.revision > asOf) {
      return err(
        refusal("tokenMissing", `The token ${name} is newer than this request, and stays.`),
      );
    }
    const of = "expiresMs" in found ? "login" : "token";
    const { checks, mutations, rules } = removedRules(this.#options, ownRole(name, id));
    const outcome = await replica.execute({
      checks: [{ kind: "record", of, name, revision: found.revision }, ...checks],
      mutations: [{ kind: "deleteRecord", of, name }, ...mutations],
    }, deadlineAt);
    const changed = revisionOf(outcome);
    if (!changed.ok) return changed;
    // An invitation may have become a token meanwhile, and another rule may be gone.
    if (changed.value === null) {
      return of === "login" || checks.length > 0 ? err(OUTDATED) : missing();
    }
    const { value: revision } = changed;
    const by = caller.name ?? "nobody";
    const event = of === "login" ? "invitation revoked" : "token revoked";
    log.info(event, { token: name, id, by, revision });
    for (const rule of rules) log.info("policy rule removed", { rule, by, revision });
    return ok(await this.#change(name, revision, rules));
  }

  async #change(name: string, revision: Revision, rules: readonly string[]): Promise<TokenChange> {
    return {
      name,
      ...await settled(this.#options, revision),
      ...rules.length > 0 && { rules },
      ...rulesOfName(this.#options, name),
    };
  }

  /** Of all callers that the cluster knows. */
  #names(): string[] {
    const { replica } = this.#options;
    const certified = storedCertificates(replica).map(({ name }) => callerName(name))
      .flatMap((name) => name.ok ? [name.value] : []);
    const named = [...storedTokens(replica), ...openLogins(replica)].map(({ name }) => name);
    return [...new Set([...named, ...certified])];
  }
}

/** Stores a token whose text an operator has chosen, in place of one with its name. */
export async function storeChosenToken(
  options: Pick<TokensOptions, "replica" | "clock" | "hash" | "random">,
  { name, roles, text }: Pick<TokenRequest, "name" | "roles"> & { readonly text: Secret },
): Answer<void> {
  const { replica, clock, hash } = options;
  const id = anyTokenId(text.reveal(), hash);
  const check = { id, createdAtMs: clock.wallTime(), roles, ...saltedHash(text, options) };
  const mutation = { kind: "setRecord", of: "token", name, body: encodeTokenCheck(check) } as const;
  const deadlineAt = clock.now() + limits.requestTimeoutMsMax;
  const stored = revisionOf(
    await replica.execute({ checks: [], mutations: [mutation] }, deadlineAt),
  );
  return stored.ok ? ok() : stored;
}

export type StoredToken = {
  readonly name: string;
  readonly revision: Revision;
  readonly check: TokenCheck;
};

/** The tokens of which this node has applied the log entries. */
export const storedTokens = storedRecords("token", ({ name, revision, body }): StoredToken => {
  const check = decodeTokenCheck(body);
  assert(check.ok, `token ${name} is a record that this version can read`);
  return { name, revision, check: check.value };
});

export function nameTaken(name: string): ServiceError {
  return refusal("tokenExists", `There is a token named ${name} already.`);
}

export function tokenView(name: string, { id, roles, createdAtMs }: TokenCheck): TokenView {
  return { name, id, roles, createdAtMs };
}

const NAMES = "1 to 64 letters, digits and . _ @ -, the first a letter or a digit";

export function whatIsWrong(name: string, roles: readonly string[]): string | null {
  if (!isName(name)) return `The name of a token is ${NAMES}.`;
  if (!roles.every(isName)) return `The name of a role is ${NAMES}.`;
  if (new Set(roles).size < roles.length) return "A role is given twice.";
  return roles.length > limits.rolesPerTokenMax
    ? `A token has at most ${limits.rolesPerTokenMax} roles.`
    : null;
}

function whatIsWrongWithAccess({ roles, prefixes = [], readOnly }: TokenRequest): string | null {
  if (prefixes.length === 0) {
    return readOnly ? "A token that only reads needs a prefix; * is every key." : null;
  }
  return roles.length < limits.rolesPerTokenMax
    ? null
    : `A token with prefixes has at most ${limits.rolesPerTokenMax - 1} other roles.`;
}

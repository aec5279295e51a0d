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
  type Hash,
  limits,
  type Log,
  ok,
  type Random,
  type Secret,
} from "../base/mod.ts";
import { isName } from "../access/mod.ts";
import type { Revision } from "../kv/mod.ts";
import type { Replica } from "../node/mod.ts";
import type { TokenChange, TokenView } from "../wire/mod.ts";
import type { Caller } from "./access.ts";
import { type ChangeTerms, OUTDATED } from "./admin_gate.ts";
import { type Answer, refusal } from "./errors.ts";
import { linearize } from "./linearize.ts";
import { changeRecord, settled } from "./record_change.ts";
import { storedRecords } from "./stored_records.ts";
import {
  decodeTokenCheck,
  encodeTokenCheck,
  newTokenId,
  newTokenText,
  saltedHash,
  type TokenCheck,
} from "./token_text.ts";

export type TokensOptions = {
  readonly replica: Replica;
  readonly clock: Clock;
  readonly hash: Hash;
  /** Must be unpredictable in production. */
  readonly random: Random;
  readonly log: Log;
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
    return ok(storedTokens(replica).map(({ name, check }) => view(name, check)));
  }

  async create(
    caller: Caller,
    request: { readonly name: string; readonly roles: readonly string[] },
    { asOf, deadlineAt }: ChangeTerms,
  ): Answer<NewToken> {
    const { replica, clock, random, log } = this.#options;
    const { name, roles } = request;
    const invalid = whatIsWrong(name, roles);
    if (invalid !== null) return err(refusal("tokenInvalid", invalid));
    if (replica.state.recordDeletedAt > asOf) return err(OUTDATED); // perhaps this very token
    const id = newTokenId(random);
    const token = newTokenText(id, random);
    const createdAtMs = clock.wallTime();
    const check = { id, createdAtMs, roles, ...saltedHash(token, this.#options) };
    const changed = await changeRecord(replica, {
      check: { kind: "record", of: "token", name, revision: 0 },
      mutation: { kind: "setRecord", of: "token", name, body: encodeTokenCheck(check) },
    }, deadlineAt);
    if (!changed.ok) return changed;
    if (changed.value === null) {
      return err(refusal("tokenExists", `There is a token named ${name} already.`));
    }
    const { value: revision } = changed;
    const by = caller.name ?? "nobody";
    log.info("token created", { token: name, id, roles: roles.join(" "), by, revision });
    return ok({ ...view(name, check), ...await settled(this.#options, revision), token });
  }

  async revoke(
    caller: Caller,
    nameOrId: string,
    { asOf, deadlineAt }: ChangeTerms,
  ): Answer<TokenChange> {
    const { replica, log } = this.#options;
    const tokens = storedTokens(replica);
    const found = tokens.find(({ name }) => name === nameOrId) ??
      tokens.find(({ check }) => check.id === nameOrId);
    const missing = () => err(refusal("tokenMissing", "No token has this name or id."));
    if (found === undefined) return missing();
    const { name, check: { id } } = found;
    if (found.revision > asOf) {
      return err(
        refusal("tokenMissing", `The token ${name} is newer than this request, and stays.`),
      );
    }
    const changed = await changeRecord(replica, {
      check: { kind: "record", of: "token", name, revision: found.revision },
      mutation: { kind: "deleteRecord", of: "token", name },
    }, deadlineAt);
    if (!changed.ok) return changed;
    if (changed.value === null) return missing(); // It was revoked meanwhile.
    const { value: revision } = changed;
    log.info("token revoked", { token: name, id, by: caller.name ?? "nobody", revision });
    return ok({ name, ...await settled(this.#options, revision) });
  }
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

function view(name: string, { id, roles, createdAtMs }: TokenCheck): TokenView {
  return { name, id, roles, createdAtMs };
}

const NAMES = "1 to 64 letters, digits and . _ @ -, the first a letter or a digit";

function whatIsWrong(name: string, roles: readonly string[]): string | null {
  if (!isName(name)) return `The name of a token is ${NAMES}.`;
  if (!roles.every(isName)) return `The name of a role is ${NAMES}.`;
  if (new Set(roles).size < roles.length) return "A role is given twice.";
  return roles.length > limits.rolesPerTokenMax
    ? `A token has at most ${limits.rolesPerTokenMax} roles.`
    : null;
}

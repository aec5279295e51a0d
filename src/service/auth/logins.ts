/**
 * Invitations for users: secrets that can be exchanged for a token, once.
 *
 * One command deletes the invitation and creates its token, whose text is computed from the secret and
 * a nonce that the user has chosen. So a repetition with that nonce gets the same token, and one with
 * another nonce is refused.
 *
 * Invariant: the answer to a wrong secret does not depend on the stored names, and causes no write.
 */

import { assert, err, limits, ok, type Secret, sleep } from "../../base/mod.ts";
import type { Check, KvState, Mutation } from "../../kv/mod.ts";
import { authorCheck } from "../../members/mod.ts";
import type { OpenInvitation, UserInvitation } from "../../wire/mod.ts";
import type { Caller } from "../access.ts";
import { type ChangeTerms, OUTDATED } from "../admin_gate.ts";
import { authorOf } from "./authors.ts";
import { refuseLevel } from "../commands.ts";
import { type Answer, refusal, type ServiceError } from "../errors.ts";
import { linearize } from "../linearize.ts";
import {
  encodeLogin,
  endOf,
  type Login,
  LOGIN_LEVEL,
  openLogins,
  steadyTimeMs,
  type StoredLogin,
  storedLogin,
  storedLogins,
} from "./login_records.ts";
import { revisionOf, settled, unchanged } from "../record_change.ts";
import { rulesOfName } from "./token_rules.ts";
import {
  decodeTokenCheck,
  encodeTokenCheck,
  isTokenText,
  loginTokenText,
  newLoginSecret,
  newTokenId,
  saltedHash,
} from "./token_text.ts";
import { nameTaken, type NewToken, type TokensOptions, tokenView, whatIsWrong } from "./tokens.ts";

export type InviteRequest = {
  readonly name: string;
  readonly roles: readonly string[];
  readonly ttlMs?: number | undefined;
};

export type LoginRequest = {
  readonly name: string;
  readonly secret: string;
  readonly nonce: string;
};

export type NewInvitation = Omit<UserInvitation, "secret"> & { readonly secret: Secret };

/** Ended invitations that a new one deletes. */
const SWEPT_MAX = 16;
const POLL_MS = 20;

const UNKNOWN = refusal(
  "loginRefused",
  "This invitation was used already, has ended, or is for another cluster.",
);
const NOT_READY = refusal("timeout", "This node cannot check invitations now.");

export class Logins {
  readonly #options: TokensOptions;
  #catchingUp: Promise<ServiceError | null> | null = null;

  constructor(options: TokensOptions) {
    this.#options = options;
  }

  /** Those that can still be used. */
  async list(deadlineAt: number): Answer<OpenInvitation[]> {
    const { replica } = this.#options;
    const failed = await linearize(replica, deadlineAt);
    if (failed !== null) return err(failed);
    return ok(openLogins(replica).map((login) => invitationView(replica.state, login.name, login)));
  }

  /** Replaces an earlier invitation for the name. */
  async invite(
    caller: Caller,
    { name, roles, ttlMs = limits.loginMs }: InviteRequest,
    { asOf, deadlineAt }: ChangeTerms,
  ): Answer<NewInvitation> {
    const { replica, clock, random, log } = this.#options;
    const invalid = whatIsWrong(name, roles) ?? whatIsWrongWithTtl(ttlMs);
    if (invalid !== null) return err(refusal("tokenInvalid", invalid));
    // Before any wait, in which it could be revoked.
    const author = authorOf(replica, caller);
    if (!author.ok) return author;
    const tooOld = await refuseLevel(this.#options, LOGIN_LEVEL, deadlineAt);
    if (tooOld !== null) return err(tooOld);
    const origin = await this.#origin(deadlineAt);
    if (origin === null) return err(NOT_READY);
    const { state } = replica;
    if (state.record("token", name) !== undefined) return err(nameTaken(name));
    const changedAt = Math.max(state.recordDeletedAt, state.record("login", name)?.revision ?? 0);
    if (changedAt > asOf) return err(OUTDATED);
    const others = storedLogins(replica).filter((login) => login.name !== name);
    const ended = others.filter((login) => endOf(login, replica) !== null);
    if (others.length - ended.length >= limits.loginsMax) {
      return err(refusal("recordsFull", `There are ${limits.loginsMax} open invitations already.`));
    }
    const swept = ended.slice(0, SWEPT_MAX).map((login) => login.name);
    const secret = newLoginSecret(random);
    const id = newTokenId(random);
    const login: Login = {
      check: { id, createdAtMs: clock.wallTime(), roles, ...saltedHash(secret, this.#options) },
      origin,
      expiresMs: Math.floor(steadyTimeMs(replica)) + ttlMs,
      author: author.value,
    };
    const checks = [
      unchanged(replica, "token", name),
      ...[name, ...swept].map((each) => unchanged(replica, "login", each)),
    ];
    const mutations: Mutation[] = [
      ...swept.map((each) => ({ kind: "deleteRecord", of: "login", name: each } as const)),
      { kind: "setRecord", of: "login", name, body: encodeLogin(login) },
    ];
    const changed = revisionOf(await replica.execute({ checks, mutations }, deadlineAt));
    if (!changed.ok) return changed;
    const { value: revision } = changed;
    if (revision === null) return err(OUTDATED);
    const by = caller.name ?? "nobody";
    log.info("user invited", { token: name, id, roles: roles.join(" "), by, revision });
    const change = {
      ...await settled(this.#options, revision),
      ...rulesOfName(this.#options, name),
    };
    return ok({ ...invitationView(replica.state, name, login), ...change, origin, secret });
  }

  /** For callers that are not known yet. */
  async redeem(request: LoginRequest, deadlineAt: number): Answer<NewToken> {
    const { replica } = this.#options;
    const isKnown = () => (this.#loginOf(request) ?? this.#tokenOf(request)) !== undefined;
    // Twice, because the first read may have begun before the invitation was made.
    for (let round = 0; round < 2 && !isKnown(); round++) {
      if (await this.#catchUp(deadlineAt) !== null) return err(NOT_READY);
    }
    if (!isKnown()) return err(UNKNOWN);
    if (await this.#origin(deadlineAt) === null) return err(NOT_READY);
    while (true) {
      const failed = await linearize(replica, deadlineAt);
      if (failed !== null) return err(failed);
      const made = this.#tokenOf(request);
      if (made !== undefined) {
        return ok({ ...made, ...await settled(this.#options, made.revision) });
      }
      const login = this.#loginOf(request);
      if (login === undefined) return err(UNKNOWN);
      const end = endOf(login, replica);
      if (end !== null) return err(refusal("loginRefused", `This invitation ${end}.`));
      const token = await this.#exchange(login, request, deadlineAt);
      if (!token.ok) return token;
      if (token.value !== null) return ok(token.value);
    }
  }

  /** Null if the invitation or its author has changed meanwhile. */
  async #exchange(
    login: StoredLogin,
    request: LoginRequest,
    deadlineAt: number,
  ): Answer<NewToken | null> {
    const { replica, clock, hash, log } = this.#options;
    const { name, author, check: { id, roles } } = login;
    const token = loginTokenText(id, request, hash);
    const check = { id, createdAtMs: clock.wallTime(), roles, ...saltedHash(token, this.#options) };
    const checks: Check[] = [{ kind: "record", of: "login", name, revision: login.revision }];
    if (author !== null) checks.push(authorCheck(author));
    const mutations: Mutation[] = [
      { kind: "deleteRecord", of: "login", name },
      { kind: "setRecord", of: "token", name, body: encodeTokenCheck(check) },
    ];
    const changed = revisionOf(await replica.execute({ checks, mutations }, deadlineAt));
    if (!changed.ok) return changed;
    const { value: revision } = changed;
    if (revision === null) return ok(null);
    log.info("token created", { token: name, id, roles: roles.join(" "), by: "login", revision });
    return ok({ ...tokenView(name, check), ...await settled(this.#options, revision), token });
  }

  #loginOf({ name, secret }: LoginRequest): StoredLogin | undefined {
    const { replica, hash } = this.#options;
    const login = storedLogin(replica, name);
    return login !== undefined && isTokenText(secret, login.check, hash) ? login : undefined;
  }

  /** The token that the same request has made before. */
  #tokenOf(request: LoginRequest): Omit<NewToken, "pending"> | undefined {
    const { replica, hash } = this.#options;
    const record = replica.state.record("token", request.name);
    if (record === undefined) return undefined;
    const check = decodeTokenCheck(record.body);
    assert(check.ok, `token ${record.name} is a record that this version can read`);
    const token = loginTokenText(check.value.id, request, hash);
    if (!isTokenText(token.reveal(), check.value, hash)) return undefined;
    return { ...tokenView(record.name, check.value), revision: record.revision, token };
  }

  /** This node may be behind. All strangers share one read, so that they cannot fill the queue. */
  #catchUp(deadlineAt: number): Promise<ServiceError | null> {
    return this.#catchingUp ??= linearize(this.#options.replica, deadlineAt)
      .finally(() => this.#catchingUp = null);
  }

  /** A new cluster has it a moment after it has begun to serve. Null at the deadline. */
  async #origin(deadlineAt: number): Promise<string | null> {
    const { replica, clock } = this.#options;
    while (replica.origin === null && clock.now() < deadlineAt) await sleep(clock, POLL_MS);
    return replica.origin;
  }
}

function invitationView(state: KvState, name: string, login: Login): OpenInvitation {
  const { check, author } = login;
  const expiresMs = login.expiresMs + state.timeSetting.correctionMs;
  return { ...tokenView(name, check), expiresMs, ...author !== null && { author: author.name } };
}

function whatIsWrongWithTtl(ttlMs: number): string | null {
  return Number.isInteger(ttlMs) && ttlMs > 0 && ttlMs <= limits.loginMsMax
    ? null
    : `An invitation is valid for at most ${limits.loginMsMax / 1000} seconds, and more than 0.`;
}

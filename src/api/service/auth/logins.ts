/**
 * Invitations for users: secrets that can be exchanged for a token, once.
 *
 * One command deletes the invitation and creates its token, whose text is computed from the secret
 * and a nonce that the client has chosen and stored beforehand. So a repetition with that nonce
 * gets the same token, and one with another nonce is refused.
 *
 * Invariant: the answer to a wrong secret does not depend on the stored names, and causes no write.
 */

import { err, limits, ok, pollUntil, type Secret } from "../../../base/mod.ts";
import type { KvState, WithRevision } from "../../../state/kv/mod.ts";
import { authorNotRevokedCheck } from "../../../consensus/members/mod.ts";
import type { OpenInvitation, UserInvitation } from "../../../model/wire/mod.ts";
import type { Caller } from "../access.ts";
import { type AdminOptions, OUTDATED_REQUEST_ERROR } from "../admin_gate.ts";
import { findInviterCredential } from "./authors.ts";
import { type Answer, refusal, type ServiceError } from "../errors.ts";
import { linearize } from "../linearize.ts";
import {
  checkInvitationUsable,
  type Login,
  LOGINS,
  uncorrectedClusterTimeMs,
  usableLoginInvitations,
} from "./login_records.ts";
import { waitUntilApplied } from "../record_change.ts";
import { updateAccess } from "./audit.ts";
import { planNewCredential } from "./new_credential.ts";
import { checkPolicyEnforced } from "./upgrade_rule.ts";
import { rulesOfName } from "./token_rules.ts";
import {
  loginTokenText,
  newLoginSecret,
  newTokenId,
  saltedHash,
  TOKENS,
  verifyTokenText,
} from "./token_text.ts";
import {
  checkNameAndRoles,
  nameTakenError,
  type NewToken,
  tokenEnd,
  type TokensOptions,
  tokenView,
} from "./tokens.ts";

export type InviteRequest = {
  readonly name: string;
  readonly roles: readonly string[];
  readonly ttlMs?: number | undefined;
  /** How long the token is valid, counted from the invitation. By default it does not expire. */
  readonly lifetimeMs?: number | undefined;
};

export type LoginRequest = {
  readonly name: string;
  readonly secret: string;
  readonly nonce: string;
};

export type NewInvitation = Omit<UserInvitation, "secret"> & { readonly secret: Secret };

/** Creating an invitation also deletes up to this many invitations that have ended. */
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

  /** Lists the invitations that can still be used. */
  list(caller: Caller): Answer<OpenInvitation[]> {
    const { gate, replica } = this.#options;
    return gate.read(
      caller,
      () =>
        ok(usableLoginInvitations(replica).map((login) => invitationView(replica.state, login))),
    );
  }

  /**
   * Creates an invitation, which replaces any earlier one for the name. The answer has the secret,
   * which is not stored and cannot be read again.
   */
  invite(
    caller: Caller,
    { name, roles, ttlMs = limits.loginMs, lifetimeMs }: InviteRequest,
    options: AdminOptions = {},
  ): Answer<NewInvitation> {
    const { gate, replica, clock, random } = this.#options;
    const action = { action: "token invite", ...options };
    return gate.change(caller, action, async ({ asOf, deadlineAt }) => {
      const invalid = checkNameAndRoles(name, roles) ?? whatIsWrongWithTtl(ttlMs);
      if (invalid !== null) return err(refusal("tokenInvalid", invalid));
      // The inviter's credential is looked up first, because it could be revoked during a wait.
      const author = findInviterCredential(replica, caller);
      if (!author.ok) return author;
      const open = roles.length > 0 ? await checkPolicyEnforced(this.#options, deadlineAt) : null;
      if (open !== null) return err(open);
      const origin = await this.#origin(deadlineAt);
      if (origin === null) return err(NOT_READY);
      const { state } = replica;
      if (TOKENS.get(state, name) !== undefined) return err(nameTakenError(replica, name));
      const changedAt = Math.max(state.recordDeletedAt, LOGINS.revision(state, name));
      if (changedAt > asOf) return err(OUTDATED_REQUEST_ERROR);
      const fresh = planNewCredential(this.#options, { name });
      if (!fresh.ok) return err(refusal("tokenExists", fresh.error));
      const others = LOGINS.all(state).filter((login) => login.name !== name);
      const ended = others.filter((login) => checkInvitationUsable(login, replica) !== null);
      if (others.length - ended.length >= limits.loginsMax) {
        return err(
          refusal("recordsFull", `There are ${limits.loginsMax} open invitations already.`),
        );
      }
      const swept = ended.slice(0, SWEPT_MAX).map((login) => login.name);
      const end = tokenEnd(replica, lifetimeMs);
      if (!end.ok) return end;
      const secret = newLoginSecret(random);
      const id = newTokenId(random);
      const login: Login = {
        name,
        check: {
          id,
          createdAtMs: clock.wallTime(),
          roles,
          ...end.value,
          ...saltedHash(secret, this.#options),
        },
        origin,
        expiresMs: Math.floor(uncorrectedClusterTimeMs(replica)) +
          Math.min(ttlMs, lifetimeMs ?? ttlMs),
        author: author.value,
      };
      const checks = [
        TOKENS.unchanged(state, name),
        ...[name, ...swept].map((each) => LOGINS.unchanged(state, each)),
      ];
      const mutations = [
        ...swept.map((each) => LOGINS.delete(each)),
        ...fresh.value,
        LOGINS.set(login),
      ];
      const write = { checks, mutations };
      const changed = await updateAccess(this.#options, write, { by: caller.name, deadlineAt });
      if (!changed.ok) return changed;
      const { value: revision } = changed;
      const change = {
        ...await waitUntilApplied(this.#options, revision),
        ...rulesOfName(this.#options, name),
      };
      return ok({ ...invitationView(state, login), ...change, origin, secret });
    });
  }

  /** Exchanges an invitation for its token. The caller needs no credentials. */
  async redeem(request: LoginRequest): Answer<NewToken> {
    const { replica, deadline } = this.#options;
    const deadlineAt = deadline();
    const isKnown = () => (this.#loginOf(request) ?? this.#tokenOf(request)) !== undefined;
    // An unknown invitation may be new, so this node catches up. It tries twice, because the first
    // attempt may share a read that began before the invitation was made.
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
        return ok({ ...made, ...await waitUntilApplied(this.#options, made.revision) });
      }
      const login = this.#loginOf(request);
      if (login === undefined) return err(UNKNOWN);
      const end = checkInvitationUsable(login, replica);
      if (end !== null) return err(refusal("loginRefused", `This invitation ${end}.`));
      const token = await this.#exchange(login, request, deadlineAt);
      if (token.ok || token.error !== OUTDATED_REQUEST_ERROR) return token;
    }
  }

  /**
   * Replaces the invitation with its token. Fails with {@link OUTDATED_REQUEST_ERROR} if the
   * invitation or the inviter's credential has changed meanwhile.
   */
  async #exchange(
    login: WithRevision<Login>,
    request: LoginRequest,
    deadlineAt: number,
  ): Answer<NewToken> {
    const { replica, clock, hash } = this.#options;
    const { name, author, check: { id, roles, endsAtMs } } = login;
    const token = loginTokenText(id, request, hash);
    const check = {
      id,
      createdAtMs: clock.wallTime(),
      roles,
      endsAtMs,
      ...saltedHash(token, this.#options),
    };
    const checks = [LOGINS.isAt(name, login.revision)];
    if (author !== null) checks.push(authorNotRevokedCheck(author));
    const mutations = [LOGINS.delete(name), TOKENS.set({ name, check })];
    const write = { checks, mutations };
    const changed = await updateAccess(this.#options, write, { by: "login", deadlineAt });
    if (!changed.ok) return changed;
    const { value: revision } = changed;
    return ok({
      ...tokenView(replica.state, name, check),
      ...await waitUntilApplied(this.#options, revision),
      token,
    });
  }

  #loginOf({ name, secret }: LoginRequest): WithRevision<Login> | undefined {
    const { replica, hash } = this.#options;
    const login = LOGINS.get(replica.state, name);
    return login !== undefined && verifyTokenText(secret, login.check, hash) ? login : undefined;
  }

  /** The token that an earlier attempt of this login request has created, if any. */
  #tokenOf(request: LoginRequest): Omit<NewToken, "pending"> | undefined {
    const { replica, hash } = this.#options;
    const stored = TOKENS.get(replica.state, request.name);
    if (stored === undefined) return undefined;
    const { name, check, revision } = stored;
    const token = loginTokenText(check.id, request, hash);
    if (!verifyTokenText(token.reveal(), check, hash)) return undefined;
    return { ...tokenView(replica.state, name, check), revision, token };
  }

  /** Waits for a read barrier. Callers share one, so anonymous ones cannot fill the read queue. */
  #catchUp(deadlineAt: number): Promise<ServiceError | null> {
    return this.#catchingUp ??= linearize(this.#options.replica, deadlineAt)
      .finally(() => this.#catchingUp = null);
  }

  /** Waits for the cluster's id, which a new cluster gets soon after starting. Null on timeout. */
  async #origin(deadlineAt: number): Promise<string | null> {
    const { replica, clock } = this.#options;
    await pollUntil(clock, () => replica.origin !== null, { pollMs: POLL_MS, deadlineAt });
    return replica.origin;
  }
}

function invitationView(state: KvState, login: Login): OpenInvitation {
  const { name, check, author } = login;
  const expiresMs = login.expiresMs + state.timeSetting.correctionMs;
  return {
    ...tokenView(state, name, check),
    expiresMs,
    ...author !== null && { author: author.name },
  };
}

function whatIsWrongWithTtl(ttlMs: number): string | null {
  return Number.isInteger(ttlMs) && ttlMs > 0 && ttlMs <= limits.loginMsMax
    ? null
    : `An invitation is valid for at most ${limits.loginMsMax / 1000} seconds, and more than 0.`;
}

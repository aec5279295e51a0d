/**
 * The passwords of users. A user is a token whose secret is derived from a password with scrypt. So
 * a login needs no write, its token is valid on all nodes, and it ends when the password changes.
 */

import {
  type Clock,
  err,
  type Hash,
  limits,
  NO_ACCOUNT,
  ok,
  type Random,
  type Secret,
  utf8,
} from "../../../base/mod.ts";
import type { Replica } from "../../../node/mod.ts";
import { accountOf, type Caller } from "../access.ts";
import { type Answer, refusal } from "../errors.ts";
import { deny } from "../denial.ts";
import { HashQueue, type Turn } from "./hash_queue.ts";
import {
  newTokenId,
  newTokenText,
  saltedHash,
  TOKENS,
  tokenText,
  type TokenVerifier,
  verifyTokenText,
} from "./token_text.ts";

export type PasswordsOptions = {
  readonly replica: Replica;
  readonly clock: Clock;
  readonly hash: Hash;
  readonly random: Random;
  readonly deadline: () => number;
};

export const WRONG_PASSWORD = refusal("unauthenticated", "The user or the password is wrong.");
const TOO_MANY = refusal("overloaded", "There were too many wrong passwords; wait a second.");
const TOO_BUSY = refusal("overloaded", "Too many passwords wait to be checked; try again.");
const NO_SCRYPT = refusal("policyInvalid", "This node cannot hash passwords; use a token.");

export class Passwords {
  readonly #options: PasswordsOptions;
  /** The last login under way for each user and address. Those of one pair run one at a time. */
  readonly #logins = new Map<string, Promise<unknown>>();
  /** For each user and address with wrong passwords: when all of them are forgiven. */
  readonly #forgivenAt = new Map<string, number>();
  /** The last right password of each user as a salted hash, because clients log in often. */
  readonly #known = new WeakMap<
    TokenVerifier,
    { readonly digest: string; readonly token: Secret }
  >();
  readonly #hashes: HashQueue;

  constructor(options: PasswordsOptions) {
    this.#options = options;
    this.#hashes = new HashQueue(options.clock);
  }

  /** A verifier for a user with this password. Without one, nothing matches it. */
  async verifierOf(password: string): Answer<TokenVerifier> {
    const options = this.#options;
    const unusable = userWithoutPassword(options, options.clock.wallTime());
    if (password === "") return ok(unusable);
    const token = await this.#tokenOf(password, unusable, {
      account: NO_ACCOUNT,
      deadlineAt: options.deadline(),
    });
    return token.ok
      ? ok({ ...unusable, ...saltedHash(token.value, options, unusable.salt) })
      : token;
  }

  /** Whether `check` verifies this password. Attempts are not limited, so it is not for logins. */
  async matches(password: string, check: TokenVerifier): Answer<boolean> {
    const { deadline, hash } = this.#options;
    const turn = { account: NO_ACCOUNT, deadlineAt: deadline() };
    const token = await this.#tokenOf(password, check, turn);
    return token.ok ? ok(verifyTokenText(token.value.reveal(), check, hash)) : token;
  }

  /** Returns the token of a user. `from` is the anonymous caller, which has the client's address. */
  logIn(from: Caller, name: string, password: string): Answer<Secret> {
    const { replica, deadline } = this.#options;
    const isUser = TOKENS.get(replica.state, name)?.check.isUser;
    if (!isUser || password === "") return Promise.resolve(err(deny(replica, WRONG_PASSWORD)));
    const turn = { account: accountOf(from), deadlineAt: deadline() };
    const key = `${name} ${turn.account}`;
    const attempt = () => this.#attempt({ key, name, password }, turn);
    const login = this.#logins.get(key)?.then(attempt) ?? attempt();
    this.#logins.set(key, login);
    return login.finally(() => this.#logins.get(key) === login && this.#logins.delete(key));
  }

  async #attempt(
    { key, name, password }: Record<"key" | "name" | "password", string>,
    turn: Turn,
  ): Answer<Secret> {
    const { replica, clock, hash } = this.#options;
    // The limit comes before the cache, or refusals would tell wrong passwords apart at no cost.
    const penaltyMs = (this.#forgivenAt.get(key) ?? 0) - clock.now();
    if (penaltyMs > (limits.wrongPasswordsMax - 1) * limits.wrongPasswordMs) return err(TOO_MANY);
    const check = TOKENS.get(replica.state, name)?.check;
    // The error is chosen now, because the node may catch up while it hashes.
    const mismatch = deny(replica, WRONG_PASSWORD);
    if (!check?.isUser) return err(mismatch);
    const digest = hash.sha256(utf8(check.salt.toHex() + password)).toHex();
    const known = this.#known.get(check);
    if (known?.digest === digest) return ok(known.token);
    const token = await this.#tokenOf(password, check, turn);
    if (!token.ok) return token;
    if (verifyTokenText(token.value.reveal(), check, hash)) {
      this.#known.set(check, { digest, token: token.value });
      return token;
    }
    const now = clock.now();
    for (const [other, at] of this.#forgivenAt) if (at <= now) this.#forgivenAt.delete(other);
    this.#forgivenAt.set(key, (this.#forgivenAt.get(key) ?? now) + limits.wrongPasswordMs);
    return err(mismatch);
  }

  async #tokenOf(password: string, { id, salt }: TokenVerifier, turn: Turn): Answer<Secret> {
    const { scrypt } = this.#options.hash;
    if (scrypt === undefined) return err(NO_SCRYPT);
    const secret = await this.#hashes.run(turn, () => scrypt(utf8(password), salt));
    return secret === null ? err(TOO_BUSY) : ok(tokenText(id, secret));
  }
}

/** The verifier of a user that cannot log in with a password, but may have a client certificate. */
export function userWithoutPassword(
  ports: { readonly hash: Hash; readonly random: Random },
  createdAtMs: number,
): TokenVerifier {
  const id = newTokenId(ports.random);
  const { salt, hash } = saltedHash(newTokenText(id, ports.random), ports);
  return { id, createdAtMs, roles: [], isUser: true, salt, hash: new Uint8Array(hash.length) };
}

export function hasPassword({ hash }: TokenVerifier): boolean {
  return hash.some((byte) => byte !== 0);
}

/**
 * Changes over to a new token once it has all permissions that the present one has.
 *
 * Trying it would not tell, because lists and watches succeed and leave out what a token may not
 * see. So the client asks a node for the permissions of both.
 */

import type { OwnPermissions } from "../../model/wire/mod.ts";
import { notify } from "../callbacks.ts";
import type { CredentialStore } from "./credentials.ts";
import { KevaError } from "../error.ts";
import { includesAll, seesAll, under } from "./permissions.ts";
import type { Answer, Request } from "./transport.ts";

/** Makes one attempt at some node. */
type Ask = (request: Pick<Request, "target" | "token">) => Promise<Answer | KevaError>;

type Listeners = {
  /** The new token is invalid or lacks a permission. */
  readonly onNarrower: (() => void) | undefined;
  /** The new token is in use, and sees other keys than the former one under some prefixes. */
  readonly onOtherKeys: (isAffected: (prefix: Uint8Array) => boolean) => void;
};

export class TokenReplacement {
  readonly #store: CredentialStore;
  readonly #listeners: Listeners;
  /** Permissions are fetched in advance, because a token may be revoked right after it is replaced. */
  #known: { readonly token: string; readonly permissions: OwnPermissions } | undefined;
  #refusedToken: string | undefined;
  #reportedToken: string | undefined;

  constructor(store: CredentialStore, listeners: Listeners) {
    this.#store = store;
    this.#listeners = listeners;
  }

  /** Call it regularly. What a node does not answer is asked again the next time. */
  async review(ask: Ask): Promise<void> {
    const store = this.#store;
    const [former, newest] = [this.#known?.token ?? store.firstToken, store.newestToken];
    if (!store.expectsRenewal || !former || !newest || this.#known?.token === newest) return;
    const present = await permissionsOf(former, ask);
    const had = present instanceof KevaError ? this.#known?.permissions : present;
    if (had === undefined) return await this.#adopt(former, ask);

    this.#known = { token: former, permissions: had };
    const has = former === newest ? had : await permissionsOf(newest, ask);
    if (newest !== store.newestToken) return;
    if (has instanceof KevaError) return this.#noteFailure(newest, has);
    if (includesAll(has, had)) store.useNewestToken();
    else this.#report(newest);
    if (store.token !== newest) return;
    this.#known = { token: newest, permissions: has };
    this.#listeners.onOtherKeys((prefix) => {
      return !seesAll(has, under(prefix, had)) || !seesAll(had, under(prefix, has));
    });
  }

  /** If the first token has ended before its permissions were known, its successor may see other keys. */
  async #adopt(first: string, ask: Ask): Promise<void> {
    const { token = first } = this.#store;
    if (token === first) return;
    const permissions = await permissionsOf(token, ask);
    if (permissions instanceof KevaError) return;
    this.#known = { token, permissions };
    this.#listeners.onOtherKeys(() => true);
  }

  /** The first refusal is not reported, because the file may have been half written. */
  #noteFailure(token: string, { status, isTemporary }: KevaError): void {
    if (status !== 401 || isTemporary) return;
    if (this.#refusedToken === token) this.#report(token);
    this.#refusedToken = token;
  }

  #report(token: string): void {
    if (this.#reportedToken === token) return;
    this.#reportedToken = token;
    void notify(() => this.#listeners.onNarrower?.());
  }
}

async function permissionsOf(token: string, ask: Ask): Promise<OwnPermissions | KevaError> {
  const answer = await ask({ target: "/v1/policy/own", token });
  return answer instanceof KevaError ? answer : JSON.parse(new TextDecoder().decode(answer.body));
}

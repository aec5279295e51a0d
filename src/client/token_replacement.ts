/**
 * Changes over to a new token once it has all permissions for keys that the present one has.
 *
 * Trying it would not tell, because lists and watches succeed and leave out what a token may not
 * see. So the client asks a node for the permissions of both.
 */

import type { OwnPermissions } from "../wire/mod.ts";
import type { CredentialStore } from "./credentials.ts";
import { KevaError } from "./error.ts";
import type { Answer, Request } from "./transport.ts";

/** Makes one attempt at some node. */
type Ask = (request: Pick<Request, "target" | "token">) => Promise<Answer | KevaError>;

const ACTIONS = ["read", "write", "watch"] as const;

export class TokenReplacement {
  readonly #store: CredentialStore;
  readonly #onNarrower: (() => void) | undefined;
  /** It is known in advance, because a token may be revoked right after it was replaced. */
  #known: { readonly token: string; readonly permissions: OwnPermissions } | undefined;
  #reportedToken: string | undefined;

  constructor(store: CredentialStore, onNarrower: (() => void) | undefined) {
    this.#store = store;
    this.#onNarrower = onNarrower;
  }

  /** Call it regularly. What a node does not answer is asked again the next time. */
  async review(ask: Ask): Promise<void> {
    const store = this.#store;
    const [former, newest] = [this.#known?.token ?? store.token, store.newestToken];
    if (!store.expectsRenewal || !former || !newest || this.#known?.token === newest) return;
    const had = await permissionsOf(former, ask) ?? this.#known?.permissions;
    if (had === undefined) return;
    this.#known = { token: former, permissions: had };
    const has = former === newest ? had : await permissionsOf(newest, ask);
    if (has === undefined || newest !== store.newestToken) return;
    const isEnough = ACTIONS.every((action) => covers(has[action], had[action]));
    if (isEnough) store.useNewestToken();
    if (store.token === newest) this.#known = { token: newest, permissions: has };
    if (isEnough || this.#reportedToken === newest) return;
    this.#reportedToken = newest;
    this.#onNarrower?.();
  }
}

async function permissionsOf(token: string, ask: Ask): Promise<OwnPermissions | undefined> {
  const answer = await ask({ target: "/v1/policy/own", token });
  return answer instanceof KevaError
    ? undefined
    : JSON.parse(new TextDecoder().decode(answer.body));
}

/** Keys in hex have the same order as their bytes. */
function covers(outer: OwnPermissions["read"], inner: OwnPermissions["read"]): boolean {
  return inner.every(({ start, end }) => {
    let reached = start;
    for (const range of outer) {
      if (range.start > reached) break;
      if (range.end === null) return true;
      if (range.end > reached) reached = range.end;
    }
    return end !== null && reached >= end;
  });
}

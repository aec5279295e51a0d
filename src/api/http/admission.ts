/** The steps between the head of a request and its handler, which both versions of HTTP share. */

import { addressAccount } from "../../base/mod.ts";
import { accountOf, type Caller, nobody } from "../service/mod.ts";
import type { RequestSender, RoutedRequest, ServerContext } from "./context.ts";
import type { HttpError } from "./errors.ts";
import type { Response } from "./response.ts";

/** What a connection needs from the server that has accepted it. */
export interface ConnectionPlace {
  /** The caller of requests without credentials, which has the client's address. */
  readonly anonymous: Caller;
  /** Called for each request. Returns an error if the connection has no room and must end. */
  claim(sender: RequestSender): HttpError | null;
}

export function anonymousAt(host: string): Caller {
  return { ...nobody, address: addressAccount(host) };
}

export function unknownSender(caller: Caller): RequestSender {
  return { caller, account: accountOf(caller), isPublic: false, waitMsMax: Infinity };
}

/**
 * Returns null if the request may be handled now. Otherwise the promise resolves to null when it
 * may, or to a refusal. Unless it is refused, `handleAdmitted` or `withdraw` must follow.
 */
export function admit(
  context: ServerContext,
  routed: RoutedRequest,
  sender: RequestSender,
): Promise<HttpError | null> | null {
  const { account, waitMsMax } = sender;
  const { body } = routed.request;
  const isStranger = isFromStranger(sender);
  const start = () =>
    context.scheduler?.start({ account, isStranger, bodyBytes: body.length, waitMsMax }) ?? null;
  const startWithPolicy = () => context.hold?.()?.then(start) ?? start();
  return routed.delay?.()?.then(startWithPolicy) ?? startWithPolicy();
}

export function handleAdmitted(
  context: ServerContext,
  routed: RoutedRequest,
  sender: RequestSender,
): Response | Promise<Response> {
  const answer = routed.handle();
  const finish = () => withdraw(context, sender);
  if (answer instanceof Promise) answer.then(finish, finish);
  else finish();
  return answer;
}

/** Gives up the turn of an admitted request. */
export function withdraw({ scheduler }: ServerContext, sender: RequestSender): void {
  scheduler?.finish(sender.account, isFromStranger(sender));
}

function isFromStranger({ isPublic, caller }: RequestSender): boolean {
  return isPublic && caller.name === null;
}

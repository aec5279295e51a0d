/**
 * Sends a request to a cluster: tries its endpoints until one answers or the deadline is reached.
 *
 * A write must not happen twice. So after an attempt that may have reached a node, it is sent again
 * only if it has an idempotency key. Without one, it is sent again only if the connection was
 * refused, or if the node reported that there was no effect.
 */

import { limits, unlessAborted } from "../../base/mod.ts";
import type { ClearTextRule } from "./clear_text.ts";
import {
  authorizationOf,
  type Credentials,
  type CredentialStore,
  isSameCaller,
  mayBeRefusal,
} from "./credentials.ts";
import { Deadline, pause } from "../deadline.ts";
import { type Endpoint, endpointText, urlOf } from "./endpoint.ts";
import { errorFromResponse, KevaError, unknownEffectAdvice } from "../error.ts";
import {
  markConnectionOpen,
  markConnectionRefused,
  mayHaveOpenConnection,
} from "./kept_connections.ts";
import type { EndpointSelector } from "./node_order.ts";
import { LateAnswers } from "./late_answers.ts";
import { OwnCluster } from "./own_cluster.ts";
import { moreSpecific, RoundFailures } from "./round_failures.ts";
import { FETCH_SETTINGS, isBun, isFrameworkSignal } from "../runtime.ts";
import { validateHeaderValues } from "./sendable.ts";
import {
  clientCertificateHint,
  type FetchError,
  fetchErrorText,
  isHandshakeCut,
  tlsFailure,
} from "./tls_failure.ts";

export type Fetch = typeof fetch;

export type Request = {
  readonly method: "GET" | "PUT" | "POST" | "DELETE";
  /** Path and query. */
  readonly target: string;
  /**
   * Whether to send the remaining time as the parameter `timeout`. The node then answers before the
   * client gives up, and can say whether a write took effect.
   */
  readonly sendsTimeout?: boolean;
  /** A write with an idempotency key happens only once, even if it is sent several times. */
  readonly idempotencyKey?: string | null;
  /** True for a change that does no harm if it happens twice, so that it may be retried. */
  readonly isRepeatable?: boolean;
  /**
   * The `Keva-As-Of` header of an administrative change. All attempts send the revision that the
   * first node reported, so that a delayed attempt cannot undo a newer change.
   */
  readonly asOf?: AsOfRevisionHeader;
  /** True if nodes answer without looking at the token. Only given endpoints get it then. */
  readonly isPublic?: boolean;
  /** What the body has that needs the same care as a token, such as "the invitation". */
  readonly secret?: string;
  /** Is sent in place of the token in use. */
  readonly token?: string;
  /** True for a search for the members, which does not decide where other requests go. */
  readonly isDiscovery?: boolean;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array;
  readonly timeoutMs: number;
  readonly signal?: AbortSignal | undefined;
};

/** The `Keva-As-Of` header, which names the revision that an administrative change is based on. */
export class AsOfRevisionHeader {
  /** "now" asks the node for its revision. */
  text = "now";
}

const AS_OF = "keva-as-of";
const TOKEN = "the token";

export type Answer = {
  /** The node that answered. */
  readonly endpoint: Endpoint;
  readonly response: Response;
  readonly body: Uint8Array;
};

/** The pause after all endpoints have failed. It doubles each time, up to the maximum. */
const PAUSE_MS_MIN = 50;
const PAUSE_MS_MAX = 1_000;

/** The part of the remaining time for one attempt, if another node can be tried after it. */
const ATTEMPT_SHARE = 0.5;
const ATTEMPT_MS_MIN = 250;
/** The share of an attempt's time that is sent as `timeout`, so that the node answers in time. */
const NODE_SHARE = 0.9;

/** How long a call waits for new credentials once all nodes refuse those that have worked. */
const RENEWAL_WAIT_MS = 5_000;
/** If nodes hang up in this many rounds in a row, they refuse the client certificate. */
const HANG_UPS_MIN = 4;
/** A load balancer cuts the TLS handshakes with a node that it gives up, and then uses another. */
const HANDSHAKE_RETRIES = 2;

/** Beyond this many failed writes, the client forgets with which token it sent the oldest. */
const DOUBTFUL_WRITES_MAX = 10_000;

/** An open watch. `move` makes it continue at another node if it can. */
export type Stream = { readonly endpoint: Endpoint; move(): void };

/** A request with what its attempts share. */
type Call<T> = {
  readonly request: Request;
  readonly receive: Receive<T>;
  readonly effects: EffectTracker;
  readonly isStream?: boolean;
  readonly lateAnswers?: LateAnswers<T> | undefined;
};

export class Transport {
  /**
   * Called when a node is gone or stopping. If it is the only one that the client knows, this is the
   * last chance to ask it for the other members.
   */
  onNodeFailed = (): void => {};
  readonly streams: Set<Stream> = new Set();
  /** The watches of keys, also those that have no connection at present. */
  readonly watches: Set<{ readonly prefix: Uint8Array; reset(): void }> = new Set();
  readonly cluster: OwnCluster;
  readonly #nodes: EndpointSelector;
  readonly #credentials: CredentialStore;
  readonly #clearText: ClearTextRule;
  /** Who sent the failed writes that may have happened, by idempotency key. The newest is last. */
  readonly #doubtfulWrites = new Map<string, Credentials>();

  constructor(nodes: EndpointSelector, credentials: CredentialStore, clearText: ClearTextRule) {
    this.#clearText = clearText;
    this.cluster = new OwnCluster(nodes.given);
    this.#nodes = nodes;
    this.#credentials = credentials;
  }

  /** The given endpoints, and then those of the other known members. */
  get endpoints(): Endpoint[] {
    const all = [...this.#nodes.given, ...this.#nodes.members];
    return [...new Map(all.map((endpoint) => [endpointText(endpoint), endpoint])).values()];
  }

  /** False for an address that a node has named, if the token must not go there. */
  mayUse(endpoint: Endpoint): boolean {
    return this.#credentials.token === undefined || !this.#clearText.refusal(endpoint, TOKEN);
  }

  /** Makes the watches of some prefixes begin again with a `reset`. */
  resetWatches(isAffected: (prefix: Uint8Array) => boolean): void {
    for (const watch of this.watches) if (isAffected(watch.prefix)) watch.reset();
  }

  /** Returns the first successful answer. Throws {@link KevaError} if there is none. */
  async send(request: Request): Promise<Answer> {
    const deadline = begin(request);
    const [key, doubts] = [request.idempotencyKey, this.#doubtfulWrites];
    const effects = new EffectTracker(request, key ? doubts.get(key) : undefined);
    const lateAnswers = mayOverlap(request) ? new LateAnswers<Answer>(deadline) : undefined;
    try {
      return await this.#firstAnswer(
        { request, receive: wholeAnswer, effects, lateAnswers },
        deadline,
      );
    } catch (error) {
      // The program may send this write again after its token was replaced.
      if (key && effects.doubtful && this.#credentials.expectsRenewal) {
        doubts.set(key, effects.doubtful);
      }
      if (doubts.size > DOUBTFUL_WRITES_MAX) doubts.delete(doubts.keys().next().value as string);
      throw error;
    } finally {
      lateAnswers?.close();
      deadline.clear();
    }
  }

  /**
   * Like `send`, for a streamed response. The timeout applies only until the response begins. The
   * caller reads the body, and can end it by the signal of the request.
   */
  async open(request: Request): Promise<Omit<Answer, "body">> {
    const deadline = begin(request);
    const lateAnswers = new LateAnswers<Omit<Answer, "body">>(deadline, { isStream: true });
    const call = { request, effects: new EffectTracker(request), lateAnswers, isStream: true };
    let answer;
    try {
      return answer = await this.#firstAnswer({ ...call, receive: headOfAnswer }, deadline);
    } finally {
      lateAnswers.close(answer, request.signal);
      deadline.clear();
    }
  }

  /** Makes one attempt at one endpoint. */
  async sendTo(endpoint: Endpoint, request: Request): Promise<Answer | KevaError> {
    const deadline = new Deadline(request.timeoutMs, request.signal);
    try {
      const call = { request, receive: wholeAnswer, effects: new EffectTracker(request) };
      return await this.#tryCredentials(endpoint, call, deadline);
    } finally {
      deadline.clear();
    }
  }

  /** The answer to the current attempt, or a late one to an earlier attempt if that comes first. */
  async #firstAnswer<T extends Pick<Answer, "endpoint">>(
    call: Call<T>,
    deadline: Deadline,
  ): Promise<T> {
    try {
      return await this.#rounds(call, deadline);
    } catch (error) {
      const late = call.lateAnswers?.result;
      if (late === undefined) throw error;
      if (late instanceof KevaError) throw call.effects.addTo(late);
      if (!call.request.isDiscovery) this.#nodes.answered(late.endpoint);
      return late;
    }
  }

  /** Tries all endpoints again and again until one answers or the deadline is reached. */
  async #rounds<T>(call: Call<T>, deadline: Deadline): Promise<T> {
    const { effects } = call;
    let failure: KevaError | null = null;
    let cuts = 0;
    let refused: { readonly sinceMs: number; rounds: number } | undefined;
    for (let pauseMs = PAUSE_MS_MIN;; pauseMs = Math.min(pauseMs * 2, PAUSE_MS_MAX)) {
      const answer: T | KevaError = await this.#round(call, deadline);
      if (!(answer instanceof KevaError)) return answer;
      // If no node is reachable, fail at once, so that a wrong endpoint is noticed without a delay.
      const isUnreachable = answer.code === "unreachable" && !effects.isUnknown;
      if (isUnreachable && (!isHandshakeCut(answer.cause) || ++cuts > HANDSHAKE_RETRIES)) {
        throw unreachable(this.endpoints, answer.cause);
      }
      if (this.#mayBeRefusal(answer)) {
        refused ??= { sinceMs: performance.now(), rounds: 0 };
        const isHangUp = answer.code === "connectionLost";
        failure = ++refused.rounds >= HANG_UPS_MIN && isHangUp
          ? certificateRefused(answer)
          : answer;
        failure = this.#credentials.explain(failure);
        const waitMs = this.#credentials.expectsRenewal || isHangUp ? RENEWAL_WAIT_MS : 0;
        if (performance.now() >= refused.sinceMs + waitMs) throw effects.addTo(failure);
      } else if (refused !== undefined && !deadline.signal.aborted) {
        [failure, refused] = [answer, undefined];
      } else failure = moreSpecific(failure, answer);
      await pause(pauseMs, deadline.signal);
      if (deadline.signal.aborted) throw effects.addTo(failure);
    }
  }

  /**
   * Tries each endpoint once, and returns the first answer or else the most specific failure.
   * Throws at a failure after which the request must not be retried.
   */
  async #round<T>(call: Call<T>, deadline: Deadline): Promise<T | KevaError> {
    const { request, effects } = call;
    const failures = new RoundFailures();
    const kind = request.method === "GET" ? "read" : "write";
    const order = this.#nodes.order(request.isDiscovery ? "discovery" : kind);
    for (const endpoint of order) {
      const attempt = order.length > 1 && mayRepeat(request) ? partOf(deadline) : deadline;
      const answer = await this.#tryCredentials(endpoint, call, attempt).catch((error) => {
        attempt.clear();
        throw error;
      });
      if (!(answer instanceof KevaError)) {
        if (!request.isDiscovery) this.#nodes.answered(endpoint);
        return answer;
      }
      if (attempt !== deadline) attempt.clear();
      this.#updateNodes(endpoint, answer);
      if (!mayTryNext(answer, request) && !this.#mayBeAcceptedLater(answer)) {
        throw effects.addTo(answer);
      }
      if (deadline.signal.aborted && !deadline.timedOut) throw effects.addTo(answer);
      const isLagging = answer.status === 401 && answer.isTemporary;
      failures.add(endpoint, answer, this.#mayBeRefusal(answer) && !isLagging);
      if (deadline.signal.aborted) break;
    }
    return failures.verdict(this.#acceptingNodes);
  }

  /** The nodes that should accept the credentials. Given endpoints may be long gone. */
  get #acceptingNodes(): readonly Endpoint[] {
    if (!this.#credentials.hasWorked) return [];
    const { members, given } = this.#nodes;
    return members.length > 0 ? members : given;
  }

  #mayBeRefusal(failure: KevaError): boolean {
    return this.#credentials.candidates().some((one) => mayBeRefusal(failure, one));
  }

  /** Whether a refused token is worth another attempt: a node may lag, or a new token may come. */
  #mayBeAcceptedLater({ status, effect, isTemporary }: KevaError): boolean {
    return status === 401 && effect === "none" &&
      (isTemporary || this.#credentials.expectsRenewal || this.#acceptingNodes.length > 1);
  }

  #updateNodes(endpoint: Endpoint, failure: KevaError): void {
    const { status, code } = failure;
    const isGone = status === undefined
      ? code !== "aborted"
      : ["joining", "stopping", "dataWrong"].includes(code);
    if (isGone) {
      this.#nodes.failed(endpoint);
      this.onNodeFailed();
    }
    if (failure.leader !== undefined) this.#nodes.setLeader(failure.leader);
    else if (failure.code === "noLeader") this.#nodes.setLeader(null);
  }

  /** Sends the request to one node, and again if that refuses credentials and there are others. */
  async #tryCredentials<T>(
    endpoint: Endpoint,
    call: Call<T>,
    deadline: Deadline,
  ): Promise<T | KevaError> {
    const [{ request, effects }, store] = [call, this.#credentials];
    if (!store.isLoaded) await store.reload(deadline.signal);
    if (request.token !== undefined) {
      const credentials = { ...store.candidates()[0], token: request.token };
      return await this.#attempt(endpoint, { ...call, credentials }, deadline);
    }
    const tried: Credentials[] = [];
    const untried = () => effects.usable(store.candidates()).find((one) => !tried.includes(one));
    for (let credentials = untried() as Credentials;;) {
      const answer = await this.#attempt(endpoint, { ...call, credentials }, deadline);
      if (!(answer instanceof KevaError)) {
        if (!request.isPublic) store.markAccepted(credentials);
        return answer;
      }
      effects.note(answer, credentials);
      if (!mayBeRefusal(answer, credentials)) return answer;
      if (tried.push(credentials) === 1) await store.reload(deadline.signal);
      if (answer.status === 401 && !answer.isTemporary) store.useNewestToken();
      const next = untried();
      const isHarmless = answer.effect === "none" || mayRepeat(request);
      if (next === undefined || !isHarmless || deadline.signal.aborted) return answer;
      credentials = next;
    }
  }

  async #attempt<T>(
    endpoint: Endpoint,
    sending: Call<T> & { readonly credentials: Credentials },
    deadline: Deadline,
  ): Promise<T | KevaError> {
    const { request, receive, credentials, lateAnswers } = sending;
    const isWrite = request.method !== "GET";
    const call = credentials.fetch ?? fetch;
    const url = `${urlOf(endpoint)}${targetOf(request, deadline)}`;
    // A discovered address may expect TLS although the given endpoint, a proxy, does not.
    const isProbe = request.isPublic && !this.cluster.isGiven(url);
    const headers = fieldsOf(request, isProbe ? {} : credentials);
    validateHeaderValues(headers);
    const secret = request.secret ?? ("authorization" in headers && TOKEN);
    const exposure = secret && this.#clearText.refusal(endpoint, secret);
    if (exposure) throw sending.effects.addTo(exposure);
    // Bun repeats a request if a reused connection breaks, 1.3 even in the middle of the answer. A
    // write could happen twice, and a watch would get its events again.
    const needsNewConnection = isBun() && (!mayRepeat(request) || sending.isStream === true);
    const isKept = !needsNewConnection && mayHaveOpenConnection(call, endpoint);
    const exchange = async (signal: AbortSignal): Promise<T | KevaError> => {
      const response = await this.cluster.confine(call)(url, {
        method: request.method,
        headers,
        ...FETCH_SETTINGS,
        ...needsNewConnection && { keepalive: false },
        signal,
        ...request.body === undefined ? {} : { body: request.body as BodyInit },
      });
      markConnectionOpen(call, endpoint);
      const stamp = response.status === 412 ? response.headers.get(AS_OF) : null;
      if (request.asOf !== undefined && stamp !== null) {
        await unlessAborted(response.arrayBuffer(), signal);
        request.asOf.text = stamp;
        return await this.#attempt(endpoint, sending, deadline);
      }
      if (!response.ok) {
        return await unlessAborted(errorFromResponse(response, isWrite), signal);
      }
      return await receive(endpoint, response, { attempt: deadline, signal });
    };
    try {
      return await (lateAnswers?.run(exchange, deadline) ?? exchange(deadline.signal));
    } catch (cause) {
      if (isFrameworkSignal(cause)) throw cause;
      const refusal = refusalOf(cause);
      if (refusal !== null) markConnectionRefused(call, endpoint);
      return attemptError({
        endpoint,
        target: request.target,
        isWrite,
        isKept,
        refusal,
        cause,
        deadline,
      });
    }
  }
}

function fieldsOf(request: Request, credentials: Credentials): Record<string, string> {
  const { headers, idempotencyKey, asOf } = request;
  const key = idempotencyKey !== undefined && idempotencyKey !== null &&
    { "idempotency-key": idempotencyKey };
  return { ...headers, ...authorizationOf(credentials), ...key, ...asOf && { [AS_OF]: asOf.text } };
}

/** Whether the request can safely be sent several times. */
function mayRepeat({ method, idempotencyKey, isRepeatable = false }: Request): boolean {
  return method === "GET" || isRepeatable || (idempotencyKey ?? null) !== null;
}

/**
 * Whether the answer to an attempt stays true if a later attempt is executed too. That is not so for
 * every repeatable request: a second invitation, for example, replaces the first.
 */
function mayOverlap({ method, idempotencyKey }: Request): boolean {
  return method === "GET" || (idempotencyKey ?? null) !== null;
}

/**
 * Remembers whether any attempt of a write may have taken effect. If a later attempt had no effect,
 * an earlier one may still have had one. So the effect that the caller sees is that of all
 * attempts.
 */
class EffectTracker {
  readonly #request: Request;
  /** The credentials of the first attempt that may have taken effect. */
  #doubtful: Credentials | undefined;

  constructor(request: Request, doubtful?: Credentials) {
    this.#request = request;
    this.#doubtful = doubtful;
  }

  get doubtful(): Credentials | undefined {
    return this.#doubtful;
  }

  get isUnknown(): boolean {
    return this.#doubtful !== undefined;
  }

  note({ effect }: KevaError, credentials: Credentials): void {
    if (effect === "unknown") this.#doubtful ??= credentials;
  }

  /** Each caller has its own idempotency keys, so as another one, a write could happen twice. */
  usable(candidates: Credentials[]): Credentials[] {
    const doubtful = this.#doubtful;
    if (doubtful === undefined || this.#request.isRepeatable) return candidates;
    return [...candidates.filter((one) => isSameCaller(one, doubtful)), doubtful];
  }

  /** The failure of the last attempt, with the effect of all attempts. */
  addTo(failure: KevaError): KevaError {
    // A failed condition is a definite result even after an unknown attempt, because with an
    // idempotency key the cluster returns the result of the first attempt that it executed.
    const isResult = failure.code === "conditionFailed";
    const { idempotencyKey, isRepeatable, asOf } = this.#request;
    const hasAdvice = mayRepeat(this.#request) || asOf !== undefined;
    if (!this.isUnknown || isResult || !hasAdvice) return failure;
    const { code, message, status, certificateFault, cause } = failure;
    const next = isRepeatable
      ? "It may have happened, and is safe to repeat."
      : idempotencyKey
      ? `It may have happened. Send it again with the idempotency key ${idempotencyKey}, so that it happens only once.` +
        (status === 401 ? " With another token that does not hold, so check first." : "")
      : "It may have happened; check that before you repeat it.";
    return new KevaError({
      code,
      effect: "unknown",
      message,
      next,
      status,
      certificateFault,
      cause,
    });
  }
}

/** The deadline of one attempt. It gets all of the remaining time if that is short. */
function partOf(deadline: Deadline): Deadline {
  const { leftMs } = deadline;
  if (leftMs <= ATTEMPT_MS_MIN) return deadline;
  return new Deadline(Math.max(Math.ceil(leftMs * ATTEMPT_SHARE), ATTEMPT_MS_MIN), deadline);
}

function targetOf({ target, sendsTimeout }: Request, { leftMs }: Deadline): string {
  if (sendsTimeout !== true) return target;
  const ms = Math.min(Math.max(NODE_SHARE * leftMs, 1), limits.requestTimeoutMsMax);
  return `${target}${target.includes("?") ? "&" : "?"}timeout=${+(ms / 1000).toFixed(3)}`;
}

/** `signal` ends the reading of a response, which may go on after the deadline of its attempt. */
type Reading = { readonly attempt: Deadline; readonly signal: AbortSignal };

/** Reads a successful response. */
type Receive<T> = (endpoint: Endpoint, response: Response, reading: Reading) => Promise<T>;

function headOfAnswer(
  endpoint: Endpoint,
  response: Response,
  { attempt }: Reading,
): Promise<Omit<Answer, "body">> {
  attempt.clear();
  return Promise.resolve({ endpoint, response });
}

async function wholeAnswer(
  endpoint: Endpoint,
  response: Response,
  { attempt, signal }: Reading,
): Promise<Answer> {
  const body = new Uint8Array(await unlessAborted(response.arrayBuffer(), signal));
  if (isBun() && isSpliced(response, body)) throw new Error("the answer broke off and began again");
  attempt.clear();
  return { endpoint, response, body };
}

/** When Bun 1.3 repeats a request, it appends the second answer to what it has of the first. */
function isSpliced({ headers }: Response, body: Uint8Array): boolean {
  const length = headers.has("content-encoding") ? null : headers.get("content-length");
  return length !== null && body.length > Number(length);
}

function begin(request: Request): Deadline {
  if (request.signal?.aborted) {
    const message = "the request was aborted before it was sent";
    throw new KevaError({ code: "aborted", effect: "none", message, next: "Try again." });
  }
  return new Deadline(request.timeoutMs, request.signal);
}

type Attempt = {
  readonly endpoint: Endpoint;
  readonly target: string;
  readonly isWrite: boolean;
  /** Whether a keep-alive connection may be open, so that `fetch` may send the request twice. */
  readonly isKept: boolean;
  readonly refusal: "certain" | "last" | null;
  readonly cause: unknown;
  readonly deadline: Deadline;
};

function unreachable(endpoints: readonly Endpoint[], cause: unknown): KevaError {
  return new KevaError({
    code: "unreachable",
    effect: "none",
    message: `no node answers at ${endpoints.map(endpointText).join(" or ")}`,
    next: "Check that a node is running there, and that this is its client port.",
    cause,
  });
}

function certificateRefused({ effect, cause }: KevaError): KevaError {
  const message = "the nodes close every connection, so they do not accept the client certificate";
  const next = "Check whether it has expired or was revoked, and issue a new one.";
  return new KevaError({ code: "tlsFailed", effect, message, next, cause });
}

function attemptError(
  { endpoint, target, isWrite, isKept, refusal, cause, deadline }: Attempt,
): KevaError {
  const tls = deadline.signal.aborted ? null : tlsFailure(endpoint, cause);
  if (tls !== null) {
    const { message, next, certificateFault } = tls;
    const effect = isWrite && (isKept || !tls.isBefore) ? "unknown" : "none";
    return new KevaError({ code: "tlsFailed", effect, message, next, certificateFault, cause });
  }
  const nothingSent = refusal === "certain" || (refusal === "last" && !(isWrite && isKept));
  if (nothingSent) return unreachable([endpoint], cause);
  const where = endpointText(endpoint);
  const effect = isWrite ? "unknown" : "none";
  const next = isWrite ? unknownEffectAdvice(target) : "Try again.";
  if (deadline.signal.aborted) {
    const { timedOut } = deadline;
    return new KevaError({
      code: timedOut ? "timeout" : "aborted",
      effect,
      message: timedOut
        ? `${where} did not answer within ${deadline.text}`
        : `the request to ${where} was aborted`,
      next,
      cause,
    });
  }
  // The hint about client certificates is left out if the node has answered before.
  const message = `the connection to ${where} broke before the answer was complete` +
    (isKept ? "" : clientCertificateHint(endpoint));
  return new KevaError({ code: "connectionLost", effect, message, next, cause });
}

/** Whether the request may be sent to another endpoint after this failure. */
function mayTryNext(failure: KevaError, request: Request): boolean {
  const isHarmless = failure.effect === "none" || mayRepeat(request);
  if (failure.status === undefined) return isHarmless;
  // These 507 errors apply to the whole cluster, so another node would answer the same.
  if (failure.code === "leaseLimit" || failure.code === "quotaExceeded") return false;
  const isBusy = failure.status === 503 || failure.status === 429;
  return isHarmless && (isBusy || (mayRepeat(request) && failure.status >= 500));
}

/**
 * Whether `fetch` failed to connect. `certain`: nothing was sent. `last`: Deno or Bun may have sent
 * the request on a keep-alive connection first. Null: unknown, which is always the case in browsers.
 */
function refusalOf(error: unknown): "certain" | "last" | null {
  const text = fetchErrorText(error);
  if (text === "") return null;
  const { code, cause } = error as FetchError;
  if (/client error \(Connect\)/.test(text) || NEVER_CONNECTED.includes(String(code))) {
    return "last";
  }
  if (cause?.message === "bad port") return "certain"; // a port that `fetch` refuses
  if (/before secure TLS connection was established/.test(String(cause?.message))) return "certain";
  return NEVER_CONNECTED.includes(String(cause?.code ?? "")) ? "certain" : null;
}

const NEVER_CONNECTED = [
  "ECONNREFUSED",
  "ENOTFOUND",
  "EHOSTUNREACH",
  "ENETUNREACH",
  "EAI_AGAIN",
  // The names of Bun 1.3.
  "ConnectionRefused",
  "FailedToOpenSocket",
];

/** The response of a handler, and functions for the usual kinds of responses. */

import { NetworkError } from "../../base/mod.ts";
import { describeError, type HttpError } from "./errors.ts";

/**
 * What a handler returns. The transport adds the framing and the headers that all responses have.
 */
export type Response = {
  readonly status: number;
  /** The status that metrics count, if a protocol sends an error under another HTTP status. */
  readonly countedStatus?: number;
  readonly headers: Readonly<Record<string, string>>;
  /**
   * The body; a string must be ASCII. It is null for a stream, and for the statuses 204 and 304.
   */
  readonly body: Uint8Array | string | null;
  /** Replaces `body` for a body of known length that is produced as the client reads it. */
  readonly longBody?: {
    readonly length: number;
    /** The bytes of memory that the response keeps in use at present. */
    heldBytes(): number;
    readonly pieces: ResponseStream;
  };
  /** Replaces `body` for a body of unknown length. By default, HTTP/1.1 closes after it. */
  readonly stream?: ResponseStream;
  /** Replaces the whole response by one that may take any time, and holds no turn meanwhile. */
  readonly deferred?: DeferredResponse;
  /** Returns the trailers, once the body has been sent. Only HTTP/2 sends trailers. */
  readonly trailers?: () => Readonly<Record<string, string>>;
  /**
   * Close the connection after this response, because a body was not read or the bytes that follow
   * cannot be trusted.
   */
  readonly close?: boolean;
  /** HTTP/1.1 closes the connection in place of this response; see `out_of_service.ts`. */
  readonly isWithheld?: boolean;
  /**
   * Keep the connection after a `stream` or `deferred` response. Python's HTTP client gives up its
   * handle of a socket that is going to close, so that a program cannot interrupt the response.
   */
  readonly keepsConnection?: boolean;
};

export type DeferredResponse = {
  /** It has a plain `body`. By default, HTTP/1.1 closes the connection after it. */
  readonly response: Promise<Response>;
  /** Makes the response come soon, because the client has left or the node stops serving. */
  end(): void;
};

/** A streamed response body. `next` is called as the client reads, so no bytes pile up. */
export interface ResponseStream {
  /** Waits for the next bytes; null at the end. */
  next(): Promise<Uint8Array | null>;
  /**
   * Ends the stream, and may be called repeatedly. A pending `next` resolves to null, or rejects if
   * a truncated body would mislead the client.
   */
  end(): void;
  /** The memory that the stream keeps in use for what it has not returned yet. */
  heldBytes?(): number;
}

export const JSON_HEADERS = { "Content-Type": "application/json" };
export const TEXT_HEADERS = { "Content-Type": "text/plain; charset=utf-8" };
/** The header that marks a stored response, sent again for a repeated idempotency key. */
export const REPLAYED_HEADER = "Idempotency-Replayed";
/** The header that makes nginx pass a response on at once instead of buffering it. */
export const NO_PROXY_BUFFERING = { "X-Accel-Buffering": "no" } as const;
export const EVENT_STREAM_HEADERS = { "Content-Type": "text/event-stream", ...NO_PROXY_BUFFERING };
const PROBLEM_TYPE = "application/problem+json";

export function jsonResponse(value: unknown): Response {
  return { status: 200, headers: JSON_HEADERS, body: toAsciiJsonString(value) };
}

export function deferredResponse(deferred: DeferredResponse): Response {
  return { status: 200, headers: {}, body: null, deferred };
}

export function textResponse(status: number, text: string): Response {
  return { status, headers: TEXT_HEADERS, body: `${text}\n` };
}

/** An error as application/problem+json (RFC 9457). */
export function problemResponse(
  error: HttpError,
  extra: Readonly<Record<string, string>> = {},
): Response {
  const { status, title, next, retryAfterSeconds } = describeError(error);
  const headers: Record<string, string> = { "Content-Type": PROBLEM_TYPE };
  if (retryAfterSeconds) headers["Retry-After"] = String(retryAfterSeconds);
  if (error.code === "unauthenticated") headers["WWW-Authenticate"] = "Bearer";
  if (error.replayed === true) headers[REPLAYED_HEADER] = "true";
  if (error.revision !== undefined) headers["Keva-Revision"] = String(error.revision);
  if (error.asOf !== undefined) headers["Keva-As-Of"] = error.asOf;
  const problem = {
    type: `urn:keva:error:${error.code}`,
    title,
    status,
    detail: error.detail,
    code: error.code,
    effect: error.effect,
    retryable: retryAfterSeconds !== null,
    next,
    leader: error.leader,
    revision: error.revision,
    permission: error.permission,
  };
  return { status, headers: { ...headers, ...extra }, body: `${toAsciiJsonString(problem)}\n` };
}

/** Streams a body that is useless if truncated: after an early `end`, `next` rejects. */
export function allOrNothingStream(pieces: AsyncIterator<Uint8Array, void>): ResponseStream {
  let state: "open" | "complete" | "broken" = "open";
  return {
    async next() {
      if (state === "broken") throw new NetworkError("reset", "the response is not complete");
      const { value } = await pieces.next();
      if (value === undefined) state = "complete";
      return value ?? null;
    },
    end() {
      if (state === "open") state = "broken";
    },
  };
}

/** Whether a response sets its own `Cache-Control`. If not, the server adds `no-store`. */
export function isCacheable({ headers }: Response): boolean {
  return headers["Cache-Control"] !== undefined;
}

/** Frees what the response holds, when no more of it will be sent. */
export function discardResponse({ stream, longBody, deferred }: Response): void {
  (stream ?? longBody?.pieces ?? deferred)?.end();
}

/** The memory that a response keeps in use until it is sent. */
export function heldBytesOf({ body, longBody, stream }: Response): number {
  return longBody?.heldBytes() ?? stream?.heldBytes?.() ?? body?.length ?? 0;
}

export function withConnectionClose(response: Response): Response {
  return { ...response, close: true };
}

/** Converts a value to JSON in which all characters outside of ASCII are escaped. */
export function toAsciiJsonString(value: unknown): string {
  return JSON.stringify(value).replace(
    /[^\x20-\x7e]/g,
    (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}

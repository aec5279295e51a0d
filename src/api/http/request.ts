/** A request, and its body if that is read as a stream. */

import type { Caller } from "../service/mod.ts";
import type { HttpError } from "./errors.ts";

/**
 * A request, independent of the connection on which it arrived.
 *
 * Its headers are in a buffer that the connection reuses. A handler must therefore read them before
 * its first `await`; an assertion enforces that.
 */
export interface Request {
  readonly method: string;
  /** Path and query, still percent-encoded. */
  readonly target: Uint8Array;
  /** The request body. Its bytes are valid until the response has been sent. */
  readonly body: Uint8Array;
  /** Replaces `body` on routes that stream in both directions, which only HTTP/2 can serve. */
  readonly input?: RequestStream | undefined;
  /** The number of unused bytes in front of `body` in its buffer, which may be overwritten. */
  readonly bodyRoomBytes?: number | undefined;
  /** The common name of the verified client certificate, if there is one. */
  readonly certified?: string | undefined;
  /** The fingerprint of the client certificate, if the cluster's own authority issued it. */
  readonly fingerprint?: string | undefined;
  /** The caller if the request has no credentials. It tells the address of the client. */
  readonly anonymous?: Caller | undefined;
  /** Whether the request arrived over TLS. */
  readonly isSecure?: boolean;
  readonly isHttp2?: boolean;
  /** Whether the stream has ended. HTTP/1 cannot tell, as a client that closes may still read. */
  readonly isCancelled?: boolean;
  /** 0 for HTTP/1.0, and 1 for HTTP/1.1. */
  readonly minorVersion?: number;
  /** Counts the body as `bytes` longer until the request is answered, or says why it cannot. */
  reserve?(bytes: number): HttpError | null;
  /** Returns the value of a header, or null. `name` must be in lower case. */
  header(name: string): string | null;
}

/** A request body that is read as it arrives. The client can only send more after it was read. */
export interface RequestStream {
  /** Waits for the next bytes; null at the end, and when the response has ended. */
  next(): Promise<Uint8Array | null>;
}

/** Joins the values of a repeated header with commas, or with semicolons if they are cookies. */
export function joinValues(name: string, earlier: string | null, value: string): string {
  return earlier === null ? value : `${earlier}${name === "cookie" ? ";" : ","} ${value}`;
}

/** Stands for the length of a body if that is not known in advance. */
export const UNKNOWN_BODY_LENGTH = -1;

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
  /** Valid until the response has been sent. */
  readonly body: Uint8Array;
  /** Replaces `body` on a route that answers while the request arrives. It needs HTTP/2. */
  readonly input?: RequestStream | undefined;
  /** So many bytes before `body` in its buffer are unused, and may be overwritten. */
  readonly bodyRoomBytes?: number | undefined;
  /** The common name of the verified client certificate, if there is one. */
  readonly certified?: string | undefined;
  /** The fingerprint of that certificate, if the cluster has issued it. */
  readonly fingerprint?: string | undefined;
  /** Whether it came over TLS. */
  readonly isSecure?: boolean;
  readonly isHttp2?: boolean;
  /** `name` is in lower case. */
  header(name: string): string | null;
}

/** The client may send more only when bytes are taken, so nothing piles up. */
export interface RequestStream {
  /** Waits for the next bytes; null at the end, and when the response has ended. */
  next(): Promise<Uint8Array | null>;
}

/** Adds the value of a repeated header. Clients of HTTP/2 send each cookie as a header of its own. */
export function joinValues(name: string, earlier: string | null, value: string): string {
  return earlier === null ? value : `${earlier}${name === "cookie" ? ";" : ","} ${value}`;
}

/** The length of a body that is not known in advance. */
export const CHUNKED = -1;

/**
 * Builds a request from its HTTP/2 header fields (RFC 9113, section 8). What the parser of HTTP/1.1
 * refuses is refused here too, with the same error.
 */

import { type Connection, EMPTY, latin1Bytes } from "../../base/mod.ts";
import type { BodyBuffer } from "../http/body_buffer.ts";
import { hasOnlyHostChars, hasOnlyRequestTargetChars } from "../http/ascii.ts";
import { type HttpError, refusal } from "../http/errors.ts";
import { joinValues, type Request, type RequestStream } from "../http/request.ts";
import { bodyBytesMaxAt, type RequestLimits } from "../http/limits.ts";
import { quoteForErrorMessage, splitTarget } from "../http/target.ts";
import type { Caller } from "../service/mod.ts";
import type { Field } from "./hpack_tables.ts";

const PSEUDO_HEADERS = [":method", ":scheme", ":path", ":authority"];
const HTTP1_ONLY = new Set([
  "connection",
  "keep-alive",
  "proxy-connection",
  "transfer-encoding",
  "upgrade",
]);
const NAME = /^[-a-z0-9!#$%&'*+.^_`|~]+$/;
const METHOD = /^[-\w!#$%&'*+.^`|~]{1,16}$/;
const SCHEME = /^[a-z][-a-z0-9+.]*$/i;
const WRONG_IN_VALUE = /[^\t -~\x80-\xff]|^[\t ]|[\t ]$/;
/** The bytes that HTTP/1.1 adds to each header, so that both versions have the same size limit. */
const LINE_EXTRA_BYTES = 4;

export class Http2Request implements Request {
  readonly isHttp2 = true;
  readonly isSecure: boolean;
  readonly certified: string | undefined;
  readonly fingerprint: string | undefined;
  /** Why the request is refused, or null. If it is refused, method and target may be empty. */
  readonly error: HttpError | null;
  method = "";
  target: Uint8Array = EMPTY;
  body: Uint8Array = EMPTY;
  /** What has counted the memory of `body`. */
  buffer: BodyBuffer | null = null;
  input: RequestStream | undefined;
  anonymous: Caller | undefined;
  /** Whether the route of the request streams in both directions. */
  isDuplex = false;
  isCancelled = false;
  bodyBytesMax: number;
  /** The value of Content-Length, or null if there is none. */
  bodyLength: number | null = null;
  #fields: readonly Field[] = [];

  constructor(
    fields: readonly Field[],
    limits: RequestLimits,
    connection: Pick<Connection, "certified" | "fingerprint" | "alpn">,
  ) {
    this.certified = connection.certified;
    this.fingerprint = connection.fingerprint;
    this.isSecure = connection.alpn !== undefined;
    this.bodyBytesMax = limits.bodyBytesMax;
    this.error = checkFields(fields, limits, PSEUDO_HEADERS);
    if (this.error !== null) return;
    this.#fields = fields;
    this.error = this.#readTarget(limits) ?? this.#checkHost(limits) ?? this.#readLength();
  }

  get bodyRoomBytes(): number {
    return this.body.byteOffset;
  }

  /** The size of the header fields, which stay in memory as long as the stream. */
  get headBytes(): number {
    return this.#fields.reduce((sum, [name, value]) => sum + name.length + value.length, 0);
  }

  reserve(bytes: number): HttpError | null {
    return this.buffer?.reserveDecoded(bytes) ?? null;
  }

  header(name: string): string | null {
    let found: string | null = null;
    for (const field of this.#fields) {
      if (field[0] === name) found = joinValues(name, found, field[1]);
    }
    return name === "host" ? this.header(":authority") || found : found;
  }

  #readTarget(limits: RequestLimits): HttpError | null {
    const method = this.header(":method") ?? "";
    // CONNECT has neither path nor scheme. It passes here, so that the router can refuse it.
    const isConnect = method === "CONNECT";
    const path = isConnect ? "/" : this.header(":path");
    const hasScheme = isConnect || SCHEME.test(this.header(":scheme") ?? "");
    if (!METHOD.test(method) || !path || !hasScheme) {
      return malformed("A request needs :method, :scheme and :path.");
    }
    this.method = method;
    const target = latin1Bytes(path);
    const isPath = path.startsWith("/") || (path === "*" && method === "OPTIONS");
    if (!isPath) return malformed(":path must begin with a slash.");
    if (!hasOnlyRequestTargetChars(target, 0, target.length)) {
      return refusal(
        "badTarget",
        "A target is a path in visible ASCII without #; encode other bytes as %XX.",
      );
    }
    this.target = target;
    this.isDuplex = limits.paths?.duplex.has(path) === true;
    this.bodyBytesMax = bodyBytesMaxAt(path, limits);
    return null;
  }

  #checkHost({ hosts, paths }: RequestLimits): HttpError | null {
    const name = this.header("host");
    // gRPC calls skip the host check, since clients with their own resolver may send any name. The
    // check guards against browsers, which always name a host, and send Origin with every POST.
    const isGrpc = this.method === "POST" && this.header("origin") === null &&
      this.header("content-type")?.startsWith("application/grpc") === true;
    if (!name || isGrpc) return null;
    const host = latin1Bytes(name);
    if (!hasOnlyHostChars(host, 0, host.length)) {
      return malformed(":authority is not a host and a port.");
    }
    if (hosts?.accepts(host, 0, host.length) !== false) return null;
    const { path } = splitTarget(latin1Bytes(this.header(":path") ?? ""));
    if (paths?.forAnyHost.has(path) && this.header("origin") === null) return null;
    return refusal("hostUnknown", `The request asks for ${quoteForErrorMessage(name)}.`);
  }

  #readLength(): HttpError | null {
    const { bodyBytesMax } = this;
    const expected = this.header("expect");
    if (expected !== null && expected.toLowerCase() !== "100-continue") {
      return refusal("expectationFailed", "Only 100-continue can be expected.");
    }
    const length = this.header("content-length");
    if (length === null) return null;
    if (!/^\d{1,15}$/.test(length)) return malformed("Content-Length is not a number.");
    this.bodyLength = Number(length);
    if (this.bodyLength <= bodyBytesMax) return null;
    return refusal("valueTooLarge", `The body has ${length} bytes; ${bodyBytesMax} are allowed.`);
  }
}

export function checkTrailers(fields: readonly Field[], limits: RequestLimits): HttpError | null {
  return checkFields(fields, limits, []);
}

/** Validates header fields. Sizes are checked first, since HPACK can expand a block hugely. */
function checkFields(
  fields: readonly Field[],
  limits: RequestLimits,
  pseudoHeaders: readonly string[],
): HttpError | null {
  const { targetBytesMax, headerBytesMax, headerFieldsMax } = limits;
  let pseudoSeen = 0, count = 0, bytes = 0;
  for (const { 0: name, 1: value } of fields) {
    if (name !== ":path") bytes += name.length + value.length + LINE_EXTRA_BYTES;
    else if (value.length > targetBytesMax) {
      return refusal("targetTooLong", `A target has at most ${targetBytesMax} bytes.`);
    }
    const pseudo = count === 0 ? pseudoHeaders.indexOf(name) : -1;
    if (pseudo < 0) count++;
    if (bytes > headerBytesMax || count > headerFieldsMax) {
      const detail =
        `A request has at most ${headerFieldsMax} header fields with ${headerBytesMax} bytes.`;
      return refusal("headersTooLarge", detail);
    }
    if (pseudo >= 0) {
      if (pseudoSeen & 1 << pseudo) return malformed(`There is more than one ${name}.`);
      pseudoSeen |= 1 << pseudo;
    }
    if ((pseudo < 0 && !isAllowed(name, value)) || WRONG_IN_VALUE.test(value)) {
      return malformed(`The header ${quoteForErrorMessage(name)} is not valid in HTTP/2.`);
    }
  }
  return null;
}

function isAllowed(name: string, value: string): boolean {
  if (name === "te") return value.toLowerCase() === "trailers";
  return NAME.test(name) && !HTTP1_ONLY.has(name);
}

export function malformed(detail: string): HttpError {
  return refusal("malformedRequest", detail);
}

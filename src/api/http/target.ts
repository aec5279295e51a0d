/**
 * Parses the target of a request into a key and query parameters. The `URL` class cannot be used:
 * it resolves "..", and so different keys would become the same.
 *
 * The key is everything after KEY_ROUTE_PREFIX up to the first "?", with each %XX replaced by its
 * byte.
 *
 * | target rest     | key                  |     | target rest | answer                         |
 * | --------------- | -------------------- | --- | ----------- | ------------------------------ |
 * | `a`, `%61`      | `a`                  |     | (nothing)   | 400 keyEmpty                   |
 * | `a/b`, `a%2Fb`  | `a/b`                |     | `%`, `%4`   | 400 badTarget                  |
 * | `a//b`, `/`     | `a//b`, `/`          |     | `%zz`       | 400 badTarget                  |
 * | `..`, `%2e%2E`  | `..`                 |     | `ä` as raw  | 400 badTarget: encode as `%..` |
 * | `a+b`           | `a+b`                |     | `a#b`       | 400 badTarget: encode as `%23` |
 * | `a%20b`         | `a b`                |     | `a b`       | 400 malformedRequest           |
 * | `%00`, `%ff`    | the byte 00, ff      |     | `a?key64=`  | 400 parameterInvalid           |
 * | `\`             | `\`                  |     | `?key64=.`  | 400 parameterInvalid           |
 * | `?key64=Li4`    | `..`                 |     |             |                                |
 *
 * `key64`, the key in unpadded base64url after an empty path, is for clients that resolve `.` and
 * `..` before they send a URL, as browsers do.
 */

import {
  EMPTY,
  err,
  latin1Text,
  ok,
  pooledBytes,
  printableText,
  type Result,
} from "../../base/mod.ts";
import { type HttpError, refusal } from "./errors.ts";
import { hexDigit, startsWith } from "./ascii.ts";

export const KEY_ROUTE_PREFIX = "/v1/storage/key/";
/** The placeholder at the end of a route's path that stands for the key. */
export const KEY_PLACEHOLDER = "{key}";
export const KEY_ROUTE_PATH = `${KEY_ROUTE_PREFIX}${KEY_PLACEHOLDER}`;

const PERCENT = 0x25;
const QUESTION = 0x3f;

export type Parameters = ReadonlyMap<string, string>;

/** A parsed request target. `key` is empty if the route's path has no `{key}`. */
export type Target = { readonly key: Uint8Array; readonly parameters: Parameters };

type Parse = (target: Uint8Array) => Result<Target, HttpError>;

const NO_PARAMETERS: Parameters = new Map();
const BROKEN_ESCAPE = refusal("badTarget", "A % is not followed by two hex digits.");
const KEY64 = "key64";
/** Probes for etcd repeat this parameter. Its values are joined by commas. */
const REPEATABLE = "exclude";
/** The most unknown query parameters that an error message lists. */
const UNKNOWN_SHOWN_MAX = 3;

/**
 * Returns the parser for the request targets of one route. It refuses query parameters that are not
 * in `known`, because a client would believe that they had an effect.
 */
export function targetParser(path: string, known: readonly string[]): Parse {
  if (path.endsWith(KEY_PLACEHOLDER)) {
    const start = path.length - KEY_PLACEHOLDER.length;
    return (target) => parseKeyRouteTarget(target, known, start);
  }
  return (target) => {
    const parameters = parseQuery(splitTarget(target).query, known);
    return parameters.ok ? ok({ key: EMPTY, parameters: parameters.value }) : parameters;
  };
}

export function targetsKeyRoute(target: Uint8Array): boolean {
  return startsWith(target, 0, target.length, KEY_ROUTE_PREFIX);
}

/** Parses a target whose key begins at `start` into a copy of the key, and the query. */
export function parseKeyRouteTarget(
  target: Uint8Array,
  known: readonly string[],
  start = KEY_ROUTE_PREFIX.length,
): Result<Target, HttpError> {
  let end = start;
  let escapes = 0;
  for (; end < target.length && target[end] !== QUESTION; end++) {
    if (target[end] === PERCENT) escapes++;
  }
  const key = unescape(target, start, end, escapes);
  if (key === null) return err(BROKEN_ESCAPE);
  if (end === target.length) return ok({ key, parameters: NO_PARAMETERS });
  const parameters = parseQuery(latin1Text(target, end + 1, target.length), known);
  if (!parameters.ok) return parameters;
  const encoded = parameters.value.get(KEY64);
  return encoded === undefined
    ? ok({ key, parameters: parameters.value })
    : decodeKey64(key, encoded, parameters.value);
}

function decodeKey64(
  pathKey: Uint8Array,
  encoded: string,
  parameters: Parameters,
): Result<Target, HttpError> {
  const wrong = (detail: string) => err(refusal("parameterInvalid", detail));
  if (pathKey.length > 0) return wrong("The key stands in the path or in key64, not in both.");
  try {
    const key = Uint8Array.fromBase64(encoded, { alphabet: "base64url" });
    // Padding, spaces or unused bits would give the same key several spellings.
    const canonical = key.toBase64({ alphabet: "base64url", omitPadding: true });
    if (canonical === encoded) return ok({ key, parameters });
  } catch {
    // Not base64: refused below.
  }
  return wrong("key64 is not unpadded base64url.");
}

/** Splits a target into path and query. The path stays encoded, as routes are matched literally. */
export function splitTarget(target: Uint8Array): { path: string; query: string } {
  const text = latin1Text(target);
  const mark = text.indexOf("?");
  return mark < 0
    ? { path: text, query: "" }
    : { path: text.slice(0, mark), query: text.slice(mark + 1) };
}

/**
 * Parses a query string. Each parameter must be in `known` and appear once. A "+" is a plus sign,
 * as in the path, and not a space.
 */
export function parseQuery(
  query: string,
  known: readonly string[],
): Result<Parameters, HttpError> {
  const parameters = new Map<string, string>();
  for (const part of query.split("&")) {
    if (part === "") continue;
    const equals = part.indexOf("=");
    const name = percentDecodeText(equals < 0 ? part : part.slice(0, equals));
    const value = percentDecodeText(equals < 0 ? "" : part.slice(equals + 1));
    if (name === null || value === null) {
      return err(refusal("badTarget", "The query is not percent-encoded UTF-8."));
    }
    const earlier = parameters.get(name);
    if (earlier !== undefined && name !== REPEATABLE) {
      return err(refusal("parameterInvalid", `${quoteForErrorMessage(name)} is given twice.`));
    }
    parameters.set(name, earlier === undefined ? value : `${earlier},${value}`);
    // Stop early: there are already enough unknown parameters for the error message.
    if (parameters.size >= known.length + UNKNOWN_SHOWN_MAX) break;
  }
  return checkNames(parameters, known);
}

function checkNames(
  parameters: Parameters,
  known: readonly string[],
): Result<Parameters, HttpError> {
  const unknown = [...parameters.keys()].filter((name) => !known.includes(name));
  if (unknown.length === 0) return ok(parameters);
  const names = unknown.slice(0, UNKNOWN_SHOWN_MAX).map(quoteForErrorMessage).join(", ");
  const allowed = known.length === 0 ? "none" : known.join(", ");
  return err(refusal("parameterUnknown", `Unknown: ${names}. Known here: ${allowed}.`));
}

/**
 * Makes text of a client safe for an error message: short, on one line, without control characters.
 */
export function quoteForErrorMessage(text: string): string {
  const short = text.length > 40 ? `${text.slice(0, 40)}…` : text;
  return `"${printableText(short)}"`;
}

/** Percent-decodes a range with `escapes` percent signs. Returns null for an invalid escape. */
function unescape(
  bytes: Uint8Array,
  start: number,
  end: number,
  escapes: number,
): Uint8Array | null {
  const out = pooledBytes(Math.max(0, end - start - 2 * escapes));
  let length = 0;
  for (let at = start; at < end; at++) {
    let byte = bytes[at] as number;
    if (byte === PERCENT) {
      if (at + 2 >= end) return null;
      const high = hexDigit(bytes[at + 1] as number);
      const low = hexDigit(bytes[at + 2] as number);
      if (high < 0 || low < 0) return null;
      byte = high * 16 + low;
      at += 2;
    }
    out[length++] = byte;
  }
  return out;
}

/** Percent-decodes UTF-8. Returns null if `text` is not valid. */
export function percentDecodeText(text: string): string | null {
  try {
    return decodeURIComponent(text);
  } catch {
    return null;
  }
}

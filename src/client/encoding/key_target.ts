/** Encodes keys and other bytes for URLs, so that URL parsers do not change them. */

import { utf8 } from "../../base/mod.ts";
import type { Bytes, Moment } from "../types.ts";
import { invalidArgument } from "../error.ts";

const KEY_ROUTE = "/v1/storage/key/";
const UNRESERVED = /[A-Za-z0-9_~.-]/;

/**
 * The URL path of a key. All bytes except unreserved characters are percent-encoded, including the
 * slash, because URL parsers resolve a path segment `..`. They do so even for `%2E%2E`, so the keys
 * `.` and `..` are sent as a base64 parameter.
 */
export function keyTarget(key: Uint8Array): string {
  let path = "";
  for (const byte of key) {
    const char = String.fromCharCode(byte);
    path += UNRESERVED.test(char) ? char : `%${byte.toString(16).toUpperCase().padStart(2, "0")}`;
  }
  if (path === ".") return `${KEY_ROUTE}?key64=Lg`;
  if (path === "..") return `${KEY_ROUTE}?key64=Li4`;
  return KEY_ROUTE + path;
}

export function bytesOf(data: Bytes): Uint8Array {
  if (typeof data === "string") return utf8(wellFormed(data));
  if (data instanceof Uint8Array) return data;
  // JavaScript can pass anything, and under Jest a Buffer is no instance of our Uint8Array.
  const other: unknown = data;
  if (ArrayBuffer.isView(other)) {
    return new Uint8Array(other.buffer, other.byteOffset, other.byteLength);
  }
  if (isBinary(other) || (Array.isArray(other) && other.every((one) => one === (one & 0xff)))) {
    return new Uint8Array(other as ArrayBuffer);
  }
  throw invalidArgument(
    `a key cannot be of the type ${typeNameOf(other)}`,
    'Give text such as "users/ann", or bytes.',
  );
}

/** Returns the text, or throws if UTF-8 would replace a part of it. */
export function wellFormed(text: string): string {
  if (text.isWellFormed()) return text;
  throw invalidArgument(
    "a key or value has half of a character (a lone surrogate)",
    "Cut text only between characters, or give bytes.",
  );
}

export function isBinary(value: unknown): boolean {
  return ArrayBuffer.isView(value) || typeNameOf(value) === "ArrayBuffer";
}

export function typeNameOf(value: unknown): string {
  return Object.prototype.toString.call(value).slice("[object ".length, -1);
}

/** A query parameter: text as `name`, and bytes as `name64` in base64url. */
export function bytesParameter(name: string, bytes: Bytes | undefined): Record<string, string> {
  if (bytes === undefined) return {};
  if (typeof bytes === "string") return { [name]: encodeURIComponent(wellFormed(bytes)) };
  return { [`${name}64`]: bytesOf(bytes).toBase64({ alphabet: "base64url", omitPadding: true }) };
}

/** A query parameter with a revision, a time or an age. */
export function momentParameter(name: string, moment: Moment | undefined): Record<string, string> {
  if (moment === undefined) return {};
  if (typeof moment !== "object") return { [name]: String(moment) };
  if ("ageMs" in moment) return { [name]: `${Math.round(moment.ageMs)}ms` };
  // The node refuses an invalid date with a message, where `toISOString` would throw.
  return { [name]: String(new Date("timeMs" in moment ? moment.timeMs : moment).toJSON()) };
}

/** Appends query parameters, whose values must already be encoded. */
export function withParameters(target: string, parameters: Record<string, string>): string {
  const query = Object.entries(parameters).map(([name, value]) => `${name}=${value}`).join("&");
  return query === "" ? target : `${target}${target.includes("?") ? "&" : "?"}${query}`;
}

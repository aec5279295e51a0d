/** Encodes keys and other bytes for URLs, so that URL parsers do not change them. */

import { utf8 } from "../base/mod.ts";
import { base64 } from "./json_fields.ts";
import type { Bytes, Moment } from "./types.ts";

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
  return typeof data === "string" ? utf8(data) : data;
}

/** A query parameter: text as `name`, and bytes as `name64` in base64url. */
export function bytesParameter(name: string, bytes: Bytes | undefined): Record<string, string> {
  if (bytes === undefined) return {};
  if (typeof bytes === "string") return { [name]: encodeURIComponent(bytes) };
  const base64url = base64(bytes).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
  return { [`${name}64`]: base64url };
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

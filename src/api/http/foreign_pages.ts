/**
 * Refuses writes by web pages of other sites. Before most requests to another site, a browser asks for
 * permission (CORS), which a node never gives. But it sends a POST that looks like a form without asking.
 */

import { type HttpError, refusal } from "./errors.ts";
import type { Request } from "./request.ts";
import { quote } from "./target.ts";

const FORM_TYPES = /^$|text\/plain|multipart\/form-data|application\/x-www-form-urlencoded/i;

export function refuseForeignPage(request: Request): HttpError | null {
  const origin = request.method === "POST" ? request.header("origin") : null;
  if (origin === null) return null;
  const isOwn = request.header("sec-fetch-site") === "same-origin" ||
    origin.replace(/^https?:\/\//, "") === request.header("host");
  // Then a proxy in front of the node has given the permission.
  const hasAsked = request.header("authorization") !== null ||
    !FORM_TYPES.test(request.header("content-type") ?? "");
  if (isOwn || hasAsked) return null;
  const detail = `A page of ${
    quote(origin)
  } must post a type that no form has, such as application/json.`;
  return refusal("contentTypeInvalid", detail);
}

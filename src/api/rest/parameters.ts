/** Query parameters that several routes have: how they are described, and how they are parsed. */

import { err, limits, ok, type Result, utf8 } from "../../base/mod.ts";
import type { Consistency, PastOptions, Service } from "../../service/mod.ts";
import { type HttpError, refusal } from "../http/errors.ts";
import { type ParameterDoc, type ParameterDocs, textParameter } from "../http/route.ts";
import { type Parameters, quote } from "../http/target.ts";

const SECONDS = /^[0-9]{1,6}(?:\.[0-9]{1,3})?$/;
/** A number holds integers of up to 15 digits exactly. */
export const REVISION = /^[1-9][0-9]{0,14}$/;

export const timeout: ParameterDoc = {
  description: "How long the node may take, in seconds.",
  schema: { type: "number", minimum: 0.001, maximum: limits.requestTimeoutMsMax / 1000 },
  example: 2.5,
};

export const consistency: ParameterDoc = {
  description: "linearizable reflects every write acknowledged before; stale asks no other node.",
  schema: { type: "string", enum: ["linearizable", "stale"], default: "linearizable" },
  example: "stale",
};

export const revision: ParameterDoc = {
  description: "Read the state of this revision, if the node still has the changes since then.",
  schema: { type: "integer", minimum: 1 },
  example: 1,
};

export const REVISION_ERRORS = ["revisionCompacted", "revisionFuture"] as const;

/** `?consistency=`, `?revision=` and `?timeout=`. */
export function readOptions(
  parameters: Parameters,
  service: Service,
): Result<PastOptions, HttpError> {
  const consistency = consistencyOf(parameters);
  if (!consistency.ok) return consistency;
  const timeout = timeoutOf(parameters, service);
  if (!timeout.ok) return timeout;
  const options = { consistency: consistency.value, ...timeout.value };
  const revision = parameters.get("revision");
  if (revision === undefined) return ok(options);
  return REVISION.test(revision)
    ? ok({ ...options, revision: Number(revision) })
    : invalid("revision", revision, "a revision above 0");
}

export function consistencyOf(parameters: Parameters): Result<Consistency, HttpError> {
  const consistency = parameters.get("consistency") ?? "linearizable";
  return consistency === "linearizable" || consistency === "stale"
    ? ok(consistency)
    : invalid("consistency", consistency, "linearizable or stale");
}

/** `?timeout=` in seconds, fractions allowed. */
export function timeoutOf(
  parameters: Parameters,
  service: Service,
): Result<{ timeoutMs?: number }, HttpError> {
  const text = parameters.get("timeout");
  if (text === undefined) return ok({});
  const timeoutMs = SECONDS.test(text) ? Math.round(Number(text) * 1000) : 0;
  if (timeoutMs > 0 && timeoutMs <= service.requestTimeoutMsMax) return ok({ timeoutMs });
  return invalid("timeout", text, `seconds from 0.001 to ${service.requestTimeoutMsMax / 1000}`);
}

/** The two parameters that {@link bytesOf} reads. */
export function bytesParameters(
  name: string,
  description: string,
  examples: { readonly text: string; readonly base64url: string },
): ParameterDocs {
  return {
    [name]: textParameter(description, examples.text),
    [`${name}64`]: base64urlParameter(name, examples.base64url),
  };
}

export const prefix = bytesParameters("prefix", "Only keys that begin with it.", {
  text: "gr",
  base64url: "Z3I",
});

export function base64urlParameter(name: string, example: string): ParameterDoc {
  return {
    description: `${name} in base64url, for bytes that are no text; excludes ${name}.`,
    schema: { type: "string", pattern: "^[A-Za-z0-9_-]*={0,2}$" },
    example,
  };
}

/** Bytes as UTF-8 text in the parameter `name`, or as base64url in the same name with `64`. */
export function bytesOf(
  parameters: Parameters,
  name: string,
): Result<Uint8Array | undefined, HttpError> {
  const text = parameters.get(name);
  const encoded = parameters.get(`${name}64`);
  if (encoded === undefined) return ok(text === undefined ? undefined : utf8(text));
  if (text !== undefined) return wrong(`${name} stands in ${name} or in ${name}64, not in both.`);
  try {
    return ok(Uint8Array.fromBase64(encoded, { alphabet: "base64url" }));
  } catch {
    return wrong(`${name}64 is not base64url.`);
  }
}

export function flagParameter(description: string): ParameterDoc {
  return { description, schema: { type: "boolean", default: false }, example: true };
}

/** False if the parameter is absent. */
export function flagOf(parameters: Parameters, name: string): Result<boolean, HttpError> {
  const text = parameters.get(name) ?? "false";
  return text === "true" || text === "false"
    ? ok(text === "true")
    : invalid(name, text, "true or false");
}

export function invalid(name: string, value: string, allowed: string): Result<never, HttpError> {
  return wrong(`${name} is ${quote(value)}; allowed: ${allowed}.`);
}

export function wrong(detail: string): Result<never, HttpError> {
  return err(refusal("parameterInvalid", detail));
}

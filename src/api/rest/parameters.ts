/** Query parameters and headers that several routes have, each with its description and parser. */

import { err, limits, ok, type Result, utf8 } from "../../base/mod.ts";
import { type Moment, MOMENT_FORMS, parseMoment } from "../../model/mod.ts";
import type { Consistency, RequestOptions, Service } from "../service/mod.ts";
import type { HeaderParameters, Parsed, QueryParameter } from "../http/define_route.ts";
import { type HttpError, refusal } from "../http/errors.ts";
import type { Request } from "../http/request.ts";
import { type ParameterDoc, textParameter } from "../http/route.ts";
import { type Parameters, quoteForErrorMessage } from "../http/target.ts";

const SECONDS = /^[0-9]{1,6}(?:\.[0-9]{1,3})?$/;

type ParseText<T> = (text: string, name: string) => Parsed<T>;

/** An optional query parameter. Its value is undefined if the request lacks it. */
export function optional<T>(doc: ParameterDoc, parse: ParseText<T>): QueryParameter<T | undefined> {
  return {
    ...doc,
    parse(parameters, name) {
      const text = parameters.get(name);
      return text === undefined ? ok(undefined) : parse(text, name);
    },
  };
}

/** Makes a parameter required. The error for a missing parameter explains it with `meaning`. */
export function required<T>(
  { parse, ...doc }: QueryParameter<T | undefined>,
  meaning: string,
): QueryParameter<T> {
  return {
    ...doc,
    required: true,
    parse(parameters, name, service) {
      const parsed = parse(parameters, name, service);
      if (!parsed.ok) return parsed;
      const { value } = parsed;
      return value === undefined
        ? invalidParameter(`${name} is missing: it is ${meaning}.`)
        : ok(value);
    },
  };
}

export function optionalTextParameter(
  description: string,
  example: string,
): QueryParameter<string | undefined> {
  return optional(textParameter(description, example), (text) => ok(text));
}

/** A query parameter with two allowed values, of which the first is the default. */
export function choice<const T extends string>(
  description: string,
  values: readonly [usual: T, other: T, ...T[]],
): QueryParameter<T> {
  return {
    description,
    schema: { type: "string", enum: values, default: values[0] },
    example: values[1],
    parse(parameters, name) {
      const text = parameters.get(name) ?? values[0];
      const value = values.find((one) => one === text);
      return value === undefined
        ? disallowedValueError(name, text, values.join(" or "))
        : ok(value);
    },
  };
}

/** A query parameter that is `true` or `false`, and false by default. */
export function flag(description: string): QueryParameter<boolean> {
  return {
    description,
    schema: { type: "boolean", default: false },
    example: true,
    parse(parameters, name) {
      const text = parameters.get(name) ?? "false";
      return text === "true" || text === "false"
        ? ok(text === "true")
        : disallowedValueError(name, text, "true or false");
    },
  };
}

/** A parameter with bytes, given as UTF-8 text in `NAME` or as base64url in `NAME64`. */
export function bytes(
  description: string,
  example: string,
): QueryParameter<Uint8Array | undefined> {
  return { ...textParameter(description, example), parse: bytesOf };
}

/** Documents `NAME64`, the base64url form of a key or parameter. The parser of `NAME` reads it. */
export function base64url(name: string, example: string): QueryParameter<void> {
  return {
    description: `${name} in base64url, for bytes that are no text; excludes ${name}.`,
    schema: { type: "string", pattern: "^[A-Za-z0-9_-]*={0,2}$" },
    example,
    parse: () => ok(),
  };
}

function bytesOf(parameters: Parameters, name: string): Parsed<Uint8Array | undefined> {
  const text = parameters.get(name);
  const encoded = parameters.get(`${name}64`);
  if (encoded === undefined) return ok(text === undefined ? undefined : utf8(text));
  if (text !== undefined) {
    return invalidParameter(`${name} stands in ${name} or in ${name}64, not in both.`);
  }
  try {
    return ok(Uint8Array.fromBase64(encoded, { alphabet: "base64url" }));
  } catch {
    return invalidParameter(`${name}64 is not base64url.`);
  }
}

export const prefixParameters = {
  prefix: bytes("Only keys that begin with it.", "gr"),
  prefix64: base64url("prefix", "Z3I"),
};

export const consistency: QueryParameter<Consistency> = choice(
  "linearizable reflects every write acknowledged before; stale asks no other node.",
  ["linearizable", "stale"],
);

const LIMIT = /^[1-9][0-9]{0,8}$/;

export const limit = optional(
  {
    description: "So many items at most on the page.",
    schema: {
      type: "integer",
      minimum: 1,
      maximum: limits.listItemsMax,
      default: limits.listItemsMax,
    },
    example: 10,
  },
  (text, name) =>
    LIMIT.test(text) && Number(text) <= limits.listItemsMax
      ? ok(Number(text))
      : disallowedValueError(name, text, `1 to ${limits.listItemsMax}`),
);

/** A revision, a time or an age. `meaning` is a sentence without its full stop. */
export function moment(meaning: string): QueryParameter<Moment | undefined> {
  const doc = {
    description: `${meaning}: ${MOMENT_FORMS}.`,
    schema: { anyOf: [{ type: "integer", minimum: 1 }, { type: "string" }] },
    example: 1,
  };
  return optional(doc, parseMomentParameter);
}

export function parseMomentParameter(text: string, name: string): Parsed<Moment> {
  // An offset whose plus sign was not encoded arrives with a space.
  const parsed = parseMoment(text.replace(/(T\d\d:\d\d\S*) (?=\d)/i, "$1+"));
  return parsed.ok
    ? parsed
    : invalidParameter(`${name} is ${quoteForErrorMessage(text)}; it ${parsed.error}.`);
}

export const revision = moment("Read the state of this moment, if the node's history has it");

export const REVISION_ERRORS = ["revisionCompacted", "revisionFuture"] as const;

export const timeout: QueryParameter<RequestOptions> = {
  description: "How long the node may take, in seconds.",
  schema: { type: "number", minimum: 0.001, maximum: limits.requestTimeoutMsMax / 1000 },
  example: 2.5,
  parse: (parameters, _name, service) => parseTimeoutParameter(parameters, service),
};

/** Parses `?timeout=`, which is in seconds and may have a fraction. */
export function parseTimeoutParameter(
  parameters: Parameters,
  service: Service,
): Parsed<RequestOptions> {
  const text = parameters.get("timeout");
  if (text === undefined) return ok({});
  const timeoutMs = SECONDS.test(text) ? Math.round(Number(text) * 1000) : 0;
  if (timeoutMs > 0 && timeoutMs <= service.requestTimeoutMsMax) return ok({ timeoutMs });
  return disallowedValueError(
    "timeout",
    text,
    `seconds from 0.001 to ${service.requestTimeoutMsMax / 1000}`,
  );
}

/**
 * The header `Keva-As-Of` says which state the caller of an administrative change has seen, so that
 * a late request cannot undo newer changes.
 */
export const asOfHeader: HeaderParameters = {
  "Keva-As-Of": {
    ...textParameter(
      "With `now`, nothing is changed, and the answer is 412 with a stamp in this header. With that " +
        "stamp, the change leaves alone what is newer, however late it arrives.",
      "now",
    ),
    read: (request) => ({ asOf: request.header("keva-as-of") ?? undefined }),
  },
};

/** For changes of tokens, certificates and rules. */
export const changeHeaders = {
  ...asOfHeader,
  "Keva-Keep-Admin": {
    ...textParameter(
      "true: refuse a change by which its author loses the permission admin, or its credential.",
      "true",
    ),
    read: (request: Request) => ({ keepAdmin: request.header("keva-keep-admin") === "true" }),
  },
};

export function disallowedValueError(
  name: string,
  value: string,
  allowed: string,
): Result<never, HttpError> {
  return invalidParameter(`${name} is ${quoteForErrorMessage(value)}; allowed: ${allowed}.`);
}

export function invalidParameter(detail: string): Result<never, HttpError> {
  return err(refusal("parameterInvalid", detail));
}

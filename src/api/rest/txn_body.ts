/**
 * Converts the JSON of a transaction to a request of the service. Bytes are given as text in a
 * field such as `key`, or as base64 in `keyBase64`. Errors name the invalid field.
 */

import * as z from "zod";
import {
  EMPTY,
  err,
  fromBase64,
  limits,
  ok,
  parseLeaseIdHex,
  type Result,
  utf8,
} from "../../base/mod.ts";
import {
  checkOperationCount,
  type KeyCheck,
  type Lifetime,
  type Pauser,
  type StepRequest,
  type TransactRequest,
} from "../service/mod.ts";
import { type HttpError, refusal } from "../http/errors.ts";

/** A base64 field. It is validated when it is decoded, because Zod's own check is much slower. */
const base64 = z.string().meta({ format: "base64", contentEncoding: "base64" });

const key = () => ({ key: z.string().optional(), keyBase64: base64.optional() });
const value = () => ({ value: z.string().optional(), valueBase64: base64.optional() });
/** An integer, as a JSON number or as text, because JSON numbers are not exact above 2^53. */
const number = () => z.union([z.int(), z.string().regex(/^-?[0-9]{1,19}$/)]);

const checkSchema = () =>
  z.discriminatedUnion("check", [
    z.strictObject({ check: z.literal("revision"), ...key(), revision: z.int().min(0) }),
    z.strictObject({ check: z.literal("exists"), ...key() }),
    z.strictObject({ check: z.literal("absent"), ...key() }),
    z.strictObject({ check: z.literal("value"), ...key(), ...value() }),
  ]);

const stepSchema = () =>
  z.discriminatedUnion("op", [
    z.strictObject({ op: z.literal("get"), ...key() }),
    z.strictObject({
      op: z.literal("put"),
      ...key(),
      ...value(),
      contentType: z.string().optional(),
      ttl: z.number().min(0.001).max(limits.ttlMsMax / 1000).optional(),
      expiresMs: z.int().min(1).optional(),
      lease: z.string().optional(),
    }),
    z.strictObject({ op: z.literal("delete"), ...key() }),
    z.strictObject({
      op: z.literal("delete-range"),
      prefix: z.string().optional(),
      prefixBase64: base64.optional(),
      start: z.string().optional(),
      startBase64: base64.optional(),
      end: z.string().optional(),
      endBase64: base64.optional(),
      all: z.boolean().optional(),
    }),
    z.strictObject({ op: z.enum(["sum", "min", "max"]), ...key(), value: number() }),
    z.strictObject({ op: z.literal("append"), ...key(), ...value() }),
  ]);

const listsOf = (check: z.ZodType, step: z.ZodType) =>
  z.strictObject({
    checks: z.array(check).default([]),
    then: z.array(step).default([]),
    else: z.array(step).default([]),
  });

const [anyCheck, anyStep] = [z.lazy(checkSchema), z.lazy(stepSchema)];
const anyLists = z.lazy(() => listsOf(z.unknown(), z.unknown()));
export const transactionSchema = z.lazy(() => listsOf(checkSchema(), stepSchema()));

type JsonCheck = z.infer<ReturnType<typeof checkSchema>>;
type JsonStep = z.infer<ReturnType<typeof stepSchema>>;

/** Error details are cut to this length, because some of Zod's messages are very long. */
const DETAIL_CHARS_MAX = 300;

/** Other requests are served after so many checks or steps are validated. */
const OPERATIONS_PER_TURN = 256;

/** Thrown while a field is decoded, and caught in this file. */
class InvalidField extends Error {}

type Fields = Readonly<Record<string, unknown>>;

export async function parseTransactRequest(
  json: unknown,
  turns: Pauser,
): Promise<Result<TransactRequest, HttpError>> {
  let place: PropertyKey[] = [];
  const parse = <T>(schema: z.ZodType<T>, given: unknown): T => {
    const { data, error } = schema.safeParse(given);
    const [issue] = error?.issues ?? [];
    if (issue === undefined) return data as T;
    place.push(...issue.path);
    throw new InvalidField(issue.message);
  };
  try {
    const lists = parse(anyLists, json);
    const tooMany = checkOperationCount(
      lists.checks.length + lists.then.length + lists.else.length,
    );
    if (tooMany !== null) return err(tooMany);
    const [checks, steps, elseSteps]: [KeyCheck[], StepRequest[], StepRequest[]] = [[], [], []];
    for (const name of ["checks", "then", "else"] as const) {
      for (const [at, one] of lists[name].entries()) {
        if ((at + 1) % OPERATIONS_PER_TURN === 0) await turns.pause();
        place = [name, at];
        if (name === "checks") checks.push(checkOf(parse(anyCheck, one)));
        else (name === "then" ? steps : elseSteps).push(stepOf(parse(anyStep, one)));
      }
    }
    return ok({ checks, steps, elseSteps });
  } catch (error) {
    if (error instanceof InvalidField) return invalid(`${placeOf(place)}: ${error.message}`);
    throw error;
  }
}

function checkOf(check: JsonCheck): KeyCheck {
  const key = bytesOf(check, "key");
  switch (check.check) {
    case "revision":
      return { kind: "revision", key, revision: check.revision };
    case "exists":
      return { kind: "exists", key };
    case "absent":
      return { kind: "revision", key, revision: 0 };
    case "value":
      return { kind: "value", key, value: bytesOf(check, "value") };
  }
}

function stepOf(step: JsonStep): StepRequest {
  if (step.op === "delete-range") return rangeOf(step);
  const key = bytesOf(step, "key");
  switch (step.op) {
    case "get":
    case "delete":
      return { kind: step.op, key };
    case "put":
      return {
        kind: "put",
        key,
        value: bytesOf(step, "value"),
        contentType: step.contentType ?? "",
        ...step.contentType === undefined && { keepsType: "always" },
        ...lifetimeOf(step),
      };
    case "append":
      return { kind: "append", key, value: bytesOf(step, "value") };
    default:
      return { kind: step.op, key, operand: int64Of(step.value) };
  }
}

function lifetimeOf(
  { ttl, lease, expiresMs }: Extract<JsonStep, { op: "put" }>,
): { lifetime?: Lifetime } {
  if (expiresMs !== undefined) {
    if ((ttl ?? lease) === undefined) return { lifetime: { atMs: expiresMs } };
    throw new InvalidField("expiresMs excludes ttl and lease.");
  }
  if (lease === undefined) {
    return ttl === undefined ? {} : { lifetime: { afterMs: Math.round(ttl * 1000) } };
  }
  if (ttl !== undefined) throw new InvalidField("ttl and lease exclude each other.");
  const id = parseLeaseIdHex(lease);
  if (id === null) throw new InvalidField("lease must be 1 to 16 hexadecimal digits.");
  return { lifetime: { lease: id } };
}

/** Decodes a `delete-range` step. An unset variable gives an empty text, so every key takes `all`. */
function rangeOf(step: Fields): StepRequest {
  const prefix = optionalBytes(step, "prefix");
  const start = optionalBytes(step, "start");
  const end = optionalBytes(step, "end");
  const limits = prefix === undefined ? [start, end] : [prefix, start ?? prefix, end ?? prefix];
  if (step["all"] !== true && !limits.every((limit) => limit?.length)) {
    throw new InvalidField(
      'its prefix, start or end is missing or empty; "all": true allows that.',
    );
  }
  return { kind: "deleteRange", prefix: prefix ?? EMPTY, start, end };
}

function int64Of(value: number | string): bigint {
  const number = BigInt(value);
  if (BigInt.asIntN(64, number) === number) return number;
  throw new InvalidField("value is no signed 64-bit number.");
}

function bytesOf(fields: Fields, name: string): Uint8Array {
  const bytes = optionalBytes(fields, name);
  if (bytes === undefined) throw new InvalidField(`${name} or ${name}Base64 is missing.`);
  return bytes;
}

function optionalBytes(fields: Fields, name: string): Uint8Array | undefined {
  const [text, encoded] = [fields[name], fields[`${name}Base64`]];
  if (text !== undefined && encoded !== undefined) {
    throw new InvalidField(`${name} and ${name}Base64 exclude each other.`);
  }
  if (typeof text === "string") {
    // A lone surrogate cannot be encoded as UTF-8: the key would silently become another one.
    if (!text.isWellFormed()) throw new InvalidField(`${name} is no well-formed text.`);
    return utf8(text);
  }
  if (typeof encoded !== "string") return undefined;
  const bytes = fromBase64(encoded);
  if (bytes === undefined) throw new InvalidField(`${name}Base64 is not base64.`);
  return bytes;
}

function placeOf(path: readonly PropertyKey[]): string {
  const place = path.map((part) => typeof part === "number" ? `[${part}]` : `.${String(part)}`);
  return place.join("").replace(/^\./, "") || "The whole";
}

function invalid(detail: string): Result<never, HttpError> {
  const short = detail.length > DETAIL_CHARS_MAX ? `${detail.slice(0, DETAIL_CHARS_MAX)}…` : detail;
  return err(refusal("bodyInvalid", short));
}

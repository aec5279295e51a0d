/**
 * Converts a transaction in JSON to a request of the service. An error names the place in the JSON.
 */

import { EMPTY, err, ok, parseLeaseText, type Result, utf8 } from "../../base/mod.ts";
import {
  checkOperationCount,
  type KeyCheck,
  type Lifetime,
  type StepRequest,
  type TransactRequest,
} from "../../service/mod.ts";
import { type HttpError, refusal } from "../http/errors.ts";
import { type JsonCheck, type JsonStep, transactionSchema } from "./txn_schema.ts";

/** The schema describes some errors at great length. */
const DETAIL_CHARS_MAX = 300;

/** Thrown while a field is decoded, and caught in this file. */
class InvalidField extends Error {}

type Fields = Readonly<Record<string, unknown>>;

export function transactRequest(json: unknown): Result<TransactRequest, HttpError> {
  const tooMany = checkOperationCount(countOf(json));
  if (tooMany !== null) return err(tooMany);
  const parsed = transactionSchema.safeParse(json);
  if (!parsed.success) {
    const { path, message } = parsed.error.issues[0] ?? { path: [], message: "" };
    return invalid(`${placeOf(path)}: ${message}`);
  }
  const { checks, then, else: otherwise } = parsed.data;
  try {
    return ok({
      checks: each("checks", checks, checkOf),
      steps: each("then", then, stepOf),
      elseSteps: each("else", otherwise, stepOf),
    });
  } catch (error) {
    if (error instanceof InvalidField) return invalid(error.message);
    throw error;
  }
}

/**
 * The number of checks and steps. It is checked first, because the schema takes long for many of
 * them.
 */
function countOf(json: unknown): number {
  if (typeof json !== "object" || json === null) return 0;
  const lists = ["checks", "then", "else"].map((name) => (json as Fields)[name]);
  return lists.reduce<number>((sum, list) => sum + (Array.isArray(list) ? list.length : 0), 0);
}

function each<T, U>(list: string, operations: readonly T[], decode: (one: T) => U): U[] {
  return operations.map((operation, position) => {
    try {
      return decode(operation);
    } catch (error) {
      if (error instanceof InvalidField) {
        throw new InvalidField(`${list}[${position}]: ${error.message}`);
      }
      throw error;
    }
  });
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
        contentType: step.contentType,
        ...lifetimeOf(step),
      };
    case "append":
      return { kind: "append", key, value: bytesOf(step, "value") };
    default:
      return { kind: step.op, key, operand: int64Of(step.value) };
  }
}

function lifetimeOf({ ttl, lease }: Extract<JsonStep, { op: "put" }>): { lifetime?: Lifetime } {
  if (lease === undefined) {
    return ttl === undefined ? {} : { lifetime: { afterMs: Math.round(ttl * 1000) } };
  }
  if (ttl !== undefined) throw new InvalidField("ttl and lease exclude each other.");
  const id = parseLeaseText(lease);
  if (id === null) throw new InvalidField("lease must be 1 to 16 hexadecimal digits.");
  return { lifetime: { lease: id } };
}

/** To delete every key, a client must send an empty prefix: a step without a range is a mistake. */
function rangeOf(step: Fields): StepRequest {
  const prefix = optionalBytes(step, "prefix");
  const start = optionalBytes(step, "start");
  const end = optionalBytes(step, "end");
  if (prefix === undefined && start === undefined && end === undefined) {
    throw new InvalidField('prefix, start and end are missing; "prefix": "" would be every key.');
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
  if (typeof text === "string") return textBytes(text, name);
  return typeof encoded === "string" ? base64Bytes(encoded, name) : undefined;
}

function base64Bytes(encoded: string, name: string): Uint8Array {
  try {
    return Uint8Array.fromBase64(encoded);
  } catch {
    throw new InvalidField(`${name}Base64 is not base64.`);
  }
}

function textBytes(text: string, name: string): Uint8Array {
  // A lone surrogate cannot be encoded as UTF-8: the key would silently become another one.
  if (!text.isWellFormed()) throw new InvalidField(`${name} is no well-formed text.`);
  return utf8(text);
}

function placeOf(path: readonly PropertyKey[]): string {
  const place = path.map((part) => typeof part === "number" ? `[${part}]` : `.${String(part)}`);
  return place.join("").replace(/^\./, "") || "The whole";
}

function invalid(detail: string): Result<never, HttpError> {
  const short = detail.length > DETAIL_CHARS_MAX ? `${detail.slice(0, DETAIL_CHARS_MAX)}…` : detail;
  return err(refusal("bodyInvalid", short));
}

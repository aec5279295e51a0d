/** Validation of keys, values and other input. Each function returns the error, or null. */

import { limits } from "../../base/mod.ts";
import type { KeyOrRange, Lifetime } from "../../state/kv/mod.ts";
import { refusal, REFUSALS, type ServiceError } from "./errors.ts";

const FIELD_TEXT = /^(?! )[\x20-\x7e]*(?<! )$/;
const IDEMPOTENCY_KEY = /^[\x21-\x7e]+$/;

export function firstError<T>(
  all: readonly T[],
  check: (one: T) => ServiceError | null,
): ServiceError | null {
  for (const one of all) {
    const refused = check(one);
    if (refused !== null) return refused;
  }
  return null;
}

export function checkKey(key: Uint8Array): ServiceError | null {
  if (key.length === 0) return refusal("keyEmpty", "A key has at least one byte.");
  if (key.length <= limits.keyBytesMax) return null;
  const detail = `The key has ${key.length} bytes; ${limits.keyBytesMax} are allowed.`;
  return refusal("keyTooLong", detail);
}

/** Checks a key or a range. A bound may have one extra byte, to lie just after the longest key. */
export function checkKeys(keys: KeyOrRange): ServiceError | null {
  if (keys instanceof Uint8Array) return checkKey(keys);
  const long = [keys.start, keys.end].find((bound) =>
    bound && bound.length > limits.keyBytesMax + 1
  );
  return long ? checkKey(long) : null;
}

export function checkValue(value: Uint8Array, valueBytesMax: number): ServiceError | null {
  if (value.length <= valueBytesMax) return null;
  const detail = `The value has ${value.length} bytes; ${valueBytesMax} are allowed.`;
  return refusal("valueTooLarge", detail);
}

/**
 * Checks that a content type has only visible ASCII and inner spaces. It is sent in a header, so
 * with a line break in it, a client could add headers to the responses of others.
 */
export function checkContentType(contentType: string): ServiceError | null {
  const { contentTypeBytesMax: max } = limits;
  if (contentType.length > max) {
    const detail = `The content type has ${contentType.length} characters; ${max} are allowed.`;
    return refusal("contentTypeInvalid", detail);
  }
  if (FIELD_TEXT.test(contentType)) return null;
  return refusal("contentTypeInvalid", "A content type consists of visible ASCII characters.");
}

/** Limits the size of a transaction. `count` includes the checks and the steps of both branches. */
export function checkOperationCount(
  count: number,
  countMax: number = limits.transactionOperationsCeiling,
): ServiceError | null {
  if (count <= countMax) return null;
  const detail = `A transaction has at most ${countMax} checks and steps; this one has ${count}.`;
  return refusal("bodyInvalid", detail);
}

/** Refuses a write or transaction that is too large for one log entry. */
export function checkCommandSize(what: string, bytes: number): ServiceError | null {
  if (bytes <= limits.commandBytesMax) return null;
  const detail = `The ${what} needs up to ${bytes} bytes; ${limits.commandBytesMax} are allowed.`;
  return refusal("valueTooLarge", detail);
}

/** An idempotency key consists of visible ASCII characters without spaces. */
export function checkIdempotencyKey(key: string): ServiceError | null {
  const { idempotencyKeyBytesMax: max } = limits;
  if (IDEMPOTENCY_KEY.test(key) && key.length <= max) return null;
  return refusal("idempotencyKeyInvalid", `It is 1 to ${max} visible ASCII characters.`);
}

export function checkLifetime(lifetime: Lifetime | undefined): ServiceError | null {
  if (lifetime === undefined) return null;
  if ("lease" in lifetime) return lifetime.lease === 0n ? REFUSALS.leaseMissing : null;
  const [ms, msMax] = "afterMs" in lifetime
    ? [lifetime.afterMs, limits.ttlMsMax]
    : [lifetime.atMs, Number.MAX_SAFE_INTEGER];
  if (Number.isInteger(ms) && ms >= 1 && ms <= msMax) return null;
  return refusal("parameterInvalid", `The lifetime is ${ms} ms; 1 to ${msMax} are allowed.`);
}

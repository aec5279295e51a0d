/**
 * Parses when an item expires: `?ttl=` seconds after the write, when the lease in `?lease=` ends,
 * or at the time in the header `Keva-Expires` (milliseconds since 1970, by the cluster's clock).
 */

import { limits, ok, parseLeaseIdHex, type Result } from "../../base/mod.ts";
import type { LeaseId, Lifetime } from "../service/mod.ts";
import type { HttpError } from "../http/errors.ts";
import { disallowedValueError, invalidParameter, optional } from "./parameters.ts";
import type { Request } from "../http/request.ts";
import type { ParameterDoc, ParameterDocs } from "../http/route.ts";
import { type Parameters, quoteForErrorMessage } from "../http/target.ts";

export const EXPIRES_HEADER = "Keva-Expires";

export const ttl = optional({
  description: "The item goes by itself after so many seconds; excludes Keva-Expires.",
  schema: { type: "number", minimum: 0.001, maximum: limits.ttlMsMax / 1000 },
  example: 30,
}, ttlMsOf);

export const expiresHeader: ParameterDocs = {
  [EXPIRES_HEADER]: {
    description: "The item goes by itself at this time, in milliseconds since 1970.",
    schema: { type: "integer", minimum: 1 },
    example: 4_102_444_800_000,
  },
};

/** The errors that a write with a lease can report. */
export const LEASE_ERRORS = ["leaseMissing", "leaseLimit"] as const;

export function leaseParameter(what: string): ParameterDoc {
  return {
    description: `${what}: up to 16 hexadecimal digits.`,
    schema: { type: "string", pattern: "^(0[xX])?[0-9A-Fa-f]{1,16}$" },
    example: "400000000000002a",
  };
}

const SECONDS = /^[0-9]{1,9}(?:\.[0-9]{1,3})?$/;
/** Milliseconds since 1970, with at most 15 digits so that the number is exact. */
const TIME = /^[1-9][0-9]{0,14}$/;

export function parseItemLifetime(
  request: Request,
  parameters: Parameters,
): Result<{ readonly lifetime?: Lifetime }, HttpError> {
  const ttl = parameters.get("ttl");
  const expires = request.header("keva-expires");
  const lease = parameters.get("lease");
  if (lease !== undefined) {
    if (ttl !== undefined || expires !== null) {
      return invalidParameter("lease excludes ttl and Keva-Expires.");
    }
    const id = parseLeaseParameter(lease, "lease");
    return id.ok ? ok({ lifetime: { lease: id.value } }) : id;
  }
  if (ttl !== undefined) {
    if (expires !== null) return invalidParameter("ttl and Keva-Expires exclude each other.");
    const afterMs = ttlMsOf(ttl);
    return afterMs.ok ? ok({ lifetime: { afterMs: afterMs.value } }) : afterMs;
  }
  if (expires === null) return ok({});
  if (TIME.test(expires)) return ok({ lifetime: { atMs: Number(expires) } });
  return invalidParameter(
    `Keva-Expires is ${quoteForErrorMessage(expires)}; it must be milliseconds since 1970.`,
  );
}

function ttlMsOf(seconds: string): Result<number, HttpError> {
  const ttlMs = SECONDS.test(seconds) ? Math.round(Number(seconds) * 1000) : 0;
  if (ttlMs > 0 && ttlMs <= limits.ttlMsMax) return ok(ttlMs);
  return disallowedValueError("ttl", seconds, `seconds from 0.001 to ${limits.ttlMsMax / 1000}`);
}

export function parseLeaseParameter(text: string, name: string): Result<LeaseId, HttpError> {
  const id = parseLeaseIdHex(text);
  return id === null ? disallowedValueError(name, text, "1 to 16 hexadecimal digits") : ok(id);
}

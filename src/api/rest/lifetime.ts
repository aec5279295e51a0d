/**
 * When an item expires: `?ttl=` in seconds after the write, or the header `Keva-Expires` with the
 * time in milliseconds since 1970, by the cluster's clock. Responses have the same header.
 */

import { limits, ok, type Result } from "../../base/mod.ts";
import type { Lifetime } from "../../service/mod.ts";
import type { HttpError } from "../http/errors.ts";
import { invalid, wrong } from "./parameters.ts";
import type { Request } from "../http/request.ts";
import type { ParameterDoc, ParameterDocs } from "../http/route.ts";
import { type Parameters, quote } from "../http/target.ts";

export const EXPIRES = "Keva-Expires";

export const ttl: ParameterDoc = {
  description: "The item goes by itself after so many seconds; excludes Keva-Expires.",
  schema: { type: "number", minimum: 0.001, maximum: limits.ttlMsMax / 1000 },
  example: 30,
};

export const expiresHeader: ParameterDocs = {
  [EXPIRES]: {
    description: "The item goes by itself at this time, in milliseconds since 1970.",
    schema: { type: "integer", minimum: 1 },
    example: 4_102_444_800_000,
  },
};

const SECONDS = /^[0-9]{1,9}(?:\.[0-9]{1,3})?$/;
/** A number holds integers of up to 15 digits exactly. */
const TIME = /^[1-9][0-9]{0,14}$/;

export function lifetimeOf(
  request: Request,
  parameters: Parameters,
): Result<{ readonly lifetime?: Lifetime }, HttpError> {
  const ttl = parameters.get("ttl");
  const expires = request.header("keva-expires");
  if (ttl === undefined && expires === null) return ok({});
  if (expires === null) return afterSeconds(ttl as string);
  if (ttl !== undefined) {
    return wrong("ttl and Keva-Expires exclude each other.");
  }
  if (TIME.test(expires)) return ok({ lifetime: { atMs: Number(expires) } });
  return wrong(`Keva-Expires is ${quote(expires)}; it must be milliseconds since 1970.`);
}

function afterSeconds(text: string): Result<{ readonly lifetime: Lifetime }, HttpError> {
  const afterMs = SECONDS.test(text) ? Math.round(Number(text) * 1000) : 0;
  if (afterMs > 0 && afterMs <= limits.ttlMsMax) return ok({ lifetime: { afterMs } });
  return invalid("ttl", text, `seconds from 0.001 to ${limits.ttlMsMax / 1000}`);
}

/** The header `Idempotency-Key`: a quoted string (RFC 9651), or the key without quotes. */

import { limits } from "../../base/mod.ts";
import type { HeaderParameters } from "./define_route.ts";
import type { Request } from "./request.ts";

const QUOTED = /^"[^"\\]*"$/;

export const idempotencyHeader: HeaderParameters = {
  "Idempotency-Key": {
    description: "Under it the write happens once, however often it is sent, through any node.",
    schema: { type: "string", minLength: 1, maxLength: limits.idempotencyKeyBytesMax },
    example: "order-17",
    read: idempotencyKeyOf,
  },
};

export function idempotencyKeyOf(request: Request): { readonly idempotencyKey?: string } {
  const key = request.header("idempotency-key");
  if (key === null) return NONE;
  return { idempotencyKey: QUOTED.test(key) ? key.slice(1, -1) : key };
}

const NONE = {};

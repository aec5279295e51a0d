/**
 * The JSON of a transaction. Bytes are text, or base64 in a field of the same name with `Base64`,
 * as in responses. `txn_body.ts` converts it.
 */

import * as z from "zod";
import { limits } from "../../base/mod.ts";

/** Base64 is checked when it is decoded, because Zod's own check takes much longer. */
const base64 = z.string().meta({ format: "base64", contentEncoding: "base64" });

const key = () => ({ key: z.string().optional(), keyBase64: base64.optional() });
const value = () => ({ value: z.string().optional(), valueBase64: base64.optional() });
/** Numbers above 2^53 have to be text, because JSON numbers are not exact there. */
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
      contentType: z.string().default(""),
      ttl: z.number().min(0.001).max(limits.ttlMsMax / 1000).optional(),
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
    }),
    z.strictObject({ op: z.enum(["sum", "min", "max"]), ...key(), value: number() }),
    z.strictObject({ op: z.literal("append"), ...key(), ...value() }),
  ]);

export const transactionSchema = z.lazy(() =>
  z.strictObject({
    checks: z.array(checkSchema()).default([]),
    then: z.array(stepSchema()).default([]),
    else: z.array(stepSchema()).default([]),
  })
);

export type JsonCheck = z.infer<ReturnType<typeof checkSchema>>;
export type JsonStep = z.infer<ReturnType<typeof stepSchema>>;

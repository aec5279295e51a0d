/**
 * POST /v1/storage/txn: a transaction. If all its checks hold, its steps in `then` are done, else
 * those in `else`, as one revision.
 */

import * as z from "zod";
import { err, limits, ok } from "../../base/mod.ts";
import type { Pauser, StepResult, TransactAnswer } from "../service/mod.ts";
import { defineRoute } from "../http/define_route.ts";
import { refusal } from "../http/errors.ts";
import { idempotencyHeader } from "../http/idempotency.ts";
import { jsonResponseWithLongArray } from "../http/json_bytes.ts";
import { REPLAYED_HEADER, type Response } from "../http/response.ts";
import {
  IDEMPOTENCY_ERRORS,
  json,
  KEY_ERRORS,
  type Route,
  success,
  WRITE_ERRORS,
} from "../http/route.ts";
import { checkContentHeaders } from "./key_routes.ts";
import { LEASE_ERRORS } from "./lifetime.ts";
import { timeout } from "./parameters.ts";
import { parseTransactRequest, transactionSchema } from "./txn_body.ts";
import { jobHeader } from "../http/job.ts";

const count = z.int().min(0);

const answer = () =>
  z.strictObject({
    done: z.literal("true"),
    revision: count,
    branch: z.enum(["then", "else"]),
    failedCheck: count.optional(),
    results: z.array(z.union([
      z.strictObject({ found: z.literal(false) }),
      z.strictObject({
        found: z.literal(true),
        revision: count,
        contentType: z.string(),
        expiresMs: count.optional(),
        value: z.string().optional(),
        valueBase64: z.base64().optional(),
      }),
      z.strictObject({ existed: z.boolean() }),
      z.strictObject({ deleted: count }),
      z.strictObject({ value: z.string() }),
      z.strictObject({ bytes: count }),
    ])),
  });

export const transactRoute: Route = defineRoute({
  method: "POST",
  path: "/v1/storage/txn",
  id: "transact",
  summary: "Check, read and change many keys at once",
  description: "Does all steps of `then` where all checks hold, else all of `else`: as one " +
    "revision, or nothing at all. Bytes are text, or base64 under the same name with Base64.",
  permission: "write",
  check: checkContentHeaders,
  hasManyValues: true,
  query: { timeout },
  headers: { ...idempotencyHeader, ...jobHeader },
  body: {
    schema: transactionSchema,
    // A step has at most six fields, and is a value itself.
    valuesMax: 7 * limits.transactionOperationsCeiling + 8,
    example: {
      checks: [{ check: "absent", key: "lock" }],
      then: [
        { op: "put", key: "lock", value: "mine" },
        { op: "get", key: "greeting" },
        { op: "sum", key: "visits", value: 1 },
      ],
      else: [{ op: "get", key: "lock" }, { op: "delete-range", prefix: "tmp/" }],
    },
    parse: (json, turns) =>
      json.ok ? parseTransactRequest(json.value, turns) : err(refusal("bodyInvalid", json.error)),
  },
  responses: success("One of the branches was done.", json(answer)),
  errors: [
    ...[...KEY_ERRORS, ...IDEMPOTENCY_ERRORS, ...WRITE_ERRORS, ...LEASE_ERRORS],
    "upgradeIncomplete",
    "quotaExceeded",
    ...[
      "bodyInvalid",
      "stepFailed",
      "typeMismatch",
      "valueTooLarge",
      "contentTypeInvalid",
    ] as const,
    ...["encodingUnsupported", "notImplemented"] as const,
  ],
  async run({ service, caller, body, options }) {
    const answer = await service.transact(caller, body, options);
    return answer.ok
      ? ok(await transactionResponse(answer.value, service.turnsOf(caller)))
      : answer;
  },
});

async function transactionResponse(
  { revision, failedCheck, results, replayed }: TransactAnswer,
  turns: Pauser,
): Promise<Response> {
  const branch = failedCheck === null ? { branch: "then" } : { branch: "else", failedCheck };
  const fields = { done: "true", revision, ...branch };
  const response = await jsonResponseWithLongArray(turns, fields, [
    "results",
    results.map(fieldsOf),
  ]);
  const headers = {
    ...response.headers,
    "Keva-Revision": String(revision),
    ...replayed === true && { [REPLAYED_HEADER]: "true" },
  };
  return { ...response, headers };
}

function fieldsOf(result: StepResult): Record<string, unknown> {
  switch (result.kind) {
    case "got": {
      if (result.item === null) return { found: false };
      const { revision, contentType, value, expiresMs } = result.item;
      return { found: true, revision, contentType, expiresMs, value };
    }
    case "changed":
      return { existed: result.existed };
    case "deleted":
      return { deleted: result.count };
    case "number":
      return { value: String(result.value) };
    case "appended":
      return { bytes: result.bytes };
  }
}

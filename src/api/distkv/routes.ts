/**
 * The HTTP routes of distkv, another key-value store, so that its clients work with Keva. Values
 * are text in JSON. As in distkv, a missing key is read as empty text; its `Keva-Revision` is 0.
 */

import * as z from "zod";
import { EMPTY, err, fromUtf8, ok, type Result, utf8 } from "../../base/mod.ts";
import type { StepRequest, WriteAnswer } from "../service/mod.ts";
import { defineRoute, mapOk, type Parsed } from "../http/define_route.ts";
import { refusal } from "../http/errors.ts";
import { idempotencyHeader } from "../http/idempotency.ts";
import { JsonWriter } from "../http/json_bytes.ts";
import { JSON_HEADERS, REPLAYED_HEADER, type Response } from "../http/response.ts";
import {
  IDEMPOTENCY_ERRORS,
  json,
  READ_ERRORS,
  type Route,
  success,
  TEXT_CONTENT,
  textParameter,
  WRITE_ERRORS,
} from "../http/route.ts";

const FORM = 'It must be JSON as {"key": "value"}, all values texts.';
const TEXT = "text/plain; charset=utf-8";
const DONE: Response = { status: 200, headers: { "Content-Type": TEXT }, body: "" };

/** This schema is only for the OpenAPI document; `stepsOf` parses the body. */
const textsSchema = () => z.record(z.string(), z.string());
const key = textParameter("The rest of the path, percent-decoded; it is text.", "greeting");

export const distkvRoutes: readonly Route[] = [
  defineRoute({
    method: "GET",
    path: "/key/{key}",
    id: "readText",
    summary: "The item under a key",
    description:
      "As distkv's example had it: the value of a key as text; empty when there is none.",
    permission: "read",
    key,
    responses: success("The key with its value.", json(textsSchema)),
    errors: [...READ_ERRORS, "badTarget", "keyEmpty", "keyTooLong", "valueNotText"],
    async run({ service, caller, key }) {
      const name = fromUtf8(key);
      if (!name.ok) return err(refusal("badTarget", "The key is not UTF-8."));
      const answer = await service.read(caller, key, { consistency: "linearizable" });
      if (!answer.ok) return answer;
      const { item } = answer.value;
      const value = item?.value ?? EMPTY;
      const writer = new JsonWriter(service.turnsOf(caller));
      if (!await writer.isText(value)) return err(NO_TEXT);
      await writer.raw(`{${JSON.stringify(name.value)}:`).text(value);
      const body = await writer.raw("}").finish();
      const revision = String(item?.revision ?? 0);
      return ok({ status: 200, headers: { ...JSON_HEADERS, "Keva-Revision": revision }, body });
    },
  }),
  defineRoute({
    method: "POST",
    path: "/key",
    id: "transactText",
    summary: "Check, read and change many keys at once",
    description: "As distkv's example had it: stores texts under keys, all of them or none.",
    permission: "write",
    headers: idempotencyHeader,
    body: { schema: z.lazy(textsSchema), example: { greeting: "hello" }, parse: stepsOf },
    responses: success("They are stored.", TEXT_CONTENT),
    errors: [
      ...[...WRITE_ERRORS, ...IDEMPOTENCY_ERRORS],
      ...["keyEmpty", "keyTooLong", "bodyInvalid", "valueTooLarge", "quotaExceeded"] as const,
    ],
    async run({ service, caller, body: steps, options }) {
      const answer = await service.transact(caller, { checks: [], steps, elseSteps: [] }, options);
      return mapOk(answer, done);
    },
  }),
  defineRoute({
    method: "DELETE",
    path: "/key/{key}",
    id: "deleteText",
    summary: "Remove the item under a key",
    description: "As distkv's example had it: removes a key, whether it is there or not.",
    permission: "write",
    key,
    headers: idempotencyHeader,
    responses: success("It is not there any more.", TEXT_CONTENT),
    errors: [...WRITE_ERRORS, ...IDEMPOTENCY_ERRORS, "badTarget", "keyEmpty", "keyTooLong"],
    run: async ({ service, caller, key, options }) =>
      mapOk(await service.delete(caller, key, options), done),
  }),
];

function done({ replayed }: WriteAnswer): Response {
  return replayed ? { ...DONE, headers: { ...DONE.headers, [REPLAYED_HEADER]: "true" } } : DONE;
}

const NO_TEXT = refusal(
  "valueNotText",
  "The value is not UTF-8; read it at /v1/storage/key/, which gives bytes.",
);

/** Converts a JSON object to puts. It avoids Zod, which would drop a key named `__proto__`. */
function stepsOf(json: Result<unknown, string>): Parsed<StepRequest[]> {
  if (!json.ok) return err(refusal("bodyInvalid", `${json.error} ${FORM}`));
  const { value } = json;
  const isMap = typeof value === "object" && value !== null && !Array.isArray(value);
  const pairs = isMap ? Object.entries(value) : [];
  const isText = pairs.every((pair) =>
    pair.every((part) => typeof part === "string" && part.isWellFormed())
  );
  if (!isText || pairs.length === 0) return err(refusal("bodyInvalid", FORM));
  return ok(
    pairs.map(([key, text]) => ({
      kind: "put",
      key: utf8(key),
      value: utf8(text),
      contentType: TEXT,
      keepsType: "ifFits",
    })),
  );
}

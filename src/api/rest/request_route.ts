/** GET /v1/requests/{key}: the result of a write that was sent with an idempotency key. */

import * as z from "zod";
import { latin1Text } from "../../base/mod.ts";
import type { Caller, RequestView, Service } from "../../service/mod.ts";
import { refusal } from "../http/errors.ts";
import type { Request } from "../http/request.ts";
import { jsonResponse, problemResponse, type Response } from "../http/response.ts";
import { json, READ_ERRORS, type Route, success, textParameter } from "../http/route.ts";
import { quote, type Target } from "../http/target.ts";

const count = z.int().min(0);

const answer = () =>
  z.union([
    z.strictObject({ state: z.literal("done"), atMs: count, revision: count }),
    z.strictObject({ state: z.literal("refused"), atMs: count }),
    z.strictObject({ state: z.enum(["notSeen", "expired"]), forgottenMs: count }),
  ]);

export const requestRoute: Route = {
  method: "GET",
  path: "/v1/requests/{key}",
  id: "request",
  summary: "What became of a write with an idempotency key",
  description: "What became of a write that the caller sent with this idempotency key.",
  permission: "own",
  handle: readRequest,
  key: textParameter("The idempotency key.", "order-17"),
  query: {
    sentMs: {
      description:
        "When the request was sent first, in milliseconds since 1970 by the cluster's time.",
      schema: { type: "integer", minimum: 0 },
      example: 1_700_000_000_000,
    },
  },
  responses: success("What is known of it.", json(answer)),
  errors: ["badTarget", "idempotencyKeyInvalid", ...READ_ERRORS],
};

const MILLISECONDS = /^[0-9]{1,15}$/;

async function readRequest(
  _request: Request,
  service: Service,
  caller: Caller,
  { key, parameters }: Target,
): Promise<Response> {
  const sent = parameters.get("sentMs");
  if (sent !== undefined && !MILLISECONDS.test(sent)) {
    const detail = `sentMs is ${quote(sent)}; it must be milliseconds since 1970.`;
    return problemResponse(refusal("parameterInvalid", detail));
  }
  const view = await service.request(caller, latin1Text(key));
  return view.ok
    ? jsonResponse(bodyOf(view.value, sent === undefined ? Infinity : Number(sent)))
    : problemResponse(view.error);
}

/**
 * The cluster forgets old requests. Only the time at which a request was sent tells one that was
 * forgotten (`expired`) from one that never arrived (`notSeen`).
 */
function bodyOf(view: RequestView, sentMs: number): unknown {
  if (view.state !== "notSeen" || sentMs > view.forgottenMs) return view;
  return { ...view, state: "expired" };
}

/** GET /v1/requests/{key}: the result of a write that was sent with an idempotency key. */

import * as z from "zod";
import { latin1Text, ok } from "../../base/mod.ts";
import { jsonRoute } from "../http/define_route.ts";
import { READ_ERRORS, type Route, textParameter } from "../http/route.ts";
import { quoteForErrorMessage } from "../http/target.ts";
import { invalidParameter, optional } from "./parameters.ts";

const count = z.int().min(0);

const answer = () =>
  z.union([
    z.strictObject({ state: z.literal("done"), atMs: count, revision: count }),
    z.strictObject({ state: z.literal("refused"), atMs: count }),
    z.strictObject({ state: z.enum(["notSeen", "expired"]), forgottenMs: count }),
  ]);

const MILLISECONDS = /^[0-9]{1,15}$/;

const sentMs = optional(
  {
    description:
      "When the request was sent first, in milliseconds since 1970 by the cluster's time.",
    schema: { type: "integer", minimum: 0 },
    example: 1_700_000_000_000,
  },
  (text) =>
    MILLISECONDS.test(text) ? ok(Number(text)) : invalidParameter(
      `sentMs is ${quoteForErrorMessage(text)}; it must be milliseconds since 1970.`,
    ),
);

export const writeOutcomeRoute: Route = jsonRoute({
  method: "GET",
  path: "/v1/requests/{key}",
  id: "request",
  summary: "What became of a write with an idempotency key",
  description: "What became of a write that the caller sent with this idempotency key.",
  permission: "own",
  key: textParameter("The idempotency key.", "order-17"),
  query: { sentMs },
  answer: { description: "What is known of it.", schema: answer },
  errors: ["badTarget", "idempotencyKeyInvalid", ...READ_ERRORS],
  async run({ service, caller, key, query: { sentMs = Infinity } }) {
    const view = await service.request(caller, latin1Text(key));
    // The cluster forgets old requests. Only the time at which a request was sent tells one that
    // was forgotten (`expired`) from one that never arrived (`notSeen`).
    if (!view.ok || view.value.state !== "notSeen" || sentMs > view.value.forgottenMs) return view;
    return ok({ ...view.value, state: "expired" } as const);
  },
});

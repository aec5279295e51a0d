/** The quotas of key prefixes: list, set, remove. */

import * as z from "zod";
import { prefixQuotaView } from "../service/mod.ts";
import { jsonRoute, mapOk, schemaValidatedBody } from "../http/define_route.ts";
import { ADMIN_CHANGE_ERRORS, READ_ERRORS, type Route } from "../http/route.ts";
import { asOfHeader, base64url, bytes, required } from "./parameters.ts";

const PATH = "/v1/quotas";

export const prefixQuotaSchema = () =>
  z.strictObject({
    prefix: z.string().optional(),
    prefixBase64: z.base64().optional(),
    quotaBytes: z.int().min(0),
    usedBytes: z.int().min(0),
  });

const change = {
  path: PATH,
  permission: "admin",
  headers: asOfHeader,
  query: {
    prefix: required(bytes("The prefix; empty for all keys.", "app/"), "the prefix of the keys"),
    prefix64: base64url("prefix", "YXBwLw"),
  },
  answer: {
    description: "It is done.",
    schema: () => z.strictObject({ revision: z.int().min(0) }),
  },
} as const;

export const quotaRoutes: readonly Route[] = [
  jsonRoute({
    method: "GET",
    path: PATH,
    id: "listQuotas",
    summary: "The quotas of prefixes",
    description: "Each prefix that has a quota, with the bytes that its items use.",
    permission: "inspect",
    answer: {
      description: "The quotas, in the order of their prefixes.",
      schema: () => z.strictObject({ quotas: z.array(prefixQuotaSchema()) }),
    },
    errors: READ_ERRORS,
    run: async ({ service, caller }) =>
      mapOk(await service.quotas.list(caller), (all) => ({ quotas: all.map(prefixQuotaView) })),
  }),
  jsonRoute({
    ...change,
    method: "PUT",
    id: "setQuota",
    summary: "Set the quota of a prefix",
    description: "From now on, writes that would take the prefix beyond its quota are refused.",
    body: schemaValidatedBody({
      schema: z.lazy(() => z.strictObject({ quotaBytes: z.int().min(0) })),
      example: { quotaBytes: 104_857_600 },
      form: 'as {"quotaBytes": 104857600}',
    }),
    errors: [...ADMIN_CHANGE_ERRORS, "bodyInvalid", "valueTooLarge"],
    run: ({ service, caller, query: { prefix }, body: { quotaBytes }, options }) =>
      service.quotas.set(caller, { prefix, quotaBytes }, options),
  }),
  jsonRoute({
    ...change,
    method: "DELETE",
    id: "removeQuota",
    summary: "Remove the quota of a prefix",
    description: "The items stay. Only the quota of the cluster limits them afterwards.",
    errors: [...ADMIN_CHANGE_ERRORS, "quotaMissing"],
    run: ({ service, caller, query: { prefix }, options }) =>
      service.quotas.set(caller, { prefix, quotaBytes: null }, options),
  }),
];

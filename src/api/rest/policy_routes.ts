/** The routes that list, change and test the rules of the access policy. */

import * as z from "zod";
import { utf8 } from "../../base/mod.ts";
import type { PolicyQuestion } from "../service/mod.ts";
import { jsonRoute, schemaValidatedBody } from "../http/define_route.ts";
import { ADMIN_CHANGE_ERRORS, READ_ERRORS, type Route } from "../http/route.ts";
import { changeHeaders, optionalTextParameter, required } from "./parameters.ts";

/** The size limit of request bodies. It fits the longest rule, with every character escaped. */
const BODY_BYTES_MAX = 16 * 1024;

const questionSchema = z.lazy(() => {
  const aboutKey = z.enum(["read", "write", "watch"]);
  const asked = { name: z.string(), roles: z.array(z.string()).default([]) };
  return z.union([
    z.strictObject({ ...asked, action: aboutKey, key: z.string() }),
    z.strictObject({ ...asked, action: aboutKey, keyBase64: z.base64() }),
    z.strictObject({ ...asked, action: z.enum(["inspect", "admin"]) }),
  ]);
});

const sourcedRule = () => z.strictObject({ rule: z.string(), source: z.string() });
const ranges = () => z.array(z.strictObject({ start: z.string(), end: z.string().nullable() }));
const changeAnswer = () =>
  z.strictObject({ rule: z.string(), revision: z.int().min(0), pending: z.array(z.string()) });

const verdict = () => ({
  allowed: z.boolean(),
  roles: z.array(z.string()),
  by: sourcedRule().nullable(),
});

export const policyRoutes: readonly Route[] = [
  jsonRoute({
    method: "GET",
    path: "/v1/policy",
    id: "listPolicy",
    summary: "The rules of who may do what",
    description: "The rules of who may do what, with where each comes from.",
    permission: "admin",
    answer: {
      description: "The rules.",
      schema: () =>
        z.strictObject({
          node: z.string(),
          inForce: z.boolean(),
          rules: z.array(sourcedRule()),
          trouble: z.string().nullable(),
        }),
    },
    errors: READ_ERRORS,
    run: ({ service, caller }) => service.auth.policies.list(caller),
  }),
  jsonRoute({
    method: "GET",
    path: "/v1/policy/own",
    id: "ownPermissions",
    summary: "What the caller may do",
    description: "The caller's own permissions. It needs none for this.",
    permission: "own",
    answer: {
      description: "Ranges of keys in hex, without their ends. An end of null means no limit.",
      schema: () =>
        z.strictObject({
          read: ranges(),
          write: ranges(),
          watch: ranges(),
          inspect: z.boolean(),
          admin: z.boolean(),
        }),
    },
    errors: ["joining"],
    run: ({ service, caller }) => service.auth.policies.own(caller),
  }),
  jsonRoute({
    method: "POST",
    path: "/v1/policy",
    id: "addPolicy",
    summary: "Add a rule to those of the cluster",
    description: "Adds a rule, for all nodes.",
    permission: "admin",
    headers: changeHeaders,
    body: schemaValidatedBody({
      schema: z.lazy(() => z.strictObject({ rule: z.string() })),
      example: { rule: "p, ci, app/, write" },
      form: 'as {"rule": "p, ci, app/, write"}',
      bytesMax: BODY_BYTES_MAX,
    }),
    answer: { description: "The rule is there.", schema: changeAnswer },
    errors: [
      ...ADMIN_CHANGE_ERRORS,
      "bodyInvalid",
      "policyInvalid",
      "upgradeIncomplete",
      "policyExists",
      "policyLocksOut",
      "valueTooLarge",
    ],
    run: ({ service, caller, body, options }) =>
      service.auth.policies.add(caller, body.rule, options),
  }),
  jsonRoute({
    method: "DELETE",
    path: "/v1/policy",
    id: "removePolicy",
    summary: "Remove a rule from those of the cluster",
    description: "Removes a rule that was added by POST.",
    permission: "admin",
    headers: changeHeaders,
    query: {
      rule: required(
        optionalTextParameter("The rule as GET /v1/policy shows it.", "p, ci, app/, write"),
        "the rule as GET /v1/policy shows it",
      ),
    },
    answer: { description: "The rule is gone.", schema: changeAnswer },
    errors: [
      ...ADMIN_CHANGE_ERRORS,
      "policyMissing",
      "policyInvalid",
      "policyLocksOut",
      "upgradeIncomplete",
    ],
    run: ({ service, caller, query, options }) =>
      service.auth.policies.remove(caller, query.rule, options),
  }),
  jsonRoute({
    method: "POST",
    path: "/v1/policy/test",
    id: "testPolicy",
    summary: "Whether somebody may do something, and by which rule",
    description: "Whether a request with any credential of the name would be allowed, and which " +
      "rule decides. For a name without credentials, it tells what one without roles could do.",
    permission: "admin",
    body: schemaValidatedBody({
      schema: questionSchema,
      example: { name: "ci", action: "write", key: "app/1" },
      form:
        'as {"name": "ci", "roles": ["deploy"], "action": "write", "key": "app/1"}; the roles ' +
        "may be left out, keyBase64 may stand for key, and inspect and admin are about no key",
      bytesMax: BODY_BYTES_MAX,
    }),
    answer: {
      description: "The verdict.",
      schema: () =>
        z.strictObject({
          ...verdict(),
          inForce: z.boolean(),
          credentials: z.array(z.strictObject({
            kind: z.enum(["token", "invitation", "certificate"]),
            ...verdict(),
            hasEnded: z.boolean().optional(),
          })).optional(),
        }),
    },
    errors: [...READ_ERRORS, "bodyInvalid", "valueTooLarge"],
    run: ({ service, caller, body }) => service.auth.policies.test(caller, questionOf(body)),
  }),
];

function questionOf(question: z.infer<typeof questionSchema>): PolicyQuestion {
  const { name, roles, action } = question;
  if ("key" in question) return { name, roles, action, key: utf8(question.key) };
  if (!("keyBase64" in question)) return { name, roles, action };
  return { name, roles, action, key: Uint8Array.fromBase64(question.keyBase64) };
}

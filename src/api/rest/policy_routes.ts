/** The policy: its rules, their changes, and questions about what it allows. */

import * as z from "zod";
import { err, ok, type Result, utf8 } from "../../base/mod.ts";
import type { Caller, PolicyQuestion, Service } from "../../service/mod.ts";
import { asOfHeader, asOfIn } from "./as_of.ts";
import { type HttpError, refusal } from "../http/errors.ts";
import { jsonBody } from "../http/json_body.ts";
import type { Request } from "../http/request.ts";
import { type Response, resultResponse } from "../http/response.ts";
import {
  json,
  READ_ERRORS,
  RECORD_ERRORS,
  type Route,
  success,
  textParameter,
} from "../http/route.ts";
import type { Target } from "../http/target.ts";

/** The longest rule, with every character escaped. */
const BODY_BYTES_MAX = 16 * 1024;

const ruleSchema = z.lazy(() => z.strictObject({ rule: z.string() }));
const NO_RULE = err(refusal(
  "bodyInvalid",
  'It must be JSON as {"rule": "p, ci, app/, write"}.',
));

const questionSchema = z.lazy(() => {
  const aboutKey = z.enum(["read", "write", "watch"]);
  const asked = { name: z.string(), roles: z.array(z.string()).default([]) };
  return z.union([
    z.strictObject({ ...asked, action: aboutKey, key: z.string() }),
    z.strictObject({ ...asked, action: aboutKey, keyBase64: z.base64() }),
    z.strictObject({ ...asked, action: z.enum(["inspect", "admin"]) }),
  ]);
});
const NO_QUESTION = err(refusal(
  "bodyInvalid",
  'It must be JSON as {"name": "ci", "roles": ["deploy"], "action": "write", "key": "app/1"}; the ' +
    "roles may be left out, keyBase64 may stand for key, and inspect and admin are about no key.",
));

const sourcedRule = () => z.strictObject({ rule: z.string(), source: z.string() });
const changeAnswer = json(() =>
  z.strictObject({
    rule: z.string(),
    revision: z.int().min(0),
    pending: z.array(z.string()),
  })
);

export const policyRoutes: readonly Route[] = [
  {
    method: "GET",
    path: "/v1/policy",
    id: "listPolicy",
    summary: "The rules of who may do what",
    description: "The rules of who may do what, with where each comes from.",
    permission: "admin",
    handle: async (_request, service, caller) =>
      resultResponse(await service.admin.listPolicy(caller)),
    responses: success(
      "The rules.",
      json(() =>
        z.strictObject({
          node: z.string(),
          inForce: z.boolean(),
          rules: z.array(sourcedRule()),
          trouble: z.string().nullable(),
        })
      ),
    ),
    errors: READ_ERRORS,
  },
  {
    method: "POST",
    path: "/v1/policy",
    id: "addPolicy",
    summary: "Add a rule to those of the cluster",
    description: "Adds a rule, for all nodes.",
    permission: "admin",
    handle: addPolicy,
    // Not a query parameter, because nodes of earlier versions refuse those that they do not know.
    headers: {
      ...asOfHeader,
      "Keva-Keep-Admin": textParameter(
        "true: refuse a first rule that shuts out its author.",
        "true",
      ),
    },
    body: {
      type: "application/json",
      schema: ruleSchema,
      example: { rule: "p, ci, app/, write" },
    },
    responses: success("The rule is there.", changeAnswer),
    errors: [
      ...RECORD_ERRORS,
      "bodyInvalid",
      "policyInvalid",
      "upgradeIncomplete",
      "policyExists",
      "policyLocksOut",
      "valueTooLarge",
    ],
  },
  {
    method: "DELETE",
    path: "/v1/policy",
    id: "removePolicy",
    summary: "Remove a rule from those of the cluster",
    description: "Removes a rule that was added by POST.",
    permission: "admin",
    handle: removePolicy,
    headers: asOfHeader,
    query: {
      rule: {
        ...textParameter("The rule as GET /v1/policy shows it.", "p, ci, app/, write"),
        required: true,
      },
    },
    responses: success("The rule is gone.", changeAnswer),
    errors: [...RECORD_ERRORS, "policyMissing", "policyInvalid"],
  },
  {
    method: "POST",
    path: "/v1/policy/test",
    id: "testPolicy",
    summary: "Whether somebody may do something, and by which rule",
    description: "Whether somebody may do something, and which rule decides.",
    permission: "admin",
    handle: testPolicy,
    body: {
      type: "application/json",
      schema: questionSchema,
      example: { name: "ci", action: "write", key: "app/1" },
    },
    responses: success(
      "The verdict.",
      json(() =>
        z.strictObject({
          allowed: z.boolean(),
          roles: z.array(z.string()),
          by: sourcedRule().nullable(),
          inForce: z.boolean(),
        })
      ),
    ),
    errors: [...READ_ERRORS, "bodyInvalid", "valueTooLarge"],
  },
];

async function addPolicy(request: Request, service: Service, caller: Caller): Promise<Response> {
  const keepAdmin = request.header("keva-keep-admin") === "true";
  const options = { keepAdmin, ...asOfIn(request) };
  const wanted = await parsed(ruleSchema, request.body, service);
  if (wanted === null) return resultResponse(NO_RULE);
  return resultResponse(await service.admin.addPolicy(caller, wanted.rule, options));
}

async function removePolicy(
  request: Request,
  service: Service,
  caller: Caller,
  { parameters }: Target,
): Promise<Response> {
  const rule = parameters.get("rule");
  if (rule === undefined) {
    return resultResponse(err(
      refusal("parameterInvalid", "rule is missing: it is the rule as GET /v1/policy shows it."),
    ));
  }
  return resultResponse(await service.admin.removePolicy(caller, rule, asOfIn(request)));
}

async function testPolicy(request: Request, service: Service, caller: Caller): Promise<Response> {
  const question = questionOf(await parsed(questionSchema, request.body, service));
  return resultResponse(
    question.ok ? await service.admin.testPolicy(caller, question.value) : question,
  );
}

function questionOf(
  question: z.infer<typeof questionSchema> | null,
): Result<PolicyQuestion, HttpError> {
  if (question === null) return NO_QUESTION;
  const { name, roles, action } = question;
  if ("key" in question) return ok({ name, roles, action, key: utf8(question.key) });
  if (!("keyBase64" in question)) return ok({ name, roles, action });
  return ok({ name, roles, action, key: Uint8Array.fromBase64(question.keyBase64) });
}

/** Null if the body does not match the schema. */
async function parsed<T>(
  schema: z.ZodType<T>,
  body: Uint8Array,
  service: Service,
): Promise<T | null> {
  if (body.length > BODY_BYTES_MAX) return null;
  const json = await jsonBody(body, service);
  const result = json.ok ? schema.safeParse(json.value) : null;
  return result?.success ? result.data : null;
}

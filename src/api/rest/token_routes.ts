/** The tokens of clients: list, create, revoke. */

import * as z from "zod";
import { err, ok, type Result } from "../../base/mod.ts";
import type { Caller, Service } from "../../service/mod.ts";
import { asOfHeader, asOfIn } from "./as_of.ts";
import { type HttpError, refusal } from "../http/errors.ts";
import { jsonBody } from "../http/json_body.ts";
import type { Request } from "../http/request.ts";
import { jsonResponse, problemResponse, type Response, resultResponse } from "../http/response.ts";
import {
  json,
  READ_ERRORS,
  RECORD_ERRORS,
  type Route,
  success,
  textParameter,
} from "../http/route.ts";
import type { Target } from "../http/target.ts";

const BODY_BYTES_MAX = 4096;

const wantedSchema = z.lazy(() =>
  z.strictObject({
    name: z.string(),
    roles: z.array(z.string()).default([]),
  })
);
const INVALID = err(refusal(
  "bodyInvalid",
  'It must be JSON as {"name": "ci", "roles": ["deploy"]}; the roles may be left out.',
));

const token = () => ({
  name: z.string(),
  id: z.string(),
  roles: z.array(z.string()),
  createdAtMs: z.number(),
});
const change = () => ({ revision: z.int().min(0), pending: z.array(z.string()) });

export const tokenRoutes: readonly Route[] = [
  {
    method: "GET",
    path: "/v1/tokens",
    id: "listTokens",
    summary: "The tokens of clients, without their text",
    description: "Who has a token. The text of a token is told once, when it is made.",
    permission: "admin",
    handle: listTokens,
    responses: success(
      "The tokens.",
      json(() => z.strictObject({ tokens: z.array(z.strictObject(token())) })),
    ),
    errors: READ_ERRORS,
  },
  {
    method: "POST",
    path: "/v1/tokens",
    id: "createToken",
    summary: "Make a token for a client",
    description: "Makes a token. Its text is in this answer and nowhere else.",
    permission: "admin",
    handle: createToken,
    headers: asOfHeader,
    body: {
      type: "application/json",
      schema: wantedSchema,
      example: { name: "ci", roles: ["deploy"] },
    },
    responses: success(
      "The token.",
      json(() => z.strictObject({ ...token(), ...change(), token: z.string() })),
    ),
    errors: [...RECORD_ERRORS, "bodyInvalid", "tokenInvalid", "tokenExists", "valueTooLarge"],
  },
  {
    method: "DELETE",
    path: "/v1/tokens",
    id: "revokeToken",
    summary: "Let a token count no more",
    description: "Lets a token count no more, on any node.",
    permission: "admin",
    handle: revokeToken,
    headers: asOfHeader,
    query: { name: { ...textParameter("The name or the id of the token.", "ci"), required: true } },
    responses: success(
      "It counts no more.",
      json(() => z.strictObject({ name: z.string(), ...change() })),
    ),
    errors: [...RECORD_ERRORS, "tokenMissing"],
  },
];

async function listTokens(_request: Request, service: Service, caller: Caller): Promise<Response> {
  const tokens = await service.admin.listTokens(caller);
  return tokens.ok ? jsonResponse({ tokens: tokens.value }) : problemResponse(tokens.error);
}

async function createToken(request: Request, service: Service, caller: Caller): Promise<Response> {
  const options = asOfIn(request);
  const wanted = await wantedToken(request.body, service);
  if (!wanted.ok) return problemResponse(wanted.error);
  const created = await service.admin.createToken(caller, wanted.value, options);
  if (!created.ok) return problemResponse(created.error);
  // Nothing else may reveal the text of a token.
  return jsonResponse({ ...created.value, token: created.value.token.reveal() });
}

async function revokeToken(
  request: Request,
  service: Service,
  caller: Caller,
  { parameters }: Target,
): Promise<Response> {
  const name = parameters.get("name");
  if (name === undefined) {
    return problemResponse(
      refusal("parameterInvalid", "name is missing: it is the name or the id of the token."),
    );
  }
  return resultResponse(await service.admin.revokeToken(caller, name, asOfIn(request)));
}

async function wantedToken(
  body: Uint8Array,
  service: Service,
): Promise<Result<z.infer<typeof wantedSchema>, HttpError>> {
  if (body.length > BODY_BYTES_MAX) return INVALID;
  const json = await jsonBody(body, service);
  const wanted = json.ok ? wantedSchema.safeParse(json.value) : null;
  return wanted?.success ? ok(wanted.data) : INVALID;
}

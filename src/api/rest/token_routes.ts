/** The tokens of clients: list, create, revoke, and invitations for them. */

import * as z from "zod";
import { err, ok, type Result } from "../../base/mod.ts";
import type { Caller, NewToken, Service, ServiceError } from "../../service/mod.ts";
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
  WRITE_ERRORS,
} from "../http/route.ts";
import type { Target } from "../http/target.ts";

const BODY_BYTES_MAX = 4096;

const named = () => ({ name: z.string(), roles: z.array(z.string()).default([]) });

const WANTED = {
  type: "application/json",
  schema: z.lazy(() =>
    z.strictObject({
      ...named(),
      prefixes: z.array(z.string()).optional(),
      readOnly: z.boolean().optional(),
    })
  ),
  example: { name: "ci", roles: ["deploy"] },
  form: '{"name": "ci", "roles": ["deploy"]}; the roles may be left out',
};
const INVITED = {
  type: "application/json",
  schema: z.lazy(() => z.strictObject({ ...named(), ttlMs: z.number().optional() })),
  example: { name: "ann", roles: ["ops"], ttlMs: 600_000 },
  form: '{"name": "ann", "roles": ["ops"], "ttlMs": 600000}; only the name is needed',
};
const LOGIN = {
  type: "application/json",
  schema: z.lazy(() =>
    z.strictObject({
      name: z.string(),
      secret: z.string().regex(/^[\w-]{1,128}$/),
      nonce: z.string().regex(/^[\w-]{22,128}$/),
    })
  ),
  example: {
    name: "ann",
    secret: "3q2-7wKxkHh0bW9yZSByYW5kb20gYnl0ZXMgaGVyZSE",
    nonce: "5f0c9a7e21b4d3c8a6e1f7b2094c5d3e",
  },
  form:
    '{"name": "ann", "secret": "S", "nonce": "N"}; the nonce is 22 to 128 random letters, digits, - and _',
};

const token = () => ({
  name: z.string(),
  id: z.string(),
  roles: z.array(z.string()),
  createdAtMs: z.number(),
});
const change = () => ({
  revision: z.int().min(0),
  pending: z.array(z.string()),
  rules: z.array(z.string()).optional(),
  rulesOfName: z.array(z.string()).optional(),
});
const invitation = () => ({ ...token(), expiresMs: z.number(), author: z.string().optional() });
const NEW_TOKEN = success(
  "The token.",
  json(() => z.strictObject({ ...token(), ...change(), token: z.string() })),
);

const CREATION_ERRORS = [
  ...RECORD_ERRORS,
  ...["bodyInvalid", "tokenInvalid", "tokenExists", "valueTooLarge"] as const,
];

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
    description:
      "Makes a token. Its text is in this answer and nowhere else. With `prefixes`, the " +
      "same change adds rules by which it may read, watch and, unless `readOnly`, write these keys.",
    permission: "admin",
    handle: createToken,
    headers: asOfHeader,
    body: WANTED,
    responses: NEW_TOKEN,
    errors: [...CREATION_ERRORS, "policyInvalid"],
  },
  {
    method: "DELETE",
    path: "/v1/tokens",
    id: "revokeToken",
    summary: "Let a token count no more",
    description: "Lets a token or an invitation for it count no more, on any node.",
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
  {
    method: "GET",
    path: "/v1/tokens/invitations",
    id: "listUserInvitations",
    summary: "The open invitations for users",
    description: "The invitations that can still be used, without their secrets.",
    permission: "admin",
    handle: listInvitations,
    responses: success(
      "The invitations.",
      json(() => z.strictObject({ invitations: z.array(z.strictObject(invitation())) })),
    ),
    errors: READ_ERRORS,
  },
  {
    method: "POST",
    path: "/v1/tokens/invitations",
    id: "inviteUser",
    summary: "Invite a user",
    description: "Makes a secret that can be exchanged for a token once, by default within an " +
      "hour. It replaces an earlier one for the name, and is in this answer and nowhere else.",
    permission: "admin",
    handle: inviteUser,
    headers: asOfHeader,
    body: INVITED,
    responses: success(
      "The invitation.",
      json(() =>
        z.strictObject({ ...invitation(), ...change(), origin: z.string(), secret: z.string() })
      ),
    ),
    errors: [...CREATION_ERRORS, "upgradeIncomplete"],
  },
  {
    method: "POST",
    path: "/v1/login",
    id: "logIn",
    summary: "Exchange an invitation for its token",
    description: "Uses up an invitation. The caller chooses a random nonce, and keeps it secret: " +
      "a repetition with the same nonce gets the same token, and any other is refused.",
    permission: "public",
    isChange: true,
    handle: logIn,
    body: LOGIN,
    responses: NEW_TOKEN,
    errors: [...WRITE_ERRORS, "recordsFull", "bodyInvalid", "loginRefused", "valueTooLarge"],
  },
];

async function listTokens(_request: Request, service: Service, caller: Caller): Promise<Response> {
  const tokens = await service.admin.listTokens(caller);
  return tokens.ok ? jsonResponse({ tokens: tokens.value }) : problemResponse(tokens.error);
}

async function createToken(request: Request, service: Service, caller: Caller): Promise<Response> {
  const options = asOfIn(request);
  const wanted = await bodyOf(request, service, WANTED);
  if (!wanted.ok) return problemResponse(wanted.error);
  return tokenResponse(await service.admin.createToken(caller, wanted.value, options));
}

async function listInvitations(_: Request, service: Service, caller: Caller): Promise<Response> {
  const open = await service.admin.listInvitations(caller);
  return open.ok ? jsonResponse({ invitations: open.value }) : problemResponse(open.error);
}

async function inviteUser(request: Request, service: Service, caller: Caller): Promise<Response> {
  const options = asOfIn(request);
  const wanted = await bodyOf(request, service, INVITED);
  if (!wanted.ok) return problemResponse(wanted.error);
  const invited = await service.admin.inviteUser(caller, wanted.value, options);
  if (!invited.ok) return problemResponse(invited.error);
  return jsonResponse({ ...invited.value, secret: invited.value.secret.reveal() });
}

async function logIn(request: Request, service: Service): Promise<Response> {
  const given = await bodyOf(request, service, LOGIN);
  if (!given.ok) return problemResponse(given.error);
  return tokenResponse(await service.admin.logIn(given.value));
}

/** Nothing else may reveal the text of a token. */
function tokenResponse(created: Result<NewToken, ServiceError>): Response {
  if (!created.ok) return problemResponse(created.error);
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

async function bodyOf<T>(
  { body }: Request,
  service: Service,
  { schema, form }: { readonly schema: z.ZodType<T>; readonly form: string },
): Promise<Result<T, HttpError>> {
  const json = body.length > BODY_BYTES_MAX ? null : await jsonBody(body, service);
  const parsed = json?.ok ? schema.safeParse(json.value) : null;
  return parsed?.success
    ? ok(parsed.data)
    : err(refusal("bodyInvalid", `It must be JSON as ${form}.`));
}

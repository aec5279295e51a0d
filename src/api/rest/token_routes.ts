/** The tokens of clients: list, create, revoke, and invitations for them. */

import * as z from "zod";
import type { NewToken } from "../service/mod.ts";
import { jsonRoute, mapOk, schemaValidatedBody } from "../http/define_route.ts";
import { ADMIN_CHANGE_ERRORS, READ_ERRORS, type Route, WRITE_ERRORS } from "../http/route.ts";
import { certificates } from "./authority_routes.ts";
import { asOfHeader, changeHeaders, optionalTextParameter, required } from "./parameters.ts";

const named = () => ({
  name: z.string(),
  roles: z.array(z.string()).default([]),
  lifetimeMs: z.number().optional(),
});

const tokenBody = schemaValidatedBody({
  schema: z.lazy(() =>
    z.strictObject({
      ...named(),
      prefixes: z.array(z.string()).optional(),
      readOnly: z.boolean().optional(),
      quotaBytes: z.int().min(0).optional(),
    })
  ),
  example: { name: "ci", roles: ["deploy"] },
  form: 'as {"name": "ci", "roles": ["deploy"]}; the roles may be left out',
});
const invitationBody = schemaValidatedBody({
  schema: z.lazy(() => z.strictObject({ ...named(), ttlMs: z.number().optional() })),
  example: { name: "ann", roles: ["ops"], ttlMs: 600_000 },
  form: 'as {"name": "ann", "roles": ["ops"], "ttlMs": 600000}; only the name is needed',
});
const loginBody = schemaValidatedBody({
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
    'as {"name": "ann", "secret": "S", "nonce": "N"}; the nonce is 22 to 128 random letters, digits, - and _',
});

const token = () => ({
  name: z.string(),
  id: z.string(),
  roles: z.array(z.string()),
  createdAtMs: z.number(),
  endsAtMs: z.number().optional(),
  isUser: z.boolean().optional(),
});
const change = () => ({
  revision: z.int().min(0),
  pending: z.array(z.string()),
  rules: z.array(z.string()).optional(),
  rulesOfName: z.array(z.string()).optional(),
  leases: z.int().optional(),
});
const invitation = () => ({ ...token(), expiresMs: z.number(), author: z.string().optional() });
const newTokenAnswer = {
  description: "The token.",
  schema: () => z.strictObject({ ...token(), ...change(), token: z.string() }),
};

const CREATION_ERRORS = [
  ...ADMIN_CHANGE_ERRORS,
  ...["bodyInvalid", "tokenInvalid", "tokenExists", "valueTooLarge"] as const,
];

export const tokenRoutes: readonly Route[] = [
  jsonRoute({
    method: "GET",
    path: "/v1/tokens",
    id: "listTokens",
    summary: "The tokens of clients, without their text",
    description: "Who has a token. The text of a token is told once, when it is made.",
    permission: "admin",
    answer: {
      description: "The tokens.",
      schema: () => z.strictObject({ tokens: z.array(z.strictObject(token())) }),
    },
    errors: READ_ERRORS,
    run: async ({ service, caller }) =>
      mapOk(await service.auth.tokens.list(caller), (tokens) => ({ tokens })),
  }),
  jsonRoute({
    method: "POST",
    path: "/v1/tokens",
    id: "createToken",
    summary: "Make a token for a client",
    description:
      "Makes a token. Its text is in this answer and nowhere else. With `prefixes`, the " +
      "same change adds rules by which it may read, watch and, unless `readOnly`, write these keys. " +
      "`quotaBytes` sets the quota of each prefix. With `lifetimeMs`, the token expires.",
    permission: "admin",
    headers: asOfHeader,
    body: tokenBody,
    answer: newTokenAnswer,
    errors: [...CREATION_ERRORS, "policyInvalid", "upgradeIncomplete"],
    run: async ({ service, caller, body, options }) =>
      mapOk(await service.auth.tokens.create(caller, body, options), revealToken),
  }),
  jsonRoute({
    method: "DELETE",
    path: "/v1/tokens",
    id: "revokeToken",
    summary: "Revoke a token, or all that has its name",
    description:
      "Ends a name on all nodes, with its token, invitation, certificates and rules. An id " +
      "ends only that credential, and the name if it has no other valid one.",
    permission: "admin",
    headers: changeHeaders,
    query: {
      name: required(
        optionalTextParameter("The name or the id of the token.", "ci"),
        "the name or the id of the token",
      ),
    },
    answer: {
      description: "It counts no more.",
      schema: () =>
        z.strictObject({
          name: z.string(),
          ...change(),
          tokenId: z.string().optional(),
          certificates: certificates().optional(),
        }),
    },
    errors: [...ADMIN_CHANGE_ERRORS, "tokenMissing", "upgradeIncomplete", "policyLocksOut"],
    run: ({ service, caller, query, options }) =>
      service.auth.tokens.revoke(caller, query.name, options),
  }),
  jsonRoute({
    method: "GET",
    path: "/v1/tokens/invitations",
    id: "listUserInvitations",
    summary: "The open invitations for users",
    description: "The invitations that can still be used, without their secrets.",
    permission: "admin",
    answer: {
      description: "The invitations.",
      schema: () => z.strictObject({ invitations: z.array(z.strictObject(invitation())) }),
    },
    errors: READ_ERRORS,
    run: async ({ service, caller }) =>
      mapOk(await service.auth.logins.list(caller), (invitations) => ({ invitations })),
  }),
  jsonRoute({
    method: "POST",
    path: "/v1/tokens/invitations",
    id: "inviteUser",
    summary: "Invite a user",
    description: "Makes a secret that can be exchanged for a token once, by default within an " +
      "hour. It replaces an earlier one for the name, and is in this answer and nowhere else.",
    permission: "admin",
    headers: asOfHeader,
    body: invitationBody,
    answer: {
      description: "The invitation.",
      schema: () =>
        z.strictObject({ ...invitation(), ...change(), origin: z.string(), secret: z.string() }),
    },
    errors: [...CREATION_ERRORS, "upgradeIncomplete"],
    async run({ service, caller, body, options }) {
      const invited = await service.auth.logins.invite(caller, body, options);
      return mapOk(invited, (value) => ({ ...value, secret: value.secret.reveal() }));
    },
  }),
  jsonRoute({
    method: "POST",
    path: "/v1/login",
    id: "logIn",
    summary: "Exchange an invitation for its token",
    description: "Uses up an invitation. The caller chooses a random nonce, and keeps it secret: " +
      "a repetition with the same nonce gets the same token, and any other is refused.",
    permission: "public",
    isChange: true,
    body: loginBody,
    answer: newTokenAnswer,
    errors: [...WRITE_ERRORS, "recordsFull", "bodyInvalid", "loginRefused", "valueTooLarge"],
    run: async ({ service, body }) => mapOk(await service.auth.logins.redeem(body), revealToken),
  }),
];

/** Converts the token from a `Secret` to text, for the one response that may contain it. */
function revealToken(created: NewToken): Omit<NewToken, "token"> & { readonly token: string } {
  return { ...created, token: created.token.reveal() };
}

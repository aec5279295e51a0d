/** The members of the cluster: list, watch, invite, remove, replace, move. */

import * as z from "zod";
import { ok, type Secret, utf8 } from "../../base/mod.ts";
import { type Caller, MEMBER_EVENTS, MEMBER_ROLES, type Service } from "../service/mod.ts";
import { jsonRoute, mapOk, type Parsed, type QueryParameter } from "../http/define_route.ts";
import type { Request } from "../http/request.ts";
import {
  EVENT_STREAM_HEADERS,
  problemResponse,
  type Response,
  toAsciiJsonString,
} from "../http/response.ts";
import { ADMIN_CHANGE_ERRORS, type Route, success, textParameter } from "../http/route.ts";
import { asOfHeader, optionalTextParameter, required, timeout } from "./parameters.ts";

const text = z.string();

const list = () =>
  z.strictObject({
    cluster: text,
    leader: text.nullable(),
    members: z.array(z.strictObject({
      id: text,
      role: z.enum(MEMBER_ROLES),
      peerAddress: text,
      clientAddress: text,
      version: text,
    })),
    invitations: z.array(
      z.strictObject({ name: text, expiresMs: z.number(), count: z.number().optional() }),
    ),
  });
const invited = { name: text, invitation: text, expiresMs: z.number() };
const removed = { name: text, isComplete: z.boolean(), voters: z.array(text) };

const name = required(
  optionalTextParameter("The name of the member.", "host4"),
  "the name of the member",
);

// `count` and `to` are passed on unchecked: the service validates them and says what is allowed.
const count: QueryParameter<number> = {
  ...textParameter("How many nodes it admits.", "2"),
  required: true,
  parse(parameters) {
    const digits = parameters.get("count") ?? "";
    return ok(/^\d+$/.test(digits) ? Number(digits) : NaN);
  },
};
const to: QueryParameter<string> = {
  ...textParameter("The addresses for other nodes and for clients.", "host4:379,host4:380"),
  required: true,
  parse: (parameters) => ok(parameters.get("to") ?? ""),
};

const errors = [...ADMIN_CHANGE_ERRORS, "memberRefused"] as const;

export const memberRoutes: readonly Route[] = [
  jsonRoute({
    method: "GET",
    path: "/v1/members",
    id: "listMembers",
    summary: "The members and their roles",
    description: "Members, leader and open invitations, as far as this node knows them. It asks " +
      "no other node, so this also works without a majority.",
    permission: "inspect",
    answer: { description: "The members.", schema: list },
    errors: ["joining", "stopping", "dataWrong"],
    run: ({ service, caller }) => service.members.list(caller),
  }),
  jsonRoute({
    method: "GET",
    path: "/v1/members/endpoints",
    id: "listEndpoints",
    summary: "Where the members serve clients",
    description: "Their addresses as far as this node knows them. It needs no permission, so " +
      "that every client can continue at another node. Send `origin` there in the header " +
      "Keva-Origin, and a node of another cluster answers 421.",
    permission: "own",
    answer: {
      description: "The addresses, as host:port.",
      schema: () =>
        z.strictObject({ cluster: text, endpoints: z.array(text), origin: text.optional() }),
    },
    errors: ["joining", "dataWrong"],
    run: ({ service }) => service.members.endpoints(),
  }),
  {
    method: "GET",
    path: "/v1/members/watch",
    id: "watchMembers",
    summary: "The members, again after each change",
    description:
      "Server-Sent Events named members. Each has the whole list, and in `events` what " +
      `has happened to which member since the one before: ${MEMBER_EVENTS.join(", ")}.`,
    permission: "inspect",
    handle: watch,
    responses: success("Events, without an end.", { "text/event-stream": null }),
    errors: ["joining", "stopping", "dataWrong"],
  },
  jsonRoute({
    method: "POST",
    path: "/v1/members",
    id: "inviteMember",
    summary: "Invite a new node",
    description: "Makes an invitation for keva join. It is valid once and for 15 minutes, and " +
      "replaces earlier ones for the name. Its text is in this answer and nowhere else.",
    permission: "admin",
    query: { name, timeout },
    headers: asOfHeader,
    answer: { description: "The invitation.", schema: () => z.strictObject(invited) },
    errors,
    run: async ({ service, caller, query: { name }, options }) =>
      revealInvitation(await service.members.invite(caller, { ...options, name })),
  }),
  jsonRoute({
    method: "POST",
    path: "/v1/members/invitation",
    id: "inviteMembers",
    summary: "Invite a number of nodes",
    description:
      "Makes an invitation for keva join with which the nodes choose their names. It is " +
      "valid for 15 minutes, and replaces the earlier one of this kind. Its name is empty.",
    permission: "admin",
    query: { count, timeout },
    headers: asOfHeader,
    answer: { description: "The invitation.", schema: () => z.strictObject(invited) },
    errors,
    run: async ({ service, caller, query: { count }, options }) =>
      revealInvitation(await service.members.inviteSeveral(caller, { ...options, count })),
  }),
  jsonRoute({
    method: "DELETE",
    path: "/v1/members/invitation",
    id: "withdrawInvitation",
    summary: "Withdraw the invitation for a number of nodes",
    description: "Nodes that have joined with it stay. Safe to repeat.",
    permission: "admin",
    query: { timeout },
    headers: asOfHeader,
    answer: { description: "The members.", schema: list },
    errors,
    run: ({ service, caller, options }) => service.members.withdraw(caller, options),
  }),
  jsonRoute({
    method: "DELETE",
    path: "/v1/members",
    id: "removeMember",
    summary: "Remove a member, or withdraw its invitation",
    description: "Refused if writes would stop. If `isComplete` is false, the removal is stored " +
      "and the leader finishes it later. Safe to repeat.",
    permission: "admin",
    query: { name, timeout },
    headers: asOfHeader,
    answer: { description: "The voters that remain.", schema: () => z.strictObject(removed) },
    errors: [...errors, "memberUnknown"],
    run: ({ service, caller, query: { name }, options }) =>
      service.members.remove(caller, { ...options, name }),
  }),
  jsonRoute({
    method: "POST",
    path: "/v1/members/replace",
    id: "replaceMember",
    summary: "Remove a failed member and invite its successor",
    description: "Refused while the member is up, or is itself a successor that has not run yet. " +
      "The new node gets the same name.",
    permission: "admin",
    query: { name, timeout },
    headers: asOfHeader,
    answer: {
      description: "The invitation.",
      schema: () => z.strictObject({ ...invited, ...removed }),
    },
    errors: [...errors, "memberUnknown"],
    run: async ({ service, caller, query: { name }, options }) =>
      revealInvitation(await service.members.replace(caller, { ...options, name })),
  }),
  jsonRoute({
    method: "POST",
    path: "/v1/members/move",
    id: "moveMember",
    summary: "Record the new address of a member",
    description: "For clusters without keys. The member must already run at the new address.",
    permission: "admin",
    query: { name, timeout, to },
    answer: { description: "The members.", schema: list },
    errors: [...errors, "memberUnknown"],
    run: ({ service, caller, query: { name, to }, options }) =>
      service.members.move(caller, { ...options, name, to }),
  }),
];

function revealInvitation<T extends { readonly invitation: Secret }>(
  answer: Parsed<T>,
): Parsed<Omit<T, "invitation"> & { readonly invitation: string }> {
  return mapOk(answer, (value) => ({ ...value, invitation: value.invitation.reveal() }));
}

function watch({ method }: Request, service: Service, caller: Caller): Response {
  const opened = service.members.watch(caller);
  if (!opened.ok) return problemResponse(opened.error);
  const stream = {
    async next() {
      const update = await opened.value.next();
      if (update === null) return null;
      // An empty SSE comment shows the client and proxies that the connection is alive.
      return utf8(
        update === "unchanged" ? ":\n\n" : `event: members\ndata: ${toAsciiJsonString(update)}\n\n`,
      );
    },
    end: () => opened.value.end(),
  };
  return {
    status: 200,
    headers: EVENT_STREAM_HEADERS,
    body: null,
    ...method !== "HEAD" && { stream },
  };
}

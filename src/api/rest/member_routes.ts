/** The members of the cluster: list, watch, invite, remove, replace, move. */

import * as z from "zod";
import { ok, type Result, type Secret, utf8 } from "../../base/mod.ts";
import {
  type Caller,
  MEMBER_EVENTS,
  MEMBER_ROLES,
  type MemberRequest,
  type Service,
} from "../../service/mod.ts";
import { asOfHeader, asOfIn } from "./as_of.ts";
import type { HttpError } from "../http/errors.ts";
import { timeout, timeoutOf, wrong } from "./parameters.ts";
import type { Request } from "../http/request.ts";
import {
  EVENT_HEADERS,
  jsonText,
  problemResponse,
  type Response,
  resultResponse,
} from "../http/response.ts";
import {
  type Handler,
  json,
  type ParameterDocs,
  RECORD_ERRORS,
  type Route,
  success,
  textParameter,
} from "../http/route.ts";
import type { Parameters } from "../http/target.ts";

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

const query: ParameterDocs = {
  name: { ...textParameter("The name of the member.", "host4"), required: true },
  timeout,
};
const errors = [...RECORD_ERRORS, "upgradeIncomplete", "memberRefused"] as const;

export const memberRoutes: readonly Route[] = [
  {
    method: "GET",
    path: "/v1/members",
    id: "listMembers",
    summary: "The members and their roles",
    description: "Members, leader and open invitations, as far as this node knows them. It asks " +
      "no other node, so this also works without a majority.",
    permission: "inspect",
    handle: (_request, service, caller) => resultResponse(service.members.list(caller)),
    responses: success("The members.", json(list)),
    errors: ["joining", "stopping", "dataWrong"],
  },
  {
    method: "GET",
    path: "/v1/members/endpoints",
    id: "listEndpoints",
    summary: "Where the members serve clients",
    description: "Their addresses as far as this node knows them. It needs no permission, so " +
      "that every client can continue at another node.",
    permission: "own",
    handle: (_request, service) => resultResponse(service.members.endpoints()),
    responses: success(
      "The addresses, as host:port.",
      json(() => z.strictObject({ cluster: text, endpoints: z.array(text) })),
    ),
    errors: ["joining", "dataWrong"],
  },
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
  {
    method: "POST",
    path: "/v1/members",
    id: "inviteMember",
    summary: "Invite a new node",
    description: "Makes an invitation for keva join. It is valid once and for 15 minutes, and " +
      "replaces earlier ones for the name. Its text is in this answer and nowhere else.",
    permission: "admin",
    handle: change(async (members, caller, request) =>
      revealed(await members.invite(caller, request))
    ),
    query,
    headers: asOfHeader,
    responses: success("The invitation.", json(() => z.strictObject(invited))),
    errors,
  },
  {
    method: "POST",
    path: "/v1/members/invitation",
    id: "inviteMembers",
    summary: "Invite a number of nodes",
    description:
      "Makes an invitation for keva join with which the nodes choose their names. It is " +
      "valid for 15 minutes, and replaces the earlier one of this kind. Its name is empty.",
    permission: "admin",
    handle: unnamedChange(async (members, caller, request, parameters) => {
      const digits = parameters.get("count") ?? "";
      const count = /^\d+$/.test(digits) ? Number(digits) : NaN;
      return revealed(await members.inviteSeveral(caller, { ...request, count }));
    }),
    query: {
      count: { ...textParameter("How many nodes it admits.", "2"), required: true },
      timeout,
    },
    headers: asOfHeader,
    responses: success("The invitation.", json(() => z.strictObject(invited))),
    errors,
  },
  {
    method: "DELETE",
    path: "/v1/members/invitation",
    id: "withdrawInvitation",
    summary: "Withdraw the invitation for a number of nodes",
    description: "Nodes that have joined with it stay. Safe to repeat.",
    permission: "admin",
    handle: unnamedChange((members, caller, request) => members.withdraw(caller, request)),
    query: { timeout },
    headers: asOfHeader,
    responses: success("The members.", json(list)),
    errors,
  },
  {
    method: "DELETE",
    path: "/v1/members",
    id: "removeMember",
    summary: "Remove a member, or withdraw its invitation",
    description: "Refused if writes would stop. If `isComplete` is false, the removal is stored " +
      "and the leader finishes it later. Safe to repeat.",
    permission: "admin",
    handle: change((members, caller, request) => members.remove(caller, request)),
    query,
    headers: asOfHeader,
    responses: success("The voters that remain.", json(() => z.strictObject(removed))),
    errors: [...errors, "memberUnknown"],
  },
  {
    method: "POST",
    path: "/v1/members/replace",
    id: "replaceMember",
    summary: "Remove a failed member and invite its successor",
    description: "Refused while the member is up, or is itself a successor that has not run yet. " +
      "The new node gets the same name.",
    permission: "admin",
    handle: change(async (members, caller, request) =>
      revealed(await members.replace(caller, request))
    ),
    query,
    headers: asOfHeader,
    responses: success("The invitation.", json(() => z.strictObject({ ...invited, ...removed }))),
    errors: [...errors, "memberUnknown"],
  },
  {
    method: "POST",
    path: "/v1/members/move",
    id: "moveMember",
    summary: "Record the new address of a member",
    description: "For clusters without keys. The member must already run at the new address.",
    permission: "admin",
    handle: change((members, caller, request, parameters) =>
      members.move(caller, { ...request, to: parameters.get("to") ?? "" })
    ),
    query: {
      ...query,
      to: {
        ...textParameter("The addresses for other nodes and for clients.", "host4:379,host4:380"),
        required: true,
      },
    },
    responses: success("The members.", json(list)),
    errors: [...errors, "memberUnknown"],
  },
];

type Change<Request> = (
  members: Service["members"],
  caller: Caller,
  request: Request,
  parameters: Parameters,
) => Promise<Result<unknown, HttpError>>;

function change(run: Change<MemberRequest>): Handler {
  return unnamedChange((members, caller, request, parameters) => {
    const name = parameters.get("name");
    return name === undefined
      ? Promise.resolve(wrong("name is missing: it is the name of the member."))
      : run(members, caller, { ...request, name }, parameters);
  });
}

function unnamedChange(run: Change<Omit<MemberRequest, "name">>): Handler {
  return async (received, service, caller, { parameters }) => {
    const options = timeoutOf(parameters, service);
    if (!options.ok) return problemResponse(options.error);
    const request = { ...options.value, ...asOfIn(received) };
    return resultResponse(await run(service.members, caller, request, parameters));
  };
}

function revealed(
  answer: Result<{ readonly invitation: Secret }, HttpError>,
): Result<unknown, HttpError> {
  return answer.ok ? ok({ ...answer.value, invitation: answer.value.invitation.reveal() }) : answer;
}

function watch({ method }: Request, service: Service, caller: Caller): Response {
  const opened = service.members.watch(caller);
  if (!opened.ok) return problemResponse(opened.error);
  const stream = {
    async next() {
      const update = await opened.value.next();
      if (update === null) return null;
      // A comment shows the client and proxies that the connection is alive.
      return utf8(
        update === "unchanged" ? ":\n\n" : `event: members\ndata: ${jsonText(update)}\n\n`,
      );
    },
    end: () => opened.value.end(),
  };
  return { status: 200, headers: EVENT_HEADERS, body: null, ...method !== "HEAD" && { stream } };
}

/**
 * The REST routes of dkv, another key-value store, so that its clients work with Keva. Keys and
 * values are base64, responses have the form of dkv's gRPC gateway, and a missing key is an error.
 */

import * as z from "zod";
import { err, fromBase64, latin1Text, ok, type Result } from "../../base/mod.ts";
import { leaderAmong } from "../../model/mod.ts";
import type { ClusterView } from "../../model/wire/mod.ts";
import { grpcStatus } from "../grpc/status.ts";
import { defineRoute, jsonRoute, mapOk, type Parsed } from "../http/define_route.ts";
import { describeError, type HttpError, refusal } from "../http/errors.ts";
import { JsonWriter } from "../http/json_bytes.ts";
import { JSON_HEADERS, type Response, toAsciiJsonString } from "../http/response.ts";
import {
  json,
  READ_ERRORS,
  type Route,
  success,
  textParameter,
  WRITE_ERRORS,
} from "../http/route.ts";

/** The body of a put. As in proto3's JSON, absent fields are empty and unknown ones ignored. */
const pairSchema = z.lazy(() =>
  z.object({ key: z.string().default(""), value: z.string().default("") })
);

const text = z.string();
const nodeAnswer = () => z.strictObject({ id: text, addr: text });
const nodesAnswer = () =>
  z.strictObject({
    nodeId: text,
    cluster: z.strictObject({
      leader: nodeAnswer().nullable(),
      followers: z.record(text, nodeAnswer()),
    }),
    nodes: z.array(
      z.strictObject({ id: text, address: text, reachable: z.boolean(), role: text }),
    ),
  });

export const dkvProblemSchema = () =>
  z.strictObject({ code: z.int(), message: text, details: z.array(z.unknown()) });

export const dkvRoutes: readonly Route[] = [
  jsonRoute({
    method: "POST",
    path: "/v0/kv",
    id: "putV0",
    summary: "Store an item under a key",
    description: "As dkv had it: stores a value, both in base64.",
    permission: "write",
    body: {
      schema: pairSchema,
      example: { key: "aGVsbG8=", value: "d29ybGQ=" },
      parse: pairOf,
    },
    answer: {
      description: "It is stored.",
      schema: () => z.strictObject({ message: z.literal("success") }),
    },
    errors: [
      ...WRITE_ERRORS,
      ...["keyEmpty", "keyTooLong", "bodyInvalid", "valueTooLarge", "quotaExceeded"] as const,
    ],
    problem: dkvProblem,
    async run({ service, caller, body }) {
      const put = await service.put(caller, { ...body, contentType: "", keepsType: "ifFits" });
      return put.ok ? ok({ message: "success" } as const) : put;
    },
  }),
  defineRoute({
    method: "GET",
    path: "/v0/kv/key/{key}",
    id: "readV0",
    summary: "The item under a key",
    description: "As dkv had it: the value of a key, both in base64.",
    permission: "read",
    key: textParameter("The key in base64.", "aGVsbG8="),
    responses: success(
      "The value.",
      json(() => z.strictObject({ key: z.base64(), value: z.base64() })),
    ),
    errors: [...READ_ERRORS, "badTarget", "keyEmpty", "keyTooLong", "keyMissing"],
    problem: dkvProblem,
    async run({ service, caller, key: encoded }) {
      const key = bytesOf(latin1Text(encoded));
      if (key === undefined) return err(refusal("badTarget", "The key is not base64."));
      const answer = await service.read(caller, key, { consistency: "linearizable" });
      if (!answer.ok) return answer;
      const { item } = answer.value;
      if (item === null) return err(refusal("keyMissing", "There is no value for this key."));
      const writer = new JsonWriter(service.turnsOf(caller)).raw(
        `{"key":"${key.toBase64()}","value":`,
      );
      await writer.base64(item.value);
      return ok({ status: 200, headers: JSON_HEADERS, body: await writer.raw("}").finish() });
    },
  }),
  jsonRoute({
    method: "GET",
    path: "/v0/cluster/status",
    id: "clusterStatusV0",
    summary: "Every member's view",
    description: "As dkv had it: the members of the cluster.",
    permission: "inspect",
    answer: { description: "The members.", schema: nodesAnswer },
    errors: [],
    problem: dkvProblem,
    run: async ({ service, caller }) => mapOk(await service.admin.clusterStatus(caller), nodesOf),
  }),
];

const FORM = 'It must be JSON as {"key": "aGVsbG8=", "value": "d29ybGQ="}.';

function nodesOf(
  { answeredBy: nodeId, members }: ClusterView,
): z.infer<ReturnType<typeof nodesAnswer>> {
  const nodes = members.map(({ id, peerAddress, reachable, status }) => ({
    id,
    address: peerAddress,
    reachable,
    role: status?.role ?? "unknown",
  }));
  const leaderId = leaderAmong(members)?.id;
  const leader = nodes.find(({ id }) => id === leaderId);
  const named = ({ id, address: addr }: { id: string; address: string }) => ({ id, addr });
  const followers = Object.fromEntries(
    nodes.filter((node) => node !== leader).map((node) => [node.id, named(node)]),
  );
  const cluster = { leader: leader === undefined ? null : named(leader), followers };
  return { nodeId, cluster, nodes };
}

/** An error in the form of dkv's gRPC gateway. */
function dkvProblem(error: HttpError): Response {
  const { status } = describeError(error);
  const body = toAsciiJsonString({ ...grpcStatus(error), details: [] });
  return { status, headers: JSON_HEADERS, body: `${body}\n` };
}

function pairOf(json: Result<unknown, string>): Parsed<{ key: Uint8Array; value: Uint8Array }> {
  if (!json.ok) return err(refusal("bodyInvalid", `${json.error} ${FORM}`));
  const pair = pairSchema.safeParse(json.value);
  if (!pair.success) return err(refusal("bodyInvalid", FORM));
  const fields = Object.keys(json.value as object);
  // A misspelled "value" would otherwise empty the key.
  if (!fields.includes("value") && fields.some((name) => name !== "key")) {
    return err(refusal("bodyInvalid", `The body has an unknown field, and no value. ${FORM}`));
  }
  const [key, value] = [bytesOf(pair.data.key), bytesOf(pair.data.value)];
  if (key !== undefined && value !== undefined) return ok({ key, value });
  const which = key === undefined ? "key" : "value";
  return err(refusal("bodyInvalid", `The ${which} is not base64.`));
}

/** Decodes base64, which in proto3's JSON may be standard or URL-safe, and may lack padding. */
function bytesOf(text: string): Uint8Array | undefined {
  return fromBase64(text.replaceAll("-", "+").replaceAll("_", "/"));
}

/** Leases: grant, list, describe, renew, revoke. An item gets one by `?lease=` of its put. */

import * as z from "zod";
import { err, latin1Text, leaseText, ok } from "../../base/mod.ts";
import { type Lease, REFUSALS, type Service } from "../../service/mod.ts";
import type { Lease as LeaseJson } from "../../wire/mod.ts";
import { defineRoute, jsonRoute, mapOk } from "../http/define_route.ts";
import { idempotencyHeader } from "../http/idempotency.ts";
import { JsonWriter } from "../http/json_bytes.ts";
import { jsonResponse, REPLAYED, type Response } from "../http/response.ts";
import {
  IDEMPOTENCY_ERRORS,
  json,
  READ_ERRORS,
  type Route,
  success,
  WRITE_ERRORS,
} from "../http/route.ts";
import { leaseIdOf, leaseParameter, ttl } from "./lifetime.ts";
import { flag, optional, required, timeout } from "./parameters.ts";

const ALL = "/v1/leases";
const ONE = `${ALL}/{key}`;

const count = z.int().min(0);
const lease = { id: z.string(), ttlMs: count, expiresMs: count };
const done = { done: z.literal("true"), revision: count };
const key = {
  ...leaseParameter("The id of the lease"),
  parse: (key: Uint8Array) => leaseIdOf(latin1Text(key), "The id"),
};
const ERRORS_OF_ONE = ["badTarget", "leaseMissing", "upgradeIncomplete"] as const;

export const leaseRoutes: readonly Route[] = [
  defineRoute({
    method: "POST",
    path: ALL,
    id: "grantLease",
    summary: "Grant a lease",
    description:
      "Makes a lease. Unless it is renewed, it ends after ttl and its items are deleted.",
    permission: "write",
    query: {
      ttl: required(
        { ...ttl, description: "Its time to live in seconds." },
        "the time to live in seconds, as in ?ttl=30",
      ),
      id: optional(leaseParameter("Its id, if the cluster is not to choose one"), leaseIdOf),
      timeout,
    },
    headers: idempotencyHeader,
    responses: success("The new lease.", json(() => z.strictObject({ ...done, ...lease }))),
    errors: [
      ...[...IDEMPOTENCY_ERRORS, ...WRITE_ERRORS],
      ...["leaseExists", "leaseLimit", "upgradeIncomplete"] as const,
    ],
    async run({ service, caller, query: { id = 0n, ttl: ttlMs }, options }) {
      const granted = await service.leases.grant(caller, { id, ttlMs }, options);
      if (!granted.ok) return granted;
      const { revision, lease, replayed } = granted.value;
      const response = jsonResponse({ done: "true", revision, ...fieldsOf(lease) });
      if (!replayed) return ok(response);
      return ok({ ...response, headers: { ...response.headers, [REPLAYED]: "true" } });
    },
  }),
  defineRoute({
    method: "GET",
    path: ALL,
    id: "listLeases",
    summary: "All leases",
    description: "All leases, in the order in which they expire.",
    permission: "read",
    query: { timeout },
    responses: success(
      "The leases.",
      json(() => z.strictObject({ revision: count, leases: z.array(z.strictObject(lease)) })),
    ),
    errors: [...READ_ERRORS, "upgradeIncomplete"],
    async run({ service, caller, options }) {
      const listed = await service.leases.list(caller, options);
      if (!listed.ok) return listed;
      const { revision, leases } = listed.value;
      return ok(
        await longResponse(service, { revision }, ["leases", leases.values().map(fieldsOf)]),
      );
    },
  }),
  defineRoute({
    method: "GET",
    path: ONE,
    id: "describeLease",
    summary: "A lease, and the keys of its items",
    description: "A lease with its remaining time. Keys that the caller may not read are left out.",
    permission: "read",
    key,
    query: { keys: flag("The keys of its items too."), timeout },
    responses: success(
      "The lease.",
      json(() =>
        z.strictObject({
          revision: count,
          ...lease,
          remainingMs: count,
          items: z.array(
            z.strictObject({ key: z.string().optional(), keyBase64: z.base64().optional() }),
          ).optional(),
        })
      ),
    ),
    errors: [...READ_ERRORS, ...ERRORS_OF_ONE],
    async run({ service, caller, key: id, query: { keys: withKeys }, options }) {
      const described = await service.leases.describe(caller, { id, withKeys }, options);
      if (!described.ok) return described;
      const { revision, lease } = described.value;
      if (lease === null) return err(REFUSALS.leaseMissing);
      const fields = { revision, ...fieldsOf(lease), remainingMs: Math.floor(lease.remainingMs) };
      if (!withKeys) return ok(jsonResponse(fields));
      return ok(await longResponse(service, fields, ["items", lease.keys.map((key) => ({ key }))]));
    },
  }),
  jsonRoute({
    method: "POST",
    path: ONE,
    id: "renewLease",
    summary: "Renew a lease",
    description: "Starts the time to live of a lease again. It is safe to repeat.",
    permission: "write",
    key,
    query: { timeout },
    answer: {
      description: "The renewed lease.",
      schema: () => z.strictObject({ ...done, ...lease }),
    },
    errors: [...WRITE_ERRORS, ...ERRORS_OF_ONE],
    async run({ service, caller, key: id, options }) {
      if (id === 0n) return err(REFUSALS.leaseMissing);
      const renewed = await service.leases.renew(caller, [id], options);
      if (!renewed.ok) return renewed;
      const { revision, leases: [lease] } = renewed.value;
      if (lease === undefined) return err(REFUSALS.leaseMissing);
      return ok({ done: "true", revision, ...fieldsOf(lease) } as const);
    },
  }),
  jsonRoute({
    method: "DELETE",
    path: ONE,
    id: "revokeLease",
    summary: "End a lease and delete its items",
    description: "Ends a lease and deletes all of its items, as one revision.",
    permission: "write",
    key,
    query: { timeout },
    answer: { description: "It has ended.", schema: () => z.strictObject(done) },
    errors: [...WRITE_ERRORS, ...ERRORS_OF_ONE],
    async run({ service, caller, key: id, options }) {
      const revoked = await service.leases.revoke(caller, id, options);
      return mapOk(revoked, ({ revision }) => ({ done: "true", revision } as const));
    },
  }),
];

type Fields = Record<string, unknown>;

function fieldsOf({ id, ttlMs, expiresMs }: Lease): LeaseJson {
  return { id: leaseText(id), ttlMs, expiresMs };
}

/** Writes `fields`, and a list that may be so long that other requests must be served in between. */
async function longResponse(
  service: Service,
  fields: Fields,
  [name, objects]: readonly [string, Iterable<Fields>],
): Promise<Response> {
  const writer = new JsonWriter(service).raw(`${JSON.stringify(fields).slice(0, -1)},"${name}":[`);
  let separator = "";
  for (const object of objects) {
    await writer.raw(separator).object(object);
    separator = ",";
  }
  const body = await writer.raw("]}\n").finish();
  return { status: 200, headers: { "Content-Type": "application/json" }, body };
}

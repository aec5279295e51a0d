/** Leases: grant, list, describe, renew, revoke. A put attaches its item to one with `?lease=`. */

import * as z from "zod";
import { err, formatLeaseId, latin1Text, ok } from "../../base/mod.ts";
import { type Lease, REFUSALS } from "../service/mod.ts";
import type { Lease as LeaseJson } from "../../model/wire/mod.ts";
import { defineRoute, jsonRoute, mapOk } from "../http/define_route.ts";
import { idempotencyHeader } from "../http/idempotency.ts";
import { jsonResponseWithLongArray } from "../http/json_bytes.ts";
import { jsonResponse, REPLAYED_HEADER } from "../http/response.ts";
import {
  ADMIN_CHANGE_ERRORS,
  IDEMPOTENCY_ERRORS,
  json,
  READ_ERRORS,
  type Route,
  success,
  WRITE_ERRORS,
} from "../http/route.ts";
import { leaseParameter, parseLeaseParameter, ttl } from "./lifetime.ts";
import {
  asOfHeader,
  flag,
  optional,
  optionalTextParameter,
  required,
  timeout,
} from "./parameters.ts";

const ALL = "/v1/leases";
const ONE = `${ALL}/{key}`;

const count = z.int().min(0);
const lease = { id: z.string(), ttlMs: count, expiresMs: count };
const ownedLease = { ...lease, owner: z.string().optional() };
const done = { done: z.literal("true"), revision: count };
const key = {
  ...leaseParameter("The id of the lease"),
  parse: (key: Uint8Array) => parseLeaseParameter(latin1Text(key), "The id"),
};
const owner = optionalTextParameter("Only the leases of this caller or address.", "ci");
const ERRORS_OF_ONE = ["badTarget", "leaseMissing"] as const;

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
      id: optional(
        leaseParameter("Its id, if the cluster is not to choose one"),
        parseLeaseParameter,
      ),
      timeout,
    },
    headers: idempotencyHeader,
    responses: success("The new lease.", json(() => z.strictObject({ ...done, ...lease }))),
    errors: [...IDEMPOTENCY_ERRORS, ...WRITE_ERRORS, "leaseExists", "leaseLimit"],
    async run({ service, caller, query: { id = 0n, ttl: ttlMs }, options }) {
      const granted = await service.leases.grant(caller, { id, ttlMs }, options);
      if (!granted.ok) return granted;
      const { revision, lease, replayed } = granted.value;
      const response = jsonResponse({ done: "true", revision, ...fieldsOf(lease) });
      if (!replayed) return ok(response);
      return ok({ ...response, headers: { ...response.headers, [REPLAYED_HEADER]: "true" } });
    },
  }),
  defineRoute({
    method: "GET",
    path: ALL,
    id: "listLeases",
    summary: "All leases",
    description: "All leases, in the order in which they expire.",
    permission: "read",
    query: { owner, timeout },
    responses: success(
      "The leases.",
      json(() => z.strictObject({ revision: count, leases: z.array(z.strictObject(ownedLease)) })),
    ),
    errors: READ_ERRORS,
    async run({ service, caller, query, options }) {
      const listed = await service.leases.list(caller, options);
      if (!listed.ok) return listed;
      const hidden = query.owner !== undefined && service.leases.checkOwner(caller, query.owner);
      if (hidden) return err(hidden);
      const { revision, leases } = listed.value;
      const ownerOf = service.leases.visibleOwner(caller);
      const all = leases.values().map((lease) => ({ ...fieldsOf(lease), owner: ownerOf(lease) }))
        .filter(({ owner }) => query.owner === undefined || owner === query.owner);
      const turns = service.turnsOf(caller);
      return ok(await jsonResponseWithLongArray(turns, { revision }, ["leases", all]));
    },
  }),
  jsonRoute({
    method: "DELETE",
    path: ALL,
    id: "revokeLeasesOfOwner",
    summary: "End all leases of a caller",
    description: "Ends the leases of a caller, and deletes their items. If the time has not " +
      "sufficed for all, `left` is above 0, and the request is to be sent again.",
    permission: "admin",
    headers: asOfHeader,
    query: { owner: required(owner, "the name of a caller"), timeout },
    answer: {
      description: "The numbers of leases.",
      schema: () => z.strictObject({ revoked: count, left: count }),
    },
    errors: ADMIN_CHANGE_ERRORS,
    run: ({ service, caller, query, options }) =>
      service.leases.revokeAllOf(caller, query.owner, options),
  }),
  defineRoute({
    method: "GET",
    path: ONE,
    id: "describeLease",
    summary: "A lease, and the keys of its items",
    description:
      "A lease with its remaining time. Keys that the caller may not read are left out, " +
      "and `partial` says so; if it may read none of them, asking for them is refused.",
    permission: "read",
    key,
    query: { keys: flag("The keys of its items too."), timeout },
    responses: success(
      "The lease.",
      json(() =>
        z.strictObject({
          revision: count,
          ...ownedLease,
          remainingMs: count,
          partial: z.literal(true).optional(),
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
      const fields = {
        revision,
        ...fieldsOf(lease),
        owner: service.leases.visibleOwner(caller)(lease),
        remainingMs: Math.floor(lease.remainingMs),
        partial: lease.isPartial || undefined,
      };
      if (!withKeys) return ok(jsonResponse(fields));
      const items = lease.keys.map((key) => ({ key }));
      return ok(await jsonResponseWithLongArray(service.turnsOf(caller), fields, ["items", items]));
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

function fieldsOf({ id, ttlMs, expiresMs }: Lease): LeaseJson {
  return { id: formatLeaseId(id), ttlMs, expiresMs };
}

/** Leases: grant, list, describe, renew, revoke. An item gets one by `?lease=` of its put. */

import * as z from "zod";
import { latin1Text, leaseText, ok, type Result } from "../../base/mod.ts";
import {
  type Caller,
  type Lease,
  type LeaseId,
  REFUSALS,
  type RequestOptions,
  type Service,
} from "../../service/mod.ts";
import type { Lease as LeaseJson } from "../../wire/mod.ts";
import type { HttpError } from "../http/errors.ts";
import { idempotencyHeader, idempotencyKeyOf } from "../http/idempotency.ts";
import { JsonWriter } from "../http/json_bytes.ts";
import type { Request } from "../http/request.ts";
import { jsonResponse, problemResponse, REPLAYED, type Response } from "../http/response.ts";
import {
  IDEMPOTENCY_ERRORS,
  json,
  READ_ERRORS,
  type Route,
  success,
  WRITE_ERRORS,
} from "../http/route.ts";
import type { Target } from "../http/target.ts";
import { leaseIdOf, leaseParameter, ttl, ttlMsOf } from "./lifetime.ts";
import { flagOf, flagParameter, timeout, timeoutOf, wrong } from "./parameters.ts";

const ALL = "/v1/leases";
const ONE = `${ALL}/{key}`;

const count = z.int().min(0);
const lease = { id: z.string(), ttlMs: count, expiresMs: count };
const done = { done: z.literal("true"), revision: count };
const key = leaseParameter("The id of the lease");
const ERRORS_OF_ONE = ["badTarget", "leaseMissing", "upgradeIncomplete"] as const;

export const leaseRoutes: readonly Route[] = [
  {
    method: "POST",
    path: ALL,
    id: "grantLease",
    summary: "Grant a lease",
    description:
      "Makes a lease. Unless it is renewed, it ends after ttl and its items are deleted.",
    permission: "write",
    handle: grant,
    query: {
      ttl: { ...ttl, description: "Its time to live in seconds.", required: true },
      id: leaseParameter("Its id, if the cluster is not to choose one"),
      timeout,
    },
    headers: idempotencyHeader,
    responses: success("The new lease.", json(() => z.strictObject({ ...done, ...lease }))),
    errors: [
      ...[...IDEMPOTENCY_ERRORS, ...WRITE_ERRORS],
      ...["leaseExists", "leaseLimit", "upgradeIncomplete"] as const,
    ],
  },
  {
    method: "GET",
    path: ALL,
    id: "listLeases",
    summary: "All leases",
    description: "All leases, in the order in which they expire.",
    permission: "read",
    handle: list,
    query: { timeout },
    responses: success(
      "The leases.",
      json(() => z.strictObject({ revision: count, leases: z.array(z.strictObject(lease)) })),
    ),
    errors: [...READ_ERRORS, "upgradeIncomplete"],
  },
  {
    method: "GET",
    path: ONE,
    id: "describeLease",
    summary: "A lease, and the keys of its items",
    description: "A lease with its remaining time. Keys that the caller may not read are left out.",
    permission: "read",
    handle: describe,
    key,
    query: { keys: flagParameter("The keys of its items too."), timeout },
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
  },
  {
    method: "POST",
    path: ONE,
    id: "renewLease",
    summary: "Renew a lease",
    description: "Starts the time to live of a lease again. It is safe to repeat.",
    permission: "write",
    handle: renew,
    key,
    query: { timeout },
    responses: success("The renewed lease.", json(() => z.strictObject({ ...done, ...lease }))),
    errors: [...WRITE_ERRORS, ...ERRORS_OF_ONE],
  },
  {
    method: "DELETE",
    path: ONE,
    id: "revokeLease",
    summary: "End a lease and delete its items",
    description: "Ends a lease and deletes all of its items, as one revision.",
    permission: "write",
    handle: revoke,
    key,
    query: { timeout },
    responses: success("It has ended.", json(() => z.strictObject(done))),
    errors: [...WRITE_ERRORS, ...ERRORS_OF_ONE],
  },
];

async function grant(
  request: Request,
  service: Service,
  caller: Caller,
  { parameters }: Target,
): Promise<Response> {
  const seconds = parameters.get("ttl");
  const ttlMs = seconds === undefined
    ? wrong("ttl is missing: it is the time to live in seconds, as in ?ttl=30.")
    : ttlMsOf(seconds);
  if (!ttlMs.ok) return problemResponse(ttlMs.error);
  const id = leaseIdOf("id", parameters.get("id") ?? "0");
  if (!id.ok) return problemResponse(id.error);
  const options = timeoutOf(parameters, service);
  if (!options.ok) return problemResponse(options.error);
  const once = { ...options.value, ...idempotencyKeyOf(request) };
  const granted = await service.leases.grant(caller, { id: id.value, ttlMs: ttlMs.value }, once);
  if (!granted.ok) return problemResponse(granted.error);
  const { revision, lease, replayed } = granted.value;
  const response = jsonResponse({ done: "true", revision, ...fieldsOf(lease) });
  return replayed
    ? { ...response, headers: { ...response.headers, [REPLAYED]: "true" } }
    : response;
}

async function list(
  _request: Request,
  service: Service,
  caller: Caller,
  { parameters }: Target,
): Promise<Response> {
  const options = timeoutOf(parameters, service);
  if (!options.ok) return problemResponse(options.error);
  const listed = await service.leases.list(caller, options.value);
  if (!listed.ok) return problemResponse(listed.error);
  const { revision, leases } = listed.value;
  return await longResponse(service, { revision }, ["leases", leases.values().map(fieldsOf)]);
}

async function describe(
  _request: Request,
  service: Service,
  caller: Caller,
  target: Target,
): Promise<Response> {
  const asked = askedFor(target, service);
  if (!asked.ok) return problemResponse(asked.error);
  const keys = flagOf(target.parameters, "keys");
  if (!keys.ok) return problemResponse(keys.error);
  const { id, options } = asked.value;
  const described = await service.leases.describe(caller, { id, withKeys: keys.value }, options);
  if (!described.ok) return problemResponse(described.error);
  const { revision, lease } = described.value;
  if (lease === null) return problemResponse(REFUSALS.leaseMissing);
  const fields = { revision, ...fieldsOf(lease), remainingMs: Math.floor(lease.remainingMs) };
  if (!keys.value) return jsonResponse(fields);
  return await longResponse(service, fields, ["items", lease.keys.map((key) => ({ key }))]);
}

async function renew(
  _request: Request,
  service: Service,
  caller: Caller,
  target: Target,
): Promise<Response> {
  const asked = askedFor(target, service);
  if (!asked.ok) return problemResponse(asked.error);
  const { id, options } = asked.value;
  if (id === 0n) return problemResponse(REFUSALS.leaseMissing);
  const renewed = await service.leases.renew(caller, [id], options);
  if (!renewed.ok) return problemResponse(renewed.error);
  const { revision, leases: [lease] } = renewed.value;
  if (lease === undefined) return problemResponse(REFUSALS.leaseMissing);
  return jsonResponse({ done: "true", revision, ...fieldsOf(lease) });
}

async function revoke(
  _request: Request,
  service: Service,
  caller: Caller,
  target: Target,
): Promise<Response> {
  const asked = askedFor(target, service);
  if (!asked.ok) return problemResponse(asked.error);
  const revoked = await service.leases.revoke(caller, asked.value.id, asked.value.options);
  if (!revoked.ok) return problemResponse(revoked.error);
  return jsonResponse({ done: "true", revision: revoked.value.revision });
}

function askedFor(
  { key, parameters }: Target,
  service: Service,
): Result<{ readonly id: LeaseId; readonly options: RequestOptions }, HttpError> {
  const id = leaseIdOf("The id", latin1Text(key));
  if (!id.ok) return id;
  const options = timeoutOf(parameters, service);
  return options.ok ? ok({ id: id.value, options: options.value }) : options;
}

type Fields = Record<string, unknown>;

function fieldsOf({ id, ttlMs, expiresMs }: Lease): LeaseJson {
  return { id: leaseText(id), ttlMs, expiresMs };
}

/** `fields` and a list that may be so long that other requests must be served in between. */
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

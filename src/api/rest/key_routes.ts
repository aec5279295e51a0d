/**
 * GET, PUT, POST and DELETE of one key. Most requests go here, so for speed these handlers avoid
 * `defineRoute`, which parses every declared parameter.
 */

import * as z from "zod";
import { err, formatLeaseId, ok, type Result } from "../../base/mod.ts";
import { isJsonType, kindOf } from "../../model/mod.ts";
import {
  type Caller,
  conditionFailed,
  type Consistency,
  type Item,
  type ReadAnswer,
  type RevisionReadOptions,
  type Service,
  type WriteAnswer,
  type WriteOptions,
} from "../service/mod.ts";
import { conditionHeaders, entityTag, matchesRevision, writeConditions } from "./conditions.ts";
import { parseParameters } from "../http/define_route.ts";
import { type HttpError, refusal } from "../http/errors.ts";
import { idempotencyHeader, idempotencyKeyOf } from "../http/idempotency.ts";
import { versionFields, versionsParameter } from "./item_fields.ts";
import {
  EXPIRES_HEADER,
  expiresHeader,
  LEASE_ERRORS,
  leaseParameter,
  parseItemLifetime,
  ttl,
} from "./lifetime.ts";
import {
  base64url,
  choice,
  consistency,
  parseTimeoutParameter,
  revision,
  REVISION_ERRORS,
  timeout,
} from "./parameters.ts";
import type { Request } from "../http/request.ts";
import { problemResponse, REPLAYED_HEADER, type Response } from "../http/response.ts";
import {
  IDEMPOTENCY_ERRORS,
  json,
  KEY_ERRORS,
  READ_ERRORS,
  type Route,
  success,
  textParameter,
  WRITE_ERRORS,
} from "../http/route.ts";
import { KEY_ROUTE_PATH, type Parameters, type Target } from "../http/target.ts";
import { jobHeader, jobOf } from "../http/job.ts";

const key = textParameter(
  "The rest of the path, percent-decoded to bytes; a slash need not be encoded.",
  "greeting",
);
const key64 = base64url("The key", "Z3JlZXRpbmc");
const writeHeaders = { ...conditionHeaders, ...idempotencyHeader, ...jobHeader };
const keepTypeHeader = {
  "Keva-Keep-Type": {
    description: "Whether Content-Type is only the default for a key that has no type. Without " +
      "this header, that holds for the defaults of curl and fetch.",
    schema: { type: "string", enum: ["true", "false"] },
    example: "true",
  },
};
const keepType = choice(
  "With `true`, like Keva-Keep-Type. Nodes of 0.4.0 ignore the header, but refuse this.",
  ["false", "true"],
);
const NOT_JSON = refusal(
  "bodyInvalid",
  "The body is not the JSON that its Content-Type says; correct it, or name another type.",
);
const KEEP_TYPE_INVALID = refusal("parameterInvalid", "Keva-Keep-Type must be true or false.");
const done = { done: z.literal("true"), revision: z.int().min(0) };
const writeErrors = [
  ...[...KEY_ERRORS, ...IDEMPOTENCY_ERRORS, ...WRITE_ERRORS],
  ...["conditionInvalid", "conditionFailed", "contentTypeInvalid", "valueTooLarge"] as const,
  ...["encodingUnsupported", "notImplemented"] as const,
];
const lease = leaseParameter("The lease at whose end the item is deleted");
const missing = choice("The status where there is no item.", ["204", "404"]);
const readParameters = {
  consistency,
  missing,
  revision,
  versions: versionsParameter,
  timeout,
  key64,
};

const put = {
  path: KEY_ROUTE_PATH,
  summary: "Store an item under a key",
  description: "Stores the body under the key, with the content type of the request. If that " +
    "names none, the key keeps its type. The answer comes when a majority of the nodes has it on disk.",
  permission: "write",
  handle: putKey,
  key,
  query: { timeout, ttl, lease, key64, keepType },
  headers: { ...writeHeaders, ...expiresHeader, ...keepTypeHeader },
  body: { type: "application/octet-stream", schema: null, example: "hello" },
  responses: success(
    "It is stored.",
    json(() => z.strictObject({ ...done, created: z.boolean() })),
  ),
  errors: [...writeErrors, ...LEASE_ERRORS, "quotaExceeded", "typeMismatch", "bodyInvalid"],
} as const satisfies Omit<Route, "method" | "id">;

export const keyRoutes: readonly Route[] = [
  {
    method: "GET",
    path: KEY_ROUTE_PATH,
    id: "read",
    summary: "The item under a key",
    description: "The stored bytes with their content type; the ETag is the revision. Other " +
      "headers: Keva-Expires, Keva-Lease and, with versions, Keva-Created-Revision and Keva-Version.",
    permission: "read",
    handle: readKey,
    key,
    query: readParameters,
    headers: conditionHeaders,
    responses: {
      200: { description: "The value.", content: { "*/*": null } },
      204: { description: "There is no item.", content: {} },
      304: { description: "The item has the revision named in If-None-Match.", content: {} },
    },
    errors: [...KEY_ERRORS, ...READ_ERRORS, ...REVISION_ERRORS, "keyMissing", "conditionFailed"],
  },
  { method: "PUT", id: "put", ...put },
  { method: "POST", id: "putByPost", ...put },
  {
    method: "DELETE",
    path: KEY_ROUTE_PATH,
    id: "delete",
    summary: "Remove the item under a key",
    description: "Removes the item; that there was none is no error.",
    permission: "write",
    handle: deleteKey,
    key,
    query: { timeout, key64 },
    headers: writeHeaders,
    responses: success(
      "There is no item any more.",
      json(() => z.strictObject({ ...done, existed: z.boolean() })),
    ),
    errors: writeErrors,
  },
];

const DEFAULT_CONTENT_TYPE = "application/octet-stream";
const LINEARIZABLE: ReadQuery = {
  options: { consistency: "linearizable" },
  missingStatus: 204,
  versions: false,
};

type ReadQuery = {
  readonly options: RevisionReadOptions;
  readonly missingStatus: 204 | 404;
  readonly versions: boolean;
};
type Preconditions = { readonly ifMatch: string | null; readonly ifNoneMatch: string | null };

async function readKey(
  request: Request,
  service: Service,
  caller: Caller,
  target: Target,
): Promise<Response> {
  const query = readQuery(target.parameters, service);
  if (!query.ok) return problemResponse(query.error);
  const ifMatch = request.header("if-match");
  const ifNoneMatch = request.header("if-none-match");
  const answer = await service.read(caller, target.key, query.value.options);
  if (!answer.ok) return problemResponse(answer.error);
  return itemResponse(answer.value, query.value, { ifMatch, ifNoneMatch });
}

async function putKey(
  request: Request,
  service: Service,
  caller: Caller,
  { key, parameters }: Target,
): Promise<Response> {
  const options = writeOptions(request, parameters, service);
  if (!options.ok) return problemResponse(options.error);
  const lifetime = parseItemLifetime(request, parameters);
  if (!lifetime.ok) return problemResponse(lifetime.error);
  const keeps = keepType.parse(parameters, "keepType", service);
  if (!keeps.ok) return problemResponse(keeps.error);
  const contentType = request.header("content-type") ?? "";
  const header = request.header("keva-keep-type")?.toLowerCase();
  if (header !== undefined && header !== "true" && header !== "false") {
    return problemResponse(KEEP_TYPE_INVALID);
  }
  const { body: value, bodyRoomBytes: valueRoomBytes } = request;
  // A copy of an item must keep its type whatever its value, and says so by the header.
  if (header === undefined && isJsonType(contentType) && !kindOf({ value, contentType })) {
    return problemResponse(NOT_JSON);
  }
  const isNamed = keeps.value === "false" &&
    (header === undefined ? !isDefaultType(contentType) : header === "false");
  const keepsType = isNamed ? undefined : "always" as const;
  const put = { key, value, valueRoomBytes, contentType, keepsType, ...lifetime.value };
  const answer = await service.put(caller, put, options.value);
  if (!answer.ok) return problemResponse(answer.error);
  const { revision, created } = answer.value;
  const body = `{"done":"true","revision":${revision},"created":${created}}\n`;
  return written(answer.value, body, true);
}

/** Whether curl or `fetch` sends this type by itself. */
function isDefaultType(contentType: string): boolean {
  return contentType === "" || contentType.startsWith("application/x-www-form-urlencoded") ||
    contentType === "text/plain;charset=UTF-8";
}

async function deleteKey(
  request: Request,
  service: Service,
  caller: Caller,
  { key, parameters }: Target,
): Promise<Response> {
  const options = writeOptions(request, parameters, service);
  if (!options.ok) return problemResponse(options.error);
  const answer = await service.delete(caller, key, options.value);
  if (!answer.ok) return problemResponse(answer.error);
  const { revision, existed } = answer.value;
  const body = `{"done":"true","existed":${existed},"revision":${revision}}\n`;
  return written(answer.value, body, false);
}

/** The response to a write. `tagged` adds an ETag, which a deleted item does not have. */
function written({ revision, replayed }: WriteAnswer, body: string, tagged: boolean): Response {
  const headers: Record<string, string> = { "Content-Type": "application/json" };
  if (tagged) headers["ETag"] = entityTag(revision);
  headers["Keva-Revision"] = String(revision);
  if (replayed === true) headers[REPLAYED_HEADER] = "true";
  return { status: 200, headers, body };
}

function itemResponse(
  { item, consistency }: ReadAnswer,
  { missingStatus, versions }: ReadQuery,
  { ifMatch, ifNoneMatch }: Preconditions,
): Response {
  const revision = item === null ? 0 : item.revision;
  if (ifMatch !== null && (item === null || !matchesRevision(ifMatch, revision, false))) {
    return problemResponse(conditionFailed(revision));
  }
  if (item === null) return missingResponse(missingStatus, consistency);
  const headers = {
    "Content-Type": item.contentType === "" ? DEFAULT_CONTENT_TYPE : item.contentType,
    // Any client can store HTML, whose scripts a browser would otherwise run as a page of this
    // node.
    "Content-Security-Policy": "sandbox",
    "ETag": entityTag(revision),
    "Keva-Revision": String(revision),
    "Keva-Consistency": consistency,
    ...item.expiresMs !== undefined && { [EXPIRES_HEADER]: String(item.expiresMs) },
    ...item.lease !== undefined && { "Keva-Lease": formatLeaseId(item.lease) },
    ...versions && versionHeaders(item),
  };
  if (ifNoneMatch !== null && matchesRevision(ifNoneMatch, revision, true)) {
    return { status: 304, headers, body: null };
  }
  return { status: 200, headers, body: item.value };
}

function versionHeaders(item: Item): Record<string, string> {
  const { createdRevision, version } = versionFields(item);
  return { "Keva-Created-Revision": String(createdRevision), "Keva-Version": String(version) };
}

function missingResponse(status: 204 | 404, consistency: Consistency): Response {
  const headers = { "Keva-Consistency": consistency };
  if (status === 204) return { status, headers, body: null };
  return problemResponse(refusal("keyMissing", "There is no item under this key."), headers);
}

function readQuery(parameters: Parameters, service: Service): Result<ReadQuery, HttpError> {
  if (parameters.size === 0) return ok(LINEARIZABLE);
  const query = parseParameters(readParameters, parameters, service);
  if (!query.ok) return query;
  const { consistency, missing, revision, versions, timeout } = query.value;
  const options = { consistency, revision, ...timeout };
  return ok({ options, missingStatus: missing === "404" ? 404 : 204, versions });
}

function writeOptions(
  request: Request,
  parameters: Parameters,
  service: Service,
): Result<WriteOptions, HttpError> {
  const refused = checkContentHeaders(request);
  if (refused !== null) return err(refused);
  const timeout = parseTimeoutParameter(parameters, service);
  if (!timeout.ok) return timeout;
  const conditions = writeConditions(request);
  if (!conditions.ok) return conditions;
  const once = idempotencyKeyOf(request);
  if (conditions.value === undefined) return ok({ ...timeout.value, ...once, ...jobOf(request) });
  return ok({ ...timeout.value, ...once, ...jobOf(request), conditions: conditions.value });
}

/** Refuses Content-Range and Content-Encoding, because the body is stored as the whole value. */
export function checkContentHeaders(request: Request): HttpError | null {
  if (request.header("content-range") !== null) {
    return refusal("notImplemented", "A part of a value cannot be written.");
  }
  const encoding = request.header("content-encoding");
  if (encoding !== null && encoding.toLowerCase() !== "identity") {
    return refusal("encodingUnsupported", "Content-Encoding cannot be stored with a value.");
  }
  return null;
}

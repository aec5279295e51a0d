/**
 * GET /v1/storage/keys: the items in a range of keys in pages, as JSON, or as NDJSON (one item on
 * each line) if the client prefers it.
 *
 * If a page is not the last one, `next64` in the JSON and the header `Keva-Next` contain what to
 * send as `after64` for the next page. A page shows the items as of one revision. The next page shows
 * the newest one, unless the client sends `revision`.
 */

import * as z from "zod";
import { EMPTY, limits, ok, type Result } from "../../base/mod.ts";
import type {
  Caller,
  ListAnswer,
  Listed,
  ListRequest,
  PastOptions,
  Service,
} from "../../service/mod.ts";
import { Accept } from "../http/accept.ts";
import type { HttpError } from "../http/errors.ts";
import { JsonWriter } from "../http/json_bytes.ts";
import { itemFields, versionFields, versions } from "./item_fields.ts";
import {
  bytesOf,
  bytesParameters,
  consistency,
  flagOf,
  flagParameter,
  invalid,
  prefix,
  readOptions,
  revision,
  REVISION_ERRORS,
  timeout,
  wrong,
} from "./parameters.ts";
import type { Request } from "../http/request.ts";
import { problemResponse, type Response, UNBUFFERED } from "../http/response.ts";
import { json, READ_ERRORS, type Route, success } from "../http/route.ts";
import type { Parameters, Target } from "../http/target.ts";

const count = z.int().min(0);

const page = () =>
  z.strictObject({
    revision: count,
    consistency: z.enum(["linearizable", "stale"]),
    items: z.array(z.strictObject({
      key: z.string().optional(),
      keyBase64: z.base64().optional(),
      revision: count.optional(),
      contentType: z.string().optional(),
      expiresMs: count.optional(),
      lease: z.string().optional(),
      createdRevision: count.optional(),
      version: count.optional(),
      bytes: count.optional(),
      value: z.string().optional(),
      valueBase64: z.base64().optional(),
    })),
    next64: z.string().optional(),
  });

export const listRoute: Route = {
  method: "GET",
  path: "/v1/storage/keys",
  id: "list",
  summary: "The items under a prefix, in pages",
  description: "The items in a range of keys, a page at a time, each page as of one revision. " +
    "For one state on all pages, send the revision of the first with the others. As " +
    "application/x-ndjson, where Accept prefers it, each line is an item.",
  permission: "read",
  handle: listKeys,
  query: {
    ...prefix,
    ...bytesParameters("start", "From this key on.", { text: "a", base64url: "YQ" }),
    ...bytesParameters("end", "Up to this key, without it.", { text: "z", base64url: "eg" }),
    ...bytesParameters("after", "Behind this key, in the order that is asked for.", {
      text: "a",
      base64url: "YQ",
    }),
    limit: {
      description: "So many items at most on the page.",
      schema: {
        type: "integer",
        minimum: 1,
        maximum: limits.listItemsMax,
        default: limits.listItemsMax,
      },
      example: 10,
    },
    reverse: flagParameter("From the last key to the first."),
    values: flagParameter("Values too; excludes keys_only."),
    keys_only: flagParameter("Keys and nothing else; excludes values and versions."),
    versions,
    revision,
    consistency,
    timeout,
  },
  responses: success("A page.", { ...json(page), "application/x-ndjson": null }),
  errors: [...READ_ERRORS, ...REVISION_ERRORS],
};

const LIMIT = /^[1-9][0-9]{0,8}$/;
const NDJSON = "application/x-ndjson";
const JSON_TYPE = "application/json";
/** Clients use all of these names for NDJSON. */
const NDJSON_NAMES = [
  NDJSON,
  "application/ndjson",
  "application/jsonl",
  "application/x-jsonl",
] as const;

/** How much of each item the page contains. */
type Detail = { readonly keysOnly: boolean; readonly values: boolean; readonly versions: boolean };
type Asked = { readonly list: ListRequest; readonly detail: Detail; readonly read: PastOptions };

async function listKeys(
  request: Request,
  service: Service,
  caller: Caller,
  { parameters }: Target,
): Promise<Response> {
  const asked = askedFor(parameters, service);
  if (!asked.ok) return problemResponse(asked.error);
  const lines = new Accept(request.header("accept")).prefers(NDJSON_NAMES, JSON_TYPE);
  const { list, detail, read } = asked.value;
  const answer = await service.list(caller, list, read);
  if (!answer.ok) return problemResponse(answer.error);
  const writer = new JsonWriter(service);
  return await pageResponse(answer.value, { detail, lines, writer });
}

type Page = { readonly detail: Detail; readonly lines: boolean; readonly writer: JsonWriter };

async function pageResponse(
  answer: ListAnswer,
  { detail, lines, writer }: Page,
): Promise<Response> {
  const { revision, consistency } = answer;
  const next = answer.next?.toBase64({ alphabet: "base64url", omitPadding: true });
  const headers = {
    "Content-Type": lines ? NDJSON : JSON_TYPE,
    "Keva-Revision": String(revision),
    "Keva-Consistency": consistency,
    ...UNBUFFERED,
    ...next !== undefined && { "Keva-Next": next },
  };
  if (!lines) writer.raw(`${JSON.stringify({ revision, consistency }).slice(0, -1)},"items":[`);
  for (const [position, listed] of answer.items.entries()) {
    if (!lines && position > 0) writer.raw(",");
    await writer.object(fieldsOf(listed, detail));
    if (lines) writer.raw("\n");
  }
  if (!lines) writer.raw(next === undefined ? "]}\n" : `],"next64":"${next}"}\n`);
  return { status: 200, headers, body: await writer.finish() };
}

function fieldsOf({ key, item }: Listed, detail: Detail): Record<string, unknown> {
  if (detail.keysOnly) return { key };
  return {
    key,
    ...itemFields(item),
    ...detail.versions && versionFields(item),
    bytes: item.value.length,
    ...detail.values && { value: item.value },
  };
}

function askedFor(parameters: Parameters, service: Service): Result<Asked, HttpError> {
  const detail = detailOf(parameters);
  if (!detail.ok) return detail;
  const list = listRequest(parameters, detail.value.values);
  if (!list.ok) return list;
  const read = readOptions(parameters, service);
  return read.ok ? ok({ list: list.value, detail: detail.value, read: read.value }) : read;
}

function listRequest(
  parameters: Parameters,
  values: boolean,
): Result<ListRequest, HttpError> {
  const prefix = bytesOf(parameters, "prefix");
  if (!prefix.ok) return prefix;
  const start = bytesOf(parameters, "start");
  if (!start.ok) return start;
  const end = bytesOf(parameters, "end");
  if (!end.ok) return end;
  const after = bytesOf(parameters, "after");
  if (!after.ok) return after;
  const reverse = flagOf(parameters, "reverse");
  if (!reverse.ok) return reverse;
  const limit = limitOf(parameters);
  if (!limit.ok) return limit;
  return ok({
    prefix: prefix.value ?? EMPTY,
    start: start.value,
    end: end.value,
    after: after.value,
    reverse: reverse.value,
    limit: limit.value,
    values,
  });
}

function limitOf(parameters: Parameters): Result<number, HttpError> {
  const text = parameters.get("limit") ?? String(limits.listItemsMax);
  const limit = LIMIT.test(text) ? Number(text) : 0;
  if (limit > 0 && limit <= limits.listItemsMax) return ok(limit);
  return invalid("limit", text, `1 to ${limits.listItemsMax}`);
}

function detailOf(parameters: Parameters): Result<Detail, HttpError> {
  const values = flagOf(parameters, "values");
  if (!values.ok) return values;
  const keysOnly = flagOf(parameters, "keys_only");
  if (!keysOnly.ok) return keysOnly;
  const versions = flagOf(parameters, "versions");
  if (!versions.ok) return versions;
  if (keysOnly.value && (values.value || versions.value)) {
    return wrong(`${values.value ? "values" : "versions"} and keys_only exclude each other.`);
  }
  return ok({ keysOnly: keysOnly.value, values: values.value, versions: versions.value });
}

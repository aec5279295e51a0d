/**
 * GET /v1/storage/keys: the items in a range of keys in pages, as JSON, or as NDJSON (one item on
 * each line) if the client prefers it.
 *
 * If a page is not the last one, `next64` in the JSON and the header `Keva-Next` contain what to
 * send as `after64` for the next page. A page shows the items as of one revision. The next page
 * shows the newest one, unless the client sends `revision`.
 *
 * With `delimiter`, folders stand among the items, so that one order and one cursor serve both.
 */

import * as z from "zod";
import { EMPTY, limits, ok } from "../../base/mod.ts";
import type { ListAnswer, ListEntry } from "../service/mod.ts";
import { Accept } from "../http/accept.ts";
import { defineRoute } from "../http/define_route.ts";
import { JsonWriter } from "../http/json_bytes.ts";
import { NO_PROXY_BUFFERING, type Response } from "../http/response.ts";
import { json, READ_ERRORS, type Route, success } from "../http/route.ts";
import { itemFields, PARTIAL_HEADER, versionFields, versionsParameter } from "./item_fields.ts";
import {
  base64url,
  bytes,
  consistency,
  flag,
  invalidParameter,
  limit,
  prefixParameters,
  revision,
  REVISION_ERRORS,
  timeout,
} from "./parameters.ts";

const count = z.int().min(0);

const page = () =>
  z.strictObject({
    revision: count,
    consistency: z.enum(["linearizable", "stale"]),
    partial: z.literal(true).optional(),
    items: z.array(z.strictObject({
      key: z.string().optional(),
      keyBase64: z.base64().optional(),
      folder: z.literal(true).optional(),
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

export const listRoute: Route = defineRoute({
  method: "GET",
  path: "/v1/storage/keys",
  id: "list",
  summary: "The items under a prefix, in pages",
  description: "The items in a range of keys, a page at a time, each page as of one revision. " +
    "For one state on all pages, send the revision of the first with the others. As " +
    "application/x-ndjson, where Accept prefers it, each line is an item. `partial` and the " +
    "header Keva-Partial say that the caller may read only a part of the range.",
  permission: "read",
  query: {
    ...prefixParameters,
    delimiter: bytes(
      `List one level: keys that contain these 1 to ${limits.delimiterBytesMax} bytes after the ` +
        "prefix are replaced by one entry for each folder. It has `folder: true`, and as its key " +
        "their beginning up to and including the delimiter. A page has at most " +
        `${limits.listFoldersMax} folders.`,
      "/",
    ),
    delimiter64: base64url("delimiter", "Lw"),
    start: bytes("From this key on.", "a"),
    start64: base64url("start", "YQ"),
    end: bytes("Up to this key, without it.", "z"),
    end64: base64url("end", "eg"),
    after: bytes("After this key, or after its folder, in the order that is asked for.", "a"),
    after64: base64url("after", "YQ"),
    limit,
    reverse: flag("From the last key to the first."),
    values: flag("Values too; excludes keys_only."),
    keys_only: flag("Keys and nothing else; excludes values and versions."),
    versions: versionsParameter,
    revision,
    consistency,
    timeout,
  },
  responses: success("A page.", { ...json(page), "application/x-ndjson": null }),
  errors: [...READ_ERRORS, ...REVISION_ERRORS],
  async run({ request, service, caller, query, options }) {
    const { prefix = EMPTY, start, end, after, reverse, limit = limits.listItemsMax } = query;
    const { values, keys_only: keysOnly, versions, consistency, revision, delimiter } = query;
    if (delimiter && (delimiter.length === 0 || delimiter.length > limits.delimiterBytesMax)) {
      return invalidParameter(
        `delimiter has ${delimiter.length} bytes; allowed: 1 to ${limits.delimiterBytesMax}.`,
      );
    }
    if (keysOnly && (values || versions)) {
      return invalidParameter(
        `${values ? "values" : "versions"} and keys_only exclude each other.`,
      );
    }
    const lines = new Accept(request.header("accept")).prefers(NDJSON_NAMES, JSON_TYPE);
    const list = { prefix, delimiter, start, end, after, reverse, limit, values };
    const answer = await service.list(caller, list, { ...options, consistency, revision });
    if (!answer.ok) return answer;
    const detail = { keysOnly, values, versions };
    return ok(
      await pageResponse(answer.value, {
        detail,
        lines,
        writer: new JsonWriter(service.turnsOf(caller)),
      }),
    );
  },
});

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
type Page = { readonly detail: Detail; readonly lines: boolean; readonly writer: JsonWriter };

async function pageResponse(
  answer: ListAnswer<ListEntry>,
  { detail, lines, writer }: Page,
): Promise<Response> {
  const { revision, consistency, isPartial } = answer;
  const next = answer.next?.toBase64({ alphabet: "base64url", omitPadding: true });
  const headers = {
    "Content-Type": lines ? NDJSON : JSON_TYPE,
    "Keva-Revision": String(revision),
    "Keva-Consistency": consistency,
    ...NO_PROXY_BUFFERING,
    ...isPartial && PARTIAL_HEADER,
    ...next !== undefined && { "Keva-Next": next },
  };
  const head = { revision, consistency, ...isPartial && { partial: true } };
  if (!lines) writer.raw(`${JSON.stringify(head).slice(0, -1)},"items":[`);
  for (const [position, listed] of answer.items.entries()) {
    if (!lines && position > 0) writer.raw(",");
    await writer.object(fieldsOf(listed, detail));
    if (lines) writer.raw("\n");
  }
  if (!lines) writer.raw(next === undefined ? "]}\n" : `],"next64":"${next}"}\n`);
  return { status: 200, headers, body: await writer.finish() };
}

function fieldsOf(entry: ListEntry, detail: Detail): Record<string, unknown> {
  if (entry.item === null) return { key: entry.key, folder: true };
  const { key, item, unreadBytes } = entry;
  if (detail.keysOnly) return { key };
  return {
    key,
    ...itemFields(item),
    ...detail.versions && versionFields(item),
    bytes: unreadBytes ?? item.value.length,
    ...detail.values && { value: item.value },
  };
}

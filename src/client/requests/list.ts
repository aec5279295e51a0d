/** Reads a list page by page. All pages show the revision of the first one. */

import { KevaError, notKevaError } from "../error.ts";
import { bytesFromJsonField, pickLeaseOrExpiry } from "../encoding/json_fields.ts";
import { bytesParameter, momentParameter, withParameters } from "../encoding/key_target.ts";
import type {
  FolderListOptions,
  KeyReader,
  ListEntry,
  ListOptions,
  RevisionOptions,
  ValueReader,
} from "../types.ts";
import { readable } from "../encoding/values.ts";

export type ListPageFetcher = (target: string) => Promise<Record<string, unknown>>;

const LIST_ROUTE = "/v1/storage/keys";
const PAGE_ITEMS_MAX = 1_000;

export async function* list(
  requestPage: ListPageFetcher,
  options: Partial<FolderListOptions>,
): AsyncGenerator<ListEntry & KeyReader & ValueReader, void, void> {
  let rest = options;
  for (let left = options.limit ?? Infinity; left > 0;) {
    const limit = Math.min(left, options.pageItems ?? PAGE_ITEMS_MAX);
    const page = await pageOf(requestPage, parametersOf({ ...rest, limit })).catch((error) => {
      throw rest === options ? error : ofLaterPage(error, rest.revision as number);
    });
    const { items, next64, revision, partial } = page;
    if (partial === true) options.onPartial?.();
    const entries = (items as readonly Record<string, unknown>[]).map(entryOf);
    yield* entries.map(readable);
    if (next64 === undefined) return;
    left -= entries.length;
    const after = Uint8Array.fromBase64(String(next64), { alphabet: "base64url" });
    rest = { ...options, after, revision: Number(revision) };
  }
}

/** The node's own words would puzzle a caller that has asked for no revision. */
function ofLaterPage(cause: unknown, revision: number): unknown {
  if (!(cause instanceof KevaError) || cause.code !== "revisionCompacted") return cause;
  const message = `the list is incomplete, because its revision ${revision} has left the history`;
  const next = "List the keys again; if this recurs, read faster or keep a longer history.";
  return new KevaError({ ...cause, message, next, cause });
}

async function pageOf(
  requestPage: ListPageFetcher,
  parameters: Record<string, string>,
): Promise<Record<string, unknown>> {
  try {
    return await requestPage(withParameters(LIST_ROUTE, parameters));
  } catch (error) {
    // If a stale read fails because the node lags behind the revision, retry it as linearizable.
    const { consistency, ...linearizable } = parameters;
    const isBehind = error instanceof KevaError && error.code === "revisionFuture";
    if (isBehind && consistency !== undefined) return await pageOf(requestPage, linearizable);
    throw error;
  }
}

export async function revisionAt(
  requestPage: ListPageFetcher,
  { at, consistency = "linearizable" }: RevisionOptions,
): Promise<number> {
  const read = queryParametersForRead({ consistency, revision: at ?? "now" });
  // An empty range needs no permission, and the node need not find any item.
  const range = { start: "a", end: "a" };
  return Number(
    (await pageOf(requestPage, { keys_only: "true", limit: "1", ...read, ...range }))["revision"],
  );
}

/** The query parameters that `list` and `get` share. */
export function queryParametersForRead(
  { consistency, revision, versions }: Pick<ListOptions, "consistency" | "revision" | "versions">,
): Record<string, string> {
  return {
    ...consistency === "stale" && { consistency },
    ...revision !== "now" && momentParameter("revision", revision),
    ...versions === true && { versions: "true" },
  };
}

function parametersOf(options: Partial<FolderListOptions>): Record<string, string> {
  const { prefix, delimiter, start, end, after, reverse, values } = options;
  return {
    ...bytesParameter("prefix", prefix?.length === 0 ? undefined : prefix),
    ...bytesParameter("delimiter", delimiter),
    ...bytesParameter("start", start),
    ...bytesParameter("end", end),
    ...bytesParameter("after", after),
    ...reverse === true && { reverse: "true" },
    ...values === true && { values: "true" },
    ...queryParametersForRead(options),
    limit: String(options.limit),
  };
}

function entryOf(item: Record<string, unknown>): ListEntry {
  const key = bytesFromJsonField(item, "key");
  if (key === undefined) throw notKevaError("the node listed an item without a key");
  if (item["folder"] === true) return { key, folder: true };
  const { revision, contentType, createdRevision, version, bytes } = item;
  const about = {
    revision: Number(revision),
    contentType: String(contentType),
    ...pickLeaseOrExpiry(item),
    ...version !== undefined &&
      { createdRevision: Number(createdRevision), version: Number(version) },
    bytes: Number(bytes),
  };
  const value = bytesFromJsonField(item, "value");
  return value === undefined ? { key, ...about } : { key, ...about, value };
}

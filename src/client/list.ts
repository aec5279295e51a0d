/** Reads a list page by page. Without a revision, each page shows the newest state. */

import { KevaError, notKevaError } from "./error.ts";
import { bytesFromJsonField, pickLeaseOrExpiry } from "./json_fields.ts";
import { bytesParameter, withParameters } from "./key_target.ts";
import type { Listed, ListOptions } from "./types.ts";

export type ListPageFetcher = (target: string) => Promise<Record<string, unknown>>;

const LIST_ROUTE = "/v1/storage/keys";
const PAGE_ITEMS_MAX = 1_000;

export async function* list(
  requestPage: ListPageFetcher,
  options: ListOptions,
): AsyncGenerator<Listed, void, void> {
  let left = options.limit ?? Infinity;
  let parameters = parametersOf(options);
  while (left > 0) {
    const limit = String(Math.min(left, options.pageItems ?? PAGE_ITEMS_MAX));
    const { items, next64, revision } = await pageOf(requestPage, { ...parameters, limit });
    for (const item of items as readonly Record<string, unknown>[]) {
      left--;
      yield itemOf(item);
    }
    if (next64 === undefined) return;
    const { after: _, after64: __, ...rest } = parameters;
    parameters = { ...rest, after64: String(next64) };
    if (options.revision === "now") parameters["revision"] ??= String(revision);
  }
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

export async function currentRevision(requestPage: ListPageFetcher): Promise<number> {
  return Number((await pageOf(requestPage, { keys_only: "true", limit: "1" }))["revision"]);
}

/** The query parameters that `list` and `get` share. Unset ones are omitted for older nodes. */
export function queryParametersForRead(
  { consistency, revision, versions }: Pick<ListOptions, "consistency" | "revision" | "versions">,
): Record<string, string> {
  return {
    ...consistency === "stale" && { consistency },
    ...revision !== undefined && revision !== "now" && { revision: String(revision) },
    ...versions === true && { versions: "true" },
  };
}

function parametersOf(options: ListOptions): Record<string, string> {
  const { prefix, start, end, after, reverse, values } = options;
  return {
    ...bytesParameter("prefix", prefix?.length === 0 ? undefined : prefix),
    ...bytesParameter("start", start),
    ...bytesParameter("end", end),
    ...bytesParameter("after", after),
    ...reverse === true && { reverse: "true" },
    ...values === true && { values: "true" },
    ...queryParametersForRead(options),
  };
}

function itemOf(item: Record<string, unknown>): Listed {
  const { revision, contentType, createdRevision, version, bytes } = item;
  const about = {
    revision: Number(revision),
    contentType: String(contentType),
    ...pickLeaseOrExpiry(item),
    ...version !== undefined &&
      { createdRevision: Number(createdRevision), version: Number(version) },
    bytes: Number(bytes),
  };
  const key = bytesFromJsonField(item, "key");
  const value = bytesFromJsonField(item, "value");
  if (key === undefined) throw notKevaError("the node listed an item without a key");
  return value === undefined ? { key, ...about } : { key, ...about, value };
}

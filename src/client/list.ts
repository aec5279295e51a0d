/** Reads a list page by page. Without a revision, each page shows the newest state. */

import { compareBytes, EMPTY, folderOf, latin1Bytes, prefixEnd } from "../base/mod.ts";
import { KevaError, notKevaError } from "./error.ts";
import { bytesFromJsonField, pickLeaseOrExpiry } from "./json_fields.ts";
import { bytesOf, bytesParameter, momentParameter, withParameters } from "./key_target.ts";
import type {
  FolderListOptions,
  KeyReader,
  ListEntry,
  ListOptions,
  RevisionOptions,
  ValueReader,
} from "./types.ts";
import { readable } from "./values.ts";

export type ListPageFetcher = (target: string) => Promise<Record<string, unknown>>;

const LIST_ROUTE = "/v1/storage/keys";
const PAGE_ITEMS_MAX = 1_000;
/** The pages of {@link readAndGroupPage} are short, because one folder may fill them. */
const GROUPED_ITEMS_MAX = 100;

type PageRequest = Partial<FolderListOptions> & { readonly limit: number };

type Page = {
  readonly entries: readonly ListEntry[];
  /** The `after` of the next page. Undefined on the last page. */
  readonly next: Uint8Array | undefined;
  readonly revision: number;
};

export async function* list(
  requestPage: ListPageFetcher,
  options: Partial<FolderListOptions>,
): AsyncGenerator<ListEntry & KeyReader & ValueReader, void, void> {
  let read = readPage;
  let rest = options;
  for (let left = options.limit ?? Infinity; left > 0;) {
    const request = { ...rest, limit: Math.min(left, options.pageItems ?? PAGE_ITEMS_MAX) };
    const { entries, next, revision } = await read(requestPage, request).catch((error) => {
      const isOlderNode = error instanceof KevaError && error.code === "parameterUnknown";
      if (!isOlderNode || !options.delimiter?.length || read !== readPage) throw error;
      read = readAndGroupPage;
      return read(requestPage, request);
    });
    yield* entries.map(readable);
    if (next === undefined) return;
    left -= entries.length;
    rest = { ...rest, after: next, ...rest.revision !== undefined && { revision } };
  }
}

async function readPage(requestPage: ListPageFetcher, request: PageRequest): Promise<Page> {
  const { items, next64, revision, partial } = await pageOf(requestPage, parametersOf(request));
  if (partial === true) request.onPartial?.();
  return {
    entries: (items as readonly Record<string, unknown>[]).map(entryOf),
    next: next64 === undefined
      ? undefined
      : latin1Bytes(atob(String(next64).replaceAll("-", "+").replaceAll("_", "/"))),
    revision: Number(revision),
  };
}

/** Reads a page with folders from a node of an older release, which lists only keys. */
async function readAndGroupPage(requestPage: ListPageFetcher, request: PageRequest): Promise<Page> {
  const { prefix = EMPTY, delimiter = EMPTY, start = EMPTY, after = EMPTY } = request;
  const level = { prefix: bytesOf(prefix), delimiter: bytesOf(delimiter) };
  const flat = {
    ...request,
    delimiter: undefined,
    limit: Math.min(request.limit, GROUPED_ITEMS_MAX),
  };
  const passed = folderOf(bytesOf(after), level);
  if (passed !== null && request.reverse) flat.after = passed;
  else if (passed !== null) {
    const beyond = prefixEnd(passed);
    if (beyond === null) flat.end = passed;
    else if (compareBytes(beyond, bytesOf(start)) > 0) flat.start = beyond;
  }
  const page = await readPage(requestPage, flat);
  const entries: ListEntry[] = [];
  for (const item of page.entries) {
    const key = folderOf(item.key, level);
    if (key === null) entries.push(item);
    else if (compareBytes(key, entries.at(-1)?.key ?? EMPTY) !== 0) {
      entries.push({ key, folder: true });
    }
  }
  return { ...page, entries };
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

/** The query parameters that `list` and `get` share. Unset ones are omitted for older nodes. */
export function queryParametersForRead(
  { consistency, revision, versions }: Pick<ListOptions, "consistency" | "revision" | "versions">,
): Record<string, string> {
  return {
    ...consistency === "stale" && { consistency },
    ...revision !== "now" && momentParameter("revision", revision),
    ...versions === true && { versions: "true" },
  };
}

function parametersOf(options: PageRequest): Record<string, string> {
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

/** Reads the changes of keys and the differences between two moments, and reverts them. */

import { notKevaError } from "../error.ts";
import { bytesFromJsonField, pickLeaseOrExpiry } from "../encoding/json_fields.ts";
import { bytesParameter, momentParameter, withParameters } from "../encoding/key_target.ts";
import type {
  Difference,
  DiffOptions,
  HistoryOptions,
  KeySelection,
  PastChange,
  ReadableDifference,
  RevertAnswer,
  RevertOptions,
  Version,
} from "../types.ts";
import { readable } from "../encoding/values.ts";

type Fields = Record<string, unknown>;
export type Send = (method: "GET" | "POST", target: string) => Promise<Fields>;

const ROUTE = "/v1/history";
const PAGE_ITEMS_MAX = 1_000;

/** Returns the revision after which all changes were listed, unless the limit came first. */
export async function* history(
  send: Send,
  options: HistoryOptions,
): AsyncGenerator<PastChange, number | undefined, void> {
  let rest = { ...readParameters(options), ...momentParameter("since", options.since) };
  for (let left = options.limit ?? Infinity; left > 0;) {
    const limit = String(Math.min(left, PAGE_ITEMS_MAX));
    const page = await send("GET", withParameters(ROUTE, { ...rest, limit }));
    const { changes, since, next, partial } = page;
    if (partial === true) options.onPartial?.();
    yield* (changes as Fields[]).map(changeOf);
    if (next === undefined) return Number(since);
    left -= (changes as Fields[]).length;
    // An age would mean a later moment with each page.
    rest = {
      ...rest,
      next: String(next),
      ...options.since !== undefined && { since: String(since) },
    };
  }
  return undefined;
}

export async function* diff(
  send: Send,
  options: DiffOptions,
): AsyncGenerator<ReadableDifference, void, void> {
  for (let rest = spanParameters(options);;) {
    const target = withParameters(`${ROUTE}/diff`, {
      ...readParameters(options),
      ...options.job !== undefined && { job: options.job },
      ...rest,
    });
    const page = await send("GET", target);
    if (page["partial"] === true) options.onPartial?.();
    yield* (page["differences"] as Fields[]).map(differenceOf);
    if (page["next64"] === undefined) return;
    rest = nextPage(page);
  }
}

/** Has the node revert in one transaction. */
export async function revertOnNode(send: Send, options: RevertOptions): Promise<RevertAnswer> {
  const { conflicts = "fail" } = options;
  const target = withParameters(`${ROUTE}/revert`, {
    ...keyParameters(options),
    ...options.job !== undefined && { job: options.job },
    ...options.leased === true && { leased: "true" },
    // Nodes of 0.4.0 refuse the parameter, so it is sent only where it is needed.
    ...options.all === true && options.prefix?.length === 0 && { all: "true" },
    ...conflicts !== "fail" && { conflicts },
    ...spanParameters(options),
  });
  const answer = await send("POST", target);
  return {
    reverted: Number(answer["reverted"]),
    kept: Number(answer["kept"]),
    skipped: Number(answer["skipped"] ?? 0),
    revisions: answer["reverted"] === 0 ? [] : [Number(answer["revision"])],
  };
}

function keyParameters({ key, prefix }: KeySelection): Record<string, string> {
  return { ...bytesParameter("key", key), ...bytesParameter("prefix", prefix) };
}

function readParameters(options: HistoryOptions | DiffOptions): Record<string, string> {
  const { values, consistency } = options;
  return {
    ...keyParameters(options),
    ...values === true && { values: "true" },
    ...consistency === "stale" && { consistency },
  };
}

function spanParameters({ since, until }: DiffOptions | RevertOptions): Record<string, string> {
  return { ...momentParameter("since", since), ...momentParameter("until", until) };
}

function nextPage({ since, until, next64 }: Fields): Record<string, string> {
  return { since: String(since), until: String(until), after64: String(next64) };
}

function changeOf(fields: Fields): PastChange {
  const { author, job, cause } = fields as Pick<PastChange, "author" | "job" | "cause">;
  const about = {
    key: keyOf(fields),
    revision: Number(fields["revision"]),
    timeMs: Number(fields["timeMs"]),
    ...author !== undefined && { author },
    ...job !== undefined && { job },
    ...cause !== undefined && { cause },
    ...fields["withheld"] === true && { withheld: true as const },
  };
  return fields["kind"] === "put"
    ? readable({ kind: "put", ...about, ...versionOf(fields) })
    : readable({ kind: "delete", ...about });
}

function differenceOf(fields: Fields): ReadableDifference {
  const { before, after } = fields as { before?: Fields; after?: Fields };
  const { kept, afterwards, againAt } = fields as Pick<
    Difference,
    "againAt" | "kept" | "afterwards"
  >;
  return readable({
    key: keyOf(fields),
    before: before ? readable(versionOf(before)) : null,
    after: after ? readable(versionOf(after)) : null,
    ...kept !== undefined && { kept },
    ...afterwards !== undefined && { afterwards },
    ...againAt !== undefined && { againAt },
  });
}

function keyOf(fields: Fields): Uint8Array {
  const key = bytesFromJsonField(fields, "key");
  if (key === undefined) throw notKevaError("the node listed a change without a key");
  return key;
}

function versionOf(fields: Fields): Version {
  const value = bytesFromJsonField(fields, "value");
  return {
    revision: Number(fields["revision"]),
    contentType: String(fields["contentType"]),
    ...pickLeaseOrExpiry(fields),
    bytes: Number(fields["bytes"]),
    ...value && { value },
  };
}

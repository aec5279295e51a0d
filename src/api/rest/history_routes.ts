/** The routes under /v1/history that list changes, compare two revisions, and go back to one. */

import * as z from "zod";
import { EMPTY, limits, ok, prefixEnd } from "../../base/mod.ts";
import { CONFLICT_RULES, KEPT_REASONS } from "../../model/mod.ts";
import { type KeyOrRange, parseJob, type Version } from "../service/mod.ts";
import { defineRoute, jsonRoute, type Parsed } from "../http/define_route.ts";
import { jsonResponseWithLongArray } from "../http/json_bytes.ts";
import {
  json,
  KEY_ERRORS,
  READ_ERRORS,
  type Route,
  success,
  textParameter,
  WRITE_ERRORS,
} from "../http/route.ts";
import { itemFields } from "./item_fields.ts";
import { LEASE_ERRORS } from "./lifetime.ts";
import {
  base64url,
  bytes,
  choice,
  consistency,
  disallowedValueError,
  flag,
  invalidParameter,
  limit,
  moment,
  optional,
  prefixParameters,
  required,
  REVISION_ERRORS,
  timeout,
} from "./parameters.ts";
import { jobHeader } from "../http/job.ts";

const count = z.int().min(0);
const partial = z.literal(true).optional()
  .describe("The caller may read only a part of the keys; the others are left out.");
const keyFields = { key: z.string().optional(), keyBase64: z.base64().optional() };
const versionSchema = () =>
  z.strictObject({
    revision: count,
    contentType: z.string(),
    expiresMs: count.optional(),
    lease: z.string().optional(),
    bytes: count,
    value: z.string().optional(),
    valueBase64: z.base64().optional(),
  });

const keys = {
  key: bytes("Only this key; excludes prefix.", "greeting"),
  key64: base64url("key", "Z3JlZXRpbmc"),
  ...prefixParameters,
};
const page = { limit, values: flag("Values too."), consistency, timeout };
const afterKey = {
  after: bytes("Only the keys after this one; next64 of an answer is its after64.", "a"),
  after64: base64url("after", "YQ"),
};
const errors = [...KEY_ERRORS, ...READ_ERRORS, ...REVISION_ERRORS];

const CURSOR = /^(\d{1,15})(?:\.(\d{1,9}))?$/;

const next = optional(
  textParameter("The next of the previous page.", "17"),
  (text, name) => {
    const [, revision, position = Infinity] = CURSOR.exec(text) ?? [];
    return revision === undefined
      ? disallowedValueError(name, text, "the next of a page")
      : ok({ revision: Number(revision), position: Number(position) });
  },
);

const job = optional(
  textParameter("Only the writes with this Keva-Job.", "5e1f00d1"),
  (text, name) => {
    const job = parseJob(text);
    return job === undefined
      ? disallowedValueError(name, text, "eight hexadecimal digits")
      : ok(job);
  },
);

const changesRoute = defineRoute({
  method: "GET",
  path: "/v1/history",
  id: "history",
  summary: "Who changed a key, and when",
  description: "The changes of a key or under a prefix, the newest first, as far as the history " +
    "of the node reaches: back to the revision `since` of the last page. A page that has `next` " +
    "is not the last one, even if it is empty.",
  permission: "read",
  query: { ...keys, since: moment("Only the changes after this moment"), next, ...page },
  responses: success(
    "A page.",
    json(() =>
      z.strictObject({
        since: count,
        next: z.string().optional(),
        partial,
        changes: z.array(
          versionSchema().partial().extend({
            ...keyFields,
            kind: z.enum(["put", "delete"]),
            revision: count,
            timeMs: count,
            author: z.string().optional(),
            job: z.string().optional(),
            cause: z.enum(["expiry", "leaseEnd"]).optional(),
            withheld: z.literal(true).optional()
              .describe("The value is left out: it was gone before the caller's name existed."),
          }),
        ),
      })
    ),
  ),
  errors,
  async run({ service, caller, query, options }) {
    const { since, next: from, limit = limits.listItemsMax, values, consistency } = query;
    const keys = keysOf(query);
    if (!keys.ok) return keys;
    const request = { keys: keys.value, since, from, limit, values };
    const answer = await service.history.changes(caller, request, { ...options, consistency });
    if (!answer.ok) return answer;
    const { next: rest } = answer.value;
    const next = rest === null
      ? undefined
      : [rest.revision, rest.position].filter(Number.isFinite).join(".");
    const changes = answer.value.changes.map(({ item, ...change }) => ({
      kind: item === null ? "delete" : "put",
      ...change,
      ...item && versionFields(item, values && !change.withheld),
    }));
    const head = { since: answer.value.since, next, partial: answer.value.isPartial || undefined };
    return ok(await jsonResponseWithLongArray(service.turnsOf(caller), head, ["changes", changes]));
  },
});

const differencesRoute = defineRoute({
  method: "GET",
  path: "/v1/history/diff",
  id: "diff",
  summary: "What differs between two moments",
  description: "The keys whose items differ between two moments, in pages. Send `since` and " +
    "`until` of the first page with the others. `kept` says why a revert leaves a key alone. " +
    "`afterwards` is set if the key has changed after `until`; `reverted` means to the earlier item. " +
    "If it has the later item again, `againAt` is its revision now, and only `conflicts=fail` minds.",
  permission: "read",
  query: {
    ...keys,
    since: required(moment("The earlier moment"), "the moment to compare with"),
    until: moment("The later moment, by default now"),
    job,
    ...afterKey,
    ...page,
  },
  responses: success(
    "A page.",
    json(() =>
      z.strictObject({
        since: count,
        until: count,
        next64: z.string().optional(),
        partial,
        differences: z.array(z.strictObject({
          ...keyFields,
          kept: z.enum(KEPT_REASONS).optional(),
          afterwards: z.enum(["changed", "reverted"]).optional(),
          againAt: count.optional(),
          before: versionSchema().optional(),
          after: versionSchema().optional(),
        })),
      })
    ),
  ),
  errors,
  async run({ service, caller, query, options }) {
    const { since, until, job, after, limit = limits.listItemsMax, values, consistency } = query;
    const keys = keysOf(query);
    if (!keys.ok) return keys;
    const request = { keys: keys.value, since, until, job, after, limit, values };
    const answer = await service.history.differences(caller, request, { ...options, consistency });
    if (!answer.ok) return answer;
    const { differences, next, isPartial, ...revisions } = answer.value;
    const objects = differences.map(({ key, kept, afterwards, againAt, before, after }) => ({
      key,
      kept,
      afterwards,
      againAt,
      ...before && { before: new Map(Object.entries(versionFields(before, values))) },
      ...after && { after: new Map(Object.entries(versionFields(after, values))) },
    }));
    const head = { ...revisions, ...nextField(next), partial: isPartial || undefined };
    const turns = service.turnsOf(caller);
    return ok(await jsonResponseWithLongArray(turns, head, ["differences", objects]));
  },
});

const revertRoute = jsonRoute({
  method: "POST",
  path: "/v1/history/revert",
  id: "revert",
  summary: "Undo the changes between two moments",
  description: "Gives the keys that differ between `since` and `until` their earlier items, in " +
    "one transaction. By default it fails if one has changed after `until`, unless to that " +
    "item, so it can be repeated with the same revisions. It needs `key`, `prefix` or `all`, and the " +
    "permissions to read and to write all such keys.",
  permission: "write",
  query: {
    ...keys,
    since: required(moment("The moment to go back to"), "the moment to go back to"),
    until: moment("The moment that the caller has seen, by default now"),
    job,
    ...afterKey,
    all: flag("Revert all keys, if neither key nor prefix nor job is given."),
    in_parts: flag("If one transaction is not enough, write the first part, and return next64."),
    leased: flag("Also revert the keys that a diff shows as kept because they are leased."),
    conflicts: choice("What to do with keys that have changed after until.", CONFLICT_RULES),
    timeout,
  },
  headers: jobHeader,
  answer: {
    description: "It is done, up to next64 if there is one.",
    schema: () =>
      z.strictObject({
        since: count,
        until: count,
        revision: count,
        reverted: count,
        kept: count,
        skipped: count.optional(),
        next64: z.string().optional(),
      }),
  },
  errors: [
    ...errors,
    ...WRITE_ERRORS,
    ...LEASE_ERRORS,
    "conditionFailed",
    "stepFailed",
    "quotaExceeded",
  ],
  async run({ service, caller, query, options }) {
    const { since, until, job, after, in_parts: inParts, leased, conflicts } = query;
    const isLimited = query.key !== undefined || query.prefix?.length || job !== undefined;
    if (!isLimited && !query.all) {
      return invalidParameter("key or prefix is missing or empty; all=true reverts all keys.");
    }
    const keys = keysOf(query);
    if (!keys.ok) return keys;
    const request = { keys: keys.value, since, until, job, after, inParts, leased, conflicts };
    const answer = await service.history.revert(caller, request, options);
    if (!answer.ok) return answer;
    const { next, skipped, ...counts } = answer.value;
    return ok({ ...counts, ...skipped > 0 && { skipped }, ...nextField(next) });
  },
});

const roomRoute = jsonRoute({
  method: "GET",
  path: "/v1/history/room",
  id: "historyRoom",
  summary: "Whether a write could be undone",
  description:
    "`limitBytes` is the most that the node's history keeps, and `freeBytes` the unused " +
    "part. They are absent if it has room for all data. `hasJobs` is always true. " +
    "`quotas` says how much the data in and below the prefix may grow, if you may read and write it.",
  permission: "read",
  query: prefixParameters,
  answer: {
    description: "The limits of this node.",
    schema: () =>
      z.strictObject({
        oldestRevision: count,
        diskBytes: count,
        revision: count,
        hasJobs: z.boolean(),
        valueBytesMax: count,
        limitBytes: count.optional(),
        freeBytes: count.optional(),
        quotas: z.array(
          z.strictObject({
            prefix64: z.string(),
            freeBytes: z.int(),
            freeKeyBytes: z.int().optional(),
          }),
        ).readonly()
          .optional(),
      }),
  },
  errors: [],
  run: ({ service, caller, query }) => service.history.room(caller, query.prefix),
});

export const historyRoutes: readonly Route[] = [
  changesRoute,
  differencesRoute,
  revertRoute,
  roomRoute,
];

function keysOf(
  { key, prefix }: {
    readonly key: Uint8Array | undefined;
    readonly prefix: Uint8Array | undefined;
  },
): Parsed<KeyOrRange> {
  if (key && prefix) return invalidParameter("key and prefix exclude each other.");
  return ok(key ?? { start: prefix ?? EMPTY, end: prefixEnd(prefix ?? EMPTY) });
}

function versionFields(item: Version, hasValue: boolean): Record<string, unknown> {
  return { ...itemFields(item), bytes: item.bytes, ...hasValue && { value: item.value } };
}

function nextField(key: Uint8Array | null): { readonly next64?: string } {
  return key === null ? {} : { next64: key.toBase64({ alphabet: "base64url", omitPadding: true }) };
}

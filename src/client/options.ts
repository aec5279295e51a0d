/**
 * The options that each method knows. Any other is refused, because to ignore `nx` or `ttl` would lose
 * a condition or a lifetime. The type checker keeps the lists complete.
 */

import { invalidArgument } from "./error.ts";
import { typeNameOf } from "./encoding/key_target.ts";
import type * as types from "./types.ts";

export type Names<T> = { readonly [Name in T extends unknown ? keyof T : never]: true };

/** Marks checked options. A copy has it too, so one method can hand its options on to another. */
const CHECKED = Symbol("checked");

/** Without any option of such a group, a call reaches further or its item stays, so they must not all be undefined. */
const LIMITS = [["ifRevision"], ["job"], ["lease"], ["key", "prefix"]];

/** Returns the options, or throws if there is an unknown one, or an undefined limit. */
export function checked<T extends object>(options: T, known: NoInfer<Names<T>>): T {
  const type = typeNameOf(options);
  if (type !== "Object") {
    throw invalidArgument(`the options cannot be of the type ${type}`, adviceFor(known));
  }
  if (CHECKED in options) return options;
  for (const name in options) {
    if (Object.hasOwn(known, name) || options[name] === undefined) continue;
    throw invalidArgument(`there is no option ${name} here`, adviceFor(known));
  }
  // An instance of a class may have options as getters, which a spread would drop.
  const copy: Record<PropertyKey, unknown> = { [CHECKED]: true };
  for (const name in known) if (name in options) copy[name] = options[name as keyof T];
  for (const group of LIMITS) {
    const named = group.find((name) => name in copy);
    if (named && group.every((name) => copy[name] === undefined)) throw undefinedOption(named);
  }
  return copy as T;
}

export function undefinedOption(name: string): Error {
  return invalidArgument(
    `${name} is undefined`,
    ADVICE[name] ?? "Give it a value, or leave it out.",
  );
}

const ADVICE: Record<string, string> = {
  ifRevision: "Give 0 for a key that must not exist, or leave it out for no condition.",
  lease: "Give the id of the lease, or leave it out for an item that stays.",
  since: "Give the revision or time to go back to.",
};

function adviceFor(known: object): string {
  return `Give an object with some of these: ${Object.keys(known).sort().join(", ")}.`;
}

export function names<const Name extends string>(...all: Name[]): Record<Name, true> {
  return Object.fromEntries(all.map((name) => [name, true])) as Record<Name, true>;
}

const TIMING = names("timeoutMs", "signal");
const KEYS = names("key", "prefix");
const SPAN = names("since", "until", "job");

export const CALL: Names<types.CallOptions> = { ...TIMING, ...names("asJob") };
export const READY = names("onInterrupted", "waitMs", "signal");
export const FOLLOW = { ...CALL, ...names("onInterrupted") };
export const GET = { ...CALL, ...names("consistency", "revision", "versions") };
export const REVISION = { ...CALL, ...names("at", "consistency") };
export const TRANSACTION = { ...CALL, ...names("idempotencyKey") };
export const WRITE = { ...TRANSACTION, ...names("ifRevision") };
export const PUT_JSON = { ...WRITE, ...names("ttlMs", "expiresMs", "lease") };
export const PUT = { ...PUT_JSON, ...names("contentType") };
export const UPDATE = { ...CALL, ...names("ttlMs") };
export const LIST = {
  ...GET,
  ...names("prefix", "start", "end", "after", "reverse", "values", "limit", "pageItems"),
  ...names("delimiter", "onPartial"),
};
const PAST = { ...CALL, ...KEYS, ...names("values", "consistency", "onPartial") };
export const HISTORY = { ...PAST, ...names("since", "limit") };
export const ROOM = { ...CALL, ...names("prefix") };
export const REVERT = {
  ...{ ...CALL, ...KEYS, ...SPAN },
  ...names("all", "inParts", "leased", "conflicts", "onProgress"),
};
/** A diff is the preview of a revert, so one object may serve both. */
export const DIFF = { ...PAST, ...REVERT };
export const WATCH = {
  ...{ ...TIMING, ...KEYS },
  ...names("transactions", "initial", "from", "after", "consistency", "onInterrupted", "onPartial"),
};
export const LIVE = { ...TIMING, ...KEYS, ...names("schema", "onChange", "onError") };
export const REGISTER = { ...TIMING, ...names("ttlMs", "onError", "onRestored") };
export const GRANT = { ...TRANSACTION, ...names("id") };
export const KEEP = { ...CALL, ...names("noticeMs", "onRenewed") };
export const LEASE = { ...CALL, ...names("keys") };
export const LEASES = { ...CALL, ...names("owner") };
export const ELECT = {
  ...TIMING,
  ...names("noticeMs", "onRenewed", "onInterrupted", "ttlMs", "waitMs", "onWait"),
};
export const LOCK = { ...ELECT, ...names("value") };
export const ONCE = { ...LOCK, ...names("periodMs") };
export const TOKEN = { ...CALL, ...names("prefixes", "readOnly", "quotaBytes", "lifetimeMs") };
export const INVITE = { ...CALL, ...names("roles", "ttlMs", "lifetimeMs") };
export const POLICY = { ...CALL, ...names("keepAdmin") };
export const BACKUP = { ...CALL, ...names("clearText") };
export const QUOTA = { ...CALL, ...names("all") };
export const FINISH_ROTATION = { ...CALL, ...names("force") };
export const ISSUE = { ...CALL, ...names("ttlMs") };
export const CLIENT = {
  ...names("endpoints", "timeoutMs", "token", "fetch", "credentials", "onNarrowerToken"),
  ...names("discover", "tokenFile", "caFile", "certFile", "keyFile", "onCredentialsError"),
};

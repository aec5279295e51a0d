/** Arguments that the types forbid, but that a program in JavaScript can pass, and empty ones. */

import { invalidArgument } from "./error.ts";
import { isBinary, typeNameOf } from "./encoding/key_target.ts";
import type { Bytes } from "./types.ts";

/** Takes text or bytes for a prefix. */
export function withPrefix<T extends object>(given: T | Bytes, options?: T): T {
  if (typeof given === "string" || isBinary(given)) return { ...options, prefix: given } as T;
  if (typeNameOf(given) === "Object") return options ? { ...options, ...given as T } : given as T;
  throw invalidArgument(
    `a prefix cannot be of the type ${typeNameOf(given)}`,
    'Write { prefix: "users/" }.',
  );
}

/** Like `withPrefix`, but text is one key unless it ends with a slash, as on the command line. */
export function withKeys<T extends object>(given: T | string, options?: T): T {
  const isKey = typeof given === "string" && given !== "" && !given.endsWith("/");
  return isKey ? { ...options, key: given } as T : withPrefix(given, options);
}

/** For what destroys or limits: an empty or missing prefix means all keys only with `all`. */
export function checkPrefixGiven(prefix: Bytes | undefined, all: boolean | undefined): void {
  if (all === true || prefix?.length) return;
  throw invalidArgument(
    "the prefix is empty or missing, so nothing was changed",
    'For all keys, write { prefix: "", all: true }.',
  );
}

/** Returns a name for a URL. A missing one would become "undefined", or select something else. */
export function encodedName(name: string | undefined): string {
  if (typeof name === "string" && name !== "") return encodeURIComponent(name);
  throw invalidArgument("the name or id is empty or missing", "Give it as text.");
}

export function checkFunction(given: unknown, method: string): void {
  if (typeof given === "function") return;
  throw invalidArgument(
    `the second argument of ${method} is no function`,
    "Pass the function without calling it, and the options after it.",
  );
}

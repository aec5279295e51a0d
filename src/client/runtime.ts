/**
 * What differs between Node, Deno and Bun. Their modules are loaded only for credentials in files, so
 * that the same bundle works in browsers.
 */

// deno-lint-ignore-file keva/no-ambient -- The programs that use the client have no ports.

type Modules = {
  "node:crypto": typeof import("node:crypto");
  "node:fs/promises": typeof import("node:fs/promises");
  "node:https": typeof import("node:https");
  "node:timers": typeof import("node:timers");
  "node:tls": typeof import("node:tls");
};

export type Runtime = {
  readonly process?: {
    readonly env?: Record<string, string | undefined>;
    getBuiltinModule?(name: string): unknown;
  };
  readonly Bun?: unknown;
  readonly Deno?: {
    createHttpClient(options: object): unknown;
    readonly permissions?: { querySync(what: object): { readonly state: string } };
  };
};

/** An environment variable. An empty one counts as unset. */
export function variable(name: string): string | undefined {
  return (globalThis as Runtime).process?.env?.[name]?.trim() || undefined;
}

/** Like {@link variable}, but undefined where Deno would ask for the permission, or throw. */
export function readableVariable(name: string): string | undefined {
  const access = (globalThis as Runtime).Deno?.permissions?.querySync({
    name: "env",
    variable: name,
  });
  return (access?.state ?? "granted") === "granted" ? variable(name) : undefined;
}

/** Whether a variable is set, but to nothing. */
export function isEmptyVariable(name: string): boolean {
  return (globalThis as Runtime).process?.env?.[name]?.trim() === "";
}

export function isDeno(): boolean {
  return (globalThis as Runtime).Deno !== undefined;
}

export function isBun(): boolean {
  return (globalThis as Runtime).Bun !== undefined;
}

/**
 * A redirect could take the token or a value elsewhere, and workerd refuses `redirect: "error"`.
 * Without `no-store`, the `fetch` of Next.js would keep an answer for a year.
 */
export const FETCH_SETTINGS: RequestInit = { redirect: "manual", ...noStore() };

function noStore(): RequestInit {
  try {
    new Request("http://localhost", { cache: "no-store" });
  } catch {
    // workerd refuses the field with a compatibility date before November 2024.
    if (typeof Request === "function") return {};
  }
  return { cache: "no-store" };
}

/** The `fetch` of Next.js throws this to stop rendering a page in advance, and must get it back. */
export function isFrameworkSignal(thrown: unknown): boolean {
  return "digest" in Object(thrown) || "$$typeof" in Object(thrown);
}

/** Jest runs a program in another realm, where the errors of Node are no instances of `Error`. */
export function isError(value: unknown): value is Error {
  return value instanceof Error || Object.prototype.toString.call(value) === "[object Error]";
}

export function builtIn<Name extends keyof Modules>(name: Name): Modules[Name] {
  const module = (globalThis as Runtime).process?.getBuiltinModule?.(name);
  if (module === undefined) throw new Error("files need Node, Deno or Bun");
  return module as Modules[Name];
}

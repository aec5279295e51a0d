/** Small helpers for calls into the runtime that may fail, hang or lack a permission. */

import { NetworkError } from "../../base/mod.ts";

/** Runs `call` and returns undefined if it throws. Use it where a failure needs no handling. */
export function tryOrUndefined<T>(call: () => T): T | undefined {
  try {
    return call();
  } catch {
    return undefined;
  }
}

/** Waits for `work`, but rejects with a {@link NetworkError} with this reason after `timeoutMs`. */
export function withTimeout<T>(work: Promise<T>, timeoutMs: number, reason: string): Promise<T> {
  const late = Promise.withResolvers<never>();
  const timer = setTimeout(() => late.reject(new NetworkError("timeout", reason)), timeoutMs);
  return Promise.race([work, late.promise]).finally(() => clearTimeout(timer));
}

/** Checks a Deno permission without prompting, because a prompt would block an embedded node. */
export function hasDenoPermission(permission: Deno.PermissionDescriptor): boolean {
  return Deno.permissions.querySync(permission).state === "granted";
}

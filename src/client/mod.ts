/**
 * The client library, shared by the command line and by programs.
 *
 * Duty: send requests to the cluster over HTTP: writes to the leader and reads to the other nodes,
 * if these are known; try the next node where that is safe; report for each failure whether the
 * request may have taken effect.
 * Invariants: a write is repeated only with an idempotency key, or if it certainly had no effect;
 * every request ends at its deadline; the code needs only `fetch`, timers and random bytes, so that
 * it runs in browsers and Node too. Only credentials in files need more (`tls_fetch.ts`).
 */

export * from "./public.ts";
export {
  type Endpoint,
  parseEndpoint,
  parseEndpoints,
  PORT_STANDARD,
  urlOf,
} from "./transport/endpoint.ts";
export { ClearTextRule, isExposed } from "./transport/clear_text.ts";
export { requireOneOrigin } from "./transport/one_origin.ts";
export { isLockedOut } from "./error.ts";
export { Period } from "./helpers/period.ts";
export * from "./helpers/covered_keys.ts";
export { HeldRevert, presentItem, type ValueKeeper } from "./helpers/held_revert.ts";

/** Reads an answer that must be a JSON object. */

import { type KevaError, notKevaError } from "../error.ts";
import type { Answer } from "./transport.ts";

/** Throws an error with `effect` if the answer is not a JSON object. */
export function json(
  { response, body }: Answer,
  effect: KevaError["effect"] = "unknown",
): Record<string, unknown> {
  try {
    const value: unknown = JSON.parse(new TextDecoder().decode(body));
    if (typeof value === "object" && value !== null) return value as Record<string, unknown>;
  } catch {
    // Invalid JSON gets the same error as a value that is no object.
  }
  const message = `${response.url} answered ${response.status} without a JSON object`;
  throw notKevaError(message, { effect, status: response.status });
}

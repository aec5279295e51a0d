/**
 * Parses JSON bodies.
 *
 * `JSON.parse` can take two seconds for 8 MiB and blocks the event loop meanwhile: brackets and
 * short names take a hundred times as long as a text of the same length. So the values are counted
 * first, which is fast, and a body with more values than any valid one is refused.
 */

import { err, fromUtf8, limits, ok, type Result } from "../../base/mod.ts";
import type { Pauser } from "../service/mod.ts";

/** Longer bodies are processed in several turns of the event loop. */
const TURN_BYTES_MAX = 256 * 1024;

const QUOTE = 0x22;
const COMMA = 0x2c;
const BACKSLASH = 0x5c;
const BRACKET = 0x5b;
const BRACE = 0x7b;

const NO_JSON = err("It is not JSON in UTF-8.");

type JsonOptions = {
  readonly reviver?: (name: string, value: unknown) => unknown;
  readonly valuesMax?: number;
};

/** Parses a JSON body, or says in one sentence why not. `body` must not change meanwhile. */
export async function parseJsonBody(
  body: Uint8Array,
  turns: Pauser,
  { reviver, valuesMax = limits.jsonValuesMax }: JsonOptions = {},
): Promise<Result<unknown, string>> {
  if (hasMoreValuesThan(body, valuesMax)) return err(`It has more than ${valuesMax} values.`);
  await yieldIfBodyIsLarge(body, turns);
  const text = fromUtf8(body);
  if (!text.ok) return NO_JSON;
  await yieldIfBodyIsLarge(body, turns);
  try {
    return ok(JSON.parse(text.value, reviver));
  } catch {
    return NO_JSON;
  } finally {
    await yieldIfBodyIsLarge(body, turns);
  }
}

/** Yields to the event loop if `body` is long, so that other requests are served between steps. */
export async function yieldIfBodyIsLarge(
  body: Uint8Array,
  turns: Pauser,
): Promise<void> {
  if (body.length > TURN_BYTES_MAX) await turns.pause();
}

/** Whether `json` has over `max` values, judged by its commas, brackets and braces. */
function hasMoreValuesThan(json: Uint8Array, max: number): boolean {
  let values = 1;
  for (let at = 0; at < json.length; at++) {
    const byte = json[at];
    if (byte === QUOTE) at = endOfText(json, at + 1);
    else if (byte === COMMA || byte === BRACKET || byte === BRACE) {
      if (++values > max) return true;
    }
  }
  return false;
}

/** Returns the offset of the closing quote of the string that begins at `at`. */
function endOfText(json: Uint8Array, at: number): number {
  while (at < json.length && json[at] !== QUOTE) at += json[at] === BACKSLASH ? 2 : 1;
  return at;
}

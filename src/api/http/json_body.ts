/**
 * Parses JSON bodies.
 *
 * `JSON.parse` can take two seconds for 8 MiB and blocks the event loop meanwhile: brackets and
 * short names take a hundred times as long as a text of the same length. So the values are counted
 * first, which is fast, and a body with more values than any valid one is refused.
 */

import { err, fromUtf8, limits, MEMORY_COSTS, ok, type Result } from "../../base/mod.ts";
import type { Pauser } from "../service/mod.ts";
import { reserveDecoded } from "./body_memory.ts";
import type { HttpError } from "./errors.ts";
import type { Request } from "./request.ts";

/** Longer bodies are processed in several turns of the event loop. */
const TURN_BYTES_MAX = 256 * 1024;

const QUOTE = 0x22;
const COMMA = 0x2c;
const BACKSLASH = 0x5c;
const BRACKET = 0x5b;
const BRACE = 0x7b;

const NO_JSON = ok(err("It is not JSON in UTF-8."));

type JsonOptions = {
  readonly reviver?: (name: string, value: unknown) => unknown;
  readonly valuesMax?: number;
};

/**
 * Parses a JSON body, or says in one sentence why it is not valid. It is refused as a whole if there
 * is no memory for its values. The body must not change meanwhile.
 */
export async function parseJsonBody(
  request: Pick<Request, "body" | "reserve">,
  turns: Pauser,
  { reviver, valuesMax = limits.jsonValuesMax }: JsonOptions = {},
): Promise<Result<Result<unknown, string>, HttpError>> {
  const { body } = request;
  const values = countValues(body, valuesMax);
  if (values > valuesMax) return ok(err(`It has more than ${valuesMax} values.`));
  // Its text and its strings each take as much as the body.
  const refused = reserveDecoded(request, 2 * body.length + values * MEMORY_COSTS.jsonValue);
  if (refused !== null) return err(refused);
  await yieldIfBodyIsLarge(body, turns);
  const text = fromUtf8(body);
  if (!text.ok) return NO_JSON;
  await yieldIfBodyIsLarge(body, turns);
  try {
    return ok(ok(JSON.parse(text.value, reviver)));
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

/** The values in `json`, judged by its commas, brackets and braces. It stops counting above `max`. */
function countValues(json: Uint8Array, max: number): number {
  let values = 1;
  for (let at = 0; at < json.length && values <= max; at++) {
    const byte = json[at];
    if (byte === QUOTE) at = endOfText(json, at + 1);
    else if (byte === COMMA || byte === BRACKET || byte === BRACE) values++;
  }
  return values;
}

/** Returns the offset of the closing quote of the string that begins at `at`. */
function endOfText(json: Uint8Array, at: number): number {
  while (at < json.length && json[at] !== QUOTE) at += json[at] === BACKSLASH ? 2 : 1;
  return at;
}

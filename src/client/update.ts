/** Changes a value by compare-and-swap, and tries again if another writer was faster. */

import {
  hex,
  isJsonType,
  isRoundedInteger,
  jsonFault,
  latin1Text,
  meansString,
  printedKey,
  unlessAborted,
} from "../base/mod.ts";
import { Deadline, pause } from "./deadline.ts";
import { KevaError } from "./error.ts";
import { isBinary } from "./key_target.ts";
import type { Bytes, CallOptions, Item, KeyCalls, PutOptions, UpdateOptions } from "./types.ts";
import {
  invalidValue,
  isJsonData,
  JSON_TYPE,
  jsonOf,
  jsonText,
  notJson,
  readable,
  settingOf,
  STRING_TYPE,
} from "./values.ts";

type Change<T> = (value: T | undefined) => T | PromiseLike<T>;
type Stored = Item & { readonly key: Uint8Array };

type Decoded = {
  readonly item: Stored;
  readonly value: unknown;
  /** `text` is a string, `untyped` is JSON in a key of text, and `typed` has a type that says so. */
  readonly kind: "text" | "untyped" | "typed";
};

const TIMEOUT_MS = 60_000;
/** An update that takes longer lets the next one begin, so a callback that hangs stops no other. */
const TURN_MS = 1_000;
/** The pause after a conflict is random up to a bound, which doubles within these limits. */
const PAUSE_MS = { min: 10, max: 1_000 };

export class Updater {
  readonly #client: KeyCalls;
  /** For each key, when the turn of its last update ends. Updates that take turns have no conflicts. */
  readonly #turns = new Map<string, Promise<void>>();

  constructor(client: KeyCalls) {
    this.#client = client;
  }

  async update<T>(key: Uint8Array, change: Change<T>, options: UpdateOptions): Promise<T> {
    const [name, ended] = [latin1Text(key), new AbortController()];
    const before = this.#turns.get(name) ?? Promise.resolve();
    const turn = before.then(() => pause(TURN_MS, ended.signal)).then(() => {
      if (this.#turns.get(name) === turn) this.#turns.delete(name);
    });
    this.#turns.set(name, turn);
    const deadline = new Deadline(options.timeoutMs ?? TIMEOUT_MS, options.signal);
    const { signal } = deadline;
    try {
      await unlessAborted(before, signal);
      for (let boundMs = PAUSE_MS.min;; boundMs = Math.min(2 * boundMs, PAUSE_MS.max)) {
        const done = await this.#attempt(key, change, { ...options, signal });
        if (done) return done.value;
        const [random = 0] = crypto.getRandomValues(new Uint8Array(1));
        await pause(boundMs * random / 255, signal);
      }
    } catch (error) {
      const isAborted = error instanceof KevaError
        ? error.code === "aborted"
        : error === signal.reason;
      throw signal.aborted && isAborted ? unfinished(key, deadline, error) : error;
    } finally {
      deadline.clear();
      ended.abort();
    }
  }

  /** Null after a conflict. */
  async #attempt<T>(
    key: Uint8Array,
    change: Change<T>,
    { timeoutMs: _, ...options }: UpdateOptions & Required<Pick<CallOptions, "signal">>,
  ): Promise<{ value: T } | null> {
    const { signal } = options;
    const item = await this.#client.get(key, { signal });
    const old = item && decode({ ...item, key });
    const value = await unlessAborted(Promise.resolve(change(old?.value as T)), signal);
    checkResult(key, value);
    if (old) await unlessAborted(checkReading(old, change, value), signal);
    const { body, contentType } = encode(value, old);
    const { lease, expiresMs, revision: ifRevision = 0 } = item ?? {};
    const hasOwnEnd = ["ttl", "ttlMs", "expiresMs", "lease"].some((name) =>
      Reflect.get(options, name) !== undefined
    );
    const lifetime = !hasOwnEnd &&
      (lease !== undefined ? { lease } : expiresMs !== undefined && { expiresMs });
    try {
      await this.#put(key, body, {
        ...options,
        ...lifetime,
        contentType,
        ifRevision,
      });
      return { value };
    } catch (error) {
      if (!(error instanceof KevaError)) throw error;
      const isGone = error.code === "leaseMissing" && error.effect === "none" && !hasOwnEnd;
      if (isGone || error.code === "conditionFailed") return null;
      if (error.effect === "none") throw error;
      throw new KevaError({
        ...error,
        message: error.message,
        next: MAY_HAVE_HAPPENED,
        cause: error,
      });
    }
  }

  /** Repeats a write whose result is open, until it succeeds or the update's time is over. */
  async #put(key: Uint8Array, body: Bytes, options: PutOptions): Promise<void> {
    const idempotencyKey = hex(crypto.getRandomValues(new Uint8Array(16)));
    for (let open: KevaError | undefined;; await pause(PAUSE_MS.max, options.signal)) {
      try {
        return void await this.#client.put(key, body, { ...options, idempotencyKey });
      } catch (error) {
        if (!(error instanceof KevaError)) throw error;
        if (error.effect === "unknown") open ??= error;
        // A late conflict leaves the result open, because a busy cluster may have forgotten the first attempt.
        if (!open || !error.isTemporary) throw open ?? error;
      }
    }
  }
}

const MAY_HAVE_HAPPENED = "The update may have happened, so read the key before you repeat it.";

/** Text is parsed if it is JSON, because a counter that `keva put` has set to 5 must not become 51. */
function decode(item: Stored): Decoded {
  const [text, setting] = [readable(item).text(), settingOf(item)];
  if (item.contentType === STRING_TYPE) return { item, value: text, kind: "text" };
  const isText = setting === text;
  let value = setting;
  try {
    if (isText) value = jsonOf(item);
  } catch {
    return { item, value, kind: "text" };
  }
  // The strings are taken out in two steps, because one pattern could exhaust the stack.
  const numbers = text.replace(/\\./g, "").replace(/"[^"]*"/g, "").match(/[\d.]{16,}/g) ?? [];
  if (numbers.some(isRoundedInteger)) {
    throw notJson(
      `${printedKey(item.key)} has an integer that JavaScript would round`,
      "Use get and put, or the step sum of txn.",
    );
  }
  return { item, value, kind: isText ? "untyped" : "typed" };
}

function encode(value: unknown, old: Decoded | null): { body: Bytes; contentType: string } {
  const hadQuotes = typeof old?.value === "string" && old.kind !== "text";
  // `keva run` would pass quotes on to its program. Only JSON can hold half of a character.
  if (typeof value === "string" && !hadQuotes && !/\p{Surrogate}/u.test(value)) {
    return {
      body: value,
      contentType: old && fitsType(value, old) ? old.item.contentType : STRING_TYPE,
    };
  }
  // A number that stays the same keeps its digits, as 1.10 does.
  if (typeof value === "number" && value === old?.value) {
    return { body: old.item.value, contentType: old.item.contentType };
  }
  const keepsType = old !== null && (old.kind === "untyped" || isJsonType(old.item.contentType));
  return { body: jsonText(value), contentType: keepsType ? old.item.contentType : JSON_TYPE };
}

/** Whether a key keeps its type for this text. A counter in a key of text stays a counter. */
function fitsType(text: string, { kind, item }: Decoded): boolean {
  if (kind !== "text") return kind === "untyped";
  return meansString(text, item.contentType) && jsonFault(text.trim()) !== undefined;
}

/**
 * Text such as 1.10 may be a number or a version. If a function makes a string of the number, it may
 * have expected the text, so its result counts only if it is the same for both.
 */
async function checkReading<T>(
  { item, kind, value }: Decoded,
  change: Change<T>,
  result: T,
): Promise<void> {
  const isGuess = kind === "untyped" && ["number", "boolean"].includes(typeof value);
  if (!isGuess || typeof result !== "string") return;
  const text = readable(item).text().trim();
  if (await Promise.resolve(text as T).then(change).catch(() => result) === result) return;
  throw invalidValue(
    `${
      printedKey(item.key)
    } may be a string or a ${typeof value}, and the update differs for them, so nothing was stored`,
    `Return a ${typeof value}, or use get and put with ifRevision.`,
  );
}

/** JSON would silently store null for NaN, and an empty object for a Map. */
function checkResult(key: Uint8Array, result: unknown): void {
  JSON.stringify(result, (name, value) => {
    const isLost = typeof value === "number"
      ? !Number.isFinite(value)
      : typeof value === "bigint" || !isJsonData(value) || isBinary(value);
    if (!isLost && result !== undefined) return value;
    const what = `${isBinary(value) ? "bytes" : value}${name && ` for ${name}`}`;
    throw notJson(
      `the update of ${printedKey(key)} returned ${what}, so nothing was stored`,
      "Return the new value as JSON data.",
    );
  });
}

function unfinished(key: Uint8Array, { timedOut, text }: Deadline, cause: unknown): KevaError {
  const effect = cause instanceof KevaError ? cause.effect : "none";
  return new KevaError({
    code: timedOut ? "timeout" : "aborted",
    effect,
    message: `the update of ${printedKey(key)} ${
      timedOut ? `did not finish within ${text}` : "was aborted"
    }`,
    next: effect === "none" ? "Nothing was stored; try again." : MAY_HAVE_HAPPENED,
    cause,
  });
}

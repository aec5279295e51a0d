/** Gives the value of a key to the function of an update, and stores its result with the same meaning. */

import { printedKey, utf8 } from "../../base/mod.ts";
import {
  isJsonType,
  isRoundedInteger,
  isScalarJson,
  kindOf,
  QUOTED_TYPE,
  STRING_TYPE,
  typedJson,
} from "../../model/mod.ts";
import type { Bytes, Item } from "../types.ts";
import {
  checkNotQuoted,
  invalidValue,
  JSON_TYPE,
  jsonOf,
  jsonText,
  notJson,
  readable,
  settingOf,
} from "../encoding/values.ts";

export type Change<T> = (value: T | undefined) => T | PromiseLike<T>;
type Stored = Item & { readonly key: Uint8Array };

type Decoded = {
  readonly item: Stored;
  readonly value: unknown;
  /** `text` is a string, `untyped` is JSON in a key of text, and `typed` has a type that says so. */
  readonly kind: "text" | "untyped" | "typed";
};

/** Calls `change`, and returns its result with what to store. Throws if the result would lose its meaning. */
export async function updatedValue<T>(
  key: Uint8Array,
  item: Item | null,
  change: Change<T>,
): Promise<{ value: T; body: Bytes; contentType: string }> {
  const old = item && decode({ ...item, key });
  const value = await change(old?.value as T);
  jsonText(value, `the result of the update of ${printedKey(key)}`);
  if (old) await checkReading(old, change, value);
  return { value, ...encode(value, old) };
}

/** Text is parsed if it is JSON, because a counter that `keva put` has set to 5 must not become 51. */
function decode(item: Stored): Decoded {
  checkNotQuoted(item, "Use get and put with ifRevision");
  const [text, setting] = [readable(item).text(), settingOf(item)];
  const isText = setting === text;
  // A date reaches programs as its text, although it has a type.
  if (item.contentType === STRING_TYPE || (isText && kindOf(item))) {
    return { item, value: text, kind: "text" };
  }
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
  if (typeof value === "string" && old && spellsSameKind(value, old.item)) {
    return { body: value, contentType: old.item.contentType };
  }
  const hadQuotes = typeof old?.value === "string" && old.kind !== "text";
  // `keva run` would pass quotes on to its program. Only JSON can hold half of a character.
  if (typeof value === "string" && !hadQuotes && !/\p{Surrogate}/u.test(value)) {
    return {
      body: value,
      contentType: old && fitsType(value, old) ? old.item.contentType : STRING_TYPE,
    };
  }
  // What stays the same keeps its spelling, as 1.10 does. `change` may have altered `old.value`.
  if (old && old.kind !== "text" && jsonText(value) === jsonText(decode(old.item).value)) {
    return { body: old.item.value, contentType: old.item.contentType };
  }
  const [body, type] = [jsonText(value), old?.item.contentType ?? ""];
  const isReadable = type !== QUOTED_TYPE || !isScalarJson(body);
  const keepsType = isJsonType(type) || (old?.kind === "untyped" && isReadable);
  return { body, contentType: keepsType ? type : JSON_TYPE };
}

/** Whether the text is a number, list, date and so on, as the item is. A put would keep the type too. */
function spellsSameKind(text: string, item: Item): boolean {
  const kind = kindOf(item);
  return kind !== undefined && kind !== "string" && kind !== "null" &&
    kind === kindOf({ value: utf8(text), contentType: item.contentType });
}

/** Whether a key keeps its type for this text. A counter in a key of text stays a counter. */
function fitsType(text: string, { kind, item }: Decoded): boolean {
  if (item.contentType === QUOTED_TYPE && isScalarJson(text)) return false;
  if (kind !== "text") return kind === "untyped";
  return typedJson(text, item.contentType) === undefined && !isJson(text);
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
  // Two results of a function that reads the clock or makes a random id cannot be compared.
  // They are safe only if parsing has lost no digit.
  if (String(value) === text && await change(value as T) !== result) return;
  throw invalidValue(
    `${
      printedKey(item.key)
    } may be a string or a ${typeof value}, and the update differs for them, so nothing was stored`,
    `Return a ${typeof value}, or use get and put with ifRevision.`,
  );
}

function isJson(text: string): boolean {
  return typedJson(text, JSON_TYPE) !== undefined;
}

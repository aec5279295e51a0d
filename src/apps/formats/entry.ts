/** What every format reads and writes: values with names that are relative to a prefix. */

import { CommandError, fromUtf8, printedKey, utf8 } from "../../base/mod.ts";
import type { Tree, TypedBytes } from "../../model/mod.ts";

export type Entry = TypedBytes & {
  /** The key without the prefix. */
  readonly name: string;
  readonly line?: number | undefined;
  /** It is a string of YAML without quotes, or a word such as `off` that programs get as one. */
  readonly isBareWord?: boolean;
  /** The value as a file of JSON, YAML or TOML spells it. */
  readonly tree?: Tree;
};

/** Reports something in a file that may not arrive as its author meant it. */
export type LoseInLine = (line: number | undefined, what: string) => void;

export type WriteOptions = {
  /** Reports what the format cannot say, in the rest of a sentence that begins with the key. */
  readonly lose: (name: string, what: string) => void;
  /** What a slash becomes in the name of a variable. */
  readonly separator?: string | undefined;
  /** A folder with the names 0, 1 and so on becomes a list. */
  readonly numberedLists?: true | undefined;
};

export function nameUnder(prefix: Uint8Array, key: Uint8Array): string {
  return new TextDecoder().decode(key.subarray(prefix.length));
}

/** The value as text. Throws {@link CommandError} if it is binary. */
export function textOf({ name, value }: Pick<Entry, "name" | "value">): string {
  const text = fromUtf8(value);
  if (text.ok) return text.value;
  throw cannotExport(name, "its value is not text; --format dir or jsonl can hold it");
}

export function cannotExport(name: string, reason: string): CommandError {
  return new CommandError(`cannot export ${printedKey(utf8(name))}: ${reason}`);
}

/** What every format reads and writes: values with names that are relative to a prefix. */

import { CommandError, fromUtf8, printedKey, utf8 } from "../../base/mod.ts";

export const TEXT_TYPE = "text/plain; charset=utf-8";

export type Stored = { readonly value: Uint8Array; readonly contentType: string };

export type Entry = Stored & {
  /** The key without the prefix. */
  readonly name: string;
  readonly line?: number | undefined;
};

/** Reports something in a file that its author may have meant differently. */
export type WarnOfLine = (line: number | undefined, warning: string) => void;

export type WriteOptions = {
  /** Reports what the format cannot say, in the rest of a sentence that begins with the key. */
  readonly warn: (name: string, warning: string) => void;
  /** What a slash becomes in the name of a variable. */
  readonly separator?: string | undefined;
};

/** The value as text. Throws {@link CommandError} if it is binary. */
export function textOf({ name, value }: Entry): string {
  const text = fromUtf8(value);
  if (text.ok) return text.value;
  throw cannotExport(name, "its value is not text; --format dir or jsonl can hold it");
}

export function cannotExport(name: string, reason: string): CommandError {
  return new CommandError(`cannot export ${printedKey(utf8(name))}: ${reason}`);
}

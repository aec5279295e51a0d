/** The files of `docker run --env-file`, in which all that follows the equals sign is the value. */

import { utf8 } from "../../base/mod.ts";
import { TEXT_TYPE } from "../../model/mod.ts";
import { cannotExport, type Entry, type LoseInLine, type WriteOptions } from "./entry.ts";
import { HAS_ZERO, variablesOf } from "./env.ts";
import { FormatError } from "./tree.ts";

/** Throws {@link FormatError}. */
export function readDocker(text: string, lose: LoseInLine): Entry[] {
  const entries = new Map<string, Entry>();
  for (const [at, content] of text.split("\n").entries()) {
    if (/^\s*(#|$)/.test(content)) continue;
    const [, name, value = ""] = /^\s*([\w.-]+)=([^]*)/.exec(content) ?? [];
    if (name === undefined) {
      throw new FormatError(at + 1, "it is not NAME=VALUE; correct it, or put # before it");
    }
    if (value.includes("\0")) lose(at + 1, `${name} ${HAS_ZERO}`);
    entries.set(name, { name, value: utf8(value), contentType: TEXT_TYPE, line: at + 1 });
  }
  return [...entries.values()];
}

export function writeDocker(entries: readonly Entry[], options: WriteOptions): string {
  // No shell reads this format, and some images expect names such as discovery.type.
  return variablesOf(entries, options, { keepsNames: true }).map(({ key, name, text }) => {
    if (/[\r\n]/.test(text)) {
      throw cannotExport(key, "Docker's format has no values of several lines");
    }
    return `${name}=${text}\n`;
  }).join("");
}

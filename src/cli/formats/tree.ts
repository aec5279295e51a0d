/** What JSON, YAML and TOML have in common: a tree whose values keep their spelling. */

import type { Syntax } from "../../base/mod.ts";
import type { WarnOfLine } from "./entry.ts";

export type Tree =
  /** A literal is a value that is no string, such as `007`, `no` or a date. */
  | { readonly kind: "string" | "literal"; readonly text: string }
  | { readonly kind: "list"; readonly items: Tree[] }
  | Mapping;

export type Mapping = { readonly kind: "mapping"; readonly members: Map<string, Member> };
export type Member = { readonly value: Tree; readonly line?: number };

export type FileOptions = {
  readonly warn: WarnOfLine;
  /** Which document of a YAML file to read, from 1. */
  readonly document?: number | undefined;
};

export type TreeFormat = {
  readonly syntax: Syntax;
  /** Reads a file. Throws {@link FormatError}. */
  read(text: string, options: FileOptions): Tree;
  /** Reads what `inline` has written. Throws {@link FormatError}. */
  readValue(text: string): Tree;
  write(root: Mapping): string;
  /** Writes a value in one line. Its literals must be those of this format. */
  inline(value: Tree): string;
};

export class FormatError extends Error {
  constructor(readonly line: number | undefined, message: string) {
    super(message);
  }
}

export function newMapping(): Mapping {
  return { kind: "mapping", members: new Map() };
}

export function addMember({ members }: Mapping, name: string, member: Member): void {
  const first = members.get(name);
  if (first !== undefined) {
    const message = `${quoted(name)} is in line ${first.line} already; remove one of them`;
    throw new FormatError(member.line, message);
  }
  members.set(name, member);
}

/** Whether this is a mapping with members. Any other tree is the value of a single key. */
export function hasMembers(tree: Tree): tree is Mapping {
  return tree.kind === "mapping" && tree.members.size > 0;
}

/** JSON allows these characters, but YAML or TOML does not, or they would control a terminal. */
const NEEDS_ESCAPE = /[\x7f-\x9f\u2028-\u202e\u2066-\u2069\ufeff\ufffe\uffff]/g;

/** A string in double quotes, which all three formats read alike. */
export function quoted(text: string): string {
  return JSON.stringify(text)
    .replace(NEEDS_ESCAPE, (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, "0")}`);
}

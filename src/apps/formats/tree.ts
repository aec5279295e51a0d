/** What the readers and writers of JSON, YAML and TOML share. */

import type { Mapping, Member, Syntax, Tree } from "../../model/mod.ts";
import type { LoseInLine } from "./entry.ts";

export type FileOptions = {
  readonly lose: LoseInLine;
  /** Which document of a YAML file to read, from 1. */
  readonly document?: number | undefined;
  /** Each item of a list gets a key, as in `servers/0`. */
  readonly numberedLists?: true | undefined;
};

export type TreeFormat = {
  readonly syntax: Syntax;
  /** Reads a file. Throws {@link FormatError}. */
  read(text: string, options: FileOptions): Tree;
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

/** Whether the name of a member comes back as it is when keys are nested at their slashes. */
export function isKeyPart(name: string): boolean {
  return name !== "" && !name.includes("/");
}

/** JSON allows these characters, but YAML or TOML does not, or they would control a terminal. */
const NEEDS_ESCAPE = /[\x7f-\x9f\u2028-\u202e\u2066-\u2069\ufeff\ufffe\uffff]/g;

/** A string in double quotes, which all three formats read alike. */
export function quoted(text: string): string {
  return JSON.stringify(text)
    .replace(NEEDS_ESCAPE, (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, "0")}`);
}

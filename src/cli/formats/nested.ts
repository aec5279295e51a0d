/**
 * Converts between trees and keys. The names of nested mappings are joined by slashes. A list is one
 * value, so that it changes as a whole. A value that is no string gets the content type of its syntax,
 * which lets an export tell `8080` from `"8080"`.
 */

import { bytesText, fromUtf8, limits, NameTree, utf8 } from "../../base/mod.ts";
import { type Entry, TEXT_TYPE, textOf, type WarnOfLine } from "./entry.ts";
import { fitsJson, json } from "./json.ts";
import { toml } from "./toml.ts";
import { FormatError, hasMembers, newMapping, quoted } from "./tree.ts";
import type { Mapping, Member, Tree, TreeFormat } from "./tree.ts";
import { yaml } from "./yaml.ts";

export const TREE_FORMATS = { json, yaml, toml };

/** Throws {@link FormatError}. */
export function readNested(format: TreeFormat, text: string, warn: WarnOfLine): Entry[] {
  const entries = new Map<string, Entry>();
  let [bytes, hasWarned] = [0, false];
  const add = (name: string, { value, line }: Member): void => {
    const first = entries.get(name);
    if (first !== undefined) {
      throw new FormatError(line, `line ${first.line} has the key ${name} too; remove one of them`);
    }
    const entry = { name, line, ...storedValue(format, value, line) };
    entries.set(name, entry);
    bytes += name.length + entry.value.length;
    if (bytes <= limits.configurationBytesMax) return;
    throw new FormatError(
      line,
      `the keys take more than ${bytesText(limits.configurationBytesMax)}`,
    );
  };
  const visit = ({ members }: Mapping, path: string): void => {
    for (const [name, member] of members) {
      if (path !== "" && !hasWarned && /.\/./.test(name)) {
        hasWarned = true;
        warn(member.line, `${quoted(name)} has a slash, so an export shows it as nested`);
      }
      if (hasMembers(member.value)) visit(member.value, `${path}${name}/`);
      else add(path + name, member);
    }
  };
  try {
    visit(rootOf(format.read(text)), "");
  } catch (error) {
    throw error instanceof RangeError
      ? new FormatError(undefined, "it is nested too deeply")
      : error;
  }
  return [...entries.values()];
}

function rootOf(tree: Tree): Mapping {
  if (tree.kind === "mapping") return tree;
  const message = tree.kind === "list"
    ? "it is a list, and has no names for keys; lists of items are imported without --prefix"
    : 'it is one value, and has no names for keys; check --format, or store it with "keva put"';
  throw new FormatError(undefined, message);
}

function storedValue(
  source: TreeFormat,
  tree: Tree,
  line: number | undefined,
): Pick<Entry, "value" | "contentType"> {
  if (tree.kind !== "string") {
    // Most programs that read the key will know JSON.
    const format = fitsJson(tree) ? json : source;
    return { value: utf8(format.inline(tree)), contentType: format.mediaType };
  }
  if (tree.text.isWellFormed()) return { value: utf8(tree.text), contentType: TEXT_TYPE };
  throw new FormatError(line, "the value has an escape that is only half of a character");
}

/** The entries must be in the order of their keys. Throws `CommandError` for a binary value. */
export function writeNested(format: TreeFormat, entries: readonly Entry[]): string {
  const root = new NameTree<Tree>();
  for (const entry of entries) {
    root.set(entry.name, typedValue(entry) ?? { kind: "string", text: textOf(entry) });
  }
  return format.write(mappingOf(root));
}

function mappingOf({ members }: NameTree<Tree>): Mapping {
  const mapping = newMapping();
  for (const [name, one] of members) {
    mapping.members.set(name, { value: one instanceof NameTree ? mappingOf(one) : one.value });
  }
  return mapping;
}

/**
 * The literal or list that a stored value stands for. Undefined for all else, which is exported as a
 * string. That includes a stored JSON object, or the next import would split it into several keys.
 */
export function typedValue(item: Pick<Entry, "value" | "contentType">): Tree | undefined {
  const format = Object.values(TREE_FORMATS).find(({ mediaType }) =>
    mediaType === item.contentType
  );
  const text = format && fromUtf8(item.value);
  if (!format || !text?.ok) return undefined;
  try {
    const tree = format.readValue(text.value);
    if (tree.kind === "string" || hasMembers(tree)) return undefined;
    // A whole file with comments stays a string, or the next import would lose them.
    const isFile = format === json ? !isJson(text.value) : /[\n#]/.test(text.value);
    return !isFile || format.inline(tree) === text.value ? tree : undefined;
  } catch (error) {
    if (error instanceof FormatError || error instanceof RangeError) return undefined;
    throw error;
  }
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

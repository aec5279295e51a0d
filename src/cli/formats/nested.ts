/**
 * Converts between trees and keys. The names of nested mappings are joined by slashes. A list is one
 * value, so that it changes as a whole. A value that is no string gets the content type of its syntax,
 * which lets an export tell `8080` from `"8080"`.
 */

import {
  bytesText,
  fromUtf8,
  limits,
  literalOf,
  NameTree,
  type Syntax,
  syntaxOf,
  typedJson,
  utf8,
} from "../../base/mod.ts";
import {
  type Entry,
  type Stored,
  TEXT_TYPE,
  textOf,
  type WarnOfLine,
  type WriteOptions,
} from "./entry.ts";
import { fitsJson, json } from "./json.ts";
import { jsonOfStored } from "./kept_type.ts";
import { toml } from "./toml.ts";
import { disputeOf, translated } from "./translate.ts";
import { FormatError, hasMembers, newMapping, quoted } from "./tree.ts";
import type { FileOptions, Mapping, Member, Tree, TreeFormat } from "./tree.ts";
import { yaml } from "./yaml.ts";

export const TREE_FORMATS = { json, yaml, toml };

/** Throws {@link FormatError}. */
export function readNested(format: TreeFormat, text: string, options: FileOptions): Entry[] {
  const entries = new Map<string, Entry>();
  const names = new NameTree<null>();
  let bytes = 0;
  const add = (name: string, { value, line }: Member): void => {
    const first = entries.get(name);
    if (first !== undefined) {
      throw new FormatError(line, `line ${first.line} has the key ${name} too; remove one of them`);
    }
    const entry = { name, line, ...storedValue(format, value, line) };
    entries.set(name, entry);
    names.set(name, null);
    for (const doubt of new Set(doubtsOf(value, format.syntax))) {
      options.warn(line, `${name} ${doubt}`);
    }
    bytes += name.length + entry.value.length;
    if (bytes <= limits.configurationBytesMax) return;
    throw new FormatError(
      line,
      `the keys take more than ${bytesText(limits.configurationBytesMax)}`,
    );
  };
  const visit = ({ members }: Mapping, path: string): void => {
    for (const [name, member] of members) {
      if (hasMembers(member.value)) visit(member.value, `${path}${name}/`);
      else add(path + name, member);
    }
  };
  try {
    const root = rootOf(format.read(text, options));
    visit(root, "");
    checkNesting(root, names, { path: "", warn: options.warn });
  } catch (error) {
    throw error instanceof RangeError
      ? new FormatError(undefined, "it is nested too deeply")
      : error;
  }
  return [...entries.values()];
}

function doubtsOf(tree: Tree, syntax: Syntax): string[] {
  if (tree.kind === "list") return tree.items.flatMap((one) => doubtsOf(one, syntax));
  if (tree.kind === "mapping") {
    return [...tree.members.values()].flatMap(({ value }) => doubtsOf(value, syntax));
  }
  const literal = tree.kind === "literal" ? literalOf(tree.text, syntax) : undefined;
  if (literal?.isDisputed) return [disputeOf(tree.text)];
  if (literal?.kind !== "notFinite") return [];
  return [`has ${tree.text}, which is a string in JSON and in live objects`];
}

/** Warns of each name of a file that is at another place when its keys are nested again. */
function checkNesting(
  { members }: Mapping,
  nested: NameTree<null>,
  { path, warn }: { path: string; warn: WarnOfLine },
): void {
  for (const [name, { value, line }] of members) {
    const found = nested.members.get(name);
    if (found instanceof NameTree && hasMembers(value)) {
      checkNesting(value, found, { path: `${path}${name}/`, warn });
    } else if (found === undefined || hasMembers(value)) {
      const reason = name.includes("/")
        ? "has a slash"
        : name === ""
        ? "is empty"
        : "cannot be a folder";
      warn(
        line,
        `${quoted(name)} ${reason}, so exports and live objects nest ${path}${name} differently`,
      );
    }
  }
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
): Stored {
  if (tree.kind !== "string") {
    // Most programs that read the key will know JSON.
    const format = fitsJson(tree) ? json : source;
    return { value: utf8(format.inline(tree)), contentType: `application/${format.syntax}` };
  }
  if (tree.text.isWellFormed()) return { value: utf8(tree.text), contentType: TEXT_TYPE };
  throw new FormatError(line, "the value has an escape that is only half of a character");
}

/** The entries must be in the order of their keys. Throws `CommandError` for a binary value. */
export function writeNested(
  format: TreeFormat,
  entries: readonly Entry[],
  { warn }: WriteOptions,
): string {
  const root = new NameTree<Tree | undefined>((tree) =>
    tree?.kind === "mapping" && tree.members.size === 0
  );
  for (const entry of entries) {
    const warnings = new Set<string>();
    root.set(entry.name, exportedValue(format, entry, (warning) => warnings.add(warning)));
    for (const warning of warnings) warn(entry.name, warning);
  }
  return format.write(mappingOf(root, warn));
}

function exportedValue(
  format: TreeFormat,
  entry: Entry,
  warn: (warning: string) => void,
): Tree | undefined {
  const [tree, from] = [typedValue(entry), syntaxOf(entry.contentType)];
  if (tree && from) return translated(tree, { from, to: format.syntax, warn });
  if (from === "json") {
    warn(
      jsonOfStored(entry) === undefined
        ? "is not the JSON that its type says, and is written as a string"
        : "is a JSON document, and is written as a string so that it stays one key",
    );
  }
  return { kind: "string", text: textOf(entry) };
}

/** Whether `item` is what an export and an import in this format make of a typed value. */
export function isExportOf(format: TreeFormat, stored: Stored, item: Stored): boolean {
  if (typedValue(stored) === undefined) return false;
  const [before, after] = [stored, item].map((one) => {
    const tree = exportedValue(format, { ...one, name: "" }, () => {});
    return tree && format.inline(tree);
  });
  return before === after;
}

function mappingOf({ members }: NameTree<Tree | undefined>, warn: WriteOptions["warn"]): Mapping {
  const mapping = newMapping();
  for (const [name, one] of members) {
    const value = one instanceof NameTree
      ? mappingOf(one, (inner, warning) => warn(`${name}/${inner}`, warning))
      : one.value;
    if (value) mapping.members.set(name, { value });
    if ("beside" in one) {
      warn(name, "is both a value and a folder, so the keys in it keep their slash");
    }
  }
  return mapping;
}

/**
 * What a stored value stands for. Undefined if it is exported as its text. That includes a stored JSON
 * object, or the next import would split it into several keys.
 */
export function typedValue({ value, contentType }: Stored): Tree | undefined {
  const syntax = syntaxOf(contentType);
  const text = syntax && fromUtf8(value);
  if (!syntax || !text?.ok) return undefined;
  // A whole file with comments stays a string, or the next import would lose them.
  const mayBeFile = syntax === "json" || /[\n#]/.test(text.value);
  if (mayBeFile && typedJson(text.value, contentType) === undefined) return undefined;
  try {
    const tree = TREE_FORMATS[syntax].readValue(text.value.trim());
    return tree.kind === "string" && syntax !== "json" || hasMembers(tree) ? undefined : tree;
  } catch (error) {
    if (error instanceof FormatError || error instanceof RangeError) return undefined;
    throw error;
  }
}

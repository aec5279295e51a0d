/**
 * Converts between trees and keys. The names of nested mappings are joined by slashes. A list is one
 * value, so that it changes as a whole, and so is a mapping whose names cannot be parts of keys. A
 * value that is no string gets the content type of its syntax, which lets an export tell `8080` from
 * `"8080"`.
 */

import { bytesText, fromUtf8, limits, utf8 } from "../../base/mod.ts";
import {
  isPlaceholder,
  kindOf,
  lineTree,
  literalOf,
  type Mapping,
  type Member,
  NAME_DEPTH_MAX,
  NameTree,
  QUOTED_TYPE,
  type Syntax,
  syntaxOf,
  type Tree,
  type TypedBytes,
  typedJson,
} from "../../model/mod.ts";
import { type Entry, textOf, type WriteOptions } from "./entry.ts";
import { fitsJson, json } from "./json.ts";
import { toml } from "./toml.ts";
import { respelled } from "./respell.ts";
import {
  type FileOptions,
  FormatError,
  hasMembers,
  isKeyPart,
  newMapping,
  quoted,
  type TreeFormat,
} from "./tree.ts";
import { yaml } from "./yaml.ts";

export const TREE_FORMATS = { json, yaml, toml };

/** `lists` has the folders of the numbered lists. Throws {@link FormatError}. */
export function readNested(
  format: TreeFormat,
  text: string,
  options: FileOptions,
): { entries: Entry[]; lists: Set<string> } {
  const { lose, numberedLists } = options;
  const [entries, lists] = [new Map<string, Entry>(), new Set<string>()];
  let bytes = 0;
  const add = (name: string, { value, line }: Member, depth: number): void => {
    if (numberedLists && value.kind === "list") {
      if (value.items.length === 0) lose(line, `${name} is an empty list, which would have no key`);
      lists.add(`${name}/`);
      return value.items.forEach((item, at) =>
        add(`${name}/${at}`, { value: item, line }, depth + 1)
      );
    }
    if (isFolder(value, depth)) {
      if (numberedLists && isNumbered(value)) lose(line, `${name} would be exported as a list`);
      return value.members.forEach((one, inner) => add(`${name}/${inner}`, one, depth + 1));
    }
    if (/(^|\/)\u00a0/.test(name)) {
      lose(line, "the name begins with a no-break space, which does not indent it");
    }
    const first = entries.get(name);
    if (first !== undefined) {
      throw new FormatError(line, `line ${first.line} has the key ${name} too; remove one of them`);
    }
    const isBareWord = value.kind === "string"
      ? value.isBare === true
      : "text" in value && literalOf(value.text, format.syntax)?.kind === "unclear";
    const entry = { name, line, isBareWord, tree: value, ...storedValue(format, value, line) };
    entries.set(name, entry);
    if (!("text" in value) && !kindOf(entry)) {
      lose(line, `${name} is too long, and would be a string`);
    }
    if (value.kind !== "string") {
      exportedValue(format, entry, (what) => lose(line, `${name} ${what}`));
    }
    bytes += name.length + entry.value.length;
    if (bytes <= limits.configurationBytesMax) return;
    throw new FormatError(
      line,
      `the keys take more than ${bytesText(limits.configurationBytesMax)}`,
    );
  };
  try {
    for (const [name, member] of rootOf(format.read(text, options)).members) {
      if (!isKeyPart(name)) {
        lose(
          member.line,
          `the name ${quoted(name)} would be nested otherwise in exports and live objects`,
        );
      }
      add(name, member, 0);
    }
  } catch (error) {
    throw error instanceof RangeError
      ? new FormatError(undefined, "it is nested too deeply")
      : error;
  }
  return { entries: [...entries.values()], lists };
}

/** Whether an import makes a key of each member, if the tree's own key has `depth` slashes. */
function isFolder(tree: Tree, depth: number): tree is Mapping {
  return hasMembers(tree) && depth < NAME_DEPTH_MAX && tree.members.keys().every(isKeyPart);
}

function isNumbered({ members }: Mapping): boolean {
  return members.size > 0 && members.keys().every((_, at) => members.has(String(at)));
}

function rootOf(tree: Tree): Mapping {
  if (tree.kind === "mapping") return tree;
  const message = tree.kind === "list"
    ? "it is a list, and has no names for keys; lists of items are imported without --prefix"
    : 'it is one value, and has no names for keys; check --format, or store it with "keva put"';
  throw new FormatError(undefined, message);
}

function storedValue(source: TreeFormat, tree: Tree, line: number | undefined): TypedBytes {
  if (tree.kind !== "string") {
    // Most programs that read the key will know JSON.
    const format = fitsJson(tree) ? json : source;
    return { value: utf8(format.inline(tree)), contentType: `application/${format.syntax}` };
  }
  if (tree.text.isWellFormed()) return { value: utf8(tree.text), contentType: QUOTED_TYPE };
  throw new FormatError(line, "the value has an escape that is only half of a character");
}

/** The entries must be in the order of their keys. Throws `CommandError` for a binary value. */
export function writeNested(
  format: TreeFormat,
  entries: readonly Entry[],
  options: WriteOptions,
): string {
  const root = new NameTree<Entry>(isPlaceholder);
  for (const entry of entries) root.set(entry.name, entry);
  return format.write(mappingOf(root, "", { ...options, format }));
}

function exportedValue(
  format: TreeFormat,
  entry: Entry,
  lose: (what: string) => void,
): Tree | undefined {
  const { tree, from } = typedValue(entry) ?? {};
  if (tree && isFolder(tree, entry.name.split("/").length - 1)) {
    lose("is an object in one key, which an import would split; it would be a string");
  } else if (tree && from) return respelled(tree, { from, to: format.syntax, lose });
  else if (syntaxOf(entry.contentType) === "json") {
    lose("is not the JSON that its type says, or has a name twice; it would be a string");
  }
  return { kind: "string", text: textOf(entry) };
}

/** Whether an export in this format has the same for both values of a key. */
export function exportsAlike(
  format: TreeFormat,
  name: string,
  values: readonly TypedBytes[],
): boolean {
  if (!values.every(({ value }) => fromUtf8(value).ok)) return false;
  const [one, other] = values.map((stored) => {
    const tree = exportedValue(format, { ...stored, name }, () => {});
    return tree && format.inline(tree);
  });
  return one === other;
}

function mappingOf(
  folder: NameTree<Entry>,
  path: string,
  options: WriteOptions & { readonly format: TreeFormat },
): Mapping {
  const mapping = newMapping();
  for (const name of folder.members.keys()) {
    const one = folder.get(name) as NameTree<Entry> | { value: Entry };
    if (!isKeyPart(name) && path !== "") {
      options.lose(path + name, "cannot be nested, so an import would make one key of its folder");
    } else if ("beside" in one) {
      options.lose(
        path + name,
        "is both a value and a folder; delete one of them, or the keys in it keep their slash",
      );
    }
    let value = one instanceof NameTree
      ? mappingOf(one, `${path}${name}/`, options)
      : exportedValue(options.format, one.value, (what) => options.lose(path + name, what));
    if (options.numberedLists && value?.kind === "mapping" && isNumbered(value)) {
      const { members } = value;
      const items = Array.from(members, (_, at) => (members.get(String(at)) as Member).value);
      value = { kind: "list", items };
    }
    if (value) mapping.members.set(name, { value });
  }
  return mapping;
}

/** What a stored value stands for, with the syntax of its literals. Undefined if it is text. */
export function typedValue(
  { value, contentType }: TypedBytes,
): { tree: Tree; from: Syntax } | undefined {
  const from = syntaxOf(contentType);
  const text = from && fromUtf8(value);
  if (!from || !text?.ok) return undefined;
  const tree = from === "json" ? undefined : lineTree(text.value.trim(), from);
  if (tree) return { tree, from };
  const document = typedJson(text.value, contentType);
  try {
    return document === undefined
      ? undefined
      : { tree: json.read(document, { lose() {} }), from: "json" };
  } catch (error) {
    if (error instanceof FormatError || error instanceof RangeError) return undefined;
    throw error;
  }
}

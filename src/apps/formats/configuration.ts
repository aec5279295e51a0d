/** Reads and writes configuration in any format. Commands load this, and so the parsers, on demand. */

import {
  bytesEqual,
  bytesText,
  CommandError,
  concat,
  decodeTextFile,
  limits,
  printedKey,
  usageError,
  utf8,
} from "../../base/mod.ts";
import {
  keptType,
  kindOf,
  QUOTED_TYPE,
  type StrictKind,
  type TypedBytes,
  typeMismatchText,
} from "../../model/mod.ts";
import { isHidden, readDirectory } from "./directory.ts";
import { readDocker, writeDocker } from "./docker.ts";
import { type Entry, type LoseInLine, nameUnder, type WriteOptions } from "./entry.ts";
import { readEnv, writeEnv } from "./env.ts";
import type { ConfigurationFormat } from "./format_names.ts";
import type { ImportSource, SourceItem } from "./import_changes.ts";
import { foldersOf } from "./folders.ts";
import { needsParts } from "./import_store.ts";
import { wrongKeyLength } from "./item_line.ts";
import type { Losses } from "./losses.ts";
import { exportsAlike, readNested, TREE_FORMATS, writeNested } from "./nested.ts";
import { stringOver, VERSION } from "./string_over.ts";
import { type FileOptions, FormatError, type TreeFormat } from "./tree.ts";
import { variableValue } from "./variable_value.ts";
import type { App } from "../common/mod.ts";
import { droppedMember, hasAllOf, omitsValueOf } from "./whole_mappings.ts";

/** What copying from a web page or a chat leaves in a line, and parsers do not name. */
const PASTED = [
  [/^```/, "a Markdown code fence"],
  [/\u00a0/, "a no-break space"],
  [/[\u200b\u2060\ufeff]/, "an invisible character"],
  [/[‘’“”„]/, "typographic quotes"],
] as const;

export type ReadOptions = Omit<FileOptions, "lose"> & {
  /** Undefined: standard input. */
  readonly file: string | undefined;
  /** Reads the file, unless it is a directory. */
  read(): Promise<Uint8Array>;
  readonly format: ConfigurationFormat;
  readonly prefix: Uint8Array;
  readonly losses: Losses;
  readonly hidden?: true | undefined;
  readonly prune?: true | undefined;
  readonly inParts?: true | undefined;
};

/** Reads and checks the whole source. Throws {@link CommandError} with the file and the line. */
export async function readImportSource(
  app: App,
  options: ReadOptions,
): Promise<ImportSource> {
  const { file = "standard input", format, prefix, losses, hidden, prune } = options;
  const treeFormat = (TREE_FORMATS as Record<string, TreeFormat>)[format];
  const placeOf = (line: number | undefined) => line === undefined ? file : `${file}, line ${line}`;
  const nameOf = (key: Uint8Array) => nameUnder(prefix, key);
  const itemOf = ({ name, line, ...stored }: Entry): SourceItem => {
    const key = concat([prefix, utf8(name)]);
    if (!name.isWellFormed()) throw new FormatError(line, "the name has only half of a character");
    if (key.length === 0 || key.length > limits.keyBytesMax) {
      throw new FormatError(line, wrongKeyLength(key.length));
    }
    return {
      key,
      ...stored,
      isUntyped: !treeFormat,
      place: format === "dir" ? name : placeOf(line),
    };
  };
  try {
    const lose: LoseInLine = (line, what) => losses.add(`${placeOf(line)}: ${what}`);
    const { entries, lists } = await entriesOf(app, { ...options, lose });
    const isInList = (name: string) => foldersOf(name).some((one) => lists?.has(`${one}/`));
    return {
      items: entries.map(itemOf),
      replacementOf(stored, item) {
        if (!treeFormat) return retyped(stored, item);
        if (exportsAlike(treeFormat, nameOf(item.key), [stored, item])) return stored;
        checkBareWord(stored, item);
        if (!prune && hasAllOf(stored, item)) return stored;
        if (item.tree && omitsValueOf(stored, item.tree)) {
          losses.add(
            `${item.place}: ${
              printedKey(item.key)
            } would lose a value, because the file has none ` +
              'in its place; write one, or null or ""',
          );
        }
        if (isUnquotedVersion(stored, item)) {
          losses.add(
            `${item.place}: ${printedKey(item.key)} is a string, and would become a number ` +
              "that programs read without its last zero; put a version in quotes, or drop the zero",
          );
        }
        if (!prune) checkMembersKept(stored, item);
        return item.contentType === QUOTED_TYPE ? stringOver(stored, item, losses) : item;
      },
      ...prune
        ? { prunes: (key) => format !== "dir" || hidden || !isHidden(nameOf(key)) }
        : lists?.size && { prunes: (key) => isInList(nameOf(key)) },
    };
  } catch (error) {
    if (!(error instanceof FormatError)) throw error;
    throw new CommandError(`${placeOf(error.line)}: ${error.message}`);
  }
}

/** The node's rule, applied beforehand, so that a dry run and an import in parts fail at once. */
export function retyped(stored: TypedBytes, item: SourceItem): TypedBytes {
  if ([stored.value, variableValue(stored)].some((one) => bytesEqual(one, item.value))) {
    return stored;
  }
  const type = keptType(stored, item);
  if (type.ok) return { value: item.value, contentType: type.value };
  const advice = type.error === "null"
    ? 'write "" in place of that null, in the file that has it'
    : "correct it, or change the type with keva put --content-type";
  throw mismatch(item, type.error, advice);
}

/** In YAML, a mistyped `flase` is a string, so only quotes name that type. */
function checkBareWord(stored: TypedBytes, item: SourceItem): void {
  const kind = item.isBareWord && kindOf(stored);
  if (kind && kind !== "null" && kind !== "string") {
    throw mismatch(item, kind, "correct it, or put it in quotes");
  }
}

/** Whether a number such as 1.10 replaces a string. */
function isUnquotedVersion(stored: TypedBytes, { tree }: SourceItem): boolean {
  return (kindOf(stored) ?? "string") === "string" && tree?.kind === "literal" &&
    VERSION.test(tree.text);
}

/** A mapping in one key is replaced as a whole, so a file with only some members would lose the rest. */
function checkMembersKept(stored: TypedBytes, item: SourceItem): void {
  const member = droppedMember(stored, item);
  if (member === undefined) return;
  throw new CommandError(
    `${item.place}: ${printedKey(item.key)} is one value, and would lose ${
      JSON.stringify(member)
    }; give all of its members, or delete that key first\nnothing was stored`,
  );
}

function mismatch({ place, key }: SourceItem, kind: StrictKind, advice: string): CommandError {
  return new CommandError(
    `${place}: ${typeMismatchText(key, kind)}; ${advice}\nnothing was stored`,
  );
}

async function entriesOf(
  app: App,
  options: ReadOptions & FileOptions,
): Promise<{ entries: Entry[]; lists?: Set<string> }> {
  const { file, format, hidden = false, inParts } = options;
  if (format === "dir") {
    if (file === undefined) throw usageError("name the directory to import");
    return { entries: readDirectory(app, file, { withHidden: hidden }) };
  }
  const bytes = await options.read();
  if (!inParts && bytes.length > limits.importFileBytesMax) {
    throw needsParts(`the file has more than ${bytesText(limits.importFileBytesMax)}`);
  }
  const text = decodeTextFile(bytes);
  if (!text.ok) throw new FormatError(undefined, text.error);
  try {
    if (format === "env") return { entries: readEnv(text.value, options.lose) };
    if (format === "docker") return { entries: readDocker(text.value, options.lose) };
    return readNested(TREE_FORMATS[format], text.value, options);
  } catch (error) {
    if (!(error instanceof FormatError) || error.line === undefined) throw error;
    const line = text.value.split("\n", error.line)[error.line - 1] ?? "";
    const pasted = PASTED.find(([pattern]) => pattern.test(line))?.[1];
    throw pasted ? new FormatError(error.line, `${error.message} (the line has ${pasted})`) : error;
  }
}

/** The entries must be in the order of their keys. */
export function configurationText(
  format: Exclude<ConfigurationFormat, "dir">,
  entries: readonly Entry[],
  options: WriteOptions,
): string {
  if (format === "env") return writeEnv(entries, options);
  if (format === "docker") return writeDocker(entries, options);
  return writeNested(TREE_FORMATS[format], entries, options);
}

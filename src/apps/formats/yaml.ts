/** YAML files. Anchors and merge keys are resolved, and no value is converted. */

import {
  Composer,
  type CST,
  isAlias,
  isMap,
  isScalar,
  Lexer,
  LineCounter,
  type ParsedNode,
  Parser,
  Schema,
  type YAMLMap,
} from "yaml";
import { limits } from "../../base/mod.ts";
import { literalOf, type Mapping, type Tree, TREE_DEPTH_MAX } from "../../model/mod.ts";
import type { LoseInLine } from "./entry.ts";
import {
  addMember,
  type FileOptions,
  FormatError,
  hasMembers,
  newMapping,
  quoted,
  type TreeFormat,
} from "./tree.ts";

export const yaml: TreeFormat = {
  syntax: "yaml",
  read: (text, options) => read(text, options) ?? newMapping(),
  write: (root) => hasMembers(root) ? block(root, "") : "{}\n",
  inline,
};

const NOTHING: Tree = { kind: "literal", text: "" };
const STANDARD_TAG = /^tag:yaml\.org,2002:(str|int|float|bool|null|timestamp|map|seq)$/;
/** About the memory that a value takes besides its text. */
const VALUE_BYTES = 256;
/** YAML needs a question mark before a name of more than 1,024 characters. */
const SIMPLE_NAME_LENGTH_MAX = 1_000;

/** These replace the parser's messages that quote the text, which may be a password. */
const REASONS: Readonly<Record<string, string>> = {
  BAD_DQ_ESCAPE: "a backslash in double quotes begins no escape; use single quotes",
  TAG_RESOLVE_FAILED: "a tag (!) is wrong; put the value in quotes if it is text",
  UNEXPECTED_TOKEN:
    "it has unexpected characters; check the indentation, or put the value in quotes",
};

/** Programs still differ in their version of YAML, so a literal is what is no string in either. */
const LITERALS = ["core", "yaml-1.1"].flatMap((schema) => new Schema({ schema }).tags)
  .flatMap((tag) =>
    tag.default && "test" in tag && tag.test && !tag.test.test("<<") ? tag.test : []
  );

function isLiteral(text: string): boolean {
  return literalOf(text, "yaml") !== undefined || LITERALS.some((pattern) => pattern.test(text));
}

/** Such as `no`, which is false in YAML 1.1, `010`, which is 8 there, and the hash `12e4567`. */
const DOUBTFUL = /^(yes|no|on|off|[+-]?0(?!0*[0-7]$)[\d_]+|\d+e\d+|[+-]?\.(inf|nan))$/i;
/** A symbol or a template, neither of which is a string to Ruby. */
const RUBY = /^:[a-z_]|<%/i;
/** A value such as `#ff0000`, which YAML takes for a comment. A real one has a space after its sign. */
const HASH_VALUE = /^[ \t]*#\S/;
const DOUBTFUL_VALUE =
  "has a value such as no, 010, 1e3, 2030-04-31, .inf, :name or <%= %>, on which programs " +
  "disagree; write true, false, a plain number or a real date, or put it in quotes";

/** The members of a mapping are checked where that is read. */
function hasDoubtful(tree: Tree): boolean {
  if (tree.kind === "list") return tree.items.some(hasDoubtful);
  if (tree.kind === "string") return tree.isBare === true && RUBY.test(tree.text);
  if (tree.kind !== "literal") return false;
  const isNoDay = /^\d{4}-/.test(tree.text) && literalOf(tree.text, "yaml")?.kind === "unclear";
  return isNoDay || DOUBTFUL.test(tree.text);
}

/** Undefined if the text has no content. */
function read(text: string, { document, lose }: FileOptions): Tree | undefined {
  const lineCounter = new LineCounter();
  const lineAt = (offset: number) => lineCounter.linePos(offset).line;
  // The parser's own check for repeated names takes quadratic time.
  const composer = new Composer({ schema: "failsafe", uniqueKeys: false });
  const all = [...composer.compose(tokensOf(text, lineCounter))];
  if (document !== undefined && document > all.length) {
    throw new FormatError(undefined, `there is no document ${document}; it has ${all.length}`);
  }
  const documents = document === undefined ? all : all.slice(document - 1, document);
  const [error] = documents.flatMap(({ errors }) => errors);
  if (error) {
    const reason = REASONS[error.code] ?? error.message;
    throw new FormatError(lineAt(error.pos[0]), `it is not valid YAML: ${reason}`);
  }
  const [first, second] = documents.flatMap(({ contents }) =>
    contents === null || contents.range[0] === contents.range[1] ? [] : contents
  );
  if (second !== undefined) {
    const message = `a second document begins here; choose one with --document 1 to ${all.length}`;
    throw new FormatError(lineAt(second.range[0]), message);
  }
  return first && new Reader(text, lineAt, lose).treeOf(first);
}

/** Stops at too deep a nesting, for which the parser would need a kilobyte per bracket. */
function* tokensOf(text: string, lineCounter: LineCounter): Generator<CST.Token> {
  const parser = new Parser(lineCounter.addNewLine);
  lineCounter.addNewLine(0);
  for (const lexeme of new Lexer().lex(text)) {
    yield* parser.next(lexeme);
    if (parser.stack.length <= TREE_DEPTH_MAX) continue;
    throw new FormatError(lineCounter.linePos(parser.offset).line, "it is nested too deeply");
  }
  yield* parser.end();
}

class Reader {
  readonly #text: string;
  readonly #lineAt: (offset: number) => number;
  readonly #lose: LoseInLine;
  /** An anchor is undefined while its own node is being read. */
  readonly #anchors = new Map<string, { tree: Tree; bytes: number } | undefined>();
  /** The size so far with all aliases expanded, which can grow exponentially. */
  #bytes = 0;

  constructor(text: string, lineAt: (offset: number) => number, lose: LoseInLine) {
    this.#text = text;
    this.#lineAt = lineAt;
    this.#lose = lose;
  }

  treeOf(node: ParsedNode | null): Tree {
    if (node === null) return NOTHING;
    if (isAlias(node)) return this.#expand(node, node.source);
    const [{ anchor }, before] = [node, this.#bytes];
    if (anchor) this.#anchors.set(anchor, undefined);
    const tree = this.#contentOf(node);
    this.#bytes += VALUE_BYTES + ("text" in tree ? tree.text.length : 0);
    if (anchor) this.#anchors.set(anchor, { tree, bytes: this.#bytes - before });
    return tree;
  }

  #expand(node: ParsedNode, name: string): Tree {
    const anchor = this.#anchors.get(name);
    if (anchor === undefined) {
      this.#fail(node, "a * refers to no earlier anchor; put the value in quotes if it is text");
    }
    this.#bytes += anchor.bytes;
    if (this.#bytes <= limits.configurationBytesMax) return anchor.tree;
    this.#fail(node, "the aliases expand to more than can be imported; use fewer of them");
  }

  #contentOf(node: Exclude<ParsedNode, { type?: undefined; source: string }>): Tree {
    const { tag } = node;
    if (tag !== undefined && !STANDARD_TAG.test(tag)) {
      // Errors do not repeat the text, which may be a password without quotes.
      this.#fail(node, "a tag (!) cannot be stored; remove it, or put the value in quotes");
    }
    if (isMap(node)) return this.#mappingOf(node);
    if (!isScalar(node)) return { kind: "list", items: node.items.map((one) => this.treeOf(one)) };
    const text = node.source;
    if (text === "" && node.anchor && node.type === "PLAIN") {
      this.#fail(node, "an anchor (&) has no value; put the value in quotes if it is text");
    }
    if (text === "" && node.type === "PLAIN" && HASH_VALUE.test(this.#text.slice(node.range[0]))) {
      const advice = "put the value in quotes, or a space after the # of a comment";
      this.#lose(
        this.#lineAt(node.range[0]),
        `there is no value, because # begins a comment; ${advice}`,
      );
    }
    const isString = tag === undefined ? node.type !== "PLAIN" : tag.endsWith(":str");
    return { kind: !isString && isLiteral(text) ? "literal" : "string", text, isBare: !isString };
  }

  #mappingOf({ items }: YAMLMap.Parsed): Mapping {
    const mapping = newMapping();
    const merged: Mapping[] = [];
    for (const { key, value } of items) {
      const [name, tree] = [this.treeOf(key), this.treeOf(value)];
      if (!("text" in name)) {
        this.#fail(key, "a name must be text; put a value that begins with { or [ in quotes");
      }
      if (name.text !== "<<" || !isScalar(key) || key.type !== "PLAIN") {
        const line = this.#lineAt(key.range[0]);
        if (hasDoubtful(tree)) this.#lose(line, `${name.text} ${DOUBTFUL_VALUE}`);
        // Few parsers take y and n for booleans, and they are common names.
        const isNoString = name.kind === "literal" && literalOf(name.text, "yaml") &&
          !/^[yn]$/i.test(name.text);
        if (isNoString || hasDoubtful(name)) {
          this.#lose(line, `the name ${name.text} would become a string; put it in quotes`);
        }
        addMember(mapping, name.text, { value: tree, line });
        continue;
      }
      for (const source of tree.kind === "list" ? tree.items : [tree]) {
        if (source.kind !== "mapping") this.#fail(key, "<< needs a mapping, or a list of them");
        merged.push(source);
      }
    }
    for (const [name, member] of merged.flatMap(({ members }) => [...members])) {
      if (!mapping.members.has(name)) mapping.members.set(name, member);
    }
    return mapping;
  }

  #fail(node: ParsedNode, message: string): never {
    throw new FormatError(this.#lineAt(node.range[0]), message);
  }
}

function block({ members }: Mapping, indent: string): string {
  const inner = `${indent}  `;
  return [...members].map(([name, { value }]) => {
    const head = `${indent}${nameOf(name, `\n${indent}`)}:`;
    if (hasMembers(value)) return `${head}\n${block(value, inner)}`;
    if (value.kind === "string" && isPlainLines(value.text)) {
      const lines = value.text.replace(/\n$/, "").replaceAll("\n", `\n${inner}`);
      return `${head} ${value.text.endsWith("\n") ? "|" : "|-"}\n${inner}${lines}\n`;
    }
    return `${`${head} ${inline(value)}`.trimEnd()}\n`;
  }).join("");
}

/** Whether a text has several lines that need no escapes, as a certificate does. */
function isPlainLines(text: string): boolean {
  return /^[!-~].*\n./.test(text) && !/[^ -~\n]|\n\n| \n| $/.test(text);
}

function inline(tree: Tree): string {
  const part = (value: Tree) => inline(value) || "null";
  if (tree.kind === "list") return `[${tree.items.map(part).join(", ")}]`;
  if (tree.kind !== "mapping") {
    return tree.kind === "literal" ? tree.text : stringOf(tree.text);
  }
  const pairs = [...tree.members].map(([name, { value }]) =>
    `${nameOf(name, " ")}: ${part(value)}`
  );
  return `{${pairs.join(", ")}}`;
}

function nameOf(name: string, separator: string): string {
  const text = stringOf(name);
  return text.length > SIMPLE_NAME_LENGTH_MAX ? `? ${text}${separator}` : text;
}

function stringOf(text: string): string {
  const isPlain = /^[\p{L}_/][\p{L}\d_./@ -]*$/u.test(text) && !text.endsWith(" ");
  if (isPlain && !isLiteral(text)) return text;
  // Templates are expanded before YAML is parsed, so they must get no backslashes.
  return text.includes('"') && /^[ -&(-~]*$/.test(text) ? `'${text}'` : quoted(text);
}

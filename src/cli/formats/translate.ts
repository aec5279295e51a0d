/** Respells a value for another format, so that parsers of that format read the same. */

import { isRoundedInteger, literalOf, type Syntax } from "../../base/mod.ts";
import { isTomlLiteral } from "./toml.ts";
import { newMapping, type Tree } from "./tree.ts";

type Translation = {
  readonly from: Syntax;
  readonly to: Syntax;
  /** Takes the rest of a sentence that begins with the key. It quotes no value, which may be secret. */
  readonly warn: (warning: string) => void;
};

/** Undefined for a null in TOML, where a missing name comes closest. */
export function translated(tree: Tree, how: Translation): Tree | undefined {
  if (tree.kind === "list") {
    // Leaving an item out would move the others.
    const empty: Tree = { kind: "string", text: "" };
    return { kind: "list", items: tree.items.map((one) => translated(one, how) ?? empty) };
  }
  if (tree.kind === "mapping") {
    const mapping = newMapping();
    for (const [name, member] of tree.members) {
      const value = translated(member.value, how);
      if (value) mapping.members.set(name, { value });
    }
    return mapping;
  }
  if (tree.kind === "literal") return translatedLiteral(tree.text, how);
  if (!tree.text.isWellFormed()) how.warn("has half of a character, which many parsers refuse");
  return tree;
}

function translatedLiteral(text: string, how: Translation): Tree | undefined {
  const { from, to, warn } = how;
  if (from === "yaml" && to === "yaml") return { kind: "literal", text };
  const literal = literalOf(text, from);
  if (literal === undefined) return { kind: "string", text };
  const { kind, json, isDisputed } = literal;
  if (kind === "null" && to === "toml") {
    warn('has null, which TOML lacks; it is left out, or written as "" in a list');
    return undefined;
  }
  let spelling = json;
  if (kind === "number") spelling = numberIn(from === to ? text : json as string, how);
  if (kind === "time" && to !== "json") spelling = timeIn(text, to);
  if (kind === "notFinite" && to === "toml") spelling = text.replace(".", "").toLowerCase();
  if (kind === "notFinite" && to === "yaml") {
    spelling = text.endsWith("nan") ? ".nan" : text.replace("inf", ".inf");
  }
  if (isDisputed) warn("has a literal on which YAML 1.1 and 1.2 disagree; put it in quotes");
  else if (spelling === undefined) {
    warn(`has a literal that ${to.toUpperCase()} lacks; it is written as a string`);
  }
  return spelling === undefined ? { kind: "string", text } : { kind: "literal", text: spelling };
}

/** The warning for a disputed literal of YAML. */
export function disputeOf(text: string): string {
  const meaning = literalOf(text, "yaml")?.json ?? `the string "${text}"`;
  return `has ${text}, on which YAML 1.1 and 1.2 disagree, and which counts as ${meaning}; ` +
    "write true, false or a plain number, or put it in quotes";
}

function numberIn(text: string, { to, warn }: Translation): string {
  if (to === "json" && isRoundedInteger(text)) warn("has a number that JavaScript rounds");
  if (to === "toml" && /^-?\d+$/.test(text) && BigInt.asIntN(64, BigInt(text)) !== BigInt(text)) {
    warn("has a number of over 64 bits, which parsers of TOML may refuse");
  }
  // YAML 1.1 takes an exponent only after a point, and with a sign.
  return to === "yaml" ? text.replace(/^-?\d+(?=e)/i, "$&.0").replace(/e(?=\d)/i, "$&+") : text;
}

function timeIn(text: string, to: Syntax): string | undefined {
  // Only TOML 1.1 can leave out the seconds.
  const full = text.toUpperCase().replace(/^(.{10}[T ])?\d\d:\d\d(?!:)/, "$&:00");
  const fits = to === "toml" ? isTomlLiteral(full) : literalOf(full, to)?.kind === "time";
  return fits ? full : undefined;
}

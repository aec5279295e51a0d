/** Respells a value for another format, so that parsers of that format read the same. */

import { literalOf, type Syntax, type Tree } from "../../model/mod.ts";
import { newMapping } from "./tree.ts";

/** The dates and times that both YAML and TOML 1.0 have. */
const COMMON_TIME = /^\d{4}-\d\d-\d\d([T ]\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)?)?$/;

type Respelling = {
  readonly from: Syntax;
  readonly to: Syntax;
  /** Takes the rest of a sentence that begins with the key. It quotes no value, which may be secret. */
  readonly lose: (what: string) => void;
};

/** Undefined for a null in TOML, where a missing name comes closest. */
export function respelled(tree: Tree, how: Respelling): Tree | undefined {
  if (tree.kind === "list") {
    // Leaving an item out would move the others.
    const empty: Tree = { kind: "string", text: "" };
    return { kind: "list", items: tree.items.map((one) => respelled(one, how) ?? empty) };
  }
  if (tree.kind === "mapping") {
    const mapping = newMapping();
    for (const [name, member] of tree.members) {
      const value = respelled(member.value, how);
      if (value) mapping.members.set(name, { value });
    }
    return mapping;
  }
  if (tree.kind === "literal") {
    const text = how.from === "toml" ? withSeconds(tree.text) : tree.text;
    return how.from === how.to ? { kind: "literal", text } : respelledLiteral(text, how);
  }
  if (!tree.text.isWellFormed()) how.lose("has half of a character, which many parsers refuse");
  return tree;
}

/** Only TOML 1.1 may leave them out. */
function withSeconds(literal: string): string {
  return literal.replace(/^[^:]*:\d\d(?!:)/, "$&:00");
}

function respelledLiteral(text: string, how: Respelling): Tree | undefined {
  const { from, to, lose } = how;
  const { kind, json } = literalOf(text, from) ?? {};
  if (kind === "null" && to === "toml") {
    return void lose('has null, which TOML lacks; it would be left out, or be "" in a list');
  }
  let spelling = json;
  if (kind === "number") spelling = numberIn(json as string, how);
  if (kind === "time" && to !== "json" && COMMON_TIME.test(text)) spelling = text;
  if (spelling !== undefined) return { kind: "literal", text: spelling };
  if (kind !== "unclear") {
    lose(
      `has a ${
        kind === "time" ? "date or time" : "number"
      } that ${to.toUpperCase()} lacks; it would be a string`,
    );
  }
  return { kind: "string", text };
}

function numberIn(text: string, { to, lose }: Respelling): string {
  if (to === "toml" && /^-?\d+$/.test(text) && BigInt.asIntN(64, BigInt(text)) !== BigInt(text)) {
    lose("has a number of over 64 bits, which parsers of TOML may refuse");
  }
  // YAML 1.1 takes an exponent only after a point, and with a sign.
  return to === "yaml" ? text.replace(/^-?\d+(?=e)/i, "$&.0").replace(/e(?=\d)/i, "$&+") : text;
}

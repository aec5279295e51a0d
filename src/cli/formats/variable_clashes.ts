/** Finds keys that would become the same variable under `keva run`. */

import { bytesEqual, printedKey } from "../../base/mod.ts";
import { variableName } from "./variable_name.ts";

export type VariableClash = {
  readonly key: Uint8Array;
  readonly other: Uint8Array;
  /** The end of a sentence that begins with both keys. */
  readonly text: string;
};

/** At most one clash for each of the `written` keys, with another of them or a `stored` one. */
export function variableClashes(
  prefix: Uint8Array,
  { written, stored }: Readonly<Record<"written" | "stored", readonly Uint8Array[]>>,
): VariableClash[] {
  const decoder = new TextDecoder();
  const nameOf = (key: Uint8Array) => decoder.decode(key.subarray(prefix.length));
  const variableOf = (key: Uint8Array) => variableName(nameOf(key));
  const groups = Map.groupBy([...stored, ...written], variableOf);
  // All letters beyond ASCII become underscores, so such names are not meant as variables.
  return written.filter((key) => /^\p{ASCII}+$/u.test(nameOf(key))).flatMap((key) => {
    const variable = variableOf(key);
    const group = groups.get(variable) ?? [];
    const other = group.find((one) => !bytesEqual(one, key));
    if (other === undefined) return [];
    groups.delete(variable);
    const exact = group.find((one) => nameOf(one) === variable);
    const result = exact ? `uses only ${printedKey(exact)}` : "cannot start";
    const text = `become one variable, so "keva run ${printedKey(prefix)}" ${result}; ` +
      "if they are settings, rename or delete one of them";
    return { key, other, text };
  });
}

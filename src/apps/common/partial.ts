/** Fails work that needs all keys of a prefix, if its caller may see only some. */

import { printedKey } from "../../base/mod.ts";
import { KevaError } from "../../client/mod.ts";

/** The `onPartial` of a command that needs all keys of `prefix`. */
export function failIfPartial(prefix: Uint8Array, next?: string): () => never {
  return () => {
    throw forbidden(`you may not see ${allKeysText(prefix)}`, next);
  };
}

/** Like {@link failIfPartial}, for a command with `--partial`. */
export function failUnlessAccepted(
  prefix: Uint8Array,
  { partial }: { readonly partial?: true | undefined },
): (() => never) | undefined {
  const next = "Name a prefix that you may see as a whole, or add --partial.";
  return partial ? undefined : failIfPartial(prefix, next);
}

export function forbidden(message: string, next = "Ask an administrator for a rule."): KevaError {
  return new KevaError({ code: "forbidden", status: 403, effect: "none", message, next });
}

export function allKeysText(prefix: Uint8Array): string {
  return prefix.length === 0 ? "all keys" : `all keys under ${printedKey(prefix)}`;
}

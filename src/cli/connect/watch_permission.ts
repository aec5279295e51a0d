/** Tells the user of a watch that would stay silent for lack of a permission. */

import { printedKey } from "../../base/mod.ts";
import type { KevaClient } from "../../client/mod.ts";

/** A warning for each prefix that may not be watched. The watch itself reports all failures. */
export async function watchPermissionWarnings(
  client: KevaClient,
  { prefixes, signal }: { readonly prefixes: readonly Uint8Array[]; readonly signal: AbortSignal },
): Promise<string[]> {
  const allowed = await Promise.all(
    prefixes.map((prefix) => client.mayWatch(prefix, { signal }).catch(() => true)),
  );
  return prefixes.filter((_, at) => !allowed[at]).map((prefix) =>
    `changes under ${printedKey(prefix)} cannot be seen; ` +
    'allow the action watch with "keva policy add"'
  );
}

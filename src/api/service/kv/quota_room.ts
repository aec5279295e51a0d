/** How much the data under a prefix may grow, as far as the caller may know it. */

import { hasPrefix } from "../../../base/mod.ts";
import type { Replica } from "../../../node/mod.ts";
import type { QuotaRoom } from "../../../model/wire/mod.ts";
import type { Access, Caller } from "../access.ts";
import { prefixRange } from "../key_ranges.ts";

/** A quota that covers more than `prefix` is given as one of `prefix`. */
export function quotaRooms(
  { access, replica }: { readonly access: Access; readonly replica: Replica },
  caller: Caller,
  prefix: Uint8Array,
): QuotaRoom[] {
  const { state } = replica;
  // A nearly empty cluster has stored no quota yet, so this node's own counts too.
  const { status } = replica.metrics();
  const quotaBytes = Math.min(state.quotaBytes, status.ownQuotaBytes ?? Infinity);
  const freeKeyBytes = Math.min(state.keyQuotaBytes, status.ownKeyQuotaBytes ?? Infinity) -
    state.usedKeyBytes;
  const outer = [...state.prefixQuotas.covering(prefix), { quotaBytes, usedBytes: state.usedBytes }]
    .map(({ quotaBytes, usedBytes }) => ({ prefix, quotaBytes, usedBytes }));
  const inner = state.prefixQuotas.all()
    .filter((one) => one.prefix.length > prefix.length && hasPrefix(one.prefix, prefix));
  const isOwn = (prefix: Uint8Array) =>
    (["read", "write"] as const).every((action) =>
      access.checkRange(caller, action, prefixRange(prefix)) === null
    );
  return [...outer, ...inner].filter((one) => one.quotaBytes < Infinity && isOwn(one.prefix))
    .map((one) => ({
      prefix64: one.prefix.toBase64(),
      freeBytes: one.quotaBytes - one.usedBytes,
      ...one === outer.at(-1) && freeKeyBytes < Infinity && { freeKeyBytes },
    }));
}

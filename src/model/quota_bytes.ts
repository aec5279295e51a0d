/** How much of a quota an item uses, for nodes and for clients that plan their writes. */

import { hasPrefix, utf8 } from "../base/mod.ts";

export type Sized = { readonly bytes: number; readonly contentType: string } | null;

/** The overhead of an item in the quota. It is fixed, because all nodes must count alike. */
export const ITEM_QUOTA_BYTES = 64;

export function quotaBytesOf(key: Uint8Array, item: Sized): number {
  return item ? ITEM_QUOTA_BYTES + key.length + utf8(item.contentType).length + item.bytes : 0;
}

/** How much more a write uses of a quota for data, and of the quota for keys. */
export type Growth = {
  readonly key: Uint8Array;
  readonly bytes: number;
  readonly keyBytes: number;
};

type QuotaRoom = {
  readonly prefix64: string;
  readonly freeBytes: number;
  readonly freeKeyBytes?: number;
};

export function growthOf(key: Uint8Array, from: Sized, to: Sized): Growth {
  const bytes = quotaBytesOf(key, to) - quotaBytesOf(key, from);
  return { key, bytes, keyBytes: bytes - (to?.bytes ?? 0) + (from?.bytes ?? 0) };
}

/**
 * A quota that the writes would exceed: in the end, or with `oneByOne` at any time. A node accepts
 * writes that add nothing to a full one.
 */
export function exceededQuotaOf(
  writes: readonly Growth[],
  quotas: readonly QuotaRoom[] = [],
  { oneByOne = false } = {},
): { prefix: Uint8Array; lackingBytes: number; isOfKeys: boolean } | undefined {
  for (const { prefix64, freeBytes, freeKeyBytes = Infinity } of quotas) {
    const prefix = Uint8Array.fromBase64(prefix64);
    const within = writes.filter(({ key }) => hasPrefix(key, prefix));
    for (const [part, free] of [["bytes", freeBytes], ["keyBytes", freeKeyBytes]] as const) {
      let [sum, peak] = [0, 0];
      for (const one of within) peak = Math.max(peak, sum += one[part]);
      const grown = oneByOne ? peak : sum;
      if (grown <= Math.max(0, free)) continue;
      return { prefix, lackingBytes: grown - free, isOfKeys: part === "keyBytes" };
    }
  }
  return undefined;
}

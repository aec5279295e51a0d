/** How much of a quota an item uses, for nodes and for clients that plan their writes. */

import { utf8 } from "../base/mod.ts";

export type Sized = { readonly bytes: number; readonly contentType: string } | null;

/** The overhead of an item in the quota. It is fixed, because all nodes must count alike. */
export const ITEM_QUOTA_BYTES = 64;

export function quotaBytesOf(key: Uint8Array, item: Sized): number {
  return item ? ITEM_QUOTA_BYTES + key.length + utf8(item.contentType).length + item.bytes : 0;
}

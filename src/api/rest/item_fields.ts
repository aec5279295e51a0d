/** The metadata of an item, such as its revision, in the responses of lists and watches. */

import { formatLeaseId } from "../../base/mod.ts";
import type { Item } from "../service/mod.ts";
import { flag } from "./parameters.ts";

export const versionsParameter = flag(
  "Also the revision at which an item was created, and its version: the number of its writes.",
);

export function itemFields(item: Item): Record<string, unknown> {
  const { revision, contentType, expiresMs, lease } = item;
  return { revision, contentType, expiresMs, lease: lease && formatLeaseId(lease) };
}

export function versionFields(item: Item): { createdRevision: number; version: number } {
  return { createdRevision: item.created ?? item.revision, version: item.version ?? 1 };
}

/** Marks an answer that leaves out the keys which the caller may not see. */
export const PARTIAL_HEADER = { "Keva-Partial": "true" };

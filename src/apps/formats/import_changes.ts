/** Compares a source with the stored keys. */

import { bytesEqual, latin1Text, limits, successor } from "../../base/mod.ts";
import { isPlaceholder, kindOf, type Tree, type TypedBytes } from "../../model/mod.ts";
import { type KevaClient, KevaError } from "../../client/mod.ts";
import { failIfPartial } from "../common/mod.ts";

export type SourceItem = TypedBytes & {
  readonly key: Uint8Array;
  readonly place: string;
  /** Its content type is only a default. */
  readonly isUntyped: boolean;
  readonly isBareWord?: boolean;
  readonly tree?: Tree;
  readonly lease?: string | undefined;
  readonly expiresMs?: number | undefined;
};

export type ImportSource = {
  readonly items: readonly SourceItem[];
  /** What to store for an item whose key exists. It is `stored` if that can stay. */
  replacementOf(stored: TypedBytes, item: SourceItem): TypedBytes;
  /** Whether to delete a key that the source lacks. Absent if none is deleted. */
  prunes?(key: Uint8Array): boolean;
};

/** A change without an item is a deletion. */
export type Change = {
  readonly key: Uint8Array;
  readonly item?: SourceItem;
  readonly exists: boolean;
  readonly replacedBytes?: number | undefined;
  readonly replacedType?: string;
  /** Whether the key gets another lease or expiry time, or loses it. */
  readonly hasOtherEnd?: boolean;
  readonly replacesPlaceholder?: boolean | undefined;
  /** Such as "boolean to number", if programs get another kind of value. */
  readonly kindChange?: string | undefined;
  /** Only if the options ask for it. */
  readonly before?: Uint8Array | undefined;
};

export type Unchanged = { readonly key: Uint8Array; readonly revision: number };

export type Difference = {
  /** In the order of the keys. */
  readonly changes: readonly Change[];
  readonly unchanged: readonly Unchanged[];
  /** The number of keys that were not pruned because they have a lease. */
  readonly leased: number;
};

export type CompareOptions = {
  readonly prefix: Uint8Array;
  readonly dryRun: boolean;
};

export async function compare(
  client: KevaClient,
  source: ImportSource,
  { prefix, dryRun }: CompareOptions,
): Promise<Difference> {
  const changes = new Map<string, Change>(
    source.items.map((item) => [latin1Text(item.key), { key: item.key, item, exists: false }]),
  );
  const unchanged: Unchanged[] = [];
  const prune = source.prunes !== undefined;
  let leased = 0;
  const range = prune ? {} : rangeOf(inOrder(changes));
  const onPartial = prune ? failIfPartial(prefix) : undefined;
  const listed = client.list({ prefix, values: true, onPartial, ...range });
  try {
    for await (
      const { key, value, contentType, lease, expiresMs, revision } of range ? listed : []
    ) {
      const name = latin1Text(key);
      const item = changes.get(name)?.item;
      const change = {
        key,
        exists: true,
        replacedBytes: value?.length,
        replacedType: contentType,
        replacesPlaceholder: value && isPlaceholder({ value, contentType }),
        before: dryRun ? value : undefined,
      };
      if (item !== undefined) {
        const hasSameEnd = lease === item.lease &&
          (lease !== undefined || expiresMs === item.expiresMs);
        const next = { ...item, ...value && source.replacementOf({ value, contentType }, item) };
        const isSame = value && bytesEqual(value, next.value) && hasSameEnd &&
          contentType === next.contentType;
        if (isSame && changes.delete(name)) unchanged.push({ key, revision });
        else {
          const kindChange = value && kindChangeOf({ value, contentType }, next);
          changes.set(name, { ...change, item: next, hasOtherEnd: !hasSameEnd, kindChange });
        }
      } else if (source.prunes?.(key)) {
        // A key with a lease is a lock or a registration of a running program.
        if (lease === undefined) changes.set(name, change);
        else leased++;
      }
    }
  } catch (error) {
    // A caller that may only write stores every item.
    if (prune || dryRun || !(error instanceof KevaError && error.status === 403)) throw error;
  }
  return { changes: inOrder(changes), unchanged, leased };
}

function inOrder(changes: ReadonlyMap<string, Change>): Change[] {
  return [...changes.keys()].sort().map((name) => changes.get(name) as Change);
}

export function kindChangeOf(stored: TypedBytes, next: TypedBytes): string | undefined {
  const [from, to] = [stored, next].map((one) => kindOf(one) ?? "string");
  return from === to || from === "null" ? undefined : `${from} to ${to}`;
}

function rangeOf(changes: readonly Change[]): { start: Uint8Array; end?: Uint8Array } | undefined {
  const [first, last] = [changes[0], changes.at(-1)];
  if (!first || !last) return undefined;
  const end = successor(last.key);
  return { start: first.key, ...end.length <= limits.keyBytesMax && { end } };
}

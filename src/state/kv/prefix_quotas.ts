/**
 * The quotas of key prefixes (format level 4). Each is a record of the kind `setting`:
 *
 * ```
 * prefix-quota/PREFIX   the quota u64 (bytes); PREFIX is in base64url
 * ```
 *
 * The bytes that a prefix uses follow from the items, so they are not stored. They are counted once
 * when its quota is set or loaded, and then kept up to date.
 */

import { DecodeError, latin1Text, prefixEnd } from "../../base/mod.ts";
import { changesOf, itemQuotaBytes } from "./quota.ts";
import { RecordTable } from "./record_table.ts";
import type { KeyRange, Mutation, RecordSource, StoredItem } from "./types.ts";

export type PrefixQuota = { readonly prefix: Uint8Array; readonly quotaBytes: number };
export type PrefixUsage = PrefixQuota & { readonly usedBytes: number };

type Counted = PrefixQuota & { usedBytes: number };
type Data = {
  readonly items: { range(range: KeyRange, reverse: boolean): Iterable<StoredItem> };
  find(key: Uint8Array): StoredItem | undefined;
};

const BASE64 = { alphabet: "base64url", omitPadding: true } as const;

export const PREFIX_QUOTAS = new RecordTable<PrefixQuota>({
  kind: "setting",
  prefix: "prefix-quota/",
  nameOf: ({ prefix }) => prefixQuotaName(prefix),
  read: (reader, name) => ({ prefix: prefixOfName(name), quotaBytes: reader.u64() }),
  write: (writer, { quotaBytes }) => writer.u64(quotaBytes),
  ignoresMalformed: true,
});

function prefixOfName(name: string): Uint8Array {
  try {
    return Uint8Array.fromBase64(name, BASE64);
  } catch {
    throw new DecodeError("the prefix of a quota");
  }
}

export function prefixQuotaName(prefix: Uint8Array): string {
  return prefix.toBase64(BASE64);
}

export class PrefixQuotas {
  readonly #data: Data;
  /** The quotas by their prefixes as Latin-1 text. */
  #quotas = new Map<string, Counted>();
  /** The different lengths of the prefixes, in ascending order. */
  #lengths: readonly number[] = [];

  constructor(data: Data) {
    this.#data = data;
  }

  /** All quotas, in the order of their prefixes. */
  all(): PrefixUsage[] {
    return [...this.#quotas.keys()].sort().map((text) => ({
      ...this.#quotas.get(text) as Counted,
    }));
  }

  /** The quotas whose prefixes `key` begins with. */
  covering(key: Uint8Array): readonly PrefixUsage[] {
    const text = latin1Text(key, 0, Math.min(key.length, this.#lengths.at(-1) ?? 0));
    return this.#lengths.filter((length) => length <= text.length)
      .flatMap((length) => this.#quotas.get(text.slice(0, length)) ?? []);
  }

  /** Reads the quotas again. Call it after records have changed. */
  follow(records: RecordSource): void {
    const before = this.#quotas;
    this.#quotas = new Map(
      PREFIX_QUOTAS.all(records).map(({ prefix, quotaBytes }) => {
        const text = latin1Text(prefix);
        const usedBytes = before.get(text)?.usedBytes ?? this.#measure(prefix);
        return [text, { prefix, quotaBytes, usedBytes }];
      }),
    );
    const lengths = new Set(this.#quotas.keys().map(({ length }) => length));
    this.#lengths = [...lengths].sort((a, b) => a - b);
  }

  /** Counts the change of an item. Either argument is null if the item was added or deleted. */
  changed(item: StoredItem | null, previous: StoredItem | null): void {
    if (this.#quotas.size === 0) return;
    const growth = (item ? itemQuotaBytes(item) : 0) - (previous ? itemQuotaBytes(previous) : 0);
    for (const quota of this.covering(((item ?? previous) as StoredItem).key)) {
      (quota as Counted).usedBytes += growth;
    }
  }

  /** Whether `mutations` together add data under a prefix, and leave more than its quota. */
  areExceededBy(mutations: readonly Mutation[]): boolean {
    if (this.#quotas.size === 0 || !mutations.some(({ kind }) => kind === "put")) return false;
    const growth = new Map<PrefixUsage, number>();
    for (const { key, bytes } of changesOf(this.#data, mutations)) {
      for (const quota of this.covering(key)) growth.set(quota, (growth.get(quota) ?? 0) + bytes);
    }
    return growth.entries()
      .some(([{ usedBytes, quotaBytes }, bytes]) => bytes > 0 && usedBytes + bytes > quotaBytes);
  }

  #measure(prefix: Uint8Array): number {
    let bytes = 0;
    for (const item of this.#data.items.range({ start: prefix, end: prefixEnd(prefix) }, false)) {
      bytes += itemQuotaBytes(item);
    }
    return bytes;
  }
}

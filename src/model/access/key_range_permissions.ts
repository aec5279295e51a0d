/**
 * The keys for which one caller may do one action. Keys are texts of one character per byte, which
 * sort in the same order as the bytes.
 *
 * A prefix within another one of the same effect changes nothing and is left out. So at most one
 * allowing and one denying prefix apply to a key, and they are found by search. Permission can only
 * change at the start or the end of a prefix, which divides the keys into ranges.
 *
 * A policy may contain 20 MB of prefixes, so the first decision must not copy them.
 */

import { latin1Bytes, partitionPoint } from "../../base/mod.ts";
import { hasTextPrefix } from "./casbin.ts";

/** The keys from `start` (inclusive) to `end` (exclusive). A null `end` means no upper limit. */
export type AllowedRange = { readonly start: Uint8Array; readonly end: Uint8Array | null };

/** The prefixes of all rules for the caller and the action, and the single keys that they allow. */
type Prefixes = {
  readonly allow: readonly string[];
  readonly deny: readonly string[];
  readonly keys?: readonly string[];
};

/** Decides on a key, given whether any matching rule allows it and whether any denies it. */
type Decide = (isAllowed: boolean, isDenied: boolean) => boolean;

export class KeyRangePermissions {
  readonly #allow: PrefixSet;
  readonly #deny: PrefixSet;
  readonly #decide: Decide;
  #bounds: readonly KeyBoundary[] | undefined;
  #ranges: readonly AllowedRange[] | undefined;

  constructor(prefixes: Prefixes, decide: Decide) {
    this.#allow = new PrefixSet(prefixes.allow, prefixes.keys);
    this.#deny = new PrefixSet(prefixes.deny);
    this.#decide = decide;
  }

  allows(key: string): boolean {
    return this.#decide(this.#allow.has(key), this.#deny.has(key));
  }

  /** Whether all keys from `start` to before `end` are allowed. A null `end` is no limit. */
  allowsAll(start: string, end: string | null): boolean {
    const { bounds } = this;
    const first = boundAt(start);
    const next = bounds[partitionPoint(0, bounds.length, (at) => isUpTo(bounds[at], first))];
    return this.allows(start) &&
      (next === undefined || end !== null && compare(boundAt(end), next) <= 0);
  }

  /** The allowed ranges in ascending order. Adjacent ranges are merged. */
  get ranges(): readonly AllowedRange[] {
    return this.#ranges ??= this.bounds.flatMap((start, at) =>
      at % 2 === 1 ? [] : [new BoundedRange(start, this.bounds[at + 1])]
    );
  }

  /**
   * The boundaries of the allowed ranges: the first starts a range, the second ends it, and so on.
   * Two callers have equal boundaries exactly if they are allowed the same keys.
   */
  get bounds(): readonly KeyBoundary[] {
    return this.#bounds ??= this.#findBounds();
  }

  #findBounds(): KeyBoundary[] {
    const [allow, deny] = [this.#allow.ends, this.#deny.ends];
    const bounds: KeyBoundary[] = [];
    let [allowAt, denyAt] = [0, 0];
    for (let at: KeyBoundary | undefined = boundAt(""); at !== undefined;) {
      while (isUpTo(allow[allowAt], at)) allowAt++;
      while (isUpTo(deny[denyAt], at)) denyAt++;
      // Starts and ends of prefixes alternate, so after an odd number of them a prefix applies.
      const isAllowed = this.#decide(allowAt % 2 === 1, denyAt % 2 === 1);
      if (isAllowed !== (bounds.length % 2 === 1)) bounds.push(at);
      const [a, b]: (KeyBoundary | undefined)[] = [allow[allowAt], deny[denyAt]];
      at = a === undefined || b !== undefined && compare(b, a) < 0 ? b : a;
    }
    return bounds;
  }
}

/**
 * A bound of a key range, split into its last character code (-1 for the empty key) and the text
 * before it. This form can express the first key after a prefix without copying the prefix.
 */
export type KeyBoundary = { readonly head: string; readonly last: number };

function boundAt(key: string): KeyBoundary {
  return key === ""
    ? { head: "", last: -1 }
    : { head: key.slice(0, -1), last: key.charCodeAt(key.length - 1) };
}

/** The first key after all keys that begin with `prefix`, or null if there is none. */
function endOf(prefix: string): KeyBoundary | null {
  let at = prefix.length - 1;
  while (at >= 0 && prefix.charCodeAt(at) === 0xff) at--;
  return at < 0 ? null : { head: prefix.slice(0, at), last: prefix.charCodeAt(at) + 1 };
}

function compare(a: KeyBoundary, b: KeyBoundary): number {
  const length = a.head.length;
  if (length > b.head.length) return -compare(b, a);
  const start = b.head.slice(0, length);
  if (a.head !== start) return a.head < start ? -1 : 1;
  if (length === b.head.length) return a.last - b.last;
  return a.last <= b.head.charCodeAt(length) ? -1 : 1;
}

function isUpTo(bound: KeyBoundary | undefined, limit: KeyBoundary): boolean {
  return bound !== undefined && compare(bound, limit) <= 0;
}

/** Whether two callers, or one caller under two policies, may see the same keys. */
export function sameBounds(a: readonly KeyBoundary[], b: readonly KeyBoundary[]): boolean {
  return a === b || a.length === b.length &&
      a.every(({ head, last }, at) => last === b[at]?.last && head === b[at]?.head);
}

/** A range that converts its boundaries to bytes only when they are needed. */
class BoundedRange implements AllowedRange {
  readonly #bounds: readonly [start: KeyBoundary, end: KeyBoundary | undefined];
  #start: Uint8Array | undefined;
  #end: Uint8Array | null | undefined;

  constructor(...bounds: [start: KeyBoundary, end: KeyBoundary | undefined]) {
    this.#bounds = bounds;
  }

  get start(): Uint8Array {
    return this.#start ??= bytesOf(this.#bounds[0]);
  }

  get end(): Uint8Array | null {
    const [, end] = this.#bounds;
    return this.#end ??= end === undefined ? null : bytesOf(end);
  }
}

function bytesOf({ head, last }: KeyBoundary): Uint8Array {
  return latin1Bytes(last < 0 ? head : head + String.fromCharCode(last));
}

/** The keys that begin with one of some prefixes, and some single keys. */
class PrefixSet {
  /** The prefixes are sorted, and none begins with another one. */
  readonly #prefixes: string[] = [];
  /** None of these keys has one of the prefixes. */
  readonly #keys = new Set<string>();

  constructor(prefixes: readonly string[], keys: readonly string[] = []) {
    for (const prefix of prefixes.toSorted()) {
      const last = this.#prefixes.at(-1);
      if (last === undefined || !hasTextPrefix(prefix, last)) this.#prefixes.push(prefix);
    }
    for (const key of keys) if (!this.has(key)) this.#keys.add(key);
  }

  has(key: string): boolean {
    const all = this.#prefixes;
    const prefix = all[partitionPoint(0, all.length, (at) => (all[at] as string) <= key) - 1];
    return (prefix !== undefined && hasTextPrefix(key, prefix)) ||
      (this.#keys.size > 0 && this.#keys.has(key));
  }

  /** The start of each prefix or single key, and the first key after it, in order. */
  get ends(): KeyBoundary[] {
    const ends = this.#prefixes.flatMap((prefix) => {
      const end = endOf(prefix);
      return end === null ? [boundAt(prefix)] : [boundAt(prefix), end];
    });
    for (const key of this.#keys) ends.push(boundAt(key), { head: key, last: 0 });
    return this.#keys.size === 0 ? ends : ends.sort(compare);
  }
}

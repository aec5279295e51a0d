/** The lexicographic order of byte strings, which is the order of keys. */

/** Negative when `a` comes before `b`, 0 when they are equal, positive when `a` comes after `b`. */
export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  const shared = Math.min(a.length, b.length);
  for (let i = 0; i < shared; i++) {
    const difference = (a[i] as number) - (b[i] as number);
    if (difference !== 0) return difference;
  }
  return a.length - b.length;
}

export function hasPrefix(bytes: Uint8Array, prefix: Uint8Array): boolean {
  if (bytes.length < prefix.length) return false;
  for (let i = 0; i < prefix.length; i++) if (bytes[i] !== prefix[i]) return false;
  return true;
}

/** The smallest byte string above all that begin with `prefix`; null when there is none. */
export function prefixEnd(prefix: Uint8Array): Uint8Array | null {
  const last = prefix.findLastIndex((byte) => byte < 0xff);
  if (last < 0) return null;
  const end = prefix.slice(0, last + 1);
  end[last] = (end[last] as number) + 1;
  return end;
}

/**
 * The folder in which a list of `prefix` shows `key`: the key up to and including the first
 * `delimiter` after the prefix. Null if the key has no such delimiter, or lacks the prefix.
 */
export function folderOf(
  key: Uint8Array,
  { prefix, delimiter }: { readonly prefix: Uint8Array; readonly delimiter: Uint8Array },
): Uint8Array | null {
  if (!hasPrefix(key, prefix)) return null;
  for (let at = prefix.length; at + delimiter.length <= key.length; at++) {
    let same = 0;
    while (same < delimiter.length && key[at + same] === delimiter[same]) same++;
    if (same === delimiter.length) return key.slice(0, at + same);
  }
  return null;
}

/** The smallest byte string above `bytes`. */
export function successor(bytes: Uint8Array): Uint8Array {
  const next = new Uint8Array(bytes.length + 1);
  next.set(bytes);
  return next;
}

/**
 * Binary search: the first position from `low` up to `high` for which `isBefore` is false, or
 * `high`. `isBefore` must be true for all positions before the result, and false for all others.
 */
export function partitionPoint(
  low: number,
  high: number,
  isBefore: (at: number) => boolean,
): number {
  while (low < high) {
    const middle = Math.floor((low + high) / 2);
    if (isBefore(middle)) low = middle + 1;
    else high = middle;
  }
  return low;
}

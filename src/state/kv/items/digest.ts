/**
 * A digest of a set of items, updated in constant time per change. It consists of two 32-bit sums
 * over a hash of each item, so it does not depend on the order of changes. It detects replicas that
 * differ and damaged snapshots, but not deliberate collisions. Nodes of different versions compare
 * their digests, so a change here needs a new format level.
 */

import { type Hash, utf8 } from "../../../base/mod.ts";

/** The part of an item, record or request that the digest covers. */
export type ItemDigestInput = {
  /** CRC-32 of the value. */
  readonly check: number;
  readonly contentType: string;
  readonly length: number;
  readonly revision: number;
  /**
   * `created`, `version` and `lease` enter the digest only for rewritten or leased items, so that
   * digests from format level 2 stay valid.
   */
  readonly created?: number | undefined;
  readonly version?: number | undefined;
  readonly lease?: bigint | undefined;
};

/** The seeds of the digest's two 32-bit sums. They differ so that the sums are independent. */
const LOW_SEED = 0x6b657661;
const HIGH_SEED = 0x9e3779b9;

export class ItemsDigest {
  readonly #hash: Hash;
  #low = 0;
  #high = 0;
  /** The last content type and its CRC-32. Most items have the same one. */
  #type = "";
  #typeCheck = 0;

  constructor(hash: Hash) {
    this.#hash = hash;
  }

  /** Adds an item to the digest. `keyCheck` is the CRC-32 of its key. */
  add(keyCheck: number, keyBytes: number, item: ItemDigestInput): void {
    this.#change(1, keyCheck, keyBytes, item);
  }

  remove(keyCheck: number, keyBytes: number, item: ItemDigestInput): void {
    this.#change(-1, keyCheck, keyBytes, item);
  }

  /** The two 32-bit sums over the hashes of all items. */
  get sums(): readonly [number, number] {
    return [this.#low, this.#high];
  }

  /** The digest as 16 hexadecimal digits. `numbers` describe the state apart from the items. */
  text(...numbers: readonly number[]): string {
    let low = this.#low;
    let high = this.#high;
    for (const number of numbers) {
      low = mix(low ^ LOW_SEED ^ (number >>> 0));
      high = mix(high ^ Math.floor(number / 2 ** 32) ^ low);
    }
    return high.toString(16).padStart(8, "0") + low.toString(16).padStart(8, "0");
  }

  #change(sign: 1 | -1, keyCheck: number, keyBytes: number, item: ItemDigestInput): void {
    const { check, contentType, length, revision } = item;
    const type = this.#checkOfType(contentType);
    const lengths = Math.imul(keyBytes, 0x9e3779b1) ^ length;
    const revisionHigh = Math.floor(revision / 2 ** 32);
    const counts = checkOfCounts(item);
    let low = mix(mix(mix(LOW_SEED ^ keyCheck ^ counts) ^ check) ^ type);
    let high = mix(mix(mix(HIGH_SEED ^ keyCheck ^ counts) ^ check) ^ type);
    low = mix(mix(mix(low ^ lengths) ^ revision) ^ revisionHigh);
    high = mix(mix(mix(high ^ lengths) ^ revision) ^ revisionHigh);
    this.#low = (this.#low + sign * low) >>> 0;
    this.#high = (this.#high + sign * high) >>> 0;
  }

  #checkOfType(contentType: string): number {
    if (contentType !== this.#type) {
      this.#type = contentType;
      this.#typeCheck = contentType === "" ? 0 : this.#hash.crc32(utf8(contentType));
    }
    return this.#typeCheck;
  }
}

function checkOfCounts({ created = 0, version = 1, lease }: ItemDigestInput): number {
  const check = version === 1 ? 0 : mixLong(mixLong(0, created), version);
  if (lease === undefined) return check;
  return mix(mix(check ^ Number(BigInt.asIntN(32, lease))) ^ Number(lease >> 32n));
}

function mixLong(check: number, number: number): number {
  return mix(mix(check ^ (number >>> 0)) ^ Math.floor(number / 2 ** 32));
}

/** The finaliser of MurmurHash3. */
function mix(value: number): number {
  let x = value | 0;
  x = Math.imul(x ^ (x >>> 16), 0x85ebca6b);
  x = Math.imul(x ^ (x >>> 13), 0xc2b2ae35);
  return (x ^ (x >>> 16)) >>> 0;
}

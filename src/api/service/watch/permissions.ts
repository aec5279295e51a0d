/**
 * The keys whose changes a caller gets, while tokens and rules change. A change contains the value,
 * so the caller must be allowed both to watch and to read the key.
 */

import { sameBounds } from "../../../model/access/mod.ts";
import { bytesEqual, ok, type Result } from "../../../base/mod.ts";
import type { Change, KeyRange, KvState, Revision } from "../../../state/kv/mod.ts";
import type { Access, Caller, VisibleKeys } from "../access.ts";
import type { ServiceError } from "../errors.ts";
import { intersection } from "../key_ranges.ts";
import { RangeReader } from "../kv/range_reader.ts";
import type { Turns } from "../sharing/scheduler.ts";
import { type VisiblePart, visiblePart } from "../visibility.ts";

type Grants = { readonly watch: VisibleKeys; readonly read: VisibleKeys };

/** Tells whether the caller may see other keys in a range than before. */
type Difference = (range: KeyRange) => boolean;

type GoneOptions = {
  readonly state: KvState;
  readonly turns: Turns;
  readonly isWanted: (change: Change) => boolean;
  readonly wantsPrevious?: boolean | undefined;
};

const UNCHANGED = ok(null);

export class WatchPermissions {
  readonly #access: Access;
  readonly #caller: Caller;
  /** The version of the access rules from which `#grants` was computed. */
  #version: number;
  #grants: Grants;
  #readsSince: Revision | undefined;

  /** Fails if the credentials have ended, or if the policy is still loading. */
  static of(access: Access, caller: Caller): Result<WatchPermissions, ServiceError> {
    const grants = grantsOf(access, caller);
    return grants.ok ? ok(new WatchPermissions(access, caller, grants.value)) : grants;
  }

  private constructor(access: Access, caller: Caller, grants: Grants) {
    this.#access = access;
    this.#caller = caller;
    this.#version = access.version;
    this.#grants = grants;
  }

  get isOutdated(): boolean {
    return this.#access.version !== this.#version;
  }

  /**
   * Adopts the present rules. Returns null if the caller may see the same keys as before, or else a
   * test for the affected ranges. After an error, the caller's watches must end.
   */
  update(): Result<Difference | null, ServiceError> {
    if (!this.isOutdated) return UNCHANGED;
    const grants = grantsOf(this.#access, this.#caller);
    if (!grants.ok) return grants;
    const [before, after] = [this.#grants, grants.value];
    this.#version = this.#access.version;
    this.#grants = after;
    this.#readsSince = undefined;
    if (sameKeys(before.watch, after.watch) && sameKeys(before.read, after.read)) return UNCHANGED;
    return ok((range) => !sameRanges(partsOf(range, before), partsOf(range, after)));
  }

  includes(key: Uint8Array): boolean {
    return includes(this.#grants, key);
  }

  /** Like `includes`, but later changes of the rules do not affect it. */
  frozen(): (key: Uint8Array) => boolean {
    const grants = this.#grants;
    return (key) => includes(grants, key);
  }

  /**
   * The changes that the caller may see. Without rules this is the same array, so that watches can
   * share its encoding.
   */
  filter(changes: readonly Change[]): readonly Change[] {
    return this.#includesAll ? changes : changes.filter(({ key }) => this.includes(key));
  }

  /**
   * The revision since which the caller may read, if it would get a value that was gone by then, or
   * else null. Only changes older than its name need a wait. A watch that meets no such value goes
   * on, so credentials can be replaced under it.
   */
  goneAt(changes: readonly Change[], options: GoneOptions): Promise<Revision | null> | null {
    const first = changes[0];
    if (first === undefined || !this.isOlderThanName(first.revision)) return null;
    const readsSince = this.#readsSince as Revision;
    const { state, isWanted } = options;
    const older = changes.filter((one) =>
      one.revision <= readsSince && this.includes(one.key) && isWanted(one)
    );
    return older.length === 0
      ? null
      : findGone(older, Math.min(readsSince, state.applied), options);
  }

  isOlderThanName(revision: Revision): boolean {
    return revision <= (this.#readsSince ??= this.#access.readsSince(this.#caller));
  }

  /** Refuses a range in which the caller may see no key. */
  partOf(range: KeyRange): Result<VisiblePart, ServiceError> {
    return visiblePart(this.#access, this.#caller, { range, action: "watch" });
  }

  get #includesAll(): boolean {
    return this.#grants.watch.includes === null && this.#grants.read.includes === null;
  }
}

async function findGone(
  older: readonly Change[],
  since: Revision,
  { state, turns, wantsPrevious }: GoneOptions,
): Promise<Revision | null> {
  const reader = new RangeReader(state, since, turns);
  reader.readsSince = since;
  for (const change of older) {
    if (wantsPrevious && change.previous) return since;
    if (change.item !== null && await reader.wasGone(change) !== false) return since;
  }
  return null;
}

function includes({ watch, read }: Grants, key: Uint8Array): boolean {
  return (watch.includes?.(key) ?? true) && (read.includes?.(key) ?? true);
}

function grantsOf(access: Access, caller: Caller): Result<Grants, ServiceError> {
  const watch = access.readable(caller, "watch");
  if (!watch.ok) return watch;
  const read = access.readable(caller, "read");
  return read.ok ? ok({ watch: watch.value, read: read.value }) : read;
}

function partsOf(range: KeyRange, { watch, read }: Grants): KeyRange[] {
  return intersection(range, watch.ranges()).flatMap((part) => intersection(part, read.ranges()));
}

function sameKeys({ bounds: a }: VisibleKeys, { bounds: b }: VisibleKeys): boolean {
  return a === null || b === null ? a === b : sameBounds(a, b);
}

function sameRanges(a: readonly KeyRange[], b: readonly KeyRange[]): boolean {
  return a.length === b.length && a.every(({ start, end }, at) => {
    const other = b[at] as KeyRange;
    return bytesEqual(start, other.start) &&
      (end === null || other.end === null ? end === other.end : bytesEqual(end, other.end));
  });
}

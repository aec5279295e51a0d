/** Plans and writes one transaction of a revert. It is an ordinary write with a check for each key. */

import {
  assert,
  err,
  ETCD_API_FORMAT_LEVEL,
  limits,
  ok,
  printedKey,
  type Result,
} from "../../base/mod.ts";
import {
  type Check,
  type Item,
  type KeyMutation,
  type KeyOrRange,
  type KeyRange,
  leaseIdOfLifetime,
  type Revision,
  type StoredItem,
} from "../../kv/mod.ts";
import { type Access, type Caller, PermissionCheck } from "../access.ts";
import type { Commands } from "../commands.ts";
import { type Answer, refusal, type ServiceError } from "../errors.ts";
import type { LeaseService } from "../kv/leases.ts";
import type { RequestOptions } from "../types.ts";
import { firstError } from "../validation.ts";
import { type Comparison, differencesIn } from "./differences.ts";

export type RevertAnswer = {
  /** The revisions that were compared. */
  readonly since: Revision;
  readonly until: Revision;
  /** The revision of the write, or the newest one if there was nothing to write. */
  readonly revision: Revision;
  /** The number of keys that were written or deleted, and of those that a revert leaves alone. */
  readonly reverted: number;
  readonly kept: number;
  /** The key after which the next part begins, or null if the revert is complete. */
  readonly next: Uint8Array | null;
};

type Plan = RevertAnswer & {
  readonly checks: readonly (Check & { readonly key: Uint8Array })[];
  readonly mutations: readonly KeyMutation[];
};

type Planning = Comparison & {
  readonly inParts: boolean;
  readonly leased?: boolean | undefined;
  readonly isLate: () => boolean;
};

/** What a key takes in a command besides its bytes, with the longest content type. */
const OVERHEAD_BYTES = 300;
/** A revert in parts ends a part after so many keys, also if few of them are written. */
const EXAMINED_KEYS_MAX = 10_000;

/** A revert of only the permitted keys would silently give a state that never existed. */
export function checkRevertAllowed(
  access: Access,
  caller: Caller,
  keys: KeyOrRange,
): ServiceError | null {
  return firstError(
    ["write", "read"] as const,
    (action) =>
      keys instanceof Uint8Array
        ? access.check(caller, action, keys)
        : access.checkRange(caller, action, keys),
  );
}

/** Null if one of the readers has failed. */
export async function planRevert(
  range: KeyRange,
  planning: Planning,
): Promise<Result<Plan, ServiceError> | null> {
  const { earlier, later, present, inParts } = planning;
  const checks: Plan["checks"][number][] = [];
  const items: (StoredItem | null)[] = [];
  let [bytes, kept, examined] = [0, 0, 0];
  let [last, next]: (Uint8Array | null)[] = [null, null];
  for await (const one of differencesIn([range], planning)) {
    if (one === null) return null;
    if (planning.isLate()) return err(TOO_SLOW);
    const { key, before, after, afterwards } = one;
    const isKept = one.kept !== undefined && !(one.kept === "leased" && planning.leased);
    const isWanted = !isKept && (before !== null || after !== null);
    if (isWanted && afterwards === "changed") return err(changedSince(key, later.revision));
    const writes = isWanted && afterwards === undefined;
    const moreBytes = writes ? OVERHEAD_BYTES + 2 * key.length + (before?.length ?? 0) : 0;
    const isFull = writes && checks.length > 0 &&
      (checks.length === limits.revertKeysMax || bytes + moreBytes > limits.revertBytesMax);
    if (isFull && !inParts) return err(TOO_LARGE);
    if (isFull || (inParts && examined++ === EXAMINED_KEYS_MAX)) {
      next = last;
      break;
    }
    if (isKept) kept++;
    if (writes) {
      checks.push({ kind: "revision", key, revision: after?.revision ?? 0 });
      items.push(before);
    }
    bytes += moreBytes;
    last = key;
  }
  const loaded: Item[] = [];
  for await (const part of earlier.loadParts(items.filter((one) => one !== null))) {
    if (part === null) return null;
    loaded.push(...part.map(({ item }) => item));
  }
  const mutations = checks.map(({ key }, at) =>
    mutationOf(key, items[at] ? loaded.shift() : undefined)
  );
  const revisions = { since: earlier.revision, until: later.revision, revision: present.revision };
  return ok({ ...revisions, reverted: checks.length, kept, next: next ?? null, checks, mutations });
}

type Writing = {
  readonly commands: Commands;
  readonly leases: LeaseService;
  readonly access: Access;
  readonly permission: PermissionCheck;
  readonly writing: RequestOptions;
};

export async function executeRevert(
  { checks, mutations, ...answer }: Plan,
  { commands, leases, access, permission: { caller, check: checkKeys }, writing }: Writing,
): Answer<RevertAnswer> {
  const check = () =>
    checkKeys() ?? firstError(mutations, (one) => {
      const lease = one.kind === "put" ? leaseIdOfLifetime(one.lifetime) : undefined;
      return lease === undefined ? null : leases.checkItems(caller, lease);
    });
  const isOld = !commands.hasLevel(ETCD_API_FORMAT_LEVEL);
  const refused = check() ??
    (isOld ? await commands.checkLevel(ETCD_API_FORMAT_LEVEL, commands.deadline(writing)) : null);
  if (refused !== null) return err(refused);
  if (mutations.length === 0) return ok(answer);
  const permission = new PermissionCheck(access, caller, check);
  const executed = await commands.execute(permission, { checks, mutations }, writing);
  if (!executed.ok) return executed;
  const { outcome } = executed.value;
  if (outcome.kind === "writeApplied") return ok({ ...answer, revision: outcome.revision });
  assert(outcome.kind === "checkFailed", "a write of keys adds no record");
  return err(changedSince(checks[outcome.check]?.key as Uint8Array, answer.until));
}

function mutationOf(key: Uint8Array, item: Item | undefined): KeyMutation {
  if (item === undefined) return { kind: "delete", key };
  const { value, contentType, lease, expiresMs: atMs } = item;
  const lifetime = lease !== undefined ? { lease } : atMs !== undefined && { atMs };
  return { kind: "put", key, value, contentType, ...lifetime && { lifetime } };
}

const TOO_LARGE = refusal(
  "stepFailed",
  `The revert changes more than ${limits.revertKeysMax} keys or ${limits.revertBytesMax} bytes, ` +
    "so it cannot be atomic; allow it in parts, or revert fewer keys.",
);

const TOO_SLOW = refusal("timeout", "The keys could not be compared in time; allow more time.");

function changedSince(key: Uint8Array, revision: Revision): ServiceError {
  return refusal(
    "conditionFailed",
    `The key ${printedKey(key)} has changed since revision ${revision}.`,
  );
}

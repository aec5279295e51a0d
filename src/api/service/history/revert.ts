/** Plans and writes one transaction of a revert, which is an ordinary write. */

import { assert, err, limits, ok, printedKey, type Result } from "../../../base/mod.ts";
import {
  type ConflictRule,
  hasFeature,
  historyBytesOf,
  revertActionOf,
} from "../../../model/mod.ts";
import {
  type Item,
  type KeyMutation,
  type KeyOrRange,
  type KeyRange,
  type LeaseId,
  leaseIdOfLifetime,
  type Revision,
  type StoredItem,
  type Transaction,
} from "../../../state/kv/mod.ts";
import type { Replica } from "../../../node/mod.ts";
import { type Access, type Caller, PermissionCheck } from "../access.ts";
import type { Commands } from "../commands.ts";
import { type Answer, refusal, type ServiceError } from "../errors.ts";
import type { LeaseService } from "../kv/leases.ts";
import type { CommandOptions } from "../types.ts";
import { firstError } from "../validation.ts";
import { linearize } from "../linearize.ts";
import { type Comparison, type Difference, differencesIn } from "./differences.ts";

export type RevertAnswer = {
  /** The revisions that were compared. */
  readonly since: Revision;
  readonly until: Revision;
  /** The revision of the write, or the newest one if there was nothing to write. */
  readonly revision: Revision;
  /** The number of keys that were written or deleted, and of those that a revert leaves alone. */
  readonly reverted: number;
  readonly kept: number;
  /** The number of keys that were left alone because they have changed after `until`. */
  readonly skipped: number;
  /** The key after which the next part begins, or null if the revert is complete. */
  readonly next: Uint8Array | null;
};

/** The write requires its key to have `revision`, where 0 means no item. Null requires nothing. */
type PlannedWrite = { readonly mutation: KeyMutation; readonly revision: Revision | null };

type Plan = Omit<RevertAnswer, "reverted"> & { readonly writes: readonly PlannedWrite[] };

type Planning = Comparison & {
  readonly inParts: boolean;
  readonly leased?: boolean | undefined;
  readonly conflicts: ConflictRule;
  readonly isLate: () => boolean;
};

/** What a key takes in a command besides its bytes, with the longest content type. */
const OVERHEAD_BYTES = 300;
/** A written value is in the log and in a value file, and cleaning may copy it. */
const DISK_COPIES = 3;
/** Until the upgrade is finished, a command has no room for the checks and steps of more keys. */
const FORMER_KEYS_MAX = 500;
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
  ranges: readonly KeyRange[],
  planning: Planning,
): Promise<Result<Plan, ServiceError> | null> {
  const { earlier, later, present, inParts } = planning;
  const wanted: Difference<StoredItem>[] = [];
  const isUpgraded = hasFeature(planning.state, "largeTransactions");
  const keysMax = Math.min(limits.revertKeysMax, isUpgraded ? Infinity : FORMER_KEYS_MAX);
  let [bytes, kept, skipped, examined] = [0, 0, 0, 0];
  let [last, next]: (Uint8Array | null)[] = [null, null];
  for await (const one of differencesIn(ranges, planning)) {
    if (one === null) return null;
    if (planning.isLate()) return err(TOO_SLOW);
    const { key, before, after } = one;
    const action = (before !== null || after !== null) && revertActionOf(one, planning);
    if (action === "fail") return err(changedSince(key, later.revision));
    const writes = action === "write" || action === "overwrite";
    const moreBytes = writes ? OVERHEAD_BYTES + 2 * key.length + (before?.length ?? 0) : 0;
    const isFull = writes && wanted.length > 0 &&
      (wanted.length === keysMax || bytes + moreBytes > limits.revertBytesMax);
    if (isFull && !inParts) return err(tooLarge(keysMax));
    if (
      isFull || (inParts && (examined++ === EXAMINED_KEYS_MAX || (last && planning.shouldEnd())))
    ) {
      next = last;
      break;
    }
    if (action === "keep") kept++;
    if (writes) wanted.push(one);
    if (action === "skip") skipped++;
    bytes += moreBytes;
    last = key;
  }
  const historyBytes = wanted.reduce(
    (sum, { key }) => sum + historyBytesOf(key, planning.state.find(key)?.length),
    0,
  );
  const { history } = planning.state;
  const dropsSource = history.wouldDrop(earlier.revision, historyBytes) ||
    DISK_COPIES * bytes > history.allowance.spareDiskBytes;
  if (next && wanted.length > 0 && dropsSource) return err(DROPS_SOURCE);
  const loaded: Item[] = [];
  for await (const part of earlier.loadParts(wanted.flatMap(({ before }) => before ?? []))) {
    if (part === null) return null;
    loaded.push(...part.map(({ item }) => item));
  }
  const writes = wanted.map(({ key, before, after, hasLapsed, againAt }) => ({
    mutation: mutationOf(key, before ? loaded.shift() : undefined),
    revision: hasLapsed ? 0 : againAt ?? after?.revision ?? 0,
  }));
  const revisions = { since: earlier.revision, until: later.revision, revision: present.revision };
  return ok({ ...revisions, kept, skipped, next: next ?? null, writes });
}

type Writing = Pick<Planning, "conflicts" | "leased"> & {
  readonly replica: Replica;
  readonly commands: Commands;
  readonly leases: LeaseService;
  readonly access: Access;
  readonly permission: PermissionCheck;
  readonly options: CommandOptions;
  readonly deadlineAt: number;
};

export async function executeRevert(
  { writes: planned, ...plan }: Plan,
  writing: Writing,
): Answer<RevertAnswer> {
  const { replica, commands, leases, access, conflicts, options, deadlineAt } = writing;
  const { caller, check: checkKeys } = writing.permission;
  const check = () =>
    checkKeys() ?? firstError(planned, ({ mutation }) => {
      const lease = leaseOf(mutation);
      return checkRevertAllowed(access, caller, mutation.key) ??
        (lease === undefined ? null : leases.checkItems(caller, lease));
    });
  const refused = check();
  if (refused !== null) return err(refused);
  const permission = new PermissionCheck(access, caller, check);
  // Each failed attempt removes at least one check, so other writers cannot keep this loop running.
  for (let writes = planned, failedWrite: PlannedWrite | undefined;;) {
    writes = writes.flatMap((write) => {
      const present = replica.state.find(write.mutation.key);
      const hasChanged = write === failedWrite || (present?.revision ?? 0) !== write.revision;
      return hasChanged ? afterConflict(write, present, writing) ?? [] : write;
    });
    const answer = {
      ...plan,
      reverted: writes.length,
      skipped: plan.skipped + planned.length - writes.length,
    };
    if (writes.length === 0) return ok(answer);
    const command = commandOf(writes);
    const executed = await commands.execute(
      permission,
      command,
      commands.until(deadlineAt, options),
    );
    if (!executed.ok) return executed;
    const { outcome } = executed.value;
    assert(outcome.kind === "transactionApplied", "the plan keeps to the limits of a transaction");
    if (outcome.failedCheck === null) return ok({ ...answer, revision: outcome.revision });
    failedWrite = writes.filter(({ revision }) =>
      revision !== null
    )[outcome.failedCheck] as PlannedWrite;
    // The outcome names only the first changed key. Once this node has caught up, it sees the rest.
    const failed = conflicts === "fail"
      ? changedSince(failedWrite.mutation.key, plan.until)
      : await linearize(replica, deadlineAt);
    if (failed !== null) return err(failed);
  }
}

/** What becomes of a write whose key has changed to `present`. Null skips the key. */
function afterConflict(
  write: PlannedWrite,
  present: StoredItem | undefined,
  { conflicts, leased }: Writing,
): PlannedWrite | null {
  if (conflicts === "fail") return write;
  if (conflicts === "skip") return null;
  // A running program has put the key into its lease, and must not lose it unasked.
  if (!leased && present?.lease !== undefined && present.lease !== leaseOf(write.mutation)) {
    return null;
  }
  // A check would fail again and again on a key that changes often.
  return { ...write, revision: null };
}

function commandOf(writes: readonly PlannedWrite[]): Transaction {
  return {
    checks: writes.flatMap(({ mutation: { key }, revision }) =>
      revision === null ? [] : { kind: "revision", key, revision }
    ),
    steps: writes.map(({ mutation }) => mutation),
    elseSteps: [],
  };
}

function leaseOf(mutation: KeyMutation): LeaseId | undefined {
  return mutation.kind === "put" ? leaseIdOfLifetime(mutation.lifetime) : undefined;
}

function mutationOf(key: Uint8Array, item: Item | undefined): KeyMutation {
  if (item === undefined) return { kind: "delete", key };
  const { value, contentType, lease, expiresMs: atMs } = item;
  const lifetime = lease !== undefined ? { lease } : atMs !== undefined && { atMs };
  return { kind: "put", key, value, contentType, ...lifetime && { lifetime } };
}

const tooLarge = (keysMax: number) =>
  refusal(
    "stepFailed",
    `The revert changes more than ${keysMax} keys or ${limits.revertBytesMax} bytes, ` +
      "so it cannot be atomic; allow it in parts, or revert fewer keys.",
  );

const DROPS_SOURCE = refusal(
  "stepFailed",
  "This part would push the values for the later ones out of the history; " +
    'go on with "keva revert", which copies them first.',
);

const TOO_SLOW = refusal("timeout", "The keys could not be compared in time; allow more time.");

function changedSince(key: Uint8Array, revision: Revision): ServiceError {
  return refusal(
    "conditionFailed",
    `The key ${printedKey(key)} has changed since revision ${revision}.`,
  );
}

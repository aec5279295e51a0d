/**
 * Leases, and who may use them. A lease belongs to the caller that was granted it, and to the other
 * replicas of its application (`Access.actsFor`). Its items count too:
 *
 * - to grant one, a caller must be allowed to write some key;
 * - to renew one, an owner must be allowed to write one of its items, if it has any;
 * - to revoke one or add an item, it must be allowed to write all of them. Otherwise it could
 *   delete them, or keep them alive;
 * - a narrower caller than the owner may renew it too if it may write one of its items. So the
 *   owner hands a lease over by attaching such an item;
 * - otherwise, another caller needs to write all items. It cannot use a lease that has none, because
 *   ids are no secret, and every lock begins with an empty lease.
 *
 * A lease from before format level 4 belongs to everybody. A refusal does not name the item.
 */

import {
  addressOfAccount,
  type Clock,
  err,
  limits,
  NO_ACCOUNT,
  ok,
  type Result,
} from "../../../base/mod.ts";
import type { ActionResult, Lease, LeaseId, Revision } from "../../../state/kv/mod.ts";
import type { Replica } from "../../../node/mod.ts";
import type { AdminGate, AdminOptions } from "../admin_gate.ts";
import { type Access, accountOf, ALL_KEYS, type Caller, PermissionCheck } from "../access.ts";
import { deny } from "../denial.ts";
import type { Commands } from "../commands.ts";
import { type Answer, refusal, REFUSALS, type ServiceError } from "../errors.ts";
import { firstError } from "../validation.ts";
import type { CommandOptions, RequestOptions, WriteAnswer } from "../types.ts";
import { linearize } from "../linearize.ts";

export type LeaseServiceOptions = {
  readonly replica: Replica;
  readonly access: Access;
  readonly commands: Commands;
  readonly gate: AdminGate;
  readonly clock: Clock;
};

export type LeaseView = Lease & {
  /** The time until the lease expires. It is 0 if it has expired but is not yet removed. */
  readonly remainingMs: number;
  /** The keys of the lease that the caller may read. Empty unless they were asked for. */
  readonly keys: readonly Uint8Array[];
  /** Whether `keys` leaves some out. If it would leave out all, the request is refused. */
  readonly isPartial: boolean;
};

type AsOf<T> = T & { readonly revision: Revision };

/** How often a revocation is attempted if items are added to the lease meanwhile. */
const REVOKE_TRIES = 5;
const NO_WRITER: ServiceError = {
  ...refusal("forbidden", 'Leases need the permission "write" for some key.'),
  permission: "write",
};
const HIDDEN_ITEMS: ServiceError = {
  ...refusal("forbidden", "The lease has items that the policy does not let this caller write."),
  permission: "write",
};
const UNREADABLE_ITEMS: ServiceError = {
  ...refusal("forbidden", "The policy does not let this caller read the items of the lease."),
  permission: "read",
};
const OF_ANOTHER: ServiceError = {
  ...refusal("forbidden", "The lease belongs to another caller, who must attach its first item."),
  permission: "write",
};

export class LeaseService {
  readonly #options: LeaseServiceOptions;
  /** Caches the leases that `checkItems` allowed, as a transaction may name one many times. */
  #allowed: { caller: Caller; applied: Revision; version: number; ids: Set<LeaseId> } | undefined;

  constructor(options: LeaseServiceOptions) {
    this.#options = options;
  }

  /** Creates a lease. If the request has no id, the cluster chooses one. */
  async grant(
    caller: Caller,
    { id = 0n, ttlMs }: { readonly id?: LeaseId; readonly ttlMs: number },
    options: CommandOptions = {},
  ): Answer<WriteAnswer & { readonly lease: Lease }> {
    const { access, commands } = this.#options;
    const permission = new PermissionCheck(access, caller, () => this.#checkWriter(caller));
    const refused = permission.check() ?? checkTtl(ttlMs);
    if (refused !== null) return err(refused);
    const done = await commands.act(permission, { kind: "grant", id, ttlMs }, options);
    if (!done.ok) return done;
    const { result, ...written } = done.value;
    return ok({ ...written, lease: leasesOf(result)[0] as Lease });
  }

  /** Renews at most `limits.leasesPerCommandMax` leases, and returns those that still exist. */
  async renew(
    caller: Caller,
    ids: readonly LeaseId[],
    options: RequestOptions = {},
  ): Answer<AsOf<{ readonly leases: readonly Lease[] }>> {
    const { access, commands } = this.#options;
    const checkOne = (id: LeaseId) => this.#checkRenewal(caller, id);
    const check = () =>
      this.#checkWriter(caller) ??
        (this.#writesAll(caller) ? null : firstError([...new Set(ids)], checkOne));
    const permission = new PermissionCheck(access, caller, check);
    const refused = permission.check();
    if (refused !== null) return err(refused);
    const done = await commands.act(permission, { kind: "renew", ids }, options);
    if (!done.ok) return done;
    return ok({ revision: done.value.revision, leases: leasesOf(done.value.result) });
  }

  /** Ends the lease, and deletes its items. */
  async revoke(caller: Caller, id: LeaseId, options: RequestOptions = {}): Answer<WriteAnswer> {
    const { access, commands, replica } = this.#options;
    const refused = this.#checkWriter(caller) ?? (id === 0n ? REFUSALS.leaseMissing : null);
    if (refused !== null) return err(refused);
    const deadlineAt = commands.deadline(options);
    const check = () => this.#checkWriter(caller) ?? this.checkItems(caller, id);
    const permission = new PermissionCheck(access, caller, check);
    const revoke = (asOf: Revision) =>
      commands.act(permission, { kind: "revoke", id, asOf }, commands.until(deadlineAt, options));
    if (this.#writesAll(caller)) return await revoke(Number.MAX_SAFE_INTEGER);
    for (let tries = 1;; tries++) {
      const denied = await linearize(replica, deadlineAt) ??
        this.checkItems(caller, id);
      if (denied !== null) return err(denied);
      const revoked = await revoke(replica.state.applied);
      const hasChanged = !revoked.ok && revoked.error.hasLeaseChanged;
      if (!hasChanged || tries === REVOKE_TRIES) return revoked;
    }
  }

  /**
   * Ends the leases that `owner` had when the request was made. If the time does not suffice for
   * all, `left` says how many remain.
   */
  revokeAllOf(
    caller: Caller,
    owner: string,
    options: AdminOptions = {},
  ): Answer<{ readonly revoked: number; readonly left: number }> {
    const { access, clock, commands, gate, replica } = this.#options;
    const action = { action: "lease revoke", subject: owner, ...options };
    return gate.change(caller, action, async ({ asOf, deadlineAt }) => {
      const isDue = (lease: Lease | undefined) =>
        lease?.owner !== undefined && ownerName(lease) === owner && lease.owner.revision <= asOf;
      const due = Iterator.from(replica.state.leases.frozen()).filter(isDue).map(({ id }) => id)
        .toArray();
      const permission = new PermissionCheck(access, caller, () => access.check(caller, "admin"));
      // The second half of the time is left for the last command.
      const lastAt = (clock.now() + deadlineAt) / 2;
      let revoked = 0;
      while (due.length > 0 && clock.now() < lastAt) {
        const { leases, applied } = replica.state;
        const ids = takeBatch(due, (id) => leases.itemCount(id)).filter((id) =>
          isDue(leases.get(id))
        );
        const command = { kind: "revokeLeases", ids, asOf: applied } as const;
        const done = await commands.act(permission, command, commands.until(deadlineAt, {}));
        if (!done.ok) return revoked > 0 ? err({ ...done.error, effect: "unknown" }) : done;
        revoked += ids.length;
      }
      return ok({ revoked, left: due.length });
    });
  }

  /** The owner of a lease as `caller` may see it: its own name, and any with `inspect`. */
  visibleOwner(caller: Caller): (lease: Lease) => string | undefined {
    const seesAll = this.#options.access.check(caller, "inspect") === null;
    return (lease) =>
      seesAll || lease.owner?.account === accountOf(caller) ? ownerName(lease) : undefined;
  }

  /** Refuses to select leases by an owner that `caller` may not see, as there would seem to be none. */
  checkOwner(caller: Caller, owner: string): ServiceError | null {
    return owner === caller.name ? null : this.#options.access.check(caller, "inspect");
  }

  /** Looks up a lease and its remaining time. `lease` is null if it does not exist. */
  async describe(
    caller: Caller,
    { id, withKeys }: { readonly id: LeaseId; readonly withKeys: boolean },
    options: RequestOptions = {},
  ): Answer<AsOf<{ readonly lease: LeaseView | null }>> {
    const readable = await this.#readable(caller, options, withKeys);
    if (!readable.ok) return readable;
    const { state, clusterTimeMs } = this.#options.replica;
    const lease = state.leases.get(id);
    if (lease === undefined) return ok({ revision: state.applied, lease: null });
    const remainingMs = Math.min(lease.ttlMs, Math.max(0, lease.expiresMs - clusterTimeMs));
    const keys = withKeys ? state.leases.keys(id).filter(readable.value).toArray() : [];
    const isPartial = withKeys && keys.length < state.leases.itemCount(id);
    if (isPartial && keys.length === 0) return err(deny(this.#options.replica, UNREADABLE_ITEMS));
    return ok({ revision: state.applied, lease: { ...lease, remainingMs, keys, isPartial } });
  }

  /** All leases, in the order in which they expire. */
  async list(
    caller: Caller,
    options: RequestOptions = {},
  ): Answer<AsOf<{ readonly leases: readonly Lease[] }>> {
    const readable = await this.#readable(caller, options, true);
    if (!readable.ok) return readable;
    const { state } = this.#options.replica;
    return ok({ revision: state.applied, leases: [...state.leases.frozen()] });
  }

  #checkRenewal(caller: Caller, id: LeaseId): ServiceError | null {
    const { access, replica } = this.#options;
    const { leases } = replica.state;
    const owner = leases.get(id)?.owner;
    const needsOneItem = leases.itemCount(id) > 0 &&
      (this.#isOwner(caller, id) || (owner !== undefined && access.isNarrowerThan(caller, owner)));
    if (!needsOneItem) return this.checkItems(caller, id);
    const writesOne = leases.keys(id).some((key) => access.check(caller, "write", key) === null);
    return writesOne ? null : deny(replica, HIDDEN_ITEMS);
  }

  /** Whether the lease is the caller's, or everybody's. A missing one is left to the command. */
  #isOwner(caller: Caller, id: LeaseId): boolean {
    const { access, replica } = this.#options;
    const owner = replica.state.leases.get(id)?.owner;
    if (owner === undefined || owner.account === NO_ACCOUNT) return true;
    return owner.account === caller.name || addressOfAccount(owner.account) !== null ||
      access.actsFor(caller, owner);
  }

  /** Refuses a caller that may not write all items of the lease, or has no right to an empty one. */
  checkItems(caller: Caller, id: LeaseId): ServiceError | null {
    const { access, replica } = this.#options;
    if (this.#writesAll(caller)) return null;
    if (replica.state.leases.itemCount(id) === 0) {
      return this.#isOwner(caller, id) ? null : deny(replica, OF_ANOTHER);
    }
    const { applied, leases } = replica.state;
    let last = this.#allowed;
    if (last?.caller !== caller || last.applied !== applied || last.version !== access.version) {
      last = this.#allowed = { caller, applied, version: access.version, ids: new Set() };
    }
    const isAllowed = last.ids.has(id) ||
      leases.keys(id).every((key) => access.check(caller, "write", key) === null);
    if (isAllowed && leases.get(id) !== undefined) last.ids.add(id);
    return isAllowed ? null : deny(replica, HIDDEN_ITEMS);
  }

  async #readable(
    caller: Caller,
    options: RequestOptions,
    isLong: boolean,
  ): Promise<Result<(key: Uint8Array) => boolean, ServiceError>> {
    const { access, commands, replica } = this.#options;
    const failed = await linearize(replica, commands.deadline(options));
    if (isLong && failed === null) await commands.turnsOf(caller).beginLongRead();
    const readable = access.readable(caller, "read");
    if (!readable.ok) return readable;
    return failed === null ? ok(readable.value.includes ?? (() => true)) : err(failed);
  }

  #writesAll(caller: Caller): boolean {
    return this.#options.access.checkRange(caller, "write", ALL_KEYS) === null;
  }

  /** Refuses a caller that may write no key. */
  #checkWriter(caller: Caller): ServiceError | null {
    const { access, replica } = this.#options;
    const writable = access.readable(caller, "write");
    if (!writable.ok) return writable.error;
    return writable.value.ranges().length > 0 ? null : deny(replica, NO_WRITER);
  }
}

/** The name of a lease's owner, or its address if it had none. */
function ownerName({ owner }: Lease): string | undefined {
  return owner && (addressOfAccount(owner.account) ?? owner.account) || undefined;
}

/** Removes as many leases from the end of `ids` as one command may end. */
function takeBatch(ids: LeaseId[], itemCount: (id: LeaseId) => number): LeaseId[] {
  const batch: LeaseId[] = [];
  for (let items = 0; ids.length > 0 && items < limits.expiriesPerCommandMax;) {
    const id = ids.pop() as LeaseId;
    items += itemCount(id);
    if (batch.push(id) === limits.leasesPerCommandMax) break;
  }
  return batch;
}

function checkTtl(ttlMs: number): ServiceError | null {
  const { leaseTtlMsMax: max } = limits;
  if (Number.isInteger(ttlMs) && ttlMs >= 1 && ttlMs <= max) return null;
  return refusal("parameterInvalid", `The time to live is ${ttlMs} ms; 1 to ${max} are allowed.`);
}

function leasesOf(result: ActionResult): readonly Lease[] {
  return result.kind === "leases" ? result.leases : [];
}

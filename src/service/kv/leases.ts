/**
 * Leases. They belong to nobody, so their items decide what a caller may do with them:
 *
 * - to grant one, it must be allowed to write some key;
 * - to renew one, to write one of its items, because it keeps them alive;
 * - to revoke one or add an item, to write all of its items. Otherwise it could delete them, or
 *   keep others from revoking the lease.
 *
 * A refusal does not name the item.
 */

import { EMPTY, err, limits, ok, type Result } from "../../base/mod.ts";
import {
  type ActionResult,
  ETCD_API_FORMAT_LEVEL,
  type Lease,
  type LeaseId,
  type Revision,
} from "../../kv/mod.ts";
import type { Replica } from "../../node/mod.ts";
import { type Access, type Caller, PermissionCheck } from "../access.ts";
import type { Commands } from "../commands.ts";
import { type Answer, refusal, REFUSALS, type ServiceError } from "../errors.ts";
import type { CommandOptions, RequestOptions, WriteAnswer } from "../types.ts";

export type LeaseServiceOptions = {
  readonly replica: Replica;
  readonly access: Access;
  readonly commands: Commands;
};

export type LeaseView = Lease & {
  /** The time until the lease expires. It is 0 if it has expired but is not yet removed. */
  readonly remainingMs: number;
  /** The keys of the lease that the caller may read. Empty unless they were asked for. */
  readonly keys: readonly Uint8Array[];
};

type AsOf<T> = T & { readonly revision: Revision };

const ALL_KEYS = { start: EMPTY, end: null };
/** How often a revocation is attempted if items are added to the lease meanwhile. */
const REVOKE_TRIES = 5;
const HIDDEN_ITEMS: ServiceError = {
  ...refusal("forbidden", "The lease has items that the policy does not let this caller write."),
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
    const { access, commands, replica } = this.#options;
    const isForeign = (id: LeaseId): boolean =>
      replica.state.leases.itemCount(id) > 0 &&
      replica.state.leases.keys(id).every((key) => access.check(caller, "write", key) !== null);
    const check = () =>
      this.#checkWriter(caller) ??
        (!this.#writesAll(caller) && new Set(ids).values().some(isForeign) ? HIDDEN_ITEMS : null);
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
      const denied = await commands.checkLevel(ETCD_API_FORMAT_LEVEL, deadlineAt) ??
        this.checkItems(caller, id);
      if (denied !== null) return err(denied);
      const revoked = await revoke(replica.state.applied);
      const hasChanged = !revoked.ok && revoked.error.detail === REFUSALS.leaseChanged.detail;
      if (!hasChanged || tries === REVOKE_TRIES) return revoked;
    }
  }

  /** Looks up a lease and its remaining time. `lease` is null if it does not exist. */
  async describe(
    caller: Caller,
    { id, withKeys }: { readonly id: LeaseId; readonly withKeys: boolean },
    options: RequestOptions = {},
  ): Answer<AsOf<{ readonly lease: LeaseView | null }>> {
    const readable = await this.#readable(caller, options);
    if (!readable.ok) return readable;
    const { state, clusterTimeMs } = this.#options.replica;
    const lease = state.leases.get(id);
    if (lease === undefined) return ok({ revision: state.applied, lease: null });
    const remainingMs = Math.min(lease.ttlMs, Math.max(0, lease.expiresMs - clusterTimeMs));
    const keys = withKeys ? state.leases.keys(id).filter(readable.value).toArray() : [];
    return ok({ revision: state.applied, lease: { ...lease, remainingMs, keys } });
  }

  /** All leases, in the order in which they expire. */
  async list(
    caller: Caller,
    options: RequestOptions = {},
  ): Answer<AsOf<{ readonly leases: readonly Lease[] }>> {
    const readable = await this.#readable(caller, options);
    if (!readable.ok) return readable;
    const { state } = this.#options.replica;
    return ok({ revision: state.applied, leases: [...state.leases.frozen()] });
  }

  /** Refuses a caller that may not write all items of the lease, as attaching and revoking need. */
  checkItems(caller: Caller, id: LeaseId): ServiceError | null {
    const { access, replica } = this.#options;
    if (this.#writesAll(caller)) return null;
    const { applied, leases } = replica.state;
    let last = this.#allowed;
    if (last?.caller !== caller || last.applied !== applied || last.version !== access.version) {
      last = this.#allowed = { caller, applied, version: access.version, ids: new Set() };
    }
    const isAllowed = last.ids.has(id) ||
      leases.keys(id).every((key) => access.check(caller, "write", key) === null);
    if (isAllowed && leases.get(id) !== undefined) last.ids.add(id);
    return isAllowed ? null : HIDDEN_ITEMS;
  }

  async #readable(
    caller: Caller,
    options: RequestOptions,
  ): Promise<Result<(key: Uint8Array) => boolean, ServiceError>> {
    const { access, commands } = this.#options;
    const failed = await commands.checkLevel(ETCD_API_FORMAT_LEVEL, commands.deadline(options));
    const readable = access.readable(caller, "read");
    if (!readable.ok) return readable;
    return failed === null ? ok(readable.value.includes ?? (() => true)) : err(failed);
  }

  #writesAll(caller: Caller): boolean {
    return this.#options.access.checkRange(caller, "write", ALL_KEYS) === null;
  }

  /** Refuses a caller that may write no key. */
  #checkWriter(caller: Caller): ServiceError | null {
    const { access } = this.#options;
    const writable = access.readable(caller, "write");
    if (!writable.ok) return writable.error;
    return writable.value.ranges().length > 0 ? null : access.checkRange(caller, "write", ALL_KEYS);
  }
}

function checkTtl(ttlMs: number): ServiceError | null {
  const { leaseTtlMsMax: max } = limits;
  if (Number.isInteger(ttlMs) && ttlMs >= 1 && ttlMs <= max) return null;
  return refusal("parameterInvalid", `The time to live is ${ttlMs} ms; 1 to ${max} are allowed.`);
}

function leasesOf(result: ActionResult): readonly Lease[] {
  return result.kind === "leases" ? result.leases : [];
}

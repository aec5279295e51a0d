/**
 * Checks each entry of the shared cluster when the first node applies it, and the state of every
 * node whenever it has changed:
 *
 * - Only the application that owns a lease renews it, revokes it or adds items to it.
 * - A modest caller gets a lease even if the greedy one has filled the pool.
 * - A repetition of one of a modest caller's latest requests is not executed again.
 * - No write grows a prefix beyond its quota, and the usage of a prefix equals a recount.
 */

import assert from "node:assert/strict";
import { latin1Text, limits, prefixEnd, withReserve } from "../../../src/base/mod.ts";
import {
  decodeCommand,
  type KvState,
  type Lease,
  type Outcome,
  type TimestampedCommand,
} from "../../../src/state/kv/mod.ts";
import { APP_1, APP_2, GREEDY, SOLO } from "../../api/service/kv/tenants.ts";
import { valueOf } from "../../support/value_of.ts";
import { itemsIn } from "../../support/state.ts";
import { LockReferee } from "./locks.ts";

/** How often each situation that the checks are about has occurred. */
export const NO_CHECKS = {
  "unchecked leases": 0,
  "renewals by another replica": 0,
  "grants in a full pool": 0,
  "repetitions after a flood": 0,
  "full prefixes": 0,
  "locks after a wait": 0,
  "waiters that gave up": 0,
  "recounts of a loaded state": 0,
};

type Entry = { readonly command: TimestampedCommand; readonly outcome: Outcome };
type Remembered = { readonly name: string; readonly timeMs: number; readonly flood: number };

const PREFIXES = new Map([APP_1, APP_2, SOLO, GREEDY].map(({ name, prefix }) => [name, prefix]));
const ITEM_BYTES = 64;
/** Encoding a snapshot is slow, so that is done only at every so many entries. */

export class Referee {
  readonly tally = { ...NO_CHECKS };
  readonly locks = new LockReferee();
  /**
   * Leases that were named at a node that had not yet seen the level raised. Its commands have no
   * sender, so they are treated as at level 3 whenever they are applied.
   */
  /** The leases that have ever had an owner. */
  readonly owned = new Set<bigint>();
  /** How many of its latest requests each caller is sure to keep. */
  readonly keptRequests: number;
  readonly #onWrong: (error: unknown) => void;
  readonly #counted = new WeakMap<KvState, number>();
  readonly #latest = new Map<string, Remembered[]>();
  #applied = 0;
  #timeMsMax = 0;
  /** The number of requests of the greedy caller so far. */
  #flood = 0;

  constructor(keyedCallers: number, onWrong: (error: unknown) => void) {
    // The pool has room for two full callers. With more, each has an equal share at least.
    this.keptRequests = Math.floor(2 * limits.requestsMax / (keyedCallers + 1));
    this.#onWrong = onWrong;
  }

  /** Call it for the state of each node after every event. */
  check(id: string, state: KvState): void {
    const counted = this.#counted.get(state);
    if (counted === state.applied) return;
    if (counted === undefined) this.#follow(state);
    this.#counted.set(state, state.applied);
    for (const { prefix, usedBytes } of state.prefixQuotas.all()) {
      const bytes = itemsIn(state, { start: prefix, end: prefixEnd(prefix) }).reduce(
        (sum, [key, item]) =>
          sum + ITEM_BYTES + key.length + item.contentType.length + item.value.length,
        0,
      );
      assert.equal(usedBytes, bytes, `${id} miscounts the prefix ${latin1Text(prefix)}`);
      if (counted === undefined) this.tally["recounts of a loaded state"]++;
    }
  }

  #follow(state: KvState): void {
    const apply = state.apply.bind(state);
    state.apply = (index, payload, values) => {
      if (index <= this.#applied) return apply(index, payload, values);
      const [leases, quotas] = [[...state.leases.frozen()], state.prefixQuotas.all()];
      const outcome = apply(index, payload, values);
      if (outcome === null) return null;
      this.#applied = index;
      try {
        const entry = { command: valueOf(decodeCommand(payload)), outcome };
        this.#checkOwners(state, entry, leases);
        this.#checkGrant(state, entry, leases);
        this.#checkRequest(state, entry);
        this.#checkQuotas(state, quotas);
        if (this.locks.applied(state, entry.command)) this.tally["waiters that gave up"]++;
        if (reasonOf(entry) === "leaseUnchecked") this.tally["unchecked leases"]++;
        if (reasonOf(entry) === "prefixQuotaExceeded") this.tally["full prefixes"]++;
      } catch (error) {
        this.#onWrong(error);
      }
      return outcome;
    };
  }

  #checkOwners(state: KvState, entry: Entry, before: readonly Lease[]): void {
    const [kind, by] = [kindOf(entry), entry.command.sender?.account];
    for (const { id, owner, expiresMs } of before) {
      if (owner === undefined) continue;
      this.owned.add(id);
      const [after, prefix] = [state.leases.get(id), PREFIXES.get(owner.account) as string];
      const what = `entry ${state.applied} by ${by} changes the lease ${id} of ${owner.account}`;
      assert.deepEqual((after ?? { owner }).owner, owner, `${what}: it has another owner`);
      const isPure = state.leases.keys(id).every((key) => latin1Text(key).startsWith(prefix));
      assert.ok(isPure, `${what}: it has a foreign item`);
      // A write without an action may be a correction of the time, which moves all leases.
      if (after?.expiresMs === expiresMs || kind === undefined || kind === "expireLeases") continue;
      const isMeant = kind === "revokeLeases"
        ? owner.account === GREEDY.name
        : PREFIXES.get(by ?? "") === prefix;
      assert.ok(isMeant, `${what}: ${kind}`);
      if (kind === "renew" && by !== owner.account) this.tally["renewals by another replica"]++;
    }
  }

  #checkGrant(state: KvState, entry: Entry, before: readonly Lease[]): void {
    const { leasesMax } = limits;
    assert.ok(state.leases.size <= withReserve(leasesMax), "there are too many leases");
    const by = entry.command.sender?.account;
    if (kindOf(entry) !== "grant" || by === undefined || by === GREEDY.name) return;
    // The first half of the reserve is open to all but the largest caller.
    const others = before.filter(({ owner }) => owner?.account !== GREEDY.name).length;
    if (others + 1 >= (withReserve(leasesMax) - leasesMax) / 2) return;
    assert.notEqual(reasonOf(entry), "leasesFull", `${by} gets no lease beside the greedy caller`);
    if (before.length >= leasesMax) this.tally["grants in a full pool"]++;
  }

  #checkRequest({ timeMs }: KvState, entry: Entry): void {
    this.#timeMsMax = Math.max(this.#timeMsMax, timeMs);
    const { command: { named }, outcome } = entry;
    if (named === undefined || reasonOf(entry) === "leaseUnchecked") return;
    const name = latin1Text(named.name);
    const [caller = ""] = name.split("\n");
    if (caller === GREEDY.name) return void this.#flood++;
    assert.notEqual(outcome.kind, "requestReused", `${caller} has met the key of another`);
    const latest = this.#latest.get(caller) ?? [];
    const first = latest.findLast((one) => one.name === name);
    if (outcome.kind === "repeated") {
      const flood = this.#flood - (first?.flood ?? Infinity);
      if (flood >= limits.requestsMax) this.tally["repetitions after a flood"]++;
      return;
    }
    assert.ok(
      first === undefined || this.#timeMsMax - first.timeMs >= limits.requestRetentionMs,
      `the request ${JSON.stringify(name)} is executed twice`,
    );
    latest.push({ name, timeMs, flood: this.#flood });
    this.#latest.set(caller, latest.slice(-this.keptRequests));
  }

  #checkQuotas(state: KvState, before: ReturnType<KvState["prefixQuotas"]["all"]>): void {
    for (const { prefix, usedBytes, quotaBytes } of state.prefixQuotas.all()) {
      const text = latin1Text(prefix);
      const former = before.find((one) => latin1Text(one.prefix) === text)?.usedBytes ?? usedBytes;
      assert.ok(usedBytes <= Math.max(former, quotaBytes), `${text} grows beyond its quota`);
    }
  }
}

function kindOf({ command }: Entry): string | undefined {
  return "action" in command ? command.action.kind : undefined;
}

function reasonOf({ outcome }: Entry): string | undefined {
  return outcome.kind === "refused" ? outcome.reason : undefined;
}

/**
 * Items with a lifetime in the simulated cluster. Writers store them under their own keys, which
 * nobody deletes. After every event, the nodes are checked:
 *
 * - An item expires in cluster time when its lifetime is over.
 * - It is removed only then, and never if it has no lifetime.
 * - It also exists that long in real time, whatever happens to the clocks of machines, unless all
 *   nodes that knew the cluster time were down meanwhile. Each new leader is behind the one before by
 *   the delay of a message. One that has missed some leaders may regain that time, but no more.
 * - After all faults have ended, expired items are removed.
 *
 * Digests show that an item is removed at the same revision on all nodes. The watchers check that
 * its removal is reported.
 */

import assert from "node:assert/strict";
import { fromUtf8, latin1Text, utf8 } from "../../../src/base/mod.ts";
import type { StoredChange } from "../../../src/state/kv/history/change_block.ts";
import type { Cursor, KvState, StoredItem } from "../../../src/state/kv/mod.ts";
import type { SeededRandom } from "../../support/seeded_random.ts";
import type { SimCluster, SimNode } from "../../support/sim_cluster.ts";
import { itemsIn, valueIn } from "../../support/state.ts";
import type { Swarm } from "../swarm.ts";
import { nameOf, paddedValue } from "./values.ts";

export type ExpiriesOptions = {
  readonly cluster: SimCluster;
  readonly random: SeededRandom;
  readonly swarm: Swarm;
};

/** Value and expiry time of the item under each key. 0: it has no lifetime. */
type Items = Map<string, { readonly expiresMs: number; readonly value: Uint8Array }>;

/** The last checked position of a node, and its items then. */
type Seen = {
  readonly node: SimNode;
  readonly cursor: Cursor;
  readonly timeMs: number;
  readonly items: Items;
};

const PREFIX = "t";
const LIFETIME_MS_MAX = 4_000;
const THINK_MS_MAX = 500;
const TIMEOUT_MS = 5_000;
/** Times in commands are whole milliseconds. */
const ROUNDING_MS = 1;

export class Expiries {
  readonly #options: ExpiriesOptions;
  readonly #seen = new Map<string, Seen>();
  /** The expiry time of the item of each revision, equal on all nodes. */
  readonly #due = new Map<number, number>();
  #values = 0;
  /** When each value was written, noted before it was sent. */
  readonly #writtenAt = new Map<number, number>();
  #timeLostAt = 0;
  /** The newest leader, and by how much its cluster time is ahead of real time. */
  #leader = { term: 0, aheadMs: Infinity };
  #aheadMsMax = -Infinity;
  readonly #regained: { readonly at: number; readonly ms: number }[] = [];
  #active = true;
  /** A correction of the cluster's time moves the expiry times, which `links_and_clocks.ts` checks. */
  #isCorrected = false;
  /** Expired items, counted on each node. */
  expired = 0;

  constructor(options: ExpiriesOptions) {
    this.#options = options;
  }

  start(): void {
    for (let count = 0; count < this.#options.swarm.expiring; count++) void this.#write();
  }

  finish(): void {
    this.#active = false;
  }

  /** Whether no node has expired items left. */
  get isTidy(): boolean {
    const { cluster } = this.#options;
    const leader = cluster.running.find((id) => cluster.node(id).consensus.role === "leader");
    if (leader === undefined) return false;
    const { clusterTimeMs = 0 } = cluster.node(leader).status();
    return cluster.running.every((id) => cluster.node(id).state.nextExpiryMs > clusterTimeMs);
  }

  /** A leader knew no cluster time and had to derive it from clocks. */
  timeLost(): void {
    this.#timeLostAt = this.#options.cluster.clock.now();
  }

  check(): void {
    const { cluster, swarm } = this.#options;
    if (swarm.expiring + swarm.etcdClients === 0) return;
    for (const id of cluster.running) {
      this.#followLeader(cluster.node(id));
      this.#isCorrected ||= cluster.node(id).state.timeSetting.correctionMs !== 0;
      if (swarm.expiring > 0 && !this.#isCorrected) this.#look(id, cluster.node(id));
    }
  }

  /** Whether a lifetime that was asked for at the real time `since` may be over now. */
  hasLasted(since: number, lifetimeMs: number): boolean {
    const ageMs = this.#options.cluster.clock.now() - since;
    const regainedMs = this.#regained.reduce((sum, { at, ms }) => at >= since ? sum + ms : sum, 0);
    return ageMs + regainedMs + ROUNDING_MS >= lifetimeMs || since <= this.#timeLostAt;
  }

  #followLeader(node: SimNode): void {
    const { role, term } = node.consensus;
    if (role !== "leader" || term <= this.#leader.term) return;
    const { clusterTimeMs } = node.status();
    if (clusterTimeMs === undefined) return;
    const at = this.#options.cluster.clock.now();
    const aheadMs = clusterTimeMs - at;
    const ms = Math.min(aheadMs, this.#aheadMsMax) - this.#leader.aheadMs;
    if (ms > 0) this.#regained.push({ at, ms });
    this.#leader = { term, aheadMs };
    this.#aheadMsMax = Math.max(this.#aheadMsMax, aheadMs);
  }

  async #write(): Promise<void> {
    const { cluster, random, swarm } = this.#options;
    while (this.#active) {
      const id = cluster.ids[random.below(cluster.ids.length)] as string;
      const key = utf8(`${PREFIX}${random.below(swarm.keys)}`);
      const afterMs = random.chance(1, 4) ? 0 : 1 + random.below(LIFETIME_MS_MAX);
      const value = paddedValue(`${++this.#values}:${afterMs}`, 8);
      this.#writtenAt.set(this.#values, cluster.clock.now());
      const put = { kind: "put", key, value, contentType: "" } as const;
      const mutation = afterMs === 0 ? put : { ...put, lifetime: { afterMs } };
      if (cluster.isRunning(id)) {
        const { clock } = cluster.host(id);
        const node = cluster.node(id);
        clock.soon(() => {
          const command = { checks: [], mutations: [mutation] };
          void node.execute(command, clock.now() + TIMEOUT_MS);
        });
      }
      await new Promise<void>((resolve) => {
        cluster.clock.after(1 + random.below(THINK_MS_MAX), resolve);
      });
    }
  }

  #look(id: string, node: SimNode): void {
    const { state, parts } = node;
    if (parts.isStopped()) return; // Its value files are closed.
    if (parts.replica.needsRepair) return; // Its values may be deleted, and it serves none.
    const seen = this.#seen.get(id);
    if (seen?.node === node && state.applied === seen.cursor.revision) return;
    // Null after a restart or a snapshot, or if the history is not at hand. Then only the items
    // remain.
    const stretch = seen?.node === node ? changesSince(state, seen.cursor) : null;
    const [items, fromMs] = seen === undefined || stretch === null
      ? [this.#itemsOf(node), 0]
      : [seen.items, seen.timeMs];
    for (const change of stretch ?? []) {
      if (!latin1Text(change.key).startsWith(PREFIX)) continue;
      if (change.item === null) this.#went(change, items);
      else this.#written(change.item, items, { state, fromMs });
    }
    this.#seen.set(id, { node, cursor: state.now, timeMs: state.timeMs, items });
  }

  #itemsOf({ state }: SimNode): Items {
    const range = { start: utf8(PREFIX), end: utf8("u") };
    const items: Items = new Map();
    for (const [key, { revision, expiresMs = 0, value }] of itemsIn(state, range)) {
      this.#learn(revision, expiresMs);
      items.set(textOf(key), { expiresMs, value });
    }
    return items;
  }

  /** The entry was applied at a cluster time between `fromMs` and that of `state`. */
  #written(
    item: StoredItem,
    items: Items,
    { state, fromMs }: { state: KvState; fromMs: number },
  ): void {
    const { revision, expiresMs } = item;
    const [key, value] = [latin1Text(item.key), valueIn(state, item)];
    const [, afterMs] = writtenIn(value);
    const [low, high] = afterMs === 0 ? [0, 0] : [fromMs + afterMs, state.timeMs + afterMs];
    assert.ok(
      expiresMs >= low && expiresMs <= high,
      `${key} of revision ${revision} is due at ${expiresMs}, not between ${low} and ${high}`,
    );
    this.#learn(revision, expiresMs);
    items.set(key, { expiresMs, value });
  }

  #learn(revision: number, expiresMs: number): void {
    const known = this.#due.get(revision) ?? expiresMs;
    assert.equal(expiresMs, known, `the item of revision ${revision} has two expiry times`);
    this.#due.set(revision, expiresMs);
  }

  #went(change: StoredChange, items: Items): void {
    const { revision, timeMs } = change;
    const key = latin1Text(change.key);
    const item = items.get(key);
    assert.ok(item !== undefined, `${key} expired at ${revision}, but did not exist`);
    const { expiresMs, value } = item;
    assert.notEqual(expiresMs, 0, `${key} expired at ${revision}, but has no lifetime`);
    assert.ok(
      expiresMs <= timeMs,
      `${key} expired at ${revision}, ${expiresMs - timeMs} ms too early`,
    );
    const [count, afterMs] = writtenIn(value);
    const writtenAt = this.#writtenAt.get(count) as number;
    const ageMs = this.#options.cluster.clock.now() - writtenAt;
    assert.ok(
      this.hasLasted(writtenAt, afterMs),
      `${key} expired at ${revision} after ${ageMs} ms, but its lifetime is ${afterMs} ms`,
    );
    items.delete(key);
    this.expired++;
  }
}

/** The changes after `cursor`, or null unless all of them are at hand. */
function changesSince({ history }: KvState, cursor: Cursor): StoredChange[] | null {
  const changes: StoredChange[] = [];
  for (let after: Cursor | null = cursor; after !== null;) {
    const found = history.blockAtHand(after);
    if (!found) return null;
    const { block, end } = found;
    for (let at = block.firstAfter(after); at < block.length; at++) changes.push(block.change(at));
    after = end;
  }
  return changes;
}

/** The number of a value, and the lifetime that its writer requested. */
function writtenIn(value: Uint8Array): [count: number, afterMs: number] {
  return nameOf(value).split(":").map(Number) as [number, number];
}

function textOf(key: Uint8Array): string {
  const text = fromUtf8(key);
  assert.ok(text.ok);
  return text.value;
}

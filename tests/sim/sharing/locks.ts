/**
 * Callers that contend for one lock through the service Lock, and the check that two holders never
 * overlap: whoever is told at some revision that it holds the lock is first in the queue at that
 * revision, and stays so until it unlocks or its lease ends.
 */

import assert from "node:assert/strict";
import { ok, prefixEnd, sleep, utf8 } from "../../../src/base/mod.ts";
import { type Command, itemVersionOrRevision, type KvState } from "../../../src/state/kv/mod.ts";
import type { Service } from "../../../src/api/service/mod.ts";
import type { Tenant } from "../../api/service/kv/tenants.ts";
import type { CallersOptions } from "./callers.ts";
import { itemsIn } from "../../support/state.ts";

const NAME = "app/lock";
const PATIENT_MS = 2_000;
const QUEUE = { start: utf8(`${NAME}/`), end: prefixEnd(utf8(`${NAME}/`)) };

/** Keys in the queue are known by the revision of their creation. */
export class LockReferee {
  /** The first key after each entry. */
  readonly #firstAt = new Map<number, number>();
  readonly #held = new Set<number>();
  readonly #withdrawn = new Set<number>();
  #queue: readonly number[] = [];

  /** Call it for each entry when it is first applied. Returns whether a waiter has left by it. */
  applied(state: KvState, command: Command): boolean {
    const queue = itemsIn(state, QUEUE)
      .map(([, item]) => itemVersionOrRevision(item, "created")).toArray();
    const isNext = this.#firstAt.has(state.applied - 1);
    const gone = isNext ? this.#queue.filter((one) => !queue.includes(one)) : [];
    this.#queue = queue;
    this.#firstAt.set(state.applied, Math.min(...queue));
    // Holders unlock with a plain delete, so a transaction is that of a waiter.
    if (!("action" in command) || command.action.kind !== "if") return false;
    for (const one of gone) this.#withdrawn.add(one);
    this.#checkWithdrawn();
    return gone.length > 0;
  }

  acquired(created: number, revision: number): void {
    const first = this.#firstAt.get(revision) ?? created;
    assert.equal(
      first,
      created,
      `two hold the lock at revision ${revision}: ${first} and ${created}`,
    );
    this.#held.add(created);
    this.#checkWithdrawn();
  }

  #checkWithdrawn(): void {
    const [both] = this.#held.intersection(this.#withdrawn);
    assert.ok(
      both === undefined,
      `a waiter that gave up has taken the lock from its holder ${both}`,
    );
  }
}

/** Takes the lock and releases it. A call may give up, and be repeated meanwhile on another node. */
export async function contend(options: CallersOptions, caller: Tenant): Promise<void> {
  const { cluster, random, asking, referee, trace } = options;
  const ask: <T>(send: Parameters<typeof asking.ask<T>>[1]) => ReturnType<typeof asking.ask<T>> = (
    send,
  ) => {
    const id = cluster.ids[random.below(cluster.ids.length)] as string;
    return cluster.isRunning(id) ? asking.ask(id, send) : Promise.resolve(null);
  };
  const granted = await ask(({ leases }) => leases.grant(caller, { ttlMs: 1_500 }));
  if (!granted?.ok) return;
  const lease = granted.value.lease.id;
  const lock = (patienceMs: number) => async ({ locks }: Service) => {
    const joined = await locks.join(caller, { name: utf8(NAME), lease }, {});
    if (!joined.ok) return joined;
    const contender = joined.value;
    const hasWaited = !contender.isFirst;
    const timer = cluster.clock.after(patienceMs, () => contender.end());
    // On a slow node, a call may give up before it notices that its turn has come.
    if (patienceMs < PATIENT_MS && random.chance(1, 2)) await sleep(cluster.clock, patienceMs + 1);
    const waited = await contender.untilFirst();
    timer.cancel();
    return waited.ok ? ok({ ...contender.place, revision: contender.revision, hasWaited }) : waited;
  };
  const patiences = [
    [PATIENT_MS],
    [random.below(400), PATIENT_MS],
    [random.below(200)],
  ][random.below(3)] as number[];
  const held = (await Promise.all(patiences.map((ms) => ask(lock(ms)))))
    .flatMap((answer) => answer?.ok ? [answer.value] : []);
  for (const { created, revision, hasWaited } of held) {
    trace.add(caller.name, `holds the lock ${created} at ${revision}`);
    referee.locks.acquired(created, revision);
    if (hasWaited) referee.tally["locks after a wait"]++;
  }
  if (held[0] !== undefined) {
    await sleep(cluster.clock, random.below(200));
    const unlock = { kind: "delete", keys: held[0].key, returnsPrevious: false } as const;
    await ask(({ actions }) => actions.run(caller, unlock, { consistency: "linearizable" }));
  }
  await ask(({ leases }) => leases.revoke(caller, lease));
}

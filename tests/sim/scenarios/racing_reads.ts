/**
 * A cluster in which every kind of linearizable read races with writes: on a
 * follower behind a slow link, and on a leader that was replaced while it was paused. The main
 * cluster rarely has a read at these moments, because its clients wait long at failed nodes.
 *
 * A read must show every write that was acknowledged before it began, and only committed ones.
 */

import assert from "node:assert/strict";
import { ok, type Result, utf8 } from "../../../src/base/mod.ts";
import { itemsOf, rangeStep } from "../../../src/api/service/locks/queue.ts";
import {
  type KeyValue,
  nobody,
  type Service,
  type ServiceError,
} from "../../../src/api/service/mod.ts";
import { SeededRandom } from "../../support/seeded_random.ts";
import { SimCluster } from "../../support/sim_cluster.ts";
import { LARGE_MACHINE } from "../../support/sim_host.ts";
import { Asking } from "../asking.ts";

const KEY = "raced";
const PAGE = { prefix: utf8(KEY), limit: 1, reverse: false, values: true };
const FRESH = { consistency: "linearizable" } as const;
const ROUNDS = 20;

type Answer<T> = Promise<Result<T, ServiceError>>;

/** Each returns the revision that it shows. */
const READS: Record<string, (service: Service) => Answer<number>> = {
  "a get": (service) => shown(service.read(nobody, utf8(KEY), FRESH), ({ item }) => item),
  "a list": (service) => shown(service.list(nobody, PAGE, FRESH), ({ items }) => items[0]?.item),
  "a read of Deno KV": (service) =>
    shown(service.readRanges(nobody, [PAGE]), ([items]) => (items as KeyValue[])[0]?.item),
  "a range of etcd": (service) =>
    shown(
      service.actions.run(nobody, rangeStep(utf8(KEY)), FRESH),
      ({ result }) => itemsOf(result)[0]?.item,
    ),
  "a backup": (service) =>
    shown(service.admin.backup(nobody), (backup) => {
      backup.close();
      return backup;
    }),
};

async function shown<T>(
  answer: Answer<T>,
  pick: (value: T) => { readonly revision: number } | null | undefined,
): Answer<number> {
  const read = await answer;
  return read.ok ? ok(pick(read.value)?.revision ?? 0) : read;
}

export async function runRacingReads(seed: number): Promise<void> {
  const random = new SeededRandom(seed);
  const cluster = await SimCluster.started({
    machine: LARGE_MACHINE,
    nodes: random.chance(1, 2) ? 3 : 5,
    seed,
    conditions: { delayMsMin: 1, delayMsMax: 10 },
  });
  const race = new Race(cluster, random);
  await race.behindSlowLink();
  await race.onReplacedLeader();
  for (const id of cluster.running) cluster.kill(id);
}

class Race {
  readonly #cluster: SimCluster;
  readonly #random: SeededRandom;
  readonly #asking: Asking;
  /** Each resolves to a function that checks its answer, or to null if it got none. */
  readonly #reads: Promise<(() => void) | null>[] = [];
  #acknowledged = 0;

  constructor(cluster: SimCluster, random: SeededRandom) {
    this.#cluster = cluster;
    this.#random = random;
    this.#asking = new Asking(cluster);
  }

  async behindSlowLink(): Promise<void> {
    const [cluster, random] = [this.#cluster, this.#random];
    const [leader, slow] = [await cluster.leader(), await cluster.follower()];
    const delayMs = random.between(20, 200);
    cluster.network.route(leader, slow).set({ delayMsMin: delayMs, delayMsMax: delayMs });
    for (let round = 0; round < ROUNDS; round++) {
      void this.#write(leader);
      await cluster.clock.advance(random.below(20));
      this.#readAt(cluster.ids[random.below(cluster.ids.length)] as string);
      this.#readAt(slow);
    }
    assert.ok(await this.#checkReads() > 0, "no racing read is answered");
  }

  async onReplacedLeader(): Promise<void> {
    const cluster = this.#cluster;
    const old = await cluster.leader();
    const others = cluster.ids.filter((id) => id !== old);
    cluster.host(old).pause();
    cluster.network.partition([old], others);
    await cluster.clock.until(() => others.some((id) => cluster.node(id).leader === id));
    await cluster.wait(this.#write(await cluster.leader()));
    this.#readAt(old);
    cluster.host(old).resume();
    await cluster.clock.advance(this.#random.below(200));
    cluster.network.heal();
    await this.#checkReads();
  }

  async #write(id: string): Promise<void> {
    const written = await this.#cluster.offer(id, KEY, "x");
    if (!written.ok || written.value.kind !== "writeApplied") return;
    this.#acknowledged = Math.max(this.#acknowledged, written.value.revision);
  }

  #readAt(id: string): void {
    const [cluster, acknowledged] = [this.#cluster, this.#acknowledged];
    for (const [name, read] of Object.entries(READS)) {
      this.#reads.push(
        this.#asking.ask(id, read).then((answer) => {
          if (!answer?.ok) return null;
          const leaders = cluster.ids.map((one) => cluster.node(one).consensus).filter(({ role }) =>
            role === "leader"
          );
          const isCommitted = leaders.length === 0 ||
            leaders.some(({ commit }) => answer.value <= commit);
          const shows = `${name} on ${id} shows revision ${answer.value}`;
          return () => {
            assert.ok(
              answer.value >= acknowledged,
              `not linearizable: ${shows} after ${acknowledged}`,
            );
            assert.ok(isCommitted, `${shows}, which is not committed`);
          };
        }),
      );
    }
  }

  /** Returns the number of answers. */
  async #checkReads(): Promise<number> {
    const all = await this.#cluster.wait(Promise.all(this.#reads.splice(0)));
    const checks = all.filter((check) => check !== null);
    for (const check of checks) check();
    return checks.length;
  }
}

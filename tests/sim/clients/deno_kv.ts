/**
 * A client of Deno KV. Each write checks a counter, adds 1 to it and to a bigint, and creates a key
 * with its versionstamp. Some writes have more steps than level 1 allows.
 *
 * - Both numbers equal the number of such keys in every read, and contain all acknowledged writes.
 * - No such write succeeds at level 1.
 * - A watch of the counter never goes back, and reports the value that its node has.
 */

import assert from "node:assert/strict";
import { deserialize, serialize } from "node:v8";
import { latin1Text, limits, ok, sleep, utf8 } from "../../../src/base/mod.ts";
import { U64_CONTENT_TYPE, V8_CONTENT_TYPE } from "../../../src/model/mod.ts";
import {
  type KeyValue,
  nobody,
  type Service,
  type StepRequest,
} from "../../../src/api/service/mod.ts";
import type { KeyWatch } from "../../../src/api/service/watch/key_watch.ts";
import type { SeededRandom } from "../../support/seeded_random.ts";
import type { SimCluster, SimNode } from "../../support/sim_cluster.ts";
import { Asking } from "../asking.ts";
import type { Swarm } from "../swarm.ts";

export type DenoKvClientOptions = {
  readonly cluster: SimCluster;
  readonly random: SeededRandom;
  readonly swarm: Swarm;
  readonly onWrong: (error: unknown) => void;
};

const [COUNTER, BIGINT, STAMPED] = [utf8("deno/u"), utf8("deno/b"), utf8("deno/s")];
const RANGES = [COUNTER, BIGINT, STAMPED].map((prefix) => ({
  prefix,
  limit: Infinity,
  reverse: false,
  values: true,
}));
const ONE = Uint8Array.of(1, 0, 0, 0, 0, 0, 0, 0);
const STEPS: readonly StepRequest[] = [
  { kind: "combine", how: "sum", key: COUNTER, value: ONE, contentType: U64_CONTENT_TYPE },
  {
    kind: "combine",
    how: "sum",
    key: BIGINT,
    value: Uint8Array.from(serialize(1n)),
    contentType: V8_CONTENT_TYPE,
  },
  { kind: "putStamped", key: STAMPED, value: ONE, contentType: "" },
];
const FILLER: readonly StepRequest[] = Array(limits.operationsPerCommandMax).fill({
  kind: "delete",
  key: utf8("deno/x"),
});
const REST_MS_MAX = 3_000;
/** Each write makes all later reads and snapshots slower. */
const WRITES_MAX = 50;

export class DenoKvClient {
  readonly #options: DenoKvClientOptions;
  readonly #asking: Asking;
  /** The counter has at least this revision. */
  #revision = 0;
  #writes = 0;
  #active = true;

  constructor(options: DenoKvClientOptions) {
    this.#options = options;
    this.#asking = new Asking(options.cluster);
  }

  start(): void {
    if (this.#options.swarm.counters > 0) void this.#run().catch(this.#options.onWrong);
  }

  finish(): void {
    this.#active = false;
  }

  nodeEnded(id: string): void {
    this.#asking.nodeEnded(id);
  }

  async #run(): Promise<void> {
    const { cluster, random, onWrong } = this.#options;
    while (this.#active && this.#writes < WRITES_MAX) {
      const id = cluster.ids[random.below(cluster.ids.length)] as string;
      if (cluster.isRunning(id)) {
        const node = cluster.node(id);
        await this.#asking.ask(
          id,
          async (service) => ok(await this.#increment(service, node).catch(onWrong)),
        );
      }
      if (random.chance(2, 3)) await sleep(cluster.clock, 1 + random.below(REST_MS_MAX));
    }
  }

  async #increment(service: Service, node: SimNode): Promise<void> {
    const known = this.#revision;
    const read = await service.readRanges(nobody, RANGES);
    if (!read.ok) return;
    const ranges: KeyValue[][] = [];
    for (const items of read.value) {
      const pages = typeof items === "function" ? await Array.fromAsync(items()) : [items];
      if (pages.includes(null)) return; // The history has ended, so the client gets an error.
      ranges.push(pages.flatMap((page) => page ?? []));
    }
    const revision = checkedRevision(ranges);
    assert.ok(revision >= known, `a read of ranges has revision ${revision} after ${known}`);
    const watch = await service.watchKeys(nobody, [COUNTER]);
    if (!watch.ok || !this.#active) return;
    const states = await watch.value.next();
    if (hasEndedWith(node, states)) return;
    const [first] = states ?? [];
    assert.ok(first?.changed && (first.item?.revision ?? 0) >= revision, "a watch goes back");
    const done = await service.transact(nobody, {
      checks: [{ kind: "revision", key: COUNTER, revision }],
      steps: this.#options.random.chance(1, 8) ? [...FILLER, ...STEPS] : STEPS,
      elseSteps: [],
    });
    if (!done.ok) return assert.notEqual(done.error.code, "stepFailed", done.error.detail);
    if (done.value.failedCheck !== null) return;
    this.#writes++;
    this.#revision = Math.max(this.#revision, done.value.revision);
    void this.#awaitChange(watch.value, node, done.value.revision).catch(this.#options.onWrong);
  }

  async #awaitChange(watch: KeyWatch, node: SimNode, written: number): Promise<void> {
    const states = await watch.next();
    if (hasEndedWith(node, states)) return;
    // A node that has forwarded the write may be cut off before it has applied it.
    if (states?.length === 0 && node.applied < written) return watch.end();
    const [state] = states ?? [];
    const hasIt = (state?.item?.revision ?? 0) >= written;
    assert.equal(state?.changed, hasIt, `a watch is wrong about the write of revision ${written}`);
    watch.end();
  }
}

/** A watch ends if its node stops while a value is being read. */
function hasEndedWith(node: SimNode, states: unknown): boolean {
  return states === null && node.parts.isStopped();
}

/** Returns the revision of the counter. */
function checkedRevision([counters, bigints, stamped = []]: KeyValue[][]): number {
  const [counter, bigint] = [counters?.[0], bigints?.[0]];
  const counts = [
    counter ? new BigUint64Array(counter.item.value.slice().buffer)[0] : 0n,
    bigint ? deserialize(bigint.item.value.slice()) : 0n,
  ];
  assert.deepEqual(counts.map(Number), [stamped.length, stamped.length], "sums and keys differ");
  for (const { key, item } of stamped) {
    const stamp = `${item.revision.toString(16).padStart(16, "0")}0000`;
    assert.equal(latin1Text(key), `deno/s\x02${stamp}\x00`, "a key has a wrong versionstamp");
  }
  return counter?.item.revision ?? 0;
}

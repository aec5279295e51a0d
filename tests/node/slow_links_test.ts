/** Links with little bandwidth or a long round trip cost no leader, no link and no repetition. */

import assert from "node:assert/strict";
import { SimCluster, type SimClusterOptions } from "../support/sim_cluster.ts";
import { valueOf } from "../support/value_of.ts";

const MINUTES_MS = 600_000;
const LARGE = "x".repeat(1_400_000);

type Slow = {
  readonly cluster: SimCluster;
  readonly leader: string;
  readonly follower: string;
  /** Limits all routes, and starts to count. */
  throttle(bytesPerMs: number): void;
  /** Waits for `promise`, and then until all nodes have all entries. */
  settled<T>(promise: Promise<T>): Promise<T>;
  /** Since `throttle`, the leader stayed, no link broke, and the follower got about `bytes`. */
  assertCalm(bytes: number): void;
};

async function slowCluster(options: Partial<SimClusterOptions> = {}): Promise<Slow> {
  let sentBytes = 0;
  let term = 0;
  let follower = "";
  const cluster = await SimCluster.started({
    nodes: 3,
    onSend: (_, to, { length }) => void (sentBytes += to === follower ? length : 0),
    ...options,
  });
  const leader = await cluster.leader();
  follower = await cluster.follower();
  let lostLeader = false;
  return {
    cluster,
    leader,
    follower,
    throttle(bytesPerMs) {
      cluster.network.set({ bytesPerMs });
      for (const lines of cluster.logged.values()) lines.length = 0;
      [sentBytes, term] = [0, cluster.node(leader).term];
    },
    async settled(promise) {
      let isDone = false;
      void promise.then(() => isDone = true);
      await cluster.clock.until(() => {
        const nodes = cluster.running.map((id) => cluster.node(id));
        lostLeader ||= nodes.some((node) => node.leader !== leader);
        const { index } = cluster.node(leader).consensus.last;
        return isDone && nodes.every(({ applied }) => applied === index);
      }, MINUTES_MS);
      return await promise;
    },
    assertCalm(bytes) {
      assert.equal(cluster.node(leader).term, term);
      assert.ok(!lostLeader, "a node has missed its leader");
      const lines = [...cluster.logged.values()].flat();
      assert.deepEqual(lines.filter((line) => line.startsWith("link down")), []);
      assert.ok(sentBytes < 1.25 * bytes, `${sentBytes} bytes were sent for ${bytes}`);
    },
  };
}

for (const bytesPerMs of [1_250, 100]) {
  for (const via of ["leader", "follower"] as const) {
    Deno.test(`slow links: a large value from the ${via}, at ${bytesPerMs} kB/s`, async () => {
      const slow = await slowCluster();
      slow.throttle(bytesPerMs);
      valueOf(await slow.settled(slow.cluster.offer(slow[via], "a", LARGE, MINUTES_MS)));
      slow.assertCalm(LARGE.length);
    });
  }
}

Deno.test("slow links: the only follower forwards a large value", async () => {
  const slow = await slowCluster({ nodes: 2 });
  slow.throttle(100);
  valueOf(await slow.settled(slow.cluster.offer(slow.follower, "a", LARGE, MINUTES_MS)));
  slow.assertCalm(LARGE.length);
});

Deno.test("slow links: the reports of progress wait behind the large value", async () => {
  const slow = await slowCluster({ nodes: 2 });
  const { cluster, leader, follower } = slow;
  slow.throttle(100);
  const put = cluster.offer(leader, "a", LARGE, MINUTES_MS);
  await cluster.clock.advance(2_000);
  cluster.network.route(follower, leader).hold();
  cluster.clock.after(2_500, () => cluster.network.route(follower, leader).release());
  valueOf(await slow.settled(put));
  slow.assertCalm(LARGE.length);
});

Deno.test("slow links: many entries at once, which questions overtake", async () => {
  const slow = await slowCluster();
  const { cluster, leader } = slow;
  slow.throttle(3_000);
  const value = "x".repeat(10_000);
  const puts = Array.from({ length: 1_500 }, (_, at) => {
    return cluster.offer(leader, `${at}`, value, MINUTES_MS);
  });
  await cluster.clock.advance(100);
  const askedAt = cluster.clock.now();
  valueOf(await cluster.wait(cluster.node(leader).linearize(askedAt + MINUTES_MS)));
  assert.ok(cluster.clock.now() - askedAt < 1_000, "the read has waited for all entries");
  (await slow.settled(Promise.all(puts))).forEach(valueOf);
  slow.assertCalm(puts.length * value.length);
});

for (const [how, snapshotEntries] of [["the log", 1_000_000], ["a snapshot", 100]] as const) {
  Deno.test(`slow links: a follower catches up from ${how}`, async () => {
    const slow = await slowCluster({ snapshotEntries });
    const { cluster, leader, follower } = slow;
    cluster.kill(follower);
    valueOf(await cluster.put(leader, "a", LARGE));
    const fillers = how === "the log" ? 0 : 5_000;
    const puts = Array.from({ length: fillers }, () => cluster.offer(leader, "b", ""));
    await cluster.wait(Promise.all(puts));
    await cluster.clock.advance(2_000);
    slow.throttle(30);
    valueOf(await cluster.start(follower));
    await cluster.clock.until(() => cluster.node(follower).leader === leader);
    await slow.settled(Promise.resolve());
    slow.assertCalm(LARGE.length);
    assert.equal(cluster.node(follower).metrics().snapshots.received, fillers === 0 ? 0 : 1);
  });
}

Deno.test("slow links: a link moves to a new connection behind a large value", async () => {
  const slow = await slowCluster({ isKeyed: true });
  slow.throttle(30);
  const put = slow.cluster.offer(slow.leader, "a", LARGE, MINUTES_MS);
  await slow.cluster.clock.advance(100);
  slow.cluster.node(slow.leader).renewLinks();
  valueOf(await slow.settled(put));
  await slow.cluster.clock.advance(10_000);
  slow.assertCalm(LARGE.length);
});

Deno.test("slow links: a leader whose large value stops moving is replaced", async () => {
  const { cluster, leader, follower, throttle } = await slowCluster();
  throttle(100);
  void cluster.offer(leader, "a", LARGE, MINUTES_MS);
  await cluster.clock.advance(3_000);
  cluster.network.partition([leader], cluster.ids.filter((id) => id !== leader));
  await cluster.clock.until(() => ![null, leader].includes(cluster.node(follower).leader), 2_500);
  assert.notEqual(cluster.node(leader).consensus.role, "leader");
});

for (
  const [nodes, delayMs, pauseMsMax] of [[3, 0, 300], [3, 150, 1_500], [5, 400, 3_500]] as const
) {
  Deno.test(`elections: ${nodes} nodes, ${delayMs} ms apart, need one term`, async () => {
    const conditions = { delayMsMin: delayMs, delayMsMax: delayMs + 2 };
    const cluster = await SimCluster.started({ nodes, conditions });
    for (let kills = 0; kills < 12; kills++) {
      const old = await cluster.leader();
      const [{ term }, killedAt] = [cluster.node(old), cluster.clock.now()];
      cluster.kill(old);
      assert.equal(cluster.node(await cluster.leader()).term, term + 1);
      const pauseMs = cluster.clock.now() - killedAt;
      assert.ok(pauseMs < pauseMsMax, `${pauseMs} ms without a leader`);
      valueOf(await cluster.start(old));
      await cluster.clock.advance(5_000);
    }
  });
}

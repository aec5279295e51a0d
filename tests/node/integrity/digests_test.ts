/** Nodes compare their states. One whose state is wrong serves no clients until it is replaced. */

import assert from "node:assert/strict";
import { limits, utf8 } from "../../../src/base/mod.ts";
import { loseRecord } from "../../support/lost_command.ts";
import { SimCluster, type SimClusterOptions } from "../../support/sim_cluster.ts";

/** Small, so that few writes are enough. */
const INTERVAL = 64;

function digestTest(name: string, run: () => Promise<void>): void {
  Deno.test(name, async () => {
    const { digestIntervalEntries } = limits;
    Object.assign(limits, { digestIntervalEntries: INTERVAL });
    await run().finally(() => Object.assign(limits, { digestIntervalEntries }));
  });
}

async function setRecord(cluster: SimCluster, id: string, body: string): Promise<void> {
  const set = { kind: "setRecord", of: "policy", name: "rule", body: utf8(body) } as const;
  const command = { checks: [], mutations: [set] };
  const done = await cluster.wait(cluster.node(id).execute(command, cluster.clock.now() + 5_000));
  assert.ok(done.ok);
}

/** Writes until all nodes must have compared their digests once more. */
async function writeMuch(cluster: SimCluster, id: string): Promise<void> {
  const offered = Array.from({ length: INTERVAL }, (_, n) => cluster.offer(id, `${n}`, "value"));
  await cluster.wait(Promise.all(offered));
}

/** A cluster in which `wrong` has lost a write. */
async function damaged(
  options: SimClusterOptions,
  choose: (cluster: SimCluster) => Promise<string>,
): Promise<{ cluster: SimCluster; wrong: string; other: string }> {
  const cluster = new SimCluster(options);
  for (const id of cluster.ids) {
    await cluster.start(id);
  }
  await cluster.ready();
  const wrong = await choose(cluster);
  const other = cluster.ids.find((id) => id !== wrong) as string;
  loseRecord(cluster.node(wrong));
  await setRecord(cluster, other, "allow");
  await cluster.converged();
  assert.equal(new Set(cluster.digests()).size, 2);
  return { cluster, wrong, other };
}

for (const role of ["leader", "follower"] as const) {
  digestTest(
    `digests: a ${role} with wrong data serves nobody until it has the right data`,
    async () => {
      const { cluster, wrong, other } = await damaged({ nodes: 3 }, (cluster) => cluster[role]());
      const node = cluster.node(wrong);
      const outages: (string | undefined)[] = [];
      node.outages.listen(() => outages.push(node.outage?.code));
      await writeMuch(cluster, other);
      await cluster.clock.until(() => outages.length === 2);
      assert.deepEqual(outages, ["dataWrong", undefined]);
      const { index, isReplaced } = node.status().wrongData ?? assert.fail();
      assert.deepEqual([index % INTERVAL, isReplaced], [0, true]);
      assert.equal(node.metrics().timesDiverged, 1);
      await cluster.converged();
      assert.equal(new Set(cluster.digests()).size, 1);
      assert.equal(node.state.records("policy").length, 1);
      const lines = (cluster.logged.get(wrong) as string[]).join("\n");
      assert.match(lines, new RegExp(`the data of this node is wrong.*"index":${index}`));
      assert.match(lines, /data replaced by that of the leader/);

      // The right data is on its disk too.
      cluster.crash(wrong);
      assert.ok((await cluster.start(wrong)).ok);
      assert.equal(await cluster.get(wrong, "1"), cluster.peek(other, "1"));
      assert.equal(new Set(cluster.digests()).size, 1);
    },
  );
}

digestTest(
  "digests: while its data is wrong, a node answers no request and does not lead",
  async () => {
    const { cluster, wrong, other } = await damaged({ nodes: 3 }, (cluster) => cluster.leader());
    const node = cluster.node(wrong);
    const open = cluster.node(other);
    // Nobody sends it a snapshot.
    for (const id of cluster.ids) {
      if (id !== wrong) cluster.node(id).inbox.onMessage = quiet(cluster, id);
    }
    await writeMuch(cluster, other);
    await cluster.clock.until(() => node.outage !== null);
    await cluster.clock.until(() => node.status().role !== "leader");
    const read = await cluster.get(wrong, "1");
    assert.ok(typeof read === "object" && read.code === "dataWrong" && read.effect === "none");
    const written = await cluster.put(wrong, "key", "value");
    assert.ok(!written.ok && written.error.code === "dataWrong");
    const ready = await cluster.wait(node.drain(cluster.clock.now() + 2_000));
    assert.ok(ready.ok, "it can be stopped");
    const needed = await cluster.wait(open.drain(cluster.clock.now() + 2_000));
    assert.match(needed.ok ? "" : needed.error, /is drained/);
    for (let n = 0; n < 20; n++) assert.ok((await cluster.put(other, `more ${n}`, "value")).ok);
    assert.equal(cluster.node(await cluster.leader()).status().wrongData, undefined);
  },
);

/** Ignores requests for a snapshot. */
function quiet(
  cluster: SimCluster,
  id: string,
): ReturnType<SimCluster["node"]>["inbox"]["onMessage"] {
  const { inbox } = cluster.node(id);
  const { onMessage } = inbox;
  return (from, message) => {
    if (message.kind !== "stateRequest") onMessage.call(inbox, from, message);
  };
}

digestTest(
  "digests: without a majority for one state, nodes report it, and only one state is served",
  async () => {
    const { cluster, other } = await damaged({ nodes: 2 }, (cluster) => cluster.follower());
    await writeMuch(cluster, other);
    await cluster.clock.until(() => {
      return cluster.ids.every((id) => cluster.node(id).status().disputedAt !== undefined);
    });
    for (const id of cluster.ids) {
      assert.equal((await cluster.put(id, "key", id)).ok, id === await cluster.leader());
      assert.match((cluster.logged.get(id) as string[]).join("\n"), /nodes have different data/);
      assert.equal(cluster.node(id).status().wrongData, undefined);
    }
  },
);

digestTest("digests: a node that was down compares what it has missed", async () => {
  const { cluster, wrong, other } = await damaged(
    { nodes: 3, snapshotEntries: 20 },
    (cluster) => cluster.follower(),
  );
  // Its wrong data is in its snapshot, and it is down when the others compare theirs.
  while (cluster.node(wrong).status().snapshotIndex === 0) {
    assert.ok((await cluster.put(other, "key", "value")).ok);
  }
  await cluster.converged();
  assert.ok(cluster.node(wrong).applied < INTERVAL);
  cluster.kill(wrong);
  await writeMuch(cluster, other);
  await cluster.start(wrong);
  await cluster.clock.until(() => cluster.node(wrong).metrics().timesDiverged === 1);
  await cluster.clock.until(() => new Set(cluster.digests()).size === 1);
  assert.equal(await cluster.get(wrong, "key"), "value");
});

digestTest("digests: a restart does not make a node forget that its data is wrong", async () => {
  const options = { nodes: 3, snapshotEntries: 10 };
  const { cluster, wrong, other } = await damaged(options, (cluster) => cluster.follower());
  const loud = cluster.ids.map((id) =>
    [cluster.node(id), cluster.node(id).inbox.onMessage] as const
  );
  for (const id of cluster.ids) {
    if (id !== wrong) cluster.node(id).inbox.onMessage = quiet(cluster, id);
  }
  for (let count = 0; cluster.node(wrong).outage === null; count++) {
    await cluster.put(other, `${count}`, "value");
  }
  await cluster.clock.advance(1_000);
  cluster.crash(wrong);
  await cluster.start(wrong);
  assert.equal(cluster.node(wrong).outage?.code, "dataWrong");
  for (const [node, onMessage] of loud) node.inbox.onMessage = onMessage;
  await cluster.clock.until(() => cluster.node(wrong).outage === null);
  await cluster.converged();
  assert.equal(new Set(cluster.digests()).size, 1);
  assert.ok(!cluster.disk(wrong).exists("data/diverged"));
});

digestTest(
  "digests: a slow replacement is sent once, and a skipped one changes nothing",
  async () => {
    const { cluster, wrong, other } = await damaged(
      { nodes: 3, conditions: { bytesPerMs: 200 } },
      (cluster) => cluster.follower(),
    );
    for (let at = 0; at < 24; at++) await cluster.put(other, `long ${at}`, "v".repeat(100_000));
    await cluster.converged();

    const [node, leader] = [cluster.node(wrong), await cluster.leader()];
    await writeMuch(cluster, other);
    await cluster.clock.until(() => node.outage?.code === "dataWrong");

    const { raft, intake } = node.parts;
    const [before, snapshot] = [raft.status.snapshot, raft.snapshotAt(node.applied - 1)];
    const part = { sizeBytes: 1, offset: 0, bytes: utf8("x"), attempt: 0 };
    intake.onChunk(leader, { kind: "snapshotChunk", term: raft.term, snapshot, ...part });
    assert.deepEqual(raft.status.snapshot, before);

    const startedAt = cluster.clock.now();
    await cluster.clock.until(() => node.outage === null);
    assert.ok(cluster.clock.now() - startedAt > 10_000, "the transfer outlasts several requests");
    const starts = cluster.logged.get(leader)?.filter((line) => line.includes("transfer started"));
    assert.equal(starts?.length, 1);
  },
);

Deno.test("digests: two nodes whose data is disputed do not hand over in a fast circle", async () => {
  const cluster = await SimCluster.started({ nodes: 2 });
  for (const id of cluster.ids) {
    cluster.node(id).parts.serving.report({ disputed: { reason: "it differed from a leader's" } });
  }
  await cluster.clock.advance(10_000);
  const { term } = cluster.node("n1");
  assert.ok(term < 10, `${term} elections in ten seconds`);
});

/** Nodes are drained before they are stopped. */

import assert from "node:assert/strict";
import { Ledger } from "../support/ledger.ts";
import { until } from "../support/wait.ts";
import { clusterTest } from "./support/cluster.ts";
import { bytesOf, get, put, textOf } from "./support/kv.ts";
import { Load } from "./support/load.ts";

clusterTest(
  "keva drain: all nodes restart in turn, and requests fail only where they can be repeated",
  {},
  async ({ cluster, random }) => {
    await cluster.start();
    const ledger = new Ledger();
    const load = new Load({ nodes: cluster.nodes, ledger, random });
    for (const node of [await cluster.leader(), ...cluster.nodes]) {
      await cluster.settledOnLeader();
      const others = cluster.nodes.filter((other) => other !== node).map(({ name }) => name);
      const drained = await cluster.keva(["drain", node.name, "--timeout", "60"]);
      assert.equal(drained.code, 0, drained.stderr);
      const text = `${node.name} is safe to stop: ${others.join(" and ")} have all data.\n`;
      assert.equal(textOf(drained.stdout), text);
      assert.equal(await node.isReady(), false);
      assert.notEqual(await cluster.leader(), node);
      const before = load.acknowledgedCount;
      await until("writes through the others", () => load.acknowledgedCount > before + 20);
      assert.deepEqual(await node.stop(), { code: 0, signal: null });
      node.start();
      await node.ready();
      load.returnTo(node);
    }
    await load.stop();
    console.log(JSON.stringify(ledger.counts));
    const reasons = new Set(load.refused.map(({ outcome }) => `${outcome.effect}: ${outcome.why}`));
    assert.deepEqual([...reasons], ["none: 503 stopping"]);
    for (const node of cluster.nodes) {
      assert.deepEqual(await ledger.contradictions((key) => get(node.client, key)), []);
    }
  },
);

clusterTest("keva drain: a node that is needed says so and goes on", {}, async ({ cluster }) => {
  await cluster.start();
  const leader = await cluster.leader();
  const [gone] = await cluster.followers();
  await gone?.kill();
  const refused = await cluster.keva(["drain", leader.name, "--timeout", "10"]);
  assert.equal(refused.code, 1);
  assert.match(
    refused.stderr,
    /of 3 nodes would be healthy and up to date, and writes need 2: .*n\d cannot/,
  );
  assert.ok(await leader.isReady());
  assert.equal(await cluster.leader(), leader);
  assert.equal((await put(leader.client, bytesOf("k"), bytesOf("v"))).effect, "done");
});

clusterTest("keva drain: a node's own operator token is enough, as in deploy/keva.service", {
  settings: '[access]\nclients = "authenticated"\n',
}, async ({ cluster }) => {
  for (const node of cluster.nodes) node.start();
  await cluster.ready();
  for (const { name, data } of cluster.nodes) {
    const token = ["--token-file", `${data}/operator.token`, "--timeout", "60"];
    const drained = await cluster.keva(["drain", name, ...token]);
    assert.equal(drained.code, 0, drained.stderr);
    assert.equal((await cluster.keva(["drain", name, "--undo", ...token])).code, 0);
  }
});

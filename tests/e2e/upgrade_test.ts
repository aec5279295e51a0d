/**
 * A cluster of each release is upgraded under load, node by node, then downgraded and upgraded again.
 * The releases are built from the history of this repository.
 */

import assert from "node:assert/strict";
import { LEVELS } from "../../src/base/mod.ts";
import { ROOT } from "../../tools/paths.ts";
import { until } from "../support/wait.ts";
import { Ledger } from "../support/ledger.ts";
import { BINARY, type Cluster, clusterTest } from "./support/cluster.ts";
import { get, textOf } from "./support/kv.ts";
import { Load } from "./support/load.ts";
import { ManyItems } from "./support/many_items.ts";
import { printed } from "./support/process.ts";
import { releasedBinary, releaseNeeds, RELEASES } from "./support/release.ts";

/** How a request may fail at a node that stops: it was refused, or could not be sent. */
const AT_A_STOPPING_NODE = /^503 stopping$|^port \d+: .*refused/;

/** The data that a cluster has before its upgrade. */
const DATA_MIB = Number(Deno.env.get("E2E_UPGRADE_MIB") ?? 1);

/** Restarts all nodes with another binary, one after the other. */
async function moveTo(binary: string, cluster: Cluster, load: Load): Promise<void> {
  for (const node of cluster.nodes) {
    const count = load.acknowledgedCount;
    assert.deepEqual(await node.stop(), { code: 0, signal: null });
    await until("writes meanwhile", () => load.acknowledgedCount > count + 10);
    node.binary = binary;
    node.start();
    await node.ready();
    load.returnTo(node);
    await cluster.settledOnLeader();
  }
}

/**
 * Repeats `keva upgrade` until its output and exit code match. On a busy machine, nodes that have just
 * started may not be connected yet.
 */
async function upgrade(cluster: Cluster, step: "finish" | null, expected: RegExp): Promise<void> {
  const args = ["upgrade", ...step === null ? [] : [step], "--endpoints", cluster.endpoints];
  await until(`keva ${args.join(" ")}: ${expected}`, async () => {
    const { code, stdout, stderr } = await cluster.keva(args);
    return expected.test(`${textOf(stdout)}${stderr}exit ${code}`);
  });
}

/** Saves a backup with the program `saver`, which the program of the nodes must find sound. */
async function backUpWith(saver: string, cluster: Cluster, target = "a.snap"): Promise<string> {
  const cwd = cluster.directory;
  const line = `"$0" backup --endpoints ${cluster.endpoints} ${target}`;
  const said = await printed("sh", { args: ["-c", line, saver], cwd });
  await printed(cluster.node("n1").binary, { args: ["backup", "verify", "a.snap"], cwd });
  return said;
}

for (const { commit, level } of RELEASES) {
  clusterTest(
    `a cluster of ${commit} is upgraded, downgraded and upgraded again without losing a write`,
    { needs: releaseNeeds(commit), waitTime: 5 },
    async ({ cluster, random }) => {
      const { nodes } = cluster;
      const release = await releasedBinary(commit);
      for (const node of nodes) node.binary = release;
      await cluster.start();
      const items = new ManyItems(256 * DATA_MIB);
      await items.write(await cluster.leader());
      const ledger = new Ledger();
      for (const binary of [BINARY, release, BINARY]) {
        const load = new Load({ nodes, ledger, random, perSecond: 200 });
        await until("writes", () => load.acknowledgedCount > 50);
        await moveTo(binary, cluster, load);
        await load.stop();
        const failures = load.refused.map(({ node, outcome }) => `${node.name}: ${outcome.why}`);
        assert.deepEqual(failures.filter((why) => !AT_A_STOPPING_NODE.test(why.slice(4))), []);
        const digests = (await cluster.settled()).map(({ digest }) => digest);
        assert.equal(new Set(digests).size, 1, `digests ${digests}`);
      }

      const last = new Load({ nodes, ledger, random, perSecond: 200 });
      if (level < LEVELS.max) {
        await upgrade(
          cluster,
          null,
          RegExp(`has format version ${level}\\.[^]*All nodes have the new version`),
        );
        await upgrade(
          cluster,
          "finish",
          RegExp(`^The upgrade is finished: .* version ${LEVELS.max}`),
        );
      }
      await upgrade(
        cluster,
        null,
        RegExp(`has format version ${LEVELS.max}\\.[^]*There is no upgrade to finish`),
      );
      const count = last.acknowledgedCount;
      await until("writes afterwards", () => last.acknowledgedCount > count + 100);
      await last.stop();
      assert.deepEqual(last.refused, []);
      console.log(`writes: ${JSON.stringify(ledger.counts)}`);
      const statuses = await cluster.settled();
      assert.equal(new Set(statuses.map(({ digest }) => digest)).size, 1);
      for (const node of nodes) {
        assert.deepEqual(await ledger.contradictions((key) => get(node.client, key)), []);
        await items.check(node);
      }
      // Releases before 0.4.0 save a later format only to standard output.
      if (commit === RELEASES.at(-1)?.commit) await backUpWith(release, cluster);
      else if (level > 1) await backUpWith(release, cluster, "- > a.snap");
    },
  );
}

for (const { commit } of RELEASES.filter(({ level }) => level < LEVELS.max)) {
  clusterTest(
    `an upgrade is finished only with all nodes, and ${commit} refuses the data afterwards`,
    { needs: releaseNeeds(commit) },
    async ({ cluster }) => {
      const n3 = cluster.node("n3");
      const release = await releasedBinary(commit);
      n3.binary = release;
      await cluster.start();
      await upgrade(
        cluster,
        "finish",
        RegExp(`n3 still has a version that cannot read [^]* version ${LEVELS.max}[^]*exit 1$`),
      );
      await n3.stop();
      await upgrade(cluster, "finish", /n3 cannot be reached, and may be older[^]*exit 1$/);
      n3.binary = BINARY;
      n3.start();
      await n3.ready();
      await upgrade(cluster, "finish", /finished[^]*exit 0$/);

      await n3.stop();
      n3.binary = release;
      const { code } = await n3.start().end();
      assert.equal(code, 1);
      const reasons = n3.running.lines.filter((line) => /newer/.test(line));
      assert.equal(reasons.length, 1, n3.running.text);
      console.log(reasons[0]);
      n3.binary = BINARY;
      n3.start();
      await n3.ready();
    },
  );
}

clusterTest(
  "keva backup works against a cluster with the next format version",
  { nodes: 1 },
  async ({ cluster }) => {
    const next = `${cluster.directory}/next`;
    const source = `(await import("${ROOT}/src/base/levels.ts")).LEVELS.max++;
    await import("${ROOT}/main.ts");`;
    Deno.writeTextFileSync(`${next}.js`, source);
    const run = `exec "${Deno.execPath()}" run -A -c "${ROOT}/deno.json" "${next}.js" "$@"`;
    Deno.writeTextFileSync(next, `#!/bin/sh\n${run}\n`, { mode: 0o755 });
    cluster.node("n1").binary = next;
    await cluster.start();
    const version = RegExp(`format version ${LEVELS.max + 1}`);
    await upgrade(cluster, null, RegExp(`has ${version.source}`));
    await new ManyItems(256).write(await cluster.leader());
    assert.match(await backUpWith(BINARY, cluster), version);
  },
);

/**
 * A cluster of the last release is upgraded under load, node by node, then downgraded and upgraded
 * again. Those of older releases are stopped for it. The releases are built from the history of this repository.
 */

import assert from "node:assert/strict";
import { LEVELS } from "../../src/model/mod.ts";
import { KevaClient } from "../../src/client/mod.ts";
import { ROOT } from "../../tools/paths.ts";
import { PATIENCE_MS, until } from "../support/wait.ts";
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

const LAST = RELEASES[4].commit;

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
async function backUpWith(saver: string, cluster: Cluster): Promise<string> {
  const cwd = cluster.directory;
  const line = `"$0" backup --endpoints ${cluster.endpoints} a.snap`;
  const said = await printed("sh", { args: ["-c", line, saver], cwd });
  await printed(cluster.node("n1").binary, { args: ["backup", "verify", "a.snap"], cwd });
  return said;
}

for (const { commit, level } of RELEASES.slice(0, -1)) {
  clusterTest(
    `a cluster of ${commit} is stopped and upgraded without losing a write`,
    { needs: releaseNeeds(commit), waitTime: 5 },
    async ({ cluster, random }) => {
      const [{ nodes }, n1, release] = [cluster, cluster.node("n1"), await releasedBinary(commit)];
      const startWith = (binary: string, ...some: typeof nodes) =>
        some.forEach((node) => Object.assign(node, { binary }).start());
      for (const node of nodes) node.binary = release;
      await cluster.start();
      const [items, ledger] = [new ManyItems(256 * DATA_MIB), new Ledger()];
      await items.write(await cluster.leader());
      if (level < LEVELS.min) {
        await n1.stop();
        startWith(BINARY, n1);
        await until(
          "the advice",
          () => /old format, .* stop all nodes.* former version/.test(n1.running.text),
        );
        await n1.stop();
        startWith(release, n1);
        await n1.ready();
      }
      const load = new Load({ nodes, ledger, random, perSecond: 200 });
      await until("writes", () => load.acknowledgedCount > 50);
      for (const node of nodes) await node.stop();
      await load.stop();
      startWith(BINARY, ...nodes);
      await cluster.ready();
      await upgrade(cluster, null, RegExp(`has format version ${LEVELS.min}\\.`));
      await upgrade(cluster, "finish", /finished[^]*exit 0$/);
      assert.equal(new Set((await cluster.settled()).map(({ digest }) => digest)).size, 1);
      for (const node of nodes) {
        assert.deepEqual(await ledger.contradictions((key) => get(node.client, key)), []);
        await items.check(node);
      }
      await n1.stop();
      n1.binary = release;
      assert.equal((await n1.start().end()).code, 1);
      assert.match(n1.running.text, /newer/);
    },
  );
}

clusterTest(
  `a cluster of ${LAST} is upgraded, downgraded and upgraded again without losing a write`,
  { needs: releaseNeeds(LAST), waitTime: 5 },
  async ({ cluster, random }) => {
    const { nodes } = cluster;
    const release = await releasedBinary(LAST);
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
    await upgrade(
      cluster,
      null,
      RegExp(`has format version ${LEVELS.min}\\.[^]*All nodes have the new version`),
    );
    await upgrade(
      cluster,
      "finish",
      RegExp(`^The upgrade is finished: .* version ${LEVELS.max}`),
    );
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
    await backUpWith(release, cluster);
  },
);

clusterTest(
  `an upgrade is finished only with all nodes, and ${LAST} refuses the data afterwards`,
  { needs: releaseNeeds(LAST) },
  async ({ cluster }) => {
    const n3 = cluster.node("n3");
    const release = await releasedBinary(LAST);
    await cluster.startHalfUpgraded(release, ["n1", "n2"]);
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

clusterTest(
  "keva backup works against a cluster with the next format version",
  { nodes: 1 },
  async ({ cluster }) => {
    const next = `${cluster.directory}/next`;
    const source = `(await import("${ROOT}/src/model/levels.ts")).LEVELS.max++;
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

clusterTest(
  `clients of an empty policy notice nothing of an upgrade from ${LAST}`,
  { needs: releaseNeeds(LAST), waitTime: 5, settings: '[access]\nclients = "authenticated"\n' },
  async ({ cluster }) => {
    const release = await releasedBinary(LAST);
    for (const node of cluster.nodes) {
      node.binary = release;
      node.start();
    }
    await cluster.ready();
    const endpoints = cluster.endpoints.split(",");
    const tokenFile = `${cluster.node("n1").data}/operator.token`;
    await using operator = new KevaClient({ endpoints: endpoints.slice(0, 1), tokenFile });
    const { token } = await operator.createToken("app", ["anything"]);
    await using app = new KevaClient({ endpoints, token, timeoutMs: PATIENCE_MS });
    const keva = async (...args: string[]) => {
      const { code, stdout, stderr } = await cluster.keva(
        [...args, "--endpoints", cluster.endpoints, "--token", token],
      );
      return `${textOf(stdout)}${stderr}exit ${code}`;
    };

    const seen: string[] = [];
    const ending = new AbortController();
    const from = await app.revision() + 1;
    const watching = (async () => {
      for await (const event of app.watch({ prefix: "n/", from, signal: ending.signal })) {
        if (event.kind !== "progress") seen.push(event.kind === "put" ? event.text() : event.kind);
      }
    })();
    const written: string[] = [];
    let isWriting = true;
    const writing = (async () => {
      for (let count = 0; isWriting; count++) {
        await app.put("n/count", String(count));
        assert.equal((await app.get("n/count"))?.text(), String(count));
        written.push(String(count));
      }
    })();
    const moreWrites = (count = written.length + 20) =>
      Promise.race([writing, until("writes", () => written.length > count)]);
    for (const node of cluster.nodes) {
      await moreWrites();
      await node.stop();
      node.binary = BINARY;
      node.start();
      await node.ready();
    }
    assert.match(await keva("doctor"), /the policy is empty, so every client may do everything/);
    await until("the finish", async () => /exit 0$/.test(await keva("upgrade", "finish")));
    await moreWrites();
    isWriting = false;
    await writing;
    await until("the last change", () => seen.length >= written.length);
    ending.abort();
    await watching;
    assert.deepEqual(seen, written);

    const rule = "p, keva:before-upgrade, *, all";
    assert.deepEqual((await app.policy()).rules, [{ rule, source: "cluster" }]);
    assert.ok((await keva("doctor")).includes(`keva policy remove '${rule}'`));
    const later = await app.createToken("later", ["readonly"]);
    await using denied = new KevaClient({ endpoints, token: later.token });
    await assert.rejects(denied.get("n/count"), { code: "forbidden" });
    assert.match(
      await keva("policy", "remove", rule),
      /would lose the permission admin[^]*exit 1$/,
    );
    await app.addPolicy("p, app, *, admin");
    assert.match(await keva("policy", "remove", rule), /exit 0$/);
    await assert.rejects(app.get("n/count"), { code: "forbidden" });
  },
);

clusterTest(
  `put and edit keep types at a node of ${LAST}`,
  { nodes: 1, needs: releaseNeeds(LAST) },
  async ({ cluster }) => {
    cluster.node("n1").binary = await releasedBinary(LAST);
    await cluster.start();
    const script = `"$0" put a 1 --content-type application/json && "$0" put a 2 &&
      EDITOR="sed -i s/2/3/" "$0" edit a && ! "$0" put a 4O && "$0" export --all --format json`;
    const env = { KEVA_ENDPOINTS: cluster.endpoints, XDG_STATE_HOME: cluster.directory };
    const said = await printed("sh", { args: ["-c", script, BINARY], cwd: cluster.directory, env });
    assert.match(said, /"a": 3\n/);
  },
);

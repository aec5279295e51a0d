/** The members of a cluster of real processes change, under load and with wrong input. */

import assert from "node:assert/strict";
import { KevaClient } from "../../src/client/mod.ts";
import { PATIENCE_MS, pause, until } from "../support/wait.ts";
import { BINARY, clusterTest, type Node } from "./support/cluster.ts";
import { KEYED, keygen, keysFor } from "./support/keys.ts";
import { bytesOf, get, put, textOf } from "./support/kv.ts";
import { addNode, member, replaceNode } from "./support/members.ts";
import { Operator, Page } from "./support/page.ts";
import { RunningProcess } from "./support/process.ts";
import { releasedBinary, releaseNeeds, RELEASES } from "./support/release.ts";

const RELEASE = RELEASES[0].commit;
const WRITERS = 20;
/** Fast only while the test waits for a number of writes, to leave the processors to new nodes. */
const PER_SECOND = { usual: 100, fast: 500 };

clusterTest("members: 1, 3, 5, 3 and 1 nodes under load, for clients with the first address", {
  nodes: 1,
  waitTime: 3,
}, async ({ cluster }) => {
  await cluster.start();
  const n1 = cluster.node("n1");
  const client = new KevaClient({ endpoints: [n1.endpoint], timeoutMs: PATIENCE_MS });
  const failures: unknown[] = [];
  let [written, isOver] = [0, false];
  const startedAt = performance.now();
  let [dueAt, perSecond] = [startedAt, PER_SECOND.usual];
  const writers = Array.from({ length: WRITERS }, async () => {
    while (!isOver) {
      const number = written++;
      dueAt = Math.max(dueAt + 1000 / perSecond, performance.now());
      await pause(Math.max(dueAt - performance.now(), 0));
      await client.put(`key/${number}`, `${number}`).catch((error) => failures.push(error));
    }
  });
  /** Nodes compare their digests after every 1,024 entries. */
  const compared = async (nodes: readonly Node[]) => {
    const count = written;
    perSecond = PER_SECOND.fast;
    await until("more writes", () => written > count + 1_100);
    perSecond = PER_SECOND.usual;
    for (const node of nodes) {
      const { wrongData, disputedAt } = await until("a status", () => node.status());
      assert.deepEqual([wrongData, disputedAt], [undefined, undefined]);
    }
  };
  try {
    for (const name of ["n2", "n3", "n4", "n5"]) await addNode(cluster, name);
    const [n2, n3, n4, n5] = cluster.newcomers as [Node, Node, Node, Node];
    await compared([n1, n2, n3, n4, n5]);
    assert.match(await member(cluster, n1, "remove", "n1", "n2"), /3 voters tolerate 1 failure/);
    await compared([n3, n4, n5]);
    assert.match(await member(cluster, n5, "remove", "n3", "n4"), /1 voter tolerates no failure/);
    for (const node of [n1, n2, n3, n4]) {
      assert.equal((await node.running.end()).code, 1);
      assert.match(node.running.text, /^keva: n\d was removed from keva at revision \d+/m);
    }
  } finally {
    isOver = true;
    await Promise.all(writers);
    await client.close();
  }
  console.log(`${written} writes in ${Math.round(performance.now() - startedAt)} ms`);
  assert.deepEqual(failures, []);
  const items = await Array.fromAsync(client.list({ prefix: "key/" }));
  assert.equal(items.length, written);
});

clusterTest("members: with keys and tokens, nothing is copied and nothing is open", {
  settings: `${KEYED}[access]\nclients = "authenticated"\n`,
}, async ({ cluster }) => {
  await keysFor(cluster);
  await cluster.start();
  const [n1, , n3] = cluster.nodes as [Node, Node, Node];
  const refused = await cluster.keva(["member", "invite", "n4"]);
  assert.match(refused.stderr, /neither a token nor a client certificate/);
  const token = Deno.readTextFileSync(`${n1.data}/operator.token`).trim();
  const admin = new KevaClient({
    endpoints: [n1.endpoint],
    token,
    discover: false,
    timeoutMs: 60_000,
  });
  const updates = admin.watchMembers();
  assert.equal((await updates.next()).value?.members.length, 3);

  await n3.kill();
  await Deno.remove(n3.data, { recursive: true });
  await n3.join((await admin.replaceMember("n3")).invitation).line(
    /n3 has all data and is a voter/,
  );
  assert.equal((await n3.client.request("GET", "/v1/storage/key/k")).status, 401);
  const events: string[] = [];
  for await (const update of updates) {
    events.push(...update.events.map(({ id, kind }) => `${id} ${kind}`));
    if (events.includes("n3 promoted")) break;
  }
  assert.deepEqual(events.slice(-3), ["n3 removed", "n3 joined", "n3 promoted"]);

  // The others have its key only from the member registry, and get the next one from there too.
  await keygen(cluster, `${n3.data}/next`, "n3");
  Deno.renameSync(`${n3.data}/next/node.key`, `${n3.data}/node.key`);
  await n3.running.line(/own key changed/);
  await n3.stop();
  n3.start();
  await n3.ready();
  await n3.stop();
  await n3.startElsewhere(`${n3.data}.empty`).line(/there is no data, and cluster.may_found/);
});

clusterTest("members: wrong input gives one sentence and changes nothing", {
  nodes: 1,
}, async ({ cluster }) => {
  await cluster.start();
  const n1 = cluster.node("n1");
  const n2 = cluster.newcomer("n2");
  const invitation = (await member(cluster, n1, "invite", "n2")).trim().split(" ").at(-1) as string;
  const before = await member(cluster, n1, "list");
  const join = ["join", "-w", n2.data, "--listen", n2.location];
  const hidden = [
    "--listen",
    n2.location.replaceAll(".1:", ".9:"),
    "--set=network.listen=127.0.0.1",
  ];
  const cases: [args: string[], error: RegExp][] = [
    [[...join, invitation.slice(0, 80)], /incomplete, perhaps cut at a line break/],
    [[...join, invitation.toUpperCase()], /this is no invitation/],
    [join, /give the invitation/],
    [[...join, invitation, "-i", "n3"], /is for a node named n2/],
    [[...join, "kevalogin1_0004abcd"], /"keva login"/],
    [["member", "invite", "n3", "--count", "2"], /give either the name/],
    [[...join, invitation, "--listen", n1.location], /cannot listen for clients/],
    [[...join, invitation, ...hidden], /n1 cannot reach n2 at 127.0.0.9/],
    [[...join, invitation, "--set", "cluster.name=shop"], /is for the cluster keva, but/],
    [[...join, invitation, "-w", n1.data], /in use by another process/],
    [["member", "invite", "n1"], /n1 is a member already/],
    [["member", "invite", "a b"], /without spaces/],
    [["member", "remove", "n1"], /it is the last voter/],
    [["member", "remove", "n2", "n9"], /There is no member n9/],
    [["member", "remove", "n2", "n1"], /no voter would be left/],
    [["member", "replace", "n1"], /n1 is up/],
    [["member", "move", "n1", "--to", n2.location], /n1 is configured for/],
  ];
  for (const [args, error] of cases) {
    const { code, stderr } = await cluster.keva(args);
    assert.notEqual(code, 0, args.join(" "));
    assert.match(stderr, error);
    assert.match(stderr, /^keva: [^\n]+\n$/);
  }
  assert.equal(await member(cluster, n1, "list"), before);
  // As PowerShell saves it, after a terminal has broken the line.
  const text = `\ufeffkeva join ${invitation.replace(/.{50}/g, "$&\r\n")}\r\n`;
  const utf16 = new Uint8Array(Uint16Array.from(text, (char) => char.charCodeAt(0)).buffer);
  const joined = await cluster.keva([...join, "--no-serve", "--file", "-"], utf16);
  assert.equal(joined.code, 0, joined.stderr);
  const status = textOf((await cluster.keva(["status"])).stdout);
  assert.match(status, /n2 has joined, but does not answer\. .*"keva member remove n2"/);
});

clusterTest("members: a cluster of the first release is upgraded, and one member is replaced", {
  needs: releaseNeeds(RELEASE),
}, async ({ cluster }) => {
  const release = await releasedBinary(RELEASE);
  for (const node of cluster.nodes) node.binary = release;
  await cluster.start();
  const [n1, n2, n3] = cluster.nodes as [Node, Node, Node];
  assert.equal((await put(n1.client, bytesOf("k"), bytesOf("old"))).effect, "done");
  for (const node of cluster.nodes) {
    await node.stop();
    node.binary = BINARY;
  }
  await cluster.start();
  await until("the upgrade", async () => (await cluster.keva(["upgrade", "finish"])).code === 0);
  await n3.kill();
  await replaceNode(cluster, n3, n1);
  assert.equal(new Set((await cluster.settled()).map(({ digest }) => digest)).size, 1);
  await n2.kill();
  await n3.ready();
  assert.deepEqual(await get(n3.client, bytesOf("k")), bytesOf("old"));
});

clusterTest("docs/members.md: every command", {}, async ({ cluster }) => {
  await cluster.start();
  const page = new Page("docs/members.md");
  const admin = new Operator(cluster, cluster.node("n1"));
  for (const [heading, name] of [["Add a node", "host4"], ["Learners", "host5"]] as const) {
    await admin.type(page.next(heading));
    const node = cluster.newcomer(name);
    await new Operator(cluster, node).start(page.next(heading)).line(/has all data/);
  }
  const list = page.next("See the members");
  assert.match((await admin.type(list)).stdout, /^host4 +voter[^]*^host5 +learner/m);
  const args = ["member", "list", "--watch"];
  const watch = new RunningProcess(BINARY, { args, cwd: cluster.directory });
  try {
    await watch.line(/^host5/);
    assert.match((await admin.type(page.next("Remove nodes"))).stdout, /host5 is removed/);
    await watch.line(/^host5 removed$/);
  } finally {
    await watch.kill();
  }
  assert.deepEqual(page.left, []);
});

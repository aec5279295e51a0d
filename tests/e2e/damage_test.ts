/** Damaged data and full disks. The other nodes continue. */

import assert from "node:assert/strict";
import { writeMany } from "./support/bulk.ts";
import { type ClusterTest, clusterTest, type Node, withCluster } from "./support/cluster.ts";
import { bytesOf, get, keyTarget, problemOf, put, textOf } from "./support/kv.ts";
import { Ledger } from "../support/ledger.ts";
import { printed } from "./support/process.ts";
import { MOUNTS, withTmpfs } from "./support/tmpfs.ts";
import { program, testWith } from "../support/needs.ts";
import { until } from "../support/wait.ts";

clusterTest(
  "damaged log: the node refuses to start and names file and offset, the others continue",
  {},
  async (test) => {
    const { cluster } = test;
    const { follower, ledger, others } = await withStoppedFollower(test);
    const path = onlySegment(follower);
    const before = Deno.readFileSync(path);
    const offset = await logEnd(test, path) >> 1;
    const damaged = before.slice();
    damaged[offset] = (damaged[offset] as number) ^ 0x10;
    Deno.writeFileSync(path, damaged);

    const { code } = await follower.start().end();
    const said = follower.running.lines.find((line) => line.startsWith("keva: ")) ?? "";
    console.log(said);
    assert.equal(code, 1);
    assert.ok(said.startsWith(`keva: ${path} at byte `), said);
    const frameAt = Number(/ at byte (\d+): /.exec(said)?.[1]);
    assert.ok(frameAt <= offset && frameAt > 0, `byte ${offset} was changed`);
    assert.match(said, /replace the member; otherwise "keva recover --salvage"/);
    assert.deepEqual(Deno.readFileSync(path), damaged, "the file is unchanged");

    await writeMany({ nodes: others, ledger, random: test.random, ...SOME_WRITES });
    for (const node of others) {
      assert.deepEqual(await ledger.contradictions((key) => get(node.client, key)), []);
    }
    // With the original byte, the node starts and catches up.
    Deno.writeFileSync(path, before);
    await cluster.start();
    await assertAllEqual(test, ledger);
  },
);

clusterTest("limit on file sizes: the node says why it cannot write", {
  nodes: 1,
  needs: [program("prlimit (Debian: util-linux)", "prlimit", "--version")],
}, async ({ cluster, random }) => {
  await cluster.start();
  const node = cluster.node("n1");
  await printed("prlimit", { args: ["--pid", String(node.running.pid), "--fsize=1000"] });
  const { effect } = await put(node.client, bytesOf("key"), random.bytes(2_000));
  assert.match(effect, /^(none|unknown)$/);
  assert.equal((await node.running.end()).code, 1);
  assert.match(node.running.text, /\.wal: write failed.*limits of the process/);
});

clusterTest("torn log: the node truncates the end, logs that, and catches up", {}, async (test) => {
  const { cluster, random } = test;
  await cluster.start();
  const ledger = new Ledger();
  await writeMany({ nodes: cluster.nodes, ledger, random, ...SOME_WRITES });
  await cluster.settled();
  const leader = await cluster.leader();
  const others = cluster.nodes.filter((node) => node !== leader);
  const path = onlySegment(leader);
  const size = await logEnd(test, path);
  // Only this node stores the write, which is never acknowledged.
  for (const node of others) node.freeze();
  const key = bytesOf("torn");
  const value = random.bytes(500);
  const write = put(leader.client, key, value);
  await until("the frame", async () => await logEnd(test, path) > size + 500);
  await leader.kill();
  // The other nodes may still receive it when they continue.
  ledger.record(key, value, await write);
  Deno.truncateSync(path, await logEnd(test, path) - 5);

  leader.start();
  await assertSaysTorn(leader, path, size);
  for (const node of others) node.thaw();
  await assertAllEqual(test, ledger);
});

clusterTest("torn log: an incomplete frame at the end is truncated", {}, async (test) => {
  const { follower, ledger } = await withStoppedFollower(test);
  const path = onlySegment(follower);
  const bytes = Deno.readFileSync(path).subarray(0, await logEnd(test, path));
  Deno.truncateSync(path, bytes.length);
  Deno.writeFileSync(path, bytes.subarray(-40, -10), { append: true });
  follower.start();
  await assertSaysTorn(follower, path, bytes.length);
  await test.cluster.ready();
  await assertAllEqual(test, ledger);
});

clusterTest(
  "shortened log: a node that lost acknowledged entries stops",
  {},
  async (test) => {
    const { follower, others, ledger } = await withStoppedFollower(test);
    const path = onlySegment(follower);
    // The node cannot tell this from a torn end, but the leader knows what it had acknowledged.
    Deno.truncateSync(path, Math.floor(await logEnd(test, path) * 0.8));
    const { code } = await follower.start().end();
    assert.equal(code, 1);
    assert.match(follower.running.text, /keva: .*acknowledged entries were lost/);
    await writeMany({ nodes: others, ledger, random: test.random, ...SOME_WRITES });
  },
);

testWith(
  "full disk: the leader hands over, reads continue, and writes resume once there is space",
  [MOUNTS],
  () =>
    withTmpfs(
      `size=${DISK_BYTES}`,
      (path) => withCluster({ dataOf: { n1: `${path}/n1` } }, (test) => fillUp(test, path)),
    ),
);

testWith("full disk: nodes that share it elect a leader and serve reads, also after a restart", [
  MOUNTS,
], () =>
  withTmpfs(`size=${DISK_BYTES}`, (path) => {
    const dataOf = { n1: `${path}/n1`, n2: `${path}/n2`, n3: `${path}/n3` };
    return withCluster({ dataOf }, (test) => shareFullDisk(test, path));
  }));

const DISK_BYTES = 2 * 1024 * 1024;
const SOME_WRITES = { writes: 300, writers: 6, keysPerWriter: 20 };

async function fillUp(test: ClusterTest, disk: string): Promise<void> {
  const { cluster, random } = test;
  await cluster.start();
  const full = cluster.node("n1");
  const others = cluster.nodes.filter((node) => node !== full);
  await makeLeader(test, full);
  const ledger = new Ledger();
  const key = bytesOf("before");
  ledger.record(key, key, await put(full.client, key, key));

  // Fills the file system with log entries, and then to the last byte.
  const ballast = `${disk}/ballast`;
  fill(ballast);
  const refusals = new Set<string>();
  await until("the leader's disk is full", async () => {
    const value = random.bytes(20_000);
    const filler = bytesOf(`filler/${ledger.size}`);
    const outcome = await put(full.client, filler, value);
    ledger.record(filler, value, outcome);
    if (outcome.effect !== "done") refusals.add(outcome.why);
    return (await full.status())?.diskFull === true;
  });
  const leader = await until("another leader", async () => {
    const leader = await cluster.leader();
    return leader !== full && leader;
  });
  console.log(`${leader.name} leads; refused meanwhile: ${[...refusals].join(", ") || "nothing"}`);

  assert.deepEqual(await get(full.client, key), key, "the node with the full disk serves reads");
  assert.ok(full.isRunning);
  await writeMany({ nodes: cluster.nodes, ledger, random, ...SOME_WRITES });
  const status = await cluster.keva(["status", "--endpoints", cluster.endpoints]);
  assert.equal(status.code, 1);
  assert.match(status.stderr, /the disk of n1 is full/);

  await full.kill();
  full.start();
  await full.ready();
  assert.deepEqual(
    await ledger.contradictions((key) => get(full.client, key)),
    [],
    "a node that starts on a full disk serves what the others have stored",
  );

  // Without a second healthy node, writes must fail within their deadline.
  const [gone] = others.filter((node) => node !== leader) as [Node];
  await gone.kill();
  const refused = await leader.client.request("PUT", `${keyTarget(key)}?timeout=1`, {
    body: bytesOf("too much"),
  });
  assert.ok([503, 504, 507].includes(refused.status), `${refused.status} ${textOf(refused.body)}`);
  if (problemOf(refused).effect === "unknown") {
    ledger.record(key, bytesOf("too much"), { effect: "unknown", why: "" });
  }

  await Deno.remove(ballast);
  await full.running.line(/disk has space again/);
  await until("a write with the space back", async () => {
    const outcome = await put(full.client, bytesOf("after"), bytesOf("v"));
    return outcome.effect === "done";
  });
  await cluster.start();
  await assertAllEqual(test, ledger);
}

async function shareFullDisk(test: ClusterTest, disk: string): Promise<void> {
  const { cluster, random } = test;
  await cluster.start();
  const ledger = new Ledger();
  const [node] = cluster.nodes as [Node];
  const write = async (name: string, value: Uint8Array) => {
    const outcome = await put(node.client, bytesOf(name), value);
    ledger.record(bytesOf(name), value, outcome);
    return outcome;
  };
  await write("before", bytesOf("v"));
  const ballast = `${disk}/ballast`;
  fill(ballast, 0);
  await until("writes are refused", async () => {
    const { why } = await write(`filler/${ledger.size}`, random.bytes(20_000));
    return why === "507 diskFull";
  });
  const assertReadable = async () => {
    await cluster.ready();
    for (const { name, client } of cluster.nodes) {
      assert.deepEqual(await ledger.contradictions((key) => get(client, key)), [], name);
    }
  };
  await assertReadable();
  await (await cluster.leader()).kill();
  await until("another leader", () => cluster.leader());
  await cluster.start();
  await assertReadable();
  for (const one of cluster.nodes) await one.kill();
  await cluster.start();
  await assertReadable();

  await Deno.remove(ballast);
  await until("a write with the space back", async () => {
    return (await write("after", bytesOf("v"))).effect === "done";
  });
  await assertAllEqual(test, ledger);
}

/** The log has a line with the file and the offset of the truncation. */
async function assertSaysTorn(node: Node, path: string, offset: number): Promise<void> {
  const [said] = await node.running.line(/WARN +recovery.*/);
  console.log(said);
  assert.ok(said.includes(`path=${path} offset=${offset} `), said);
  assert.match(said, /torn tail/);
}

/** Restarts other leaders until `node` leads. */
async function makeLeader({ cluster }: ClusterTest, node: Node): Promise<void> {
  await until(`${node.name} leads`, async () => {
    const leader = await cluster.leader();
    if (leader === node) return true;
    await leader.stop();
    await cluster.leader();
    await cluster.start();
    return false;
  });
}

/** Fills the file system except for `leftBytes`, which the log then uses. */
function fill(path: string, leftBytes = 100 * 1024): void {
  const block = new Uint8Array(16 * 1024);
  const file = Deno.openSync(path, { write: true, create: true });
  try {
    while (file.writeSync(block) === block.length);
  } catch {
    // The file system is full, as intended.
  } finally {
    const size = file.statSync().size;
    file.truncateSync(Math.max(0, size - leftBytes));
    file.close();
  }
}

/** A running cluster with data, in which one follower was killed. */
async function withStoppedFollower(
  { cluster, random }: ClusterTest,
): Promise<{ follower: Node; others: Node[]; ledger: Ledger }> {
  await cluster.start();
  const ledger = new Ledger();
  await writeMany({ nodes: cluster.nodes, ledger, random, ...SOME_WRITES });
  await cluster.settled();
  const [follower] = await cluster.followers() as [Node];
  await follower.kill();
  return { follower, others: cluster.running, ledger };
}

async function assertAllEqual({ cluster }: ClusterTest, ledger: Ledger): Promise<void> {
  await cluster.ready();
  const statuses = await cluster.settled();
  assert.equal(statuses.length, cluster.nodes.length);
  assert.equal(new Set(statuses.map(({ digest }) => digest)).size, 1, "digests differ");
  for (const node of cluster.nodes) {
    assert.deepEqual(await ledger.contradictions((key) => get(node.client, key)), [], node.name);
  }
}

function onlySegment(node: Node): string {
  const segments = [...Deno.readDirSync(`${node.data}/wal`)].map(({ name }) => name)
    .filter((name) => name.endsWith(".wal"));
  assert.equal(segments.length, 1, segments.join());
  return `${node.data}/wal/${segments[0]}`;
}

/** The end of the last frame in a segment. The rest of the file is preallocated. */
async function logEnd({ cluster }: ClusterTest, path: string): Promise<number> {
  const { stdout } = await cluster.keva(["inspect", "wal", path]);
  const [, end] = / at (\d+): end of the segment/.exec(new TextDecoder().decode(stdout)) ?? [];
  assert.ok(end !== undefined, `keva inspect wal ${path} names the end`);
  return Number(end);
}

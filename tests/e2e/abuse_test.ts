/**
 * Other clients are still served while attackers hold thousands of connections or send invalid data
 * to the port for nodes. The attackers use other addresses of this machine.
 */

import assert from "node:assert/strict";
import { runAbuse } from "./abuse/run.ts";
import { addressesOf, Attack, type AttackKind } from "./support/attack.ts";
import { type Cluster, clusterTest, type Node } from "./support/cluster.ts";
import { RegularClients } from "./support/regular_clients.ts";
import { HttpClient } from "./support/http.ts";
import { flood, FLOODS } from "./support/http2_floods.ts";
import { KEYED, keysFor } from "./support/keys.ts";
import { bytesOf, get, put, textOf } from "./support/kv.ts";
import { knock, NOISE, SMUGGLING, talk } from "./support/noise.ts";
import { areMet, LINUX, testWith } from "../support/needs.ts";
import { pause, until } from "../support/wait.ts";

const OPEN_FILES = 2_048;
/** More connections than the nodes may open files, so that they have to lower the limit. */
const SETTINGS = `${KEYED}[limits]\nconnections_max = 4096\nrequest_timeout_ms = 60000\n`;
const SLOW = 500;
/** Fewer if the attacker may not open so many files. */
const SILENT = Math.min(5_000, openFilesCeiling() - 500);
/** A node accepts 256 connections from one address. */
const SILENT_ADDRESSES = 20;
/** How much memory a node may need for thousands of connections. */
const GROWTH_BYTES_MAX = 256 * 1024 * 1024;
/** Generous, because this is not a benchmark. It finds nodes that neglect their other clients. */
const P99_MS_MAX = 5_000;
/** On a busy machine: how much slower than before the attack. */
const P99_TIMES_MAX = 20;
const BASELINE_MS = 4_000;

clusterTest("abuse: thousands of slow and silent connections do not disturb other clients", {
  settings: SETTINGS,
  // With a twentieth of a core, the attacked node answers too late for a timeout of one second. The
  // cluster would then have no leader while another node is down.
  waitTime: 5,
  openFilesMax: OPEN_FILES,
  needs: [LINUX],
}, async ({ cluster }) => {
  await keysFor(cluster);
  await cluster.start();
  const target = await cluster.leader();
  const [other, third] = await cluster.followers() as [Node, Node];
  const { pid } = target.running;
  await target.running.line(/fewer clients than limits.connections_max.*connections=1[47]\d\d/);
  const regularClients = new RegularClients([target, other], 3);
  const usual = rssBytes(pid);
  let p99MsMax = P99_MS_MAX;
  const show = async (what: string): Promise<void> => {
    const { count, p50Ms, p99Ms } = await regularClients.latencies();
    const grown = (rssBytes(pid) - usual) / 1024 / 1024;
    console.log(
      `${what}: ${count} requests, p50 ${p50Ms.toFixed(1)} ms, p99 ${p99Ms.toFixed(1)} ms, ` +
        `RSS +${grown.toFixed(0)} MiB, ${openFiles(pid)} files`,
    );
    assert.ok(p99Ms < p99MsMax, `${what}: p99 ${p99Ms} ms`);
    assert.ok(grown * 1024 * 1024 < GROWTH_BYTES_MAX, `${what}: RSS +${grown} MiB`);
    assert.deepEqual(regularClients.failures, [], what);
  };
  const attack = (kind: AttackKind, connections: number, rank: number, addresses: number) =>
    new Attack({
      kind,
      port: target.userPort,
      connections,
      addresses: addressesOf(rank, addresses),
    });
  await pause(BASELINE_MS);
  await show("before");
  const before = regularClients.allLatencies();
  p99MsMax = Math.max(P99_MS_MAX, P99_TIMES_MAX * before.p99Ms);

  const heads = attack("slow-head", SLOW, 1, 2);
  const bodies = attack("slow-body", SLOW, 2, 2);
  await Promise.all([heads.attempted(), bodies.attempted()]);
  await bodies.until("all slow bodies connected", ({ open }) => open === SLOW);
  await assertServes(target);
  await show("500 slow heads and 500 slow bodies arrive");
  const timedOut = await heads.until("all slow heads disconnected", ({ open }) => open === 0);
  assert.deepEqual(timedOut.statuses, { "408": SLOW });
  await Promise.all([heads.stop(), bodies.stop()]);
  await show("500 slow heads and bodies stay, until the heads time out");

  const silent = attack("silent", SILENT, 3, SILENT_ADDRESSES);
  const { opened, unreachable } = await silent.attempted();
  assert.equal(opened, SILENT, `${unreachable} connections were not accepted`);
  assert.ok(openFiles(pid) < OPEN_FILES);
  await show(`${SILENT} silent connections arrive`);
  await third.stop();
  third.start();
  await until("links of a node that starts meanwhile", () => linked(target, third));
  await show(`${SILENT} silent connections stay, and a node restarts`);
  await silent.until("all silent connections closed", ({ open }) => open === 0);
  await silent.stop();
  const during = regularClients.allLatencies();
  const times = (during.p99Ms / before.p99Ms).toFixed(2);
  console.log(
    `in all: p99 ${during.p99Ms.toFixed(1)} ms of ${during.count} requests, ${times} of before`,
  );
  await assertServes(target);
  await cluster.ready();
  await show("afterwards");
  await regularClients.stop();
  assert.deepEqual(regularClients.failures, []);
  assert.equal(target.running.pid, pid);
  assert.ok(target.isRunning);
});

clusterTest("abuse: floods and unread responses over HTTP/2 do not disturb other clients", {
  nodes: 1,
  needs: [LINUX],
}, async ({ cluster }) => {
  await cluster.start();
  const target = cluster.node("n1");
  await put(target.client, bytesOf("long"), new Uint8Array(1_000_000).fill(1));
  const regularClients = new RegularClients([target], 3);
  const usual = rssBytes(target.running.pid);
  for (const [what, frames] of Object.entries(FLOODS)) {
    const connections = await Promise.all([1, 2, 3, 4].map(() => flood(target.userPort, frames)));
    let grown = 0;
    for (let look = 0; look < 50; look++) {
      await assertServes(target);
      grown = Math.max(grown, rssBytes(target.running.pid) - usual);
    }
    const { p99Ms } = await regularClients.latencies();
    console.log(`${what}: p99 ${p99Ms.toFixed(1)} ms, RSS +${(grown / 2 ** 20).toFixed(0)} MiB`);
    // Without limits, the unread responses would take 2 GB.
    assert.ok(grown < 2 * GROWTH_BYTES_MAX, what);
    for (const connection of connections) connection.close();
  }
  await regularClients.stop();
  assert.deepEqual(regularClients.failures, []);
});

for (const keyed of [true, false]) {
  const kind = keyed ? "keyed" : "plain";
  clusterTest(`abuse: invalid data at the port for nodes, ${kind}, and request smuggling`, {
    settings: keyed ? KEYED : "",
    openFilesMax: OPEN_FILES,
    needs: [LINUX],
  }, async ({ cluster }) => {
    if (keyed) await keysFor(cluster);
    await cluster.start();
    const target = await cluster.leader();
    const [other, third] = await cluster.followers() as [Node, Node];
    const { pid } = target.running;
    const regularClients = new RegularClients([target, other], 3);
    const usual = rssBytes(pid);
    const before = await refusedLinks(target);
    const port = target.peerPort;
    const knocks = Object.entries(NOISE).map(([what, bytes], i) =>
      knock({ port, bytes, from: `127.0.9.${i + 1}`, tls: keyed }).then((ended) =>
        assert.ok(ended, `${what}: the node keeps the connection open`)
      )
    );
    const crowd = Array.from(
      { length: 100 },
      () => knock({ port, bytes: new Uint8Array(0), from: "127.0.9.200", tls: false }),
    );
    for (const [what, bytes] of Object.entries(SMUGGLING)) {
      const answer = await talk(target.userPort, bytes);
      assert.deepEqual(answer.match(/HTTP\/1\.1 \d+/g), ["HTTP/1.1 400"], `${what}:\n${answer}`);
    }
    await Promise.all([...knocks, ...crowd]);
    assert.ok(await refusedLinks(target) - before >= Object.keys(NOISE).length);
    await third.stop();
    third.start();
    await until("links of a node that starts afterwards", () => linked(target, third));
    await assertServes(target);
    await cluster.ready();
    await regularClients.stop();
    assert.deepEqual(regularClients.failures, []);
    assert.equal(target.running.pid, pid);
    const grown = rssBytes(pid) - usual;
    console.log(`RSS +${(grown / 1024 / 1024).toFixed(0)} MiB`);
    assert.ok(grown < GROWTH_BYTES_MAX);
    assertFewLines(cluster);
  });
}

testWith(
  "abuse: connections to all ports stall, close and reset at every stage, and no process ends",
  [LINUX],
  () => runAbuse({ durationMs: 21_000, busy: 0, say: console.log }),
);

/** A new client is accepted and served. */
async function assertServes({ userPort, address }: Node): Promise<void> {
  const client = new HttpClient(userPort, address);
  const key = bytesOf("newcomer");
  const { effect, why } = await put(client, key, bytesOf("here"));
  assert.equal(effect, "done", why);
  assert.equal(textOf(await get(client, key) as Uint8Array), "here");
  client.close();
}

async function metric({ client }: Node, pattern: RegExp): Promise<number> {
  const text = textOf((await client.request("GET", "/metrics")).body);
  return Number(pattern.exec(text)?.[1] ?? NaN);
}

async function linked(node: Node, peer: Node): Promise<boolean> {
  const up = new RegExp(`^keva_peer_link_up\\{peer="${peer.name}"\\} (\\d)$`, "m");
  return await metric(node, up) === 1 &&
    await metric(peer, new RegExp(up.source.replace(peer.name, node.name), "m")).catch(() => 0) ===
      1;
}

function refusedLinks(node: Node): Promise<number> {
  return metric(node, /^keva_peer_links_refused_total (\d+)$/m);
}

/** The hard limit of open files for this process and its children. */
function openFilesCeiling(): number {
  if (!areMet(LINUX)) return 0;
  const limits = Deno.readTextFileSync("/proc/self/limits");
  return Number(/^Max open files +\d+ +(\d+)/m.exec(limits)?.[1]);
}

function rssBytes(pid: number): number {
  const status = Deno.readTextFileSync(`/proc/${pid}/status`);
  return Number(/^VmRSS:\s+(\d+) kB$/m.exec(status)?.[1]) * 1024;
}

function openFiles(pid: number): number {
  return [...Deno.readDirSync(`/proc/${pid}/fd`)].length;
}

/** Otherwise attackers could fill the disk with log lines. */
function assertFewLines(cluster: Cluster): void {
  for (const { name, running } of cluster.nodes) {
    assert.ok(running.lines.length < 300, `${name} has logged ${running.lines.length} lines`);
  }
}

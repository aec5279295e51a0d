/** The table, advice and exit code of `keva status`. */

import assert from "node:assert/strict";
import type { ClusterStatus, MemberStatus } from "../../../../src/client/mod.ts";
import type { NodeStatus } from "../../../../src/model/wire/mod.ts";
import { fakeCluster } from "../../../client/fake_cluster.ts";
import { keva } from "../fake_context.ts";

function member(number: number, role: string | null, fields: object = {}): MemberStatus {
  const base = {
    id: `host${number}`,
    peerAddress: `127.0.0.1:381${number}`,
    clientAddress: `127.0.0.1:380${number}`,
    role: "voter",
    isVoter: true,
    reachable: role !== null,
    lag: role === null ? null : number - 1,
  } as const;
  if (role === null) return base;
  const leader = role === "candidate" ? null : "host1";
  const status = {
    version: "1.2.3",
    level: 5,
    levelMax: 5,
    uptimeMs: 0,
    role,
    term: 3,
    leader,
    commit: 120,
    applied: 121 - number,
    diskFull: false,
    fsyncP99Ms: number * 1.25,
    loopDelayP99Ms: number,
    ...fields,
  };
  return { ...base, status: status as NodeStatus };
}

async function status(given: MemberStatus[], ...args: string[]) {
  const linked = given.filter(({ reachable }) => reachable).map(({ id }) => id);
  const members = given.map((one) =>
    one.status ? { ...one, status: { ...one.status, linked: one.status.linked ?? linked } } : one
  );
  const answer: ClusterStatus = { cluster: "keva", answeredBy: "host1", members };
  const cluster = fakeCluster(Response.json(answer));
  return { answer, ...await keva(["status", ...args], { cluster }) };
}

const healthy = [member(1, "leader"), member(2, "follower"), member(3, "follower")];

Deno.test("status shows all nodes, and exits with 0 if all are up", async () => {
  const { exit, stdout, stderr } = await status(healthy);
  assert.deepEqual([exit, stderr], [0, ""]);
  assert.equal(
    stdout,
    `\
Cluster keva (format version 5), as host1 sees it:

NODE   VERSION  ROLE      TERM  COMMIT  APPLIED  LAG   FSYNC   DELAY  LEADER  REACHABLE  CLIENTS
host1  1.2.3    leader       3     120      120    0  1.3 ms  1.0 ms  host1   yes        127.0.0.1:3801
host2  1.2.3    follower     3     120      119    1  2.5 ms  2.0 ms  host1   yes        127.0.0.1:3802
host3  1.2.3    follower     3     120      118    2  3.8 ms  3.0 ms  host1   yes        127.0.0.1:3803

3 voters tolerate 1 failure.

All 3 nodes are up and host1 leads.
`,
  );
});

Deno.test("status shows - for unknown values of an unreachable node", async () => {
  const { exit, stdout, stderr } = await status([
    member(1, "leader"),
    member(2, "follower"),
    member(3, null),
  ]);
  assert.equal(exit, 1);
  const row = stdout.split("\n").find((line) => line.startsWith("host3"))?.split(/ +/);
  assert.deepEqual(row, ["host3", ...Array(9).fill("-"), "no", "127.0.0.1:3803"]);
  assert.equal(
    stderr,
    "keva: host3 (127.0.0.1:3813) cannot be reached; writes still work, but would stop if one more " +
      "node failed\n",
  );
});

Deno.test("status reports clocks that were set, and clocks that differ", async () => {
  const hourMs = 3_600_000;
  const { exit, stdout } = await status([
    member(1, "leader", { clusterTimeMs: 5 * hourMs, wallTimeMs: 5 * hourMs + 1_500 }),
    member(2, "follower", { clusterTimeMs: 5 * hourMs, wallTimeMs: hourMs }),
    member(3, "follower", { clockSet: { byMs: -hourMs, agoMs: 30_000 } }),
  ]);
  assert.equal(exit, 0);
  assert.deepEqual(stdout.split("\n").filter((line) => line.includes("clock")), [
    "The clock of host2 is 4 hours behind the cluster's time, by which items expire.",
    "The clock of host3 was set back by 60 minutes 30 seconds ago; items with a ttl expire on time.",
  ]);
});

Deno.test("status shows the last scheduled backup, and why there is no newer one", async () => {
  const [hourMs, clusterTimeMs] = [3_600_000, 1_000 * 3_600_000];
  const notes = async (backup: object, ageHours?: number) => {
    const atMs = clusterTimeMs - (ageHours ?? 0) * hourMs;
    const last = { atMs, revision: 7, path: "/backup/a\n.snap" };
    const known = { everyMs: hourMs, ...ageHours !== undefined && { last } };
    const { exit, stdout } = await status([
      member(1, "leader", { clusterTimeMs, backup: { ...known, ...backup } }),
      member(2, "follower", { clusterTimeMs, backup: known }),
      member(3, "follower"),
    ]);
    assert.equal(exit, 0);
    const [warning = "", ...lines] = stdout.split("\n").filter((line) => line.includes("backup"));
    assert.match(warning, /backups are missed while host3 leads/);
    return lines;
  };
  assert.deepEqual(await notes({}), ["There is no backup yet."]);
  const problem = "host2: there is no directory /backup; create it";
  assert.deepEqual(await notes({ problem }), [`There is no backup yet: ${problem}.`]);
  assert.deepEqual(await notes({ problem }, 0.5), [
    "The last backup is 30 minutes old: /backup/a\\u{a}.snap. The last attempt failed: " +
    `${problem}.`,
  ]);
  assert.deepEqual(await notes({}, 0.5), [
    "The last backup is 30 minutes old: /backup/a\\u{a}.snap.",
  ]);
  assert.deepEqual(await notes({ problem }, 50), [
    "The last backup is 2 days old: /backup/a\\u{a}.snap. One is due every 60 minutes: " +
    `${problem}.`,
  ]);
});

Deno.test("status reports nodes that were drained, and data that was wrong", async () => {
  const wrongData = { index: 4_096, agoMs: 7_200_000, isReplaced: true };
  const { exit, stdout } = await status([
    member(1, "leader"),
    member(2, "follower", { drained: true }),
    member(3, "follower", { wrongData }),
  ]);
  assert.equal(exit, 0);
  assert.deepEqual(stdout.split("\n").filter((line) => / (drained:|data) /.test(line)), [
    "The data of host3 was wrong at entry 4096, 2 hours ago. It was replaced by that of the leader.",
    "host2 is drained: it serves no clients until it restarts.",
  ]);
});

Deno.test("status refuses to judge a cluster with a node before 0.4.0", async () => {
  const { exit, stdout, stderr } = await status([member(1, "leader", { version: "0.3.0" })]);
  assert.deepEqual([exit, stdout], [1, ""]);
  assert.match(stderr, /host1 runs Keva 0\.3\.0, but this client needs 0\.4\.0 or later/);
});

Deno.test("status shows planned outages and failing seeds, and exits with 0", async () => {
  const { exit, stdout } = await status([
    member(1, "leader", { seedProblems: ["seed a cannot be resolved: no record"] }),
    member(2, "follower", { outage: { reason: "it is being removed", isPlanned: true } }),
  ]);
  assert.equal(exit, 0);
  assert.match(stdout, /^host2 serves no clients: it is being removed\.$/m);
  assert.match(stdout, /^At host1, seed a cannot be resolved: no record\.$/m);
});

Deno.test("status --json prints only the answer of the node", async () => {
  const { exit, answer, stdout, stderr } = await status(healthy, "--json");
  assert.deepEqual([exit, JSON.parse(stdout), stderr], [0, answer, ""]);
});

const ADVICE: Record<string, [members: MemberStatus[], advice: string]> = {
  "one of five is away": [
    [...healthy, member(4, "follower"), member(5, null)],
    "host5 (127.0.0.1:3815) cannot be reached; writes work as long as 3 of 5 nodes are up",
  ],
  "two of three are away": [
    [member(1, "candidate"), member(2, null), member(3, null)],
    "there is no leader, so neither writes nor linearizable reads work: 2 nodes must be up and reach " +
    "each other; start host2 (127.0.0.1:3812), host3 (127.0.0.1:3813) or check the network. If " +
    "they are up, host1 is cut off, and they may have a leader: ask one of them",
  ],
  "an election goes on": [
    [member(1, "candidate"), member(2, "candidate"), member(3, "candidate")],
    "there is no leader, so neither writes nor linearizable reads work: an election should end within " +
    "seconds; if it does not, check the logs of the nodes",
  ],
  "a node knows what is wrong": [
    [member(1, "candidate"), member(2, "candidate", { trouble: "an old disk" }), member(3, null)],
    "there is no leader, so neither writes nor linearizable reads work: an old disk",
  ],
  "the leader's disk is full": [
    [member(1, "leader", { diskFull: true }), member(2, "follower"), member(3, "follower")],
    "the disk of host1 is full: free or add space; reads still work",
  ],
  "the data of a node is wrong": [
    [
      member(1, "leader"),
      member(2, "follower", { wrongData: { index: 4_096, agoMs: 0, isReplaced: false } }),
      member(3, "follower"),
    ],
    "the data of host2 is wrong, so it serves no clients until it has that of the leader; " +
    'see "A node has wrong data" in docs/runbooks.md',
  ],
  "nobody knows which data is right": [
    [member(1, "leader", { disputedAt: 2_048 }), member(2, "follower", { disputedAt: 2_048 })],
    "nodes had different data at entry 2048, and no majority had the same; " +
    'see "A node has wrong data" in docs/runbooks.md',
  ],
  "a node knows no leader": [
    [member(1, "leader"), member(2, "follower"), member(3, "candidate", { trouble: "no key" })],
    "host3 is cut off from the leader host1: no key; writes still work, but would stop if one more " +
    "node failed",
  ],
  "a deposed leader has not noticed it": [
    [member(3, "leader", { term: 2, leader: "host3", trouble: "old" }), ...healthy.slice(0, 2)],
    "host3 is cut off from the leader host1: old; writes still work, but would stop if one more " +
    "node failed",
  ],
  "two nodes have different problems": [
    [
      member(1, "leader", { diskFull: true }),
      member(2, "follower", { outage: { reason: "it is\ndamaged", isPlanned: false } }),
    ],
    "host2 serves no clients: it is\\u{a}damaged\n" +
    "keva: the disk of host1 is full: free or add space; reads still work",
  ],
  "a follower's disk is full": [
    [member(1, "leader"), member(2, "follower", { diskFull: true }), member(3, "follower")],
    "the disk of host2 is full: free or add space; reads still work",
  ],
};

for (const [situation, [members, advice]] of Object.entries(ADVICE)) {
  Deno.test(`status exits with 1 and advises when ${situation}`, async () => {
    const { exit, stderr } = await status(members);
    assert.deepEqual([exit, stderr], [1, `keva: ${advice}\n`]);
  });
}

Deno.test("status of a cluster of one node", async () => {
  const { exit, stdout } = await status([member(1, "leader")]);
  assert.equal(exit, 0);
  assert.match(stdout, /\nThe only node is up\.\n$/);
});

Deno.test("status notes the warnings of the doctor and a lone founder, without failing", async () => {
  const fields = { lacksVoters: true, residentBytes: 2 ** 30, memoryLimitBytes: 2 ** 30 };
  const { exit, stdout } = await status([member(1, "leader", fields)]);
  assert.equal(exit, 0);
  assert.match(stdout, /^host1 serves no clients: the cluster has one voter/m);
  assert.match(stdout, /^Warning: host1 uses 1 GiB of its 1 GiB of memory. "keva doctor"/m);
});

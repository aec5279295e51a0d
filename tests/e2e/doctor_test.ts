/** `keva doctor` names problems that are prepared on real processes, and none where there is none. */

import assert from "node:assert/strict";
import type { Finding, FindingKind } from "../../src/model/diagnosis/mod.ts";
import { LOCAL_NAMES } from "../support/certificates.ts";
import { OWN_MOUNTS, sampleControlGroup } from "../support/control_group.ts";
import { machineNeed, program, succeeds, testWith } from "../support/needs.ts";
import { freePorts } from "../support/ports.ts";
import { Route, TcpProxy } from "../support/tcp_proxy.ts";
import { until } from "../support/wait.ts";
import { type Cluster, clusterTest, type Node, withCluster } from "./support/cluster.ts";
import { FAKETIME, fakeTimeVariables } from "./support/faketime.ts";
import { bytesOf, textOf } from "./support/kv.ts";
import { RunningProcess } from "./support/process.ts";
import { releasedBinary, releaseNeeds, RELEASES } from "./support/release.ts";
import { clientTls, newCertificates, writePair } from "./support/tls.ts";
import { MOUNTS, withTmpfs } from "./support/tmpfs.ts";

type Report = { readonly code: number; readonly findings: readonly Finding[] };
type Three = [Node, Node, Node];

const MIB = 2 ** 20;
const STRACE = [
  program("strace", "strace", "--version"),
  machineNeed("tracing of other processes", () => succeeds("sh", "-c", TRACE_SIBLING)),
];
const TRACE_SIBLING = "sleep 1 & strace -o /dev/null -p $!";

async function doctor(cluster: Cluster, ...flags: string[]): Promise<Report> {
  const { code, stdout, stderr } = await cluster.keva(["doctor", "--json", ...flags]);
  assert.equal(stderr, "");
  return { code, ...JSON.parse(textOf(stdout)) };
}

/** As in `diskLow n3`. */
function namesOf({ findings }: Report): string[] {
  return findings.map(({ kind, nodes }) => [kind, ...nodes].join(" "));
}

/** Waits until the doctor finds exactly these problems. Hints do not count. */
async function finds(cluster: Cluster, wanted: string[], ...flags: string[]): Promise<Report> {
  let last = "";
  return await until(`the findings ${wanted}`, async () => {
    const all = await doctor(cluster, ...flags);
    const report = { ...all, findings: all.findings.filter(({ severity }) => severity !== "hint") };
    const names = namesOf(report).join();
    if (names !== last) console.log(`found: ${last = names}`);
    return names === wanted.join() && report;
  });
}

function findingOf({ findings }: Report, wanted: FindingKind): Finding {
  return findings.find(({ kind }) => kind === wanted) as Finding;
}

async function runFix(cluster: Cluster, { command = "" }: Finding): Promise<void> {
  const [program, ...args] = command.split(" ");
  assert.equal(program, "keva");
  const { code, stderr } = await cluster.keva(args);
  assert.equal(code, 0, stderr);
}

/** Runs `during` while clients write. Their requests may fail. */
async function underLoad<T>(node: Node, during: () => Promise<T>): Promise<T> {
  let isOver = false;
  const writers = Array.from({ length: 8 }, async (_, number) => {
    while (!isOver) {
      const body = bytesOf("value");
      await node.client.request("PUT", `/v1/storage/key/${number}`, { body }).catch(() => {});
    }
  });
  try {
    return await during();
  } finally {
    isOver = true;
    await Promise.all(writers);
  }
}

/** Runs `during` while each sync of `node` takes longer by `delay`. */
async function withSyncDelay<T>(node: Node, delay: string, during: () => Promise<T>): Promise<T> {
  const calls = "fsync,fdatasync";
  const args = ["-f", "-o", "/dev/null", "-p", String(node.running.pid)]
    .concat("-e", `trace=${calls}`, "-e", `inject=${calls}:delay_enter=${delay}`);
  const tracer = new RunningProcess("strace", { args, cwd: "/" });
  try {
    await tracer.line(/attached/);
    return await during();
  } finally {
    await tracer.kill();
  }
}

testWith(
  "doctor: nothing under load, then memory, clock, and a disk that fills",
  [
    MOUNTS,
    OWN_MOUNTS,
    FAKETIME,
  ],
  () =>
    withTmpfs(
      "size=64m",
      (disk) =>
        withCluster({ dataOf: { n3: `${disk}/n3` } }, async ({ cluster }) => {
          const [n1, n2] = cluster.nodes as Three;
          const group = sampleControlGroup(cluster.directory, 2);
          group.setLimit("max");
          n1.launcher = group.launcher;
          const clock = `${cluster.directory}/clock`;
          Deno.writeTextFileSync(clock, "+0\n");
          n2.launcher = [
            "env",
            ...Object.entries(fakeTimeVariables(clock)).map((v) => v.join("=")),
          ];
          await cluster.start();

          await underLoad(n1, async () => {
            await finds(cluster, []);
            for (let i = 0; i < 3; i++) {
              const report = await doctor(cluster);
              assert.deepEqual([report.code, namesOf(report)], [0, []]);
            }
          });

          const { reads, writes } = await n1.status() ?? {};
          assert.deepEqual(reads, { errors: 0, durations: [] }, "questions are no reads");
          assert.ok(writes?.durations.some((count) => count > 0));

          group.setLimit(String((await n1.status())?.residentBytes as number >> 1));
          Deno.writeTextFileSync(clock, "+10m\n");
          const fill = async (leftBytes: number) => {
            const { diskFreeBytes = 0 } = await cluster.node("n3").status() ?? {};
            const bytes = new Uint8Array(diskFreeBytes - leftBytes);
            await Deno.writeFile(`${disk}/filler`, bytes, { append: true }).catch(() => {});
          };
          await fill(4 * MIB);
          const report = await finds(cluster, ["memory n1", "diskLow n3", "clockSkew n2"]);
          assert.equal(report.code, 1);
          assert.equal(findingOf(report, "diskLow").command, `df -h ${disk}/n3`);
          assert.match(findingOf(report, "clockSkew").problem, /10 minutes ahead of the others/);
          assert.equal((await cluster.keva(["status"])).code, 0, "status does not fail for these");

          group.setLimit("max");
          Deno.writeTextFileSync(clock, "+0\n");
          await fill(0);
          // The log has some room of its own.
          const body = new Uint8Array(MIB / 2);
          await until("a full disk", async () => {
            await n1.client.request("PUT", "/v1/storage/key/large", { body });
            return (await cluster.node("n3").status())?.diskFull;
          });
          assert.equal((await finds(cluster, ["diskFull n3"])).code, 2);
          await Deno.remove(`${disk}/filler`);
          assert.equal((await finds(cluster, [])).code, 0);
        }),
    ),
);

clusterTest("doctor: a slow disk, and one that hangs", { needs: STRACE }, async ({ cluster }) => {
  await cluster.start();
  const leader = await cluster.leader();
  const [node] = await cluster.followers() as [Node];
  await withSyncDelay(node, "200ms", async () => {
    const report = await underLoad(leader, () => finds(cluster, [`diskSlow ${node.name}`]));
    assert.equal(findingOf(report, "diskSlow").runOn, node.name);
  });
  const report = await withSyncDelay(
    node,
    "600s",
    () => finds(cluster, [`diskStalled ${node.name}`]),
  );
  assert.equal(report.code, 2);
});

clusterTest(
  "doctor: a wrong address, a node that hangs, no quorum and no node",
  {},
  async (test) => {
    const { cluster } = test;
    const [n1, n2, n3] = cluster.nodes as Three;
    await cluster.start();
    await finds(cluster, []);

    await n3.stop();
    const [port] = freePorts(1);
    const moved = Deno.readTextFileSync(cluster.configFile).replace(
      `= ${n3.peerPort}\n`,
      `= ${port}\n`,
    );
    Deno.writeTextFileSync(`${cluster.directory}/moved.toml`, moved);
    n3.run(["serve", "-c", "moved.toml", "-i", "n3", "-w", n3.data]);
    // n3 is found only through the address for clients that n1 knows.
    const wrong = await finds(cluster, ["wrongAddress n3"], "--endpoints", n1.endpoint);
    await runFix(cluster, findingOf(wrong, "wrongAddress"));
    await finds(cluster, []);

    n1.freeze();
    await finds(cluster, ["unreachable n1"]);
    await n2.kill();
    assert.equal((await finds(cluster, ["noLeader", "unreachable n1 n2"])).code, 2);
    await n3.kill();
    assert.equal((await finds(cluster, ["noAnswer"], "--timeout", "1")).code, 2);
  },
);

Deno.test("doctor: a link that works in one direction", async () => {
  const [port] = freePorts(1) as [number];
  const dialed = (from: Node, to: Node) =>
    from.name === "n1" && to.name === "n2" ? port : to.peerPort;
  await withCluster({ dialed }, async ({ cluster }) => {
    const target = cluster.node("n2").peerPort;
    const proxy = new TcpProxy({ port, target, there: new Route(), back: new Route() });
    await proxy.listen();
    try {
      await cluster.start();
      await finds(cluster, []);
    } finally {
      proxy.close();
    }
    const report = await finds(cluster, ["oneWayLink n1 n2"]);
    assert.equal(findingOf(report, "oneWayLink").runOn, "n1");
  });
});

Deno.test("doctor: a short certificate, few files, no backup and two voters", async () => {
  const certificates = await newCertificates("doctor");
  const settings = '[tls]\ncertificate = "server.pem"\nprivate_key = "server.key"\n' +
    '[backup]\nto = "missing"\nevery = "1h"\n';
  const tls = clientTls(certificates, [certificates.ca]);
  await withCluster({ nodes: 2, settings, tls }, async ({ cluster }) => {
    const issue = async (days: number) =>
      writePair(
        cluster,
        "server",
        await certificates.ca.issue({ subject: "CN=node", names: LOCAL_NAMES, days }),
      );
    await issue(3);
    writePair(cluster, "ca", certificates.ca);
    cluster.node("n2").launcher = ["sh", "-c", 'ulimit -n 900 && exec "$0" "$@"'];
    await cluster.start();
    const rest = ["fileLimit n2", "backupMissing", "evenVoters"];
    const all = ["certificate n1", "certificate n2", ...rest];
    const report = await finds(cluster, all, "--cacert", "ca.pem");
    assert.equal(report.code, 1);
    assert.match(findingOf(report, "certificate").problem, /expires in 3 days/);
    assert.match(findingOf(report, "fileLimit").problem, /only 900 files/);
    await runFix(cluster, findingOf(report, "backupMissing"));

    await issue(90);
    for (const node of cluster.nodes) node.running.signal("SIGHUP");
    await finds(cluster, rest, "--cacert", "ca.pem");
  });
});

const { commit } = RELEASES[4];

clusterTest("doctor: an upgrade that is not finished", { needs: releaseNeeds(commit) }, async (
  { cluster },
) => {
  const n3 = cluster.node("n3");
  await cluster.startHalfUpgraded(await releasedBinary(commit), ["n1", "n2"]);
  await finds(cluster, ["upgrade n3"]);
  await n3.stop();
  n3.binary = cluster.binary;
  await cluster.start();
  await runFix(cluster, findingOf(await finds(cluster, ["upgrade"]), "upgrade"));
  await finds(cluster, []);
});

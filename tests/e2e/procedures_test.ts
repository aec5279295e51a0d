/**
 * Runs the manual's steps for clusters with a `keva.toml` of their own: docs/manual_security.md,
 * docs/upgrades.md and a part of docs/runbooks.md. manual_test.ts has those for `keva init`.
 */

import assert from "node:assert/strict";
import { allowAll } from "./support/access.ts";
import { BINARY, type Cluster, clusterTest, type Node } from "./support/cluster.ts";
import { forgeSnapshot } from "./support/forge.ts";
import { authorise, KEYED } from "./support/keys.ts";
import { bytesOf, get, put, textOf } from "./support/kv.ts";
import { AS_SERVICE_USER, Operator, Page, SERVICE_USER } from "./support/page.ts";
import { releasedBinary, releaseNeeds, RELEASES } from "./support/release.ts";
import { clientTls, curl, newCertificates, replaceFile, TLS, writePair } from "./support/tls.ts";
import { areMet, CURL, LINUX } from "../support/needs.ts";
import { Stopwatch } from "../support/processor.ts";
import { until } from "../support/wait.ts";

const manual = new Page("docs/manual_security.md");
const runbooks = new Page("docs/runbooks.md");
const upgrades = new Page("docs/upgrades.md");
const OWN_FILE = "With your own keva.toml";
const ownFileCommands: string[] = [];
while (runbooks.has(OWN_FILE)) ownFileCommands.push(runbooks.next(OWN_FILE));
const ownFileCommandsLeft = new Set(ownFileCommands);
const SECURE = '[tls]\nauthority = "cluster"\n[access]\nclients = "authenticated"\n';
const RELEASE = RELEASES[4].commit;
const user = areMet(...AS_SERVICE_USER) ? SERVICE_USER : undefined;
if (user === undefined) console.log("nodes run as this user, because only root can choose another");

/** Creates data directories for the user of the service, and a configuration that it can read. */
function prepare(cluster: Cluster): void {
  Deno.chmodSync(cluster.directory, 0o755);
  if (user === undefined) return;
  for (const { data } of cluster.nodes) {
    Deno.mkdirSync(data, { mode: 0o700 });
    Deno.chownSync(data, user, user);
  }
}

function operators(cluster: Cluster): Operator[] {
  return cluster.nodes.map((node) => new Operator(cluster, node));
}

clusterTest("docs/manual_security.md: keys of nodes are made, replaced and revoked", {
  settings: KEYED,
  user,
}, async ({ cluster }) => {
  prepare(cluster);
  const [n1, n2, n3] = cluster.nodes as [Node, Node, Node];
  const all = operators(cluster);
  const [admin] = all as [Operator];

  const make = manual.next("Give each node a key");
  const lines: string[] = [];
  for (const operator of all) lines.push((await operator.type(make)).stdout.trim());
  authorise(cluster, lines);
  await cluster.start();
  const list = manual.next("Give each node a key");
  await until("all links", async () => (await admin.try(list)).code === 0);

  const replace = "Replace the key of a node";
  const next = (await admin.type(manual.next(replace))).stdout.trim();
  authorise(cluster, [...lines, next]);
  const listAgain = manual.next(replace);
  const statesOfN1 = async () =>
    (await admin.try(listAgain)).stdout.match(/^n1 +(own|in use|absent)/gm)?.join() ?? "";
  await until("both keys everywhere", async () => (await statesOfN1()).split(",").length === 6);
  await admin.type(manual.next(replace));
  await n1.running.line(/own key changed/);
  const changed = /^n1 +absent,n1 +own(,n1 +absent,n1 +in use){2}$/;
  await until("links on the new key", async () => changed.test(await statesOfN1()));
  authorise(cluster, [next, ...lines.slice(1)]);
  await n1.stop(); // After the restart, the service uses the new key.
  n1.start();
  await n1.ready();

  authorise(cluster, [next, lines[1] as string]);
  const { stderr } = await admin.type(manual.next("Revoke the key of a node"));
  assert.match(stderr, /n1 has no key in use for n3/);
  await until("n3 shut out", async () => !await n3.isReady());
  assert.equal((await put(n2.client, bytesOf("k"), bytesOf("v"))).effect, "done");
});

clusterTest("docs/manual_security.md: the first token, and the first rules of a policy", {
  settings: SECURE,
}, async ({ cluster }) => {
  for (const node of cluster.nodes) node.start();
  const admin = new Operator(cluster, cluster.nodes[0] as Node);
  await admin.type("export KEVA_WORKING_DIRECTORY=/var/lib/keva");
  for (const node of cluster.nodes) await node.running.line(/certificate in use/);
  const write = "keva put ready yes --token-file /var/lib/keva/operator.token";
  await until("a write", async () => (await admin.try(write)).code === 0);
  await admin.type(new Page("docs/security.md").next("The operator token"));
  await typeAll(admin, "The first token and rule", {});
  assert.equal((await admin.type("keva policy list")).code, 0, "the administrator keeps access");
});

/** Runs the other commands of a section. `answers` has patterns for their output by command. */
async function typeAll(
  operator: Operator,
  heading: string,
  answers: Readonly<Record<string, RegExp>>,
): Promise<void> {
  const unneeded = new Set(Object.keys(answers));
  assert.ok(manual.has(heading), `"${heading}" has no commands`);
  while (manual.has(heading)) {
    const command = manual.next(heading);
    const { stdout } = await operator.type(command);
    for (const [text, pattern] of Object.entries(answers)) {
      if (!command.includes(text)) continue;
      assert.match(stdout, pattern, command);
      unneeded.delete(text);
    }
  }
  assert.deepEqual([...unneeded], []);
}

const certificates = await newCertificates("clients");

clusterTest("docs/manual_security.md: clients with certificates, their first token, and renewal", {
  needs: [CURL],
  settings: `${TLS}client_certificates = "required"\n`,
  tls: clientTls(certificates, [certificates.ca]),
}, async ({ cluster }) => {
  const { ca, server, web } = certificates;
  writePair(cluster, "server", server);
  writePair(cluster, "web", web);
  replaceFile(`${cluster.directory}/ca.pem`, ca.certificate);
  await cluster.start();
  await allowAll(cluster, "web", "new", "role:admin");
  const [n1] = cluster.nodes as [Node];
  assert.equal((await put(n1.client, bytesOf("greeting"), bytesOf("hello"))).effect, "done");
  const admin = new Operator(cluster, n1);
  await typeAll(admin, "Certificates from another CA", {
    "curl ": /^hello$/,
    "keva get": /^hello\n?$/,
  });

  await admin.type(manual.next("The first token where certificates are required"));
  const token = Deno.readTextFileSync(`${cluster.directory}/admin.token`).trim();
  const own = ["--cert", "web.pem", "--key", "web.key", "-H", `Authorization: Bearer ${token}`];
  assert.equal((await curl(cluster, n1, "/v1/tokens", own)).status, 200);

  // A follower adopts the cluster's authority. Clients of both authorities can use it.
  const adopting = (await cluster.followers()).at(-1) as Node;
  await adopting.stop();
  adopting.startElsewhere(adopting.data, ["--set", "tls.authority=cluster"]);
  await adopting.running.line(/authority created/);
  await admin.type(
    `keva ca issue new --out new.pem --endpoints ${adopting.endpoint} --timeout 120 ` +
      "--cacert ca.pem --cert web.pem --key web.key",
  );
  const issued = () => curl(cluster, adopting, "/v1/storage/key/greeting", ["--cert", "new.pem"]);
  await until("the new certificate counts", async () => (await issued()).body === "hello");

  Deno.mkdirSync(`${cluster.directory}/next`);
  const renewed = await newCertificates("clients");
  replaceFile(`${cluster.directory}/next/server.pem`, renewed.server.certificate);
  replaceFile(`${cluster.directory}/next/server.key`, renewed.server.privateKey);
  const before = n1.running.lines.length;
  await typeAll(admin, "Renew the server's certificate", {});
  await n1.running.line(/certificate in use/, { from: before });
});

/** A command for clusters with their own file. Their tests use them in another order than the page. */
function withOwnFile(start: string): string {
  const command = ownFileCommands.find((command) => command.startsWith(start));
  assert.ok(command !== undefined, `"${OWN_FILE}" has no ${start}`);
  ownFileCommandsLeft.delete(command);
  return command;
}

clusterTest("docs/runbooks.md: a node of keva.toml lost its data", {}, async ({ cluster }) => {
  await cluster.start();
  const [n1] = cluster.nodes as [Node];
  const admin = new Operator(cluster, n1);
  assert.equal((await put(n1.client, bytesOf("k"), bytesOf("v"))).effect, "done");
  await n1.stop();
  Deno.removeSync(n1.data, { recursive: true });
  await n1.start().line(/is bound to data directory .*, not /);
  await n1.stop();
  Deno.removeSync(n1.data, { recursive: true });
  await admin.type("keva member replace host1 > invitation");
  const join = "keva join --file invitation --listen host1:3811,host1:3801 -w /var/lib/keva";
  await admin.start(join).line(/n1 has all data and is a voter/);
  assert.deepEqual(await get(n1.client, bytesOf("k")), bytesOf("v"));
});

clusterTest("docs/runbooks.md: two of three nodes lost their data", {}, async ({ cluster }) => {
  await cluster.start();
  const [n1, n2, n3] = cluster.nodes as [Node, Node, Node];
  const all = operators(cluster);
  const [admin] = all as [Operator];
  for (const node of cluster.nodes) {
    assert.equal((await put(node.client, bytesOf(node.name), bytesOf("old"))).effect, "done");
  }
  await cluster.settled();
  await Promise.all(cluster.nodes.map((node) => node.stop()));
  // The disks are found again later.
  for (const { data } of [n2, n3]) Deno.renameSync(data, `${data}.lost`);

  Deno.renameSync(n1.data, `${n1.data}.old`);
  const recovered = await admin.type(withOwnFile("keva recover"));
  assert.match(recovered.stdout, /data of 1 of 3 nodes.* only n2 and n3 had are lost/);
  const restore = "keva restore recovered.snap --node-identity host1 -w /var/lib/keva";
  for (const operator of all) await operator.type(restore);
  await cluster.start();
  for (const node of cluster.nodes) {
    assert.equal(textOf(await get(n3.client, bytesOf(node.name)) ?? bytesOf("none")), "old");
  }

  await n2.stop();
  n2.startElsewhere(`${n2.data}.lost`);
  for (const node of [n1, n2]) await node.running.line(/not restored from the same backup/);
  assert.equal(await n2.isReady(), false);
  assert.equal((await put(n1.client, bytesOf("k"), bytesOf("new"))).effect, "done");
  await Promise.all(cluster.nodes.map((node) => node.stop()));

  Deno.renameSync(n1.data, `${n1.data}.before`);
  const [table] = /\[\[node\]\][^[]*/.exec(Deno.readTextFileSync(cluster.configFile)) as [string];
  Deno.writeTextFileSync(cluster.configFile, table);
  const sinceLost = new Stopwatch(() => cluster.pids);
  await admin.type("keva recover /var/lib/keva.old --to /var/lib/keva --cluster-name keva");
  n1.start();
  await n1.ready();
  const tookMs = sinceLost.stop();
  assert.ok(tookMs < 60_000, `${tookMs} ms`);
  assert.equal((await put(n1.client, bytesOf("k"), bytesOf("alone"))).effect, "done");
  assert.equal(textOf(await get(n1.client, bytesOf("n2")) ?? bytesOf("none")), "old");
});

clusterTest("docs/upgrades.md: upgrade to a new version", {
  needs: releaseNeeds(RELEASE),
}, async ({ cluster }) => {
  const release = await releasedBinary(RELEASE);
  for (const node of cluster.nodes) node.binary = release;
  await cluster.start();
  const [n1] = cluster.nodes as [Node];
  assert.equal((await put(n1.client, bytesOf("k"), bytesOf("v"))).effect, "done");
  const admin = new Operator(cluster, n1);
  const upgrade = "Upgrade to a new version";
  await admin.type("keva backup before.snap");
  const status = upgrades.next(upgrade);
  assert.match((await admin.try(status)).stdout, /^n1 +0\.4\.0 /m);
  for (const node of cluster.nodes) {
    await node.stop();
    node.binary = BINARY;
    node.start();
    await until(
      "all up",
      async () => (await admin.try(status)).stdout.includes("All 3 nodes are up"),
    );
  }
  const state = upgrades.next(upgrade);
  await until(
    "the next step",
    async () => (await admin.try(state)).stdout.includes('Run "keva upgrade finish"'),
  );
  const finish = upgrades.next(upgrade);
  await until("the end of the upgrade", async () => (await admin.try(finish)).code === 0);
  assert.equal(textOf(await get(n1.client, bytesOf("k")) ?? bytesOf("none")), "v");
});

clusterTest("docs/runbooks.md: a node with keys lost its data directory", {
  settings: KEYED,
}, async ({ cluster }) => {
  const lines: string[] = [];
  const make = "keva keygen --out /var/lib/keva --comment host1";
  for (const one of operators(cluster)) lines.push((await one.type(make)).stdout.trim());
  authorise(cluster, lines);
  await cluster.start();
  const [n1, n2] = cluster.nodes as [Node, Node];
  await n1.stop();
  Deno.removeSync(n1.data, { recursive: true });
  n1.start();
  const reason = "it holds another key than the one that is authorised for it";
  assert.ok(Deno.readTextFileSync("docs/runbooks.md").replace(/\s+/g, " ").includes(reason));
  await n2.running.line(new RegExp(reason));
});

clusterTest("docs/runbooks.md: the address of a node changes", {
  needs: [LINUX],
}, async ({ cluster }) => {
  await cluster.start();
  const [n1, n2, n3] = cluster.nodes as [Node, Node, Node];
  assert.equal((await put(n1.client, bytesOf("k"), bytesOf("v"))).effect, "done");
  const [before, table] = Deno.readTextFileSync(cluster.configFile).split(
    /(?=\[\[node\]\]\nidentity = "n3")/,
  );
  const moved = (table as string).replace("127.0.0.1", "127.0.0.3");
  Deno.writeTextFileSync(cluster.configFile, before + moved);
  const admin = new Operator(cluster, n3);
  await n3.stop();
  await n3.start().line(/serves http/);
  const to = n3.location.replaceAll("127.0.0.1", "127.0.0.3");
  await admin.type(withOwnFile("keva member move").replace(/\S+$/, to));
  await n2.running.line(/member moved/);
  const status = "keva status";
  await until(
    "all up",
    async () => (await admin.try(status)).stdout.includes("All 3 nodes are up"),
  );
  const read = await admin.type(`keva get k --endpoints 127.0.0.3:${n3.userPort}`);
  assert.equal(read.stdout.trim(), "v");
});

clusterTest("docs/runbooks.md: a node has wrong data", {
  settings: "[storage]\nsnapshot_entries = 100\n",
}, async ({ cluster }) => {
  await cluster.start();
  const [n1, n2, n3] = cluster.nodes as [Node, Node, Node];
  assert.equal((await put(n1.client, bytesOf("k"), bytesOf("right"))).effect, "done");
  /** More than nodes apply between two comparisons. */
  const writeMuch = async (node: Node) => {
    for (let left = 1_300; left > 0; left -= 50) {
      const writes = Array.from({ length: 50 }, (_, at) => {
        return put(node.client, bytesOf(`more/${at}`), bytesOf(`${left}`));
      });
      await Promise.all(writes);
    }
  };
  await writeMuch(n1);
  await until("a late snapshot", async () => ((await n3.status())?.snapshotIndex ?? 0) > 1_024);
  await n3.stop();
  await forgeSnapshot(n3.data, "right", "wrong");
  n3.start();
  await n3.ready();
  assert.equal(textOf(await get(n3.client, bytesOf("k")) as Uint8Array), "wrong");

  await writeMuch(n2);
  await n3.running.line(/the data of this node is wrong/);
  await n3.running.line(/data replaced by that of the leader/);
  await n3.ready();
  assert.equal(textOf(await get(n3.client, bytesOf("k")) as Uint8Array), "right");
  const admin = new Operator(cluster, n3);
  const status = await admin.type(runbooks.next("A node has wrong data"));
  assert.match(status.stdout, /The data of n3 was wrong at entry \d+, .* ago\. It was replaced/);
  await admin.type(runbooks.next("A node has wrong data"));
  assert.match(Deno.readTextFileSync(`${cluster.directory}/items.jsonl`), /"right"|cmlnaHQ=/);
});

Deno.test("the steps for clusters with their own keva.toml: every command was run", () => {
  assert.deepEqual(
    [
      ...areMet(CURL) ? manual.left : [],
      ...areMet(...releaseNeeds(RELEASE)) ? upgrades.left : [],
      ...areMet(LINUX) ? ownFileCommandsLeft : [],
    ],
    [],
  );
});

/** docs/backup.md: a cluster under writes is saved, and restored to three new nodes. */

import assert from "node:assert/strict";
import { formatItem } from "../../src/apps/formats/item_line.ts";
import { KevaClient } from "../../src/client/mod.ts";
import { type Cluster, clusterTest, type Node, withCluster } from "./support/cluster.ts";
import { bytesOf, keyTarget, put, textOf } from "./support/kv.ts";
import { Operator, Page } from "./support/page.ts";
import { makeReadOnly, MOUNTS, withTmpfs } from "./support/tmpfs.ts";
import { ObjectStore } from "../support/object_store.ts";
import { until } from "../support/wait.ts";
import { program } from "../support/needs.ts";

const page = new Page("docs/backup.md");
const KEYS = 400;
const WRITES_BEFORE = 600;
const CONTENT_TYPE = "text/plain";

/** What one writer through one node was acknowledged, by revision. */
type Written = { readonly key: string; readonly value: string; readonly revision: number };

class Writer {
  readonly written: Written[] = [];
  readonly #client: KevaClient;
  readonly #name: string;
  #isStopped = false;
  readonly #done: Promise<void>;

  constructor({ name, address, userPort }: Node) {
    this.#name = name;
    this.#client = new KevaClient({ endpoints: [`${address}:${userPort}`], discover: false });
    this.#done = this.#run();
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#done;
  }

  async #run(): Promise<void> {
    for (let count = 0; !this.#isStopped; count++) {
      const [key, value] = [`app/${count * 7 % KEYS}`, `${this.#name} ${count}`];
      const { revision } = await this.#client.put(key, value, { contentType: CONTENT_TYPE });
      this.written.push({ key, value, revision });
    }
  }
}

/** The lines of `keva export` at `revision`, from what was acknowledged. */
function linesAt(written: readonly Written[], revision: number): string {
  const latest = new Map<string, Written>();
  for (const one of written.toSorted((a, b) => a.revision - b.revision)) {
    if (one.revision <= revision) latest.set(one.key, one);
  }
  return [...latest.values()].sort((a, b) => a.key < b.key ? -1 : 1).map(({ key, value }, i) =>
    formatItem({ key: bytesOf(key), value: bytesOf(value), contentType: CONTENT_TYPE }, i === 0)
  ).join("");
}

clusterTest("a backup under writes is restored to three new nodes, byte for byte", {
  needs: [program("gzip", "gzip", "--version")],
}, async ({
  cluster,
}) => {
  await cluster.start();
  const backups = `${cluster.directory}/backup`;
  Deno.mkdirSync(backups);
  const here = (command: string, name = "") =>
    command.replaceAll("/backup", backups).replaceAll("FILE.snap", name);
  const admin = new Operator(cluster, cluster.nodes[0] as Node);
  const [first] = cluster.nodes as [Node];
  const once = { headers: { "Idempotency-Key": "order-7" }, body: bytesOf("7") };
  const lifetime = `${keyTarget(bytesOf("lock"))}?ttl=86400`;
  assert.equal((await first.client.request("PUT", lifetime, once)).status, 200);

  const writers = cluster.nodes.map((node) => new Writer(node));
  const all = () => writers.flatMap(({ written }) => written);
  await until("some writes", () => all().length >= WRITES_BEFORE);
  const acknowledged = Math.max(...all().map(({ revision }) => revision));
  await admin.type(here(page.next("Save")));
  const saved = all().length;
  await until("more writes", () => all().length > saved + 10);
  await Promise.all(writers.map((writer) => writer.stop()));

  const [name = "", ...others] = [...Deno.readDirSync(backups)].map(({ name }) => name);
  assert.deepEqual(others, []);
  assert.equal((Deno.statSync(`${backups}/${name}`).mode ?? 0) & 0o777, 0o600);
  const revision = Number(name.split("-")[2]);
  assert.ok(revision >= acknowledged, `${revision} lacks the acknowledged ${acknowledged}`);
  const expected = linesAt(all(), revision);
  const check = "Check and read";
  assert.match((await admin.type(here(page.next(check), name))).stdout, /can be restored/);
  assert.equal((await admin.type(here(page.next(check), name))).stdout, expected);
  const piped = async () => (await admin.type(here(page.next("Pipes and compression")))).stdout;
  await piped();
  assert.match(await piped(), /can be restored/);
  assert.equal(await piped(), linesAt(all(), Infinity));
  await storeOutside(admin, linesAt(all(), Infinity));
  await cluster.close();

  await withCluster({}, async ({ cluster: next }) => {
    const restore = here(page.next("With your own configuration"), name);
    for (const node of next.nodes) await new Operator(next, node).type(restore);
    const again = await new Operator(next, next.nodes[0] as Node).try(restore);
    assert.match(again.stderr, /there is data already.*nothing in it was changed/);
    await next.start();
    await compare(next, { expected, revision });
  });
  for (const heading of ["Continuous backup", "Encryption"]) {
    page.leaveOut(heading, "continuous_backup_test.ts runs it");
  }
  page.leaveOut("Restore", "manual_test.ts runs it");
  assert.deepEqual(page.left, []);
});

/** Runs the commands about stores with one on this machine. */
async function storeOutside(admin: Operator, expected: string): Promise<void> {
  const objects = new ObjectStore("backups");
  const server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen: () => {} },
    (request) => objects.handle(request),
  );
  const { id, secret } = objects.credentials;
  const next = () =>
    page.next("Object storage")
      .replace("https://s3.example:9000", `http://127.0.0.1:${server.addr.port}`)
      .replace("KEY_ID=…", `KEY_ID=${id}`).replace("ACCESS_KEY=…", `ACCESS_KEY='${secret}'`);
  await admin.type(`export AWS_EC2_METADATA_SERVICE_ENDPOINT=http://127.0.0.1:${server.addr.port}`);
  for (const _ of ["the address", "the credentials"]) await admin.type(next());
  const saved = await admin.type(next());
  const [, path = ""] = /^Wrote (s3:\S+\.snap) /.exec(saved.stdout) ?? [];
  const printed = await admin.type(`keva backup print ${path} app/`);
  assert.equal(printed.stdout, expected);
  await server.shutdown();
}

const SCHEDULE = `[backup]\nto = "./backup"\nevery = "1m"\n`;

clusterTest("scheduled backups are made once, and all nodes know the last one", {
  settings: SCHEDULE,
}, async ({ cluster }) => {
  const directory = `${cluster.directory}/backup`;
  Deno.mkdirSync(directory);
  await cluster.start();
  const ages = () =>
    Promise.all(cluster.nodes.map(async ({ client }) => {
      const { body } = await client.request("GET", "/metrics");
      return /^keva_backup_age_seconds (\S+)$/m.exec(textOf(body))?.[1];
    }));
  await until("all nodes know a backup", async () => !(await ages()).includes(undefined));
  const names = [...Deno.readDirSync(directory)].map(({ name }) => name)
    .filter((name) => name.endsWith(".snap"));
  assert.ok(names.length > 0);
  const [node] = cluster.nodes as [Node];
  const status = await new Operator(cluster, node).type("keva status");
  assert.match(status.stdout, /\nThe last backup is \d+ \w+ old: .*\.snap\.\n/);
  await cluster.keva(["backup", "verify", `${directory}/${names[0]}`]);
});

async function compare(
  cluster: Cluster,
  { expected, revision }: { readonly expected: string; readonly revision: number },
): Promise<void> {
  for (const node of cluster.nodes) {
    const at = ["--endpoints", `${node.address}:${node.userPort}`];
    const exported = await cluster.keva(["export", "app/", ...at]);
    assert.equal(textOf(exported.stdout), expected, node.name);
  }
  const [n1] = cluster.nodes as [Node];
  const lock = await n1.client.request("GET", keyTarget(bytesOf("lock")));
  assert.ok(Number(lock.headers.get("keva-expires")) > Date.now());
  const repeated = await n1.client.request("PUT", `${keyTarget(bytesOf("lock"))}?ttl=86400`, {
    headers: { "Idempotency-Key": "order-7" },
    body: bytesOf("7"),
  });
  assert.equal(repeated.headers.get("idempotency-replayed"), "true");

  const client = new KevaClient({ endpoints: [`${n1.address}:${n1.userPort}`], discover: false });
  const written = await client.put("new", "1");
  assert.ok(written.revision > revision + 1e12);
  for await (const event of client.watch({ after: String(revision), initial: true })) {
    assert.equal(event.kind, "reset");
    break;
  }
}

clusterTest("tokens and policy are valid after a restore, and what was revoked is not", {
  nodes: 1,
  settings: '[access]\nclients = "authenticated"\n',
}, async ({ cluster }) => {
  const [n1] = cluster.nodes as [Node];
  await cluster.start();
  const admin = new Operator(cluster, n1);
  const operator = `--token-file ${n1.data}/operator.token`;
  await admin.type(`keva token create admin ${operator} > admin.token`);
  await admin.type(`keva policy add "p, admin, *, admin" ${operator}`);
  await admin.type("export KEVA_TOKEN_FILE=admin.token");
  for (const name of ["reader", "revoked"]) {
    await admin.type(`keva token create ${name} --role read > ${name}.token`);
  }
  await admin.type("keva token revoke revoked");
  for (const rule of ["p, admin, *, write", "p, role:read, app/, read"]) {
    await admin.type(`keva policy add "${rule}"`);
  }
  await admin.type("keva put app/a 1");
  await admin.type("keva put other 2");
  const rules = (await admin.type("keva policy list")).stdout;
  await admin.type("keva backup a.snap");
  await n1.stop();
  await admin.type("mv /var/lib/keva /var/lib/keva.old");
  await admin.type("keva restore a.snap --node-identity host1 --working-directory /var/lib/keva");
  await cluster.start();

  assert.equal((await admin.type("keva policy list")).stdout, rules);
  const read = (key: string, token: string) =>
    admin.try(`keva get ${key} --token-file ${token}.token`);
  assert.equal((await read("app/a", "reader")).stdout.trim(), "1");
  assert.match((await read("other", "reader")).stderr, /permission/);
  assert.match((await read("app/a", "revoked")).stderr, /token/);
});

clusterTest("a disk that is full during a backup or restore keeps nothing of it", {
  nodes: 1,
  needs: [MOUNTS],
}, async ({ cluster }) => {
  await cluster.start();
  const [n1] = cluster.nodes as [Node];
  for (let count = 0; count < 8; count++) {
    const value = new Uint8Array(300_000).fill(count + 1);
    assert.equal((await put(n1.client, bytesOf(`k${count}`), value)).effect, "done");
  }
  const admin = new Operator(cluster, n1);
  await admin.type("keva backup whole.snap");
  await withTmpfs("size=1m", async (small) => {
    const backup = await admin.try(`keva backup ${small}`);
    assert.equal(backup.code, 1);
    assert.match(
      backup.stderr,
      /^keva: cannot write [^\n]*: no space left[^\n]*; nothing is left of the backup\n$/i,
    );
    assert.deepEqual([...Deno.readDirSync(small)], []);
    const restore = await admin.try(
      `keva restore whole.snap --node-identity host1 --working-directory ${small}/data`,
    );
    assert.equal(restore.code, 1);
    assert.match(restore.stderr, /^keva: [^\n]*no space left[^\n]*\n$/i);
    assert.deepEqual([...Deno.readDirSync(`${small}/data/snapshots`)], []);
    assert.ok(!readable(`${small}/data/identity`));
  });
  assert.equal((await put(n1.client, bytesOf("k"), bytesOf("v"))).effect, "done");
});

function readable(path: string): boolean {
  try {
    return Deno.statSync(path).isFile;
  } catch {
    return false;
  }
}

clusterTest("keva recover reads a disk that is mounted read-only, but not below a running node", {
  nodes: 1,
  needs: [MOUNTS],
}, async ({ cluster }) => {
  await cluster.start();
  const [n1] = cluster.nodes as [Node];
  assert.equal((await put(n1.client, bytesOf("k"), bytesOf("v"))).effect, "done");
  const admin = new Operator(cluster, n1);
  const recover = (from: string) => `keva recover ${from} --to r.snap --cluster-name keva`;
  const running = await admin.try(recover(n1.data));
  assert.match(running.stderr, /^keva: [^\n]*: a node is running on this [^\n]*; stop it first\n$/);
  await n1.stop();
  await withTmpfs("size=20m", async (disk) => {
    await admin.type(`cp -a ${n1.data} ${disk}/old`);
    await makeReadOnly(disk);
    await admin.type(recover(`${disk}/old`));
  });
  assert.match((await admin.type("keva backup print r.snap")).stdout, /"key":"k","value":"v"/);
});

clusterTest("of two restores to one directory at the same time, one succeeds", {
  nodes: 1,
}, async ({ cluster }) => {
  await cluster.start();
  const [n1] = cluster.nodes as [Node];
  assert.equal((await put(n1.client, bytesOf("k"), bytesOf("v"))).effect, "done");
  const admin = new Operator(cluster, n1);
  await admin.type("keva backup a.snap");
  const restore = "keva restore a.snap --node-identity host1 --working-directory";
  const running = await admin.try(`${restore} /var/lib/keva`);
  assert.match(
    running.stderr,
    /^keva: [^\n]*the data directory is in use by another process[^\n]*\n$/,
  );
  await n1.stop();
  const both = await Promise.all([1, 2].map(() => admin.try(`${restore} next`)));
  assert.deepEqual(both.map(({ code }) => code).sort(), [0, 1]);
  const refused = both.find(({ code }) => code === 1);
  assert.match(
    refused?.stderr ?? "",
    /^keva: next: [^\n]*(in use by another|data already)[^\n]*\n$/,
  );
  n1.startElsewhere("next");
  await n1.ready();
  assert.equal((await admin.type("keva get k")).stdout.trim(), "v");
});

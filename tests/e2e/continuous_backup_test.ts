/**
 * docs/backup.md: continuous, encrypted backups of real processes.
 * `E2E_FAULT_SECONDS=180` makes the test with faults long enough for the store to be away a minute.
 */

import assert from "node:assert/strict";
import { MEMORY_BYTES_MIN } from "../../src/base/mod.ts";
import { KevaClient } from "../../src/client/mod.ts";
import type { ContinuousBackupStatus } from "../../src/model/wire/mod.ts";
import { program } from "../support/needs.ts";
import { freePort } from "../support/ports.ts";
import { Route, TcpProxy } from "../support/tcp_proxy.ts";
import { pause, until } from "../support/wait.ts";
import { CONTROL_GROUPS, ControlGroup } from "./overload/control_group.ts";
import { type Cluster, clusterTest, type Node } from "./support/cluster.ts";
import { MINIO, Minio, MINIO_KEYS } from "./support/minio.ts";
import { Operator, Page } from "./support/page.ts";
import { output } from "./support/process.ts";

const AGE = program("age", "age", "--version");
const FAULT_MS = 1_000 * Number(Deno.env.get("E2E_FAULT_SECONDS") ?? 36);
const KILL_EVERY_MS = Math.min(20_000, FAULT_MS / 4);
const KEYS = 50;

function addSettings(cluster: Cluster, lines: string): void {
  Deno.writeTextFileSync(cluster.configFile, `\n${lines}\n`, { append: true });
}

async function backupOf(cluster: Cluster): Promise<ContinuousBackupStatus | undefined> {
  const statuses = await Promise.all(cluster.running.map((node) => node.status()));
  return statuses.map((status) => status?.backup?.continuous).find(Boolean);
}

function saved(cluster: Cluster, revision = 0): Promise<unknown> {
  const isSaved = async () => ((await backupOf(cluster))?.restorable?.last ?? -1) >= revision;
  return until(`revision ${revision} is in the backup`, isSaved);
}

clusterTest("the manual's commands for continuous and encrypted backups work", {
  nodes: 1,
  needs: [AGE],
}, async ({ cluster }) => {
  const [page, guide] = [new Page("docs/backup.md"), new Page("docs/undo.md")];
  const admin = new Operator(cluster, cluster.nodes[0] as Node);
  const place = `${cluster.directory}/backup`;
  Deno.mkdirSync(place);
  await admin.type(page.next("Encryption"));
  const recipient = (await admin.type(page.next("Encryption"))).stdout.trim();
  const setting = page.block("Encryption", "toml").replace("age1…", recipient);
  addSettings(cluster, `${setting}\nto = "${place}"`);
  await cluster.start();
  await saved(cluster);
  await admin.type("keva put app/a right");
  const moment = new Date(Date.now() + 1).toISOString();
  await pause(50);
  const { stdout } = await admin.type("keva put app/a wrong");
  await saved(cluster, Number(/\d+/.exec(stdout)?.[0]));
  assert.match((await admin.type("keva status")).stdout, /can be restored\. Losing all nodes now/);

  const full = [...Deno.readDirSync(place)].find(({ name }) => name.endsWith(".snap.age"));
  const type = async (command: string, more = "") => {
    const line = command.replaceAll("/backup", place).replace("FILE.snap.age", full?.name ?? "")
      .replace("2026-03-01 14:02:10", moment).replace(
        /keva (backup print|diff|revert)/,
        `$& ${more}`,
      );
    return (await admin.type(line)).stdout;
  };
  const key = "--age-identity backup.key";
  assert.match(await type(page.next("Continuous backup")), /^Revisions \d+ to \d+ can be/m);
  assert.match(await type(page.next("Continuous backup"), key), /"right"/);
  assert.match(await type(page.next("Encryption")), /"wrong"/);
  assert.match(await type(page.next("Encryption")), /can be restored/);
  for (const _ of ["diff", "revert"]) await type(guide.next("The history is too short"), key);
  assert.equal((await admin.type("keva get app/a")).stdout, "right");

  // What `age` has decrypted is a place with plain backups.
  await admin.type(`cd backup && sha256sum -c *.sha256 && cd ..`);
  await cluster.nodes[0]?.stop();
  await admin.type(
    'for file in $(find backup -name "*.age"); do age -d -i backup.key -o ${file%.age} $file && rm $file; done',
  );
  assert.match(await type("keva backup print backup"), /"right"/);
});

type Written = { key: string; value: string; revision: number; atMs: number };

/** Each write is repeated with its idempotency key until it is known to have happened. */
async function writeUntil(
  client: KevaClient,
  name: string,
  ended: AbortSignal,
): Promise<Written[]> {
  const written: Written[] = [];
  for (let count = 0; !ended.aborted; count++) {
    const [key, value] = [`app/${count * 7 % KEYS}`, `${name} ${count}`];
    const options = { idempotencyKey: value.replace(" ", "-"), timeoutMs: 2_000 };
    let revision: number | undefined;
    while (revision === undefined && !ended.aborted) {
      revision = await client.put(key, value, options).then((put) => put.revision, () => undefined);
    }
    if (revision !== undefined) written.push({ key, value, revision, atMs: Date.now() });
    await pause(5);
  }
  return written;
}

clusterTest("restores equal a model, although leaders were killed and the store was away", {
  needs: [AGE, MINIO],
}, async ({ cluster, random }) => {
  await using minio = new Minio();
  await minio.ready();
  await minio.makeBucket("backups");
  const route = new Route();
  const proxy = new TcpProxy({ port: freePort(), target: minio.port, there: route, back: route });
  const admin = new Operator(cluster, cluster.nodes[0] as Node);
  const recipient = (await admin.type("age-keygen -o key && age-keygen -y key")).stdout.trim();
  Deno.writeTextFileSync(
    `${cluster.directory}/credentials`,
    `[default]\naws_access_key_id = ${MINIO_KEYS.accessKeyId}\n` +
      `aws_secret_access_key = ${MINIO_KEYS.secretAccessKey}\n`,
    { mode: 0o600 },
  );
  addSettings(
    cluster,
    `[backup]\nto = "s3://backups/shop"\nevery = "1m"\nage_recipients = ["${recipient}"]\n` +
      `endpoint = "http://127.0.0.1:${await proxy.listen()}"\ncredentials = "credentials"`,
  );
  try {
    await cluster.start();
    await saved(cluster);
    const written = await writeWithFaults(cluster, route);
    const print = async (at: string) => {
      const line = `keva backup print s3://backups/shop app/ --age-identity key ${at}`;
      const { stdout, stderr } = await admin.type(line);
      const items = stdout.split("\n").filter(Boolean).map((line) => JSON.parse(line));
      const values = new Map<string, string>(items.map(({ key, value }) => [key, value]));
      return { revision: Number(/as of revision (\d+)/.exec(stderr)?.[1]), values };
    };
    const newest = await print("");
    const [lost] = written.filter(({ revision }) => revision > newest.revision);
    const lossMs = lost === undefined ? 0 : (written.at(-1)?.atMs ?? 0) - lost.atMs;
    console.log(`${written.length} writes; losing all nodes has lost those of ${lossMs} ms`);
    const restorable = written.filter(({ revision }) => revision <= newest.revision - 10);
    for (let count = 0; count < 20; count++) {
      const { revision } = restorable[random.below(restorable.length)] as Written;
      const model = written.filter((one) => one.revision <= revision);
      const values = new Map(model.map(({ key, value }) => [key, value]));
      assert.deepEqual(await print(`--at ${revision}`), { revision, values });
    }
    await admin.type("keva backup verify s3://backups/shop --age-identity key");
  } finally {
    proxy.close();
  }
});

/** Ends by killing all nodes under writes. The result is in the order of revisions. */
async function writeWithFaults(cluster: Cluster, store: Route): Promise<Written[]> {
  const client = new KevaClient({ endpoints: cluster.endpoints.split(","), discover: false });
  const ending = new AbortController();
  const writers = ["a", "b", "c"].map((name) => writeUntil(client, name, ending.signal));
  const outage = pause(FAULT_MS / 3).then(() => store.hold()).then(() => pause(FAULT_MS / 3))
    .then(() => store.release());
  try {
    for (const endsAt = Date.now() + FAULT_MS; Date.now() < endsAt;) {
      const next = pause(KILL_EVERY_MS);
      const leader = await cluster.leader();
      await leader.kill();
      await cluster.leader();
      leader.start();
      await Promise.all([leader.ready(), next]);
    }
    await outage;
    await saved(cluster, (await client.put("mark", "")).revision);
    await pause(3_000);
    await Promise.all(cluster.nodes.map((node) => node.kill()));
  } finally {
    ending.abort();
  }
  return (await Promise.all(writers)).flat().sort((a, b) => a.revision - b.revision);
}

clusterTest("the changes of a bulk import are restored in the least memory of a node", {
  nodes: 1,
  needs: [CONTROL_GROUPS],
}, async ({ cluster }) => {
  const place = `${cluster.directory}/backup`;
  Deno.mkdirSync(place);
  addSettings(cluster, `[backup]\nto = "${place}"`);
  await cluster.start();
  await saved(cluster);
  await using client = new KevaClient({
    endpoints: [cluster.nodes[0]!.endpoint],
    timeoutMs: 60_000,
  });
  const value = new Uint8Array(1_000_000).fill(1);
  for (let key = 0; key < 250; key++) await client.put(`large/${key}`, value);
  await saved(cluster, await client.revision());

  await using group = new ControlGroup(MEMORY_BYTES_MIN);
  const [shell = "", ...words] = group.launcher;
  const init = ["init", "--from", place, "--no-serve", "-w", `${cluster.directory}/restored`];
  const listen = ["--listen", `127.0.0.1:${freePort()},127.0.0.1:${freePort()}`];
  const { code, stdout } = await output(shell, {
    args: [...words, cluster.binary, ...init, ...listen],
    env: { HOME: cluster.directory },
  });
  assert.equal(code, 0);
  assert.match(new TextDecoder().decode(stdout), /It has the 250 items/);
});

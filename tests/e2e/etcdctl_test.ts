/** etcdctl on three nodes of Keva. */

import assert from "node:assert/strict";
import { utf8 } from "../../src/base/mod.ts";
import { ETCDCTL } from "../support/needs.ts";
import { until } from "../support/wait.ts";
import { allowAll } from "./support/access.ts";
import { type Cluster, clusterTest, PATIENT } from "./support/cluster.ts";
import { ETCDCTL_TIMEOUTS } from "./support/etcd.ts";
import { textOf } from "./support/kv.ts";
import { output, printed, RunningProcess } from "./support/process.ts";
import { clientTls, newCertificates, replaceFile, TLS, writePair } from "./support/tls.ts";

const certificates = await newCertificates("etcdctl");

class Etcdctl implements AsyncDisposable {
  readonly #cwd: string;
  readonly #flags: readonly string[];
  readonly #started: RunningProcess[] = [];

  constructor(cluster: Cluster, flags = [`--endpoints=${cluster.endpoints}`]) {
    this.#cwd = cluster.directory;
    this.#flags = [...flags, ...ETCDCTL_TIMEOUTS];
  }

  /** The output of a command that must succeed. */
  async run(line: string, input = ""): Promise<string> {
    return (await printed("etcdctl", { ...this.#options(line), stdin: utf8(input) })).trim();
  }

  async json(line: string): Promise<ReturnType<typeof JSON.parse>> {
    return JSON.parse(await this.run(`${line} --write-out=json`));
  }

  /** The message of a command that must fail. */
  async refused(line: string): Promise<string> {
    const { code, stderr } = await output("etcdctl", this.#options(line));
    assert.notEqual(code, 0, line);
    return stderr;
  }

  start(line: string): RunningProcess {
    this.#started.push(new RunningProcess("etcdctl", this.#options(line)));
    return this.#started.at(-1) as RunningProcess;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#started.map((process) => process.kill()));
  }

  #options(line: string): { args: string[]; cwd: string } {
    return { args: [...this.#flags, ...line.split(" ")], cwd: this.#cwd };
  }
}

async function keys(etcdctl: Etcdctl, cluster: Cluster): Promise<void> {
  const first = (await etcdctl.json("put app/a 1")).header.revision;
  assert.equal(await etcdctl.run("put app/a 2 --prev-kv"), "OK\napp/a\n1");
  assert.equal(await etcdctl.run("put app/ö", "from stdin"), "OK");
  assert.equal(await etcdctl.run("get app/ --prefix"), "app/a\n2\napp/ö\nfrom stdin");
  assert.equal(await etcdctl.run(`get app/ --prefix --rev=${first}`), "app/a\n1");
  const newest = "get app/ --prefix --sort-by=MODIFY --order=DESCEND --limit=1 --keys-only";
  assert.equal(await etcdctl.run(newest), "app/ö");
  assert.equal(textOf((await cluster.keva(["get", "app/a"])).stdout), "2");

  const txn = 'value("app/a") = "2"\nversion("app/a") > "1"\n\nput app/a 3\n\nget app/a\n\n';
  assert.equal(await etcdctl.run("txn", txn), "SUCCESS\n\nOK");
  assert.equal(await etcdctl.run("txn", txn), "FAILURE\n\napp/a\n3");

  const watch = etcdctl.start(`watch app/a --prev-kv --rev=${first}`);
  await watch.line(/^3$/);
  assert.equal(await etcdctl.run("del app/ --prefix"), "2");
  const events = "PUT app/a 1 PUT app/a 1 app/a 2 PUT app/a 2 app/a 3 DELETE app/a 3 app/a ";
  await until("the deletion", () => watch.lines.length >= events.split(" ").length);
  assert.equal(watch.lines.join(" "), events);

  const last = (await etcdctl.json("get app/a")).header.revision;
  assert.equal(await etcdctl.run(`compaction ${last}`), `compacted revision ${last}`);
  assert.match(await etcdctl.refused(`get app/a --rev=${first}`), /has been compacted/);
  await cluster.settled();
  assert.match(await etcdctl.refused(`watch app/a --rev=${first}`), /has been compacted/);
}

async function leases(etcdctl: Etcdctl): Promise<void> {
  const [, id] = /^lease (\w+) granted with TTL\(3600s\)$/.exec(
    await etcdctl.run("lease grant 3600"),
  )!;
  await etcdctl.run(`put leased 1 --lease=${id}`);
  assert.equal(await etcdctl.run("lease list"), `found 1 leases\n${id}`);
  assert.match(await etcdctl.run(`lease keep-alive --once ${id}`), /keepalived with TTL\(3600\)/);
  assert.match(
    await etcdctl.run(`lease timetolive --keys ${id}`),
    /TTL\(3600s\), remaining\(3\d\d\ds\), attached keys\(\[leased\]\)/,
  );
  assert.equal(await etcdctl.run(`lease revoke ${id}`), `lease ${id} revoked`);
  assert.equal(await etcdctl.run("get leased"), "");
  assert.match(await etcdctl.refused(`put leased 1 --lease=${id}`), /requested lease not found/);

  const [, short] = /^lease (\w+)/.exec(await etcdctl.run("lease grant 2"))!;
  const hasExpired = async () => /expired/.test(await etcdctl.run(`lease timetolive ${short}`));
  await until("the end of a lease", hasExpired);
}

/** Two commands that print their keys when it is their turn. */
async function turns(etcdctl: Etcdctl, name: string, lines: [string, string]): Promise<void> {
  const key = new RegExp(`^${name}/\\w+$`);
  const first = etcdctl.start(lines[0]);
  await first.line(key);
  const second = etcdctl.start(lines[1]);
  const count = async () => (await etcdctl.json(`get ${name}/ --prefix`)).count;
  await until("the second in the queue", async () => await count() === 2);
  assert.doesNotMatch(second.text, new RegExp(key, "m"));
  first.signal("SIGINT");
  await second.line(key);
}

async function members(etcdctl: Etcdctl, cluster: Cluster): Promise<void> {
  const rows = (text: string) => text.split("\n").map((line) => line.split(", "));
  const listed = rows(await etcdctl.run("member list"));
  assert.deepEqual(
    listed.map(([, state, name, , url]) => [state, name, url]).sort(),
    cluster.nodes.map(({ name, endpoint }) => ["started", name, `http://${endpoint}`]),
  );
  const statuses = rows(await etcdctl.run("endpoint status --cluster"));
  assert.deepEqual(
    statuses.map(([url, id, version]) => [url, id, version]).sort(),
    listed.map(([id, , , , url]) => [url, id, "3.6.18"]).sort(),
  );
  const leaders = statuses.filter((row) => row.includes("true")).map(([url]) => url);
  assert.deepEqual(leaders, [`http://${(await cluster.leader()).endpoint}`]);
  const healths: { health: boolean }[] = await etcdctl.json("endpoint health");
  assert.deepEqual(healths.map(({ health }) => health), [true, true, true]);
  assert.match(await etcdctl.refused(`member remove ${listed[0]?.[0]}`), /keva member remove/);
}

clusterTest("etcdctl: keys, leases, locks, elections and members", {
  ...PATIENT,
  needs: [ETCDCTL],
  settings: PATIENT.settings,
}, async ({ cluster }) => {
  await cluster.start();
  await using etcdctl = new Etcdctl(cluster);
  await keys(etcdctl, cluster);
  await leases(etcdctl);
  await turns(etcdctl, "mutex", ["lock mutex --ttl=600", "lock mutex --ttl=600"]);
  assert.equal(await etcdctl.run("lock other --ttl=600 echo locked"), "locked");
  await turns(etcdctl, "office", ["elect office one", "elect office two"]);
  await etcdctl.start("elect --listen office").line(/^two$/);
  await members(etcdctl, cluster);
});

clusterTest("etcdctl: a client certificate, or a token as the password", {
  ...PATIENT,
  nodes: 1,
  needs: [ETCDCTL],
  settings: `${TLS}[access]\nclients = "authenticated"\n${PATIENT.settings}`,
  tls: clientTls(certificates, [certificates.ca]),
}, async ({ cluster }) => {
  writePair(cluster, "server", certificates.server);
  writePair(cluster, "web", certificates.web);
  replaceFile(`${cluster.directory}/ca.pem`, certificates.ca.certificate);
  await cluster.start();
  await allowAll(cluster, "web", "ci");
  const as = (...flags: string[]) =>
    new Etcdctl(cluster, [`--endpoints=https://${cluster.endpoints}`, "--cacert=ca.pem", ...flags]);
  const created = await cluster.node("n1").client.request("POST", "/v1/tokens", {
    headers: { "Content-Type": "application/json" },
    body: utf8('{"name":"ci"}'),
  });
  const { token } = JSON.parse(textOf(created.body));

  const { header } = await as("--cert=web.pem", "--key=web.key").json("put a 1");
  await using user = as(`--user=ci:${token}`);
  assert.equal(await user.run("get a"), "a\n1");
  await user.start(`watch a --rev=${header.revision}`).line(/^PUT$/);
  assert.equal(await user.run("lock mutex --ttl=600 echo locked"), "locked");
  assert.equal((await user.json("endpoint health"))[0].health, true);
  assert.match(await as().refused("get a"), /user name is empty/);
  assert.match(await as("--user=ci:wrong").refused("get a"), /invalid user ID or password/);
});

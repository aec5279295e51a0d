/** `keva init`, `keva join` and `keva serve` on machines in memory. */

import assert from "node:assert/strict";
import { utf8 } from "../../../../src/base/mod.ts";
import { KevaClient } from "../../../../src/client/mod.ts";
import { createTestCluster } from "../../../../src/mod.ts";
import { nativeHash } from "../../../../src/server/platform/mod.ts";
import { parseLoginInvitation } from "../../../../src/apps/cli/connect/login_invitation.ts";
import { valueOf } from "../../../support/value_of.ts";
import { PATIENCE_MS } from "../../../support/wait.ts";
import {
  diskWith,
  type Files,
  filesOf,
  type Machine,
  machine,
  recordStates,
  type Running,
  Site,
} from "../machines.ts";

const JOIN = /^ {2}keva join (\S+)$/m;
const LOGIN = /^ {2}keva login (\S+)$/m;
const ALL_PRINTED = /keva login |further users/;
const VOTER = /(\S+) has all data and is a voter/;
const RULES = ["admin", "read", "watch", "write"].map((what) => `p, role:admin, *, ${what}`);
const DAY_MS = 24 * 3_600_000;
const PATIENT = { timeoutMs: PATIENCE_MS };

async function init(site: Site, on: Machine, ...flags: string[]): Promise<Running> {
  const command = site.start(on, "init", ...flags);
  await command.line(ALL_PRINTED);
  return command;
}

async function membersOf({ client }: Running): Promise<string[]> {
  const { members } = await client.members(PATIENT);
  return members.map(({ id, peerAddress, clientAddress }) =>
    `${id} ${peerAddress} ${clientAddress}`
  );
}

async function rulesOf({ client }: Running): Promise<string[]> {
  return (await client.policy(PATIENT)).rules.map(({ rule }) => rule).sort();
}

function clientOf({ node }: Running, token?: string): KevaClient {
  const options = { endpoints: ["localhost"], discover: false, fetch: node.fetch, ...PATIENT };
  return new KevaClient({ ...options, ...token !== undefined && { token } });
}

/** Returns the token. */
async function logIn(founder: Running): Promise<string> {
  const invitation = valueOf(parseLoginInvitation(nativeHash(), await founder.line(LOGIN)));
  return (await clientOf(founder).logIn({ ...invitation, nonce: "n".repeat(22) })).token;
}

async function backupOf(client: KevaClient): Promise<Uint8Array> {
  const chunks = await Array.fromAsync((await client.backup(PATIENT)).chunks);
  return await new Blob(chunks as BlobPart[]).bytes();
}

/** Only a few at a time, because many nodes in one busy process would miss the deadline of a stop. */
async function forEachState(states: Files[], run: (files: Files) => Promise<void>): Promise<void> {
  for (let at = 0; at < states.length; at += 4) {
    await Promise.all(states.slice(at, at + 4).map(run));
  }
}

Deno.test("init and two joins make a cluster, which the same commands or serve start again", async () => {
  await using site = new Site();
  const hosts = [machine(1), machine(2), machine(3)] as const;
  const founder = await init(site, hosts[0]);
  assert.match(founder.text, /^The cluster keva is ready.*keva serve -w .\/keva-data\/host1$/m);
  const invitation = await founder.line(JOIN);
  const joined = hosts.slice(1).map((host) => site.start(host, "join", invitation));
  for (const node of joined) await node.line(VOTER);
  const members = [1, 2, 3].map((n) => `host${n} 10.0.0.${n}:3811 10.0.0.${n}:3801`);
  assert.deepEqual(await membersOf(founder), members);
  assert.match(
    await site.run(machine(4), ["join", invitation], 1),
    /^keva: .*admitted all nodes.*\n$/,
  );
  assert.match(await site.run(hosts[1], ["join", invitation], 1), /its node runs already/);
  assert.match(await site.run(hosts[0], ["init"], 1), /its node runs already/);
  assert.doesNotMatch(founder.text, /not among the authorised|second cluster/);
  const token = await logIn(founder);
  await clientOf(founder, token).put("greeting", "hello");
  await assert.rejects(clientOf(founder).get("greeting"), { code: "unauthenticated" });

  await Promise.all([founder, ...joined].map((node) => node.stop()));
  assert.match(await site.run(hosts[1], ["init"], 1), /belongs to a node of "keva join"/);
  const again = site.start(hosts[0], "init");
  await site.start(hosts[1], "join", invitation).line(VOTER);
  await site.start({ ...hosts[2], hostname: "other" }, "serve", "-w", "keva-data/host3").line(
    /serves/,
  );
  await again.line(ALL_PRINTED);
  assert.match(again.text, /^The cluster keva exists already/);
  assert.doesNotMatch(again.text, /keva (join|login) /);
  assert.deepEqual(await membersOf(again), members);
  assert.deepEqual((await clientOf(again, token).get("greeting"))?.value, utf8("hello"));
});

Deno.test("a repeated init prints the same invitations, and none for a second administrator", async () => {
  await using site = new Site();
  const host = machine(1);
  const first = await site.run(host, ["init", "--no-serve"]);
  const second = await init(site, host);
  for (const pattern of [JOIN, LOGIN]) {
    assert.equal(await second.line(pattern), pattern.exec(first)?.[1]);
  }
  await logIn(second);
  await second.client.revokeToken("admin");
  await second.client.withdrawInvitation();
  await second.client.removePolicy(RULES[2] as string);
  await second.stop();
  const third = await init(site, host);
  assert.deepEqual(await rulesOf(third), RULES.toSpliced(2, 1));
  await third.client.addPolicy(RULES[2] as string);
  await third.stop();
  const later = await site.run({ ...host, clockAheadMs: DAY_MS }, ["init", "--no-serve"]);
  assert.doesNotMatch(third.text + later, /keva (join|login) /);
});

Deno.test("a repeated init renews invitations that have expired, for machines with any clock", async () => {
  await using site = new Site();
  const host = machine(1);
  const first = await site.run(host, ["init", "--no-serve"]);
  const founder = await init(site, { ...host, clockAheadMs: DAY_MS });
  const join = ["join", "--no-serve"];
  await site.run(machine(2), [...join, JOIN.exec(first)?.[1] ?? ""], 1);
  await site.run(machine(2), [...join, await founder.line(JOIN)]);
  assert.notEqual(await founder.line(LOGIN), LOGIN.exec(first)?.[1]);
  await logIn(founder);
});

Deno.test("a repeated init makes new invitations after its address was changed", async () => {
  await using site = new Site();
  const host = machine(1, { addresses: { docker0: "172.17.0.1", eth0: "10.0.0.1" } });
  await site.run(host, ["init", "--no-serve", "--address", "172.17.0.1"]);
  assert.match(await site.run(host, ["init", "--address", "10.0.0.1"], 2), /change the address in/);
  const files = filesOf(host.disk);
  const path = "/keva-data/host1/keva.toml";
  const text = new TextDecoder().decode(files[path]).replace("172.17.0.1", "10.0.0.1");
  const disk = diskWith({ ...files, [path]: new TextEncoder().encode(text) });
  const founder = await init(site, { ...host, disk });
  const { endpoints } = valueOf(parseLoginInvitation(nativeHash(), await founder.line(LOGIN)));
  assert.deepEqual(endpoints, ["https://10.0.0.1:3801"]);
  await site.run(machine(2), ["join", await founder.line(JOIN), "--no-serve", "--timeout", "60"]);
});

Deno.test("init chooses an address, or asks", async () => {
  await using site = new Site();
  const output = (addresses: Machine["addresses"], code = 0) =>
    site.run(machine(1, { addresses }), ["init", "--no-serve", "--nodes", "1"], code);
  const many = await output({
    docker0: "172.17.0.1",
    a: "fe80::1",
    b: "fd00::1",
    eth0: "10.0.0.1",
  });
  assert.match(many, /reach it at 10.0.0.1:3811.*\nThis machine also has 172.17.0.1 and fd00::1\./);
  assert.doesNotMatch(many, JOIN);
  assert.match(await output({}), /127.0.0.1:3811.*\nOnly this machine can reach it/);
  const two = { eth0: "10.0.0.1", eth1: "192.168.0.1" };
  assert.equal(
    await output(two, 2),
    "keva: this machine has the addresses 10.0.0.1 (eth0) and 192.168.0.1 (eth1); choose the one " +
      "for nodes and clients with --address\n",
  );
  site.names.set("host1", "192.168.0.1");
  assert.match(await output(two), /reach it at 192.168.0.1:3811/);
});

Deno.test("join takes the address that reaches the cluster, unless its name says otherwise", async () => {
  await using site = new Site();
  const founder = await init(site, machine(1), "--nodes", "4");
  const addresses = (n: number) => ({ eth1: `192.168.0.${n}`, eth0: `10.0.0.${n}` });
  const join = (n: number, invitation: string, ...flags: string[]) =>
    site.run(machine(n, { addresses: addresses(n) }), ["join", invitation, "--no-serve", ...flags]);
  site.names.set("host2", "127.0.1.1").set("named", "192.168.0.4");
  await join(2, await founder.line(JOIN));
  await join(3, await founder.line(JOIN), "-i", "third", "--address", "192.168.0.3");
  await join(4, (await founder.client.inviteMember("named")).invitation);
  await join(5, (await founder.client.inviteMember("unknown")).invitation);
  site.names.set("vague", "127.0.1.1");
  await join(7, (await founder.client.inviteMember("vague")).invitation);
  assert.deepEqual((await membersOf(founder)).slice(1), [
    "host2 10.0.0.2:3811 10.0.0.2:3801",
    "named named:3811 named:3801",
    "third 192.168.0.3:3811 192.168.0.3:3801",
    "unknown 10.0.0.5:3811 10.0.0.5:3801",
    "vague 10.0.0.7:3811 10.0.0.7:3801",
  ]);
  const taken = ["join", await founder.line(JOIN), "-i", "third"];
  assert.match(await site.run(machine(6), taken, 1), /^keva: third is a member already.*\n$/);
  // Its disk was lost. Another name and other ports would hide that.
  assert.match(await site.run(machine(2), taken.slice(0, 2), 1), /is the address of host2/);
});

const ALIKE: Readonly<Record<string, (disk: Machine["disk"], n: number) => Partial<Machine>>> = {
  "machines with one host name": () => ({}),
  "namespaces with one host name and one directory": (disk) => ({ disk }),
  "one machine": (disk) => ({ disk, addresses: { eth0: "10.0.0.1" } }),
};

for (const [name, differences] of Object.entries(ALIKE)) {
  Deno.test(`concurrent and repeated joins need no flags: ${name}`, async () => {
    await using site = new Site();
    const disk = diskWith();
    const [first, ...others] = [1, 2, 3].map((n) =>
      machine(n, { hostname: "box", ...differences(disk, n) })
    );
    const founder = await init(site, first as Machine);
    const invitation = await founder.line(JOIN);
    const joinAll = async (hosts: Machine[]) => {
      const nodes = hosts.map((host) => site.start(host, "join", invitation));
      const names = await Promise.all(nodes.map((node) => node.line(VOTER)));
      assert.deepEqual(names.sort(), ["box-2", "box-3"]);
      return nodes;
    };
    const nodes = await joinAll(others);
    const members = await membersOf(founder);
    await Promise.all(nodes.map((node) => node.stop()));
    await joinAll(others.toReversed());
    assert.deepEqual(await membersOf(founder), members);
  });
}

Deno.test("nodes on one machine that do not run yet get ports of their own", async () => {
  await using site = new Site();
  const host = machine(1);
  const founder = await init(site, host);
  for (const name of ["a", "b"]) {
    await site.run(host, ["join", await founder.line(JOIN), "-i", name, "--no-serve"]);
  }
  assert.deepEqual((await membersOf(founder)).slice(0, 2), [
    "a 10.0.0.1:3812 10.0.0.1:3802",
    "b 10.0.0.1:3813 10.0.0.1:3803",
  ]);
});

Deno.test("a first node that has lost its data makes no second cluster", async () => {
  await using site = new Site();
  const host = machine(1);
  await site.run(host, ["init", "--no-serve", "-w", "data"]);
  const keeping = (pattern: RegExp) => {
    const files = Object.entries(filesOf(host.disk)).filter(([path]) => pattern.test(path));
    return { ...host, disk: diskWith(Object.fromEntries(files)) };
  };
  const refusals: [kept: RegExp, command: string, error: RegExp][] = [
    [/toml|json|key/, "init", /has lost its data/],
    [/toml|json|key/, "serve", /there is no data, and cluster.may_found is false/],
    [/toml/, "init", /has the files of a node already/],
    [/json/, "init", /has the files of a node already/],
    [/identity|wal/, "init", /has the files of a node already/],
    [/^$/, "serve", /data has no node.*A node lost its data/],
  ];
  for (const [kept, command, error] of refusals) {
    assert.match(await site.run(keeping(kept), [command, "-w", "data"], 1), error);
  }
});

Deno.test("init makes a second cluster on one machine only with --listen", async () => {
  await using site = new Site();
  const host = machine(1, { addresses: { eth1: "192.168.0.1", eth0: "10.0.0.1" } });
  site.names.set("host1", "10.0.0.1");
  const first = await init(site, host);
  for (
    const flags of [["-w", "other"], ["-i", "other"], ["-w", "other", "--address", "192.168.0.1"]]
  ) {
    assert.match(
      await site.run(host, ["init", "--no-serve", ...flags], 1),
      /^keva: a node seems to run on this machine, at 10.0.0.1:3801; .*"keva join".*--listen.*\n$/,
    );
  }
  await first.stop();
  const other = ["init", "--no-serve", "-i", "other"];
  assert.match(
    await site.run(host, other, 1),
    /^keva: .\/keva-data\/host1 has the data of a node.*\n$/,
  );
  await site.run(host, [...other, "--listen", "10.0.0.1:4811,10.0.0.1:4801"]);
});

Deno.test("init takes the next ports if another program has a usual one", async () => {
  await using site = new Site();
  const host = machine(1);
  await site.occupy(host, { host: "10.0.0.1", port: 3801 });
  assert.match((await init(site, host)).text, /reach it at 10.0.0.1:3812/);
  assert.match(
    await site.run(host, ["init", "--no-serve", "-w", "other"], 1),
    /at 10.0.0.1:3802; /,
  );
});

Deno.test("init and join write the settings of variables, and each with its type", async () => {
  await using site = new Site();
  const env = { KEVA_HTTP_HOSTS: "a.test,b.test", KEVA_CLUSTER_MAY_FOUND: "true" };
  const hosts = [machine(1, { env }), machine(2, { env: { KEVA_LOG_LEVEL: "warn" } })] as const;
  const founder = await init(site, hosts[0], "--set", "limits.value_bytes_max=999");
  await site.run(hosts[1], ["join", await founder.line(JOIN), "--no-serve"]);
  const [first = "", second = ""] = hosts.map(({ disk, hostname }) =>
    new TextDecoder().decode(disk.read(`keva-data/${hostname}/keva.toml`, Infinity))
  );
  for (const text of [first, second]) {
    assert.match(
      text,
      /^may_found = false$.*^hosts = \[ "a.test", "b.test" \]$.*^value_bytes_max = 999$/ms,
    );
  }
  assert.match(second, /^level = "warn"$.*^wait_time = 1$/ms);
});

Deno.test("a node that starts without a quorum has the tokens and rules with which it stopped", async () => {
  await using site = new Site();
  const host = machine(1);
  const founder = await init(site, host);
  const second = site.start(machine(2), "join", await founder.line(JOIN));
  await second.line(VOTER);
  const [admin, { token }] = [
    await logIn(founder),
    await founder.client.createToken("ci", ["admin"]),
  ];
  await founder.client.put("greeting", "hello");
  await founder.client.revokeToken("ci");
  await Promise.all([founder.stop(), second.stop()]);
  const alone = site.start(host, "serve");
  await alone.line(/serves/);
  const read = (token: string) => clientOf(alone, token).get("greeting", { consistency: "stale" });
  await assert.rejects(read(token), { code: "unauthenticated" });
  assert.notEqual(await read(admin), undefined);
});

Deno.test("init refuses wrong input in one sentence", async () => {
  await using site = new Site();
  const host = machine(1, { disk: diskWith({ "/no.snap": new Uint8Array(500) }) });
  const refusals: [flags: string[], code: number, error: RegExp][] = [
    [["--set", "access.clients=open", "--set", "insecure=true"], 1, /leave access.clients/],
    [["--address", "10.0.0.9"], 1, /no address of this machine; .* network\.listen/],
    [["-i", "a b"], 2, /without spaces/],
    [["--from", "/no.snap"], 1, /no.snap/],
  ];
  for (const [flags, code, error] of refusals) {
    const text = await site.run(host, ["init", ...flags], code);
    assert.match(text, error);
    assert.match(text, /^keva: [^\n]+\n$/);
  }
  await site.run(host, ["init", "--no-serve", "-w", "/other"]);
  const again = await site.run(host, ["init", "--from", "/no.snap", "-w", "/other"], 1);
  assert.match(again, /nothing was restored/);
});

Deno.test("init --from and a join restore items, tokens, policy and authority", async () => {
  await using site = new Site();
  const old = await init(site, machine(1));
  const oldSecond = site.start(machine(2), "join", await old.line(JOIN));
  await oldSecond.line(VOTER);
  const token = await logIn(old);
  await old.client.addPolicy("p, ci, app/, write");
  await old.client.put("greeting", "hello");
  const [authority, rules] = [await old.client.authority(), await rulesOf(old)];
  const disk = diskWith({ "/shop.snap": await backupOf(old.client) });
  await Promise.all([old.stop(), oldSecond.stop()]);
  const founder = await init(site, machine(1, { disk }), "--from", "/shop.snap");
  assert.match(founder.text, /It has the 1 item of the backup/);
  assert.match(founder.text, /the new cluster makes no backups/);
  assert.match(founder.text, /revoked after .* are valid again/);
  assert.doesNotMatch(founder.text, LOGIN);
  const joined = site.start(machine(2), "join", await founder.line(JOIN));
  await joined.line(VOTER);
  const { members, invitations } = await founder.client.members();
  assert.deepEqual([members.length, invitations.map(({ name }) => name)], [2, [""]]);
  assert.deepEqual((await clientOf(joined, token).get("greeting"))?.value, utf8("hello"));
  const { certificates, origin } = await joined.client.authority(PATIENT);
  assert.deepEqual([certificates, await rulesOf(joined)], [authority.certificates, rules]);
  assert.notEqual(origin ?? authority.origin, authority.origin);
});

Deno.test("init --from does not give administrators back a rule that was removed", async () => {
  await using site = new Site();
  const old = await init(site, machine(1));
  await logIn(old);
  await old.client.removePolicy("p, role:admin, *, read");
  const [rules, backup] = [await rulesOf(old), await backupOf(old.client)];
  await old.stop();
  const host = machine(1, { disk: diskWith({ "/shop.snap": backup }) });
  assert.deepEqual(await rulesOf(await init(site, host, "--from", "/shop.snap")), rules);
});

Deno.test("init --from that is killed at any step is repeated, and its old tokens get no rights", async () => {
  const cluster = await createTestCluster(1);
  const client = cluster.node("n1").client();
  await client.put("greeting", "hello");
  const { token } = await client.createToken("admin");
  const disk = diskWith({ "/shop.snap": await backupOf(client) });
  await cluster.close();
  const states = recordStates(disk);
  const flags = ["--from", "/shop.snap"];
  await new Site().run(machine(1, { disk }), ["init", ...flags, "--no-serve"]);
  // Later steps are the same as without a backup.
  const count = 1 + states.findIndex((files) => "/keva-data/host1/keva.toml" in files);
  assert.ok(count > 20, `${count} states`);
  await forEachState(states.slice(0, count), async (files) => {
    await using site = new Site();
    site.onClientPort = ({ disk }) => assert.ok(disk.exists("keva-data/host1/keva.toml"));
    const host = machine(1, { disk: diskWith(files) });
    if (host.disk.exists("keva-data/host1/keva.toml")) {
      const served = site.start({ ...host, disk: diskWith(files) }, "serve");
      await served.line(/serves/);
      assert.deepEqual(await rulesOf(served), RULES);
      await served.stop();
    }
    const founder = await init(site, host, ...flags);
    await assert.rejects(clientOf(founder, token).get("greeting"), { code: "forbidden" });
    assert.deepEqual(
      (await clientOf(founder, await logIn(founder)).get("greeting"))?.value,
      utf8("hello"),
    );
  });
});

Deno.test("init without --from is refused if a restore was begun in its directory", async () => {
  await using site = new Site();
  const host = machine(1, { disk: diskWith({ "/shop.snap": utf8("damaged") }) });
  await site.run(host, ["init", "--from", "/shop.snap", "--no-serve"], 1);
  assert.match(
    await site.run(host, ["init", "--no-serve"], 1),
    /from \/shop.snap was not finished/,
  );
});

Deno.test("init --from --after-revision is repeated after it has printed its invitations", async () => {
  const cluster = await createTestCluster(1);
  const disk = diskWith({ "/shop.snap": await backupOf(cluster.node("n1").client()) });
  await cluster.close();
  await using site = new Site();
  const host = machine(1, { disk });
  const flags = ["--from", "/shop.snap", "--after-revision", "5000000000"];
  await (await init(site, host, ...flags)).stop();
  const founder = await init(site, host, ...flags);
  assert.match(founder.text, /the backup was not read again/);
  const { revision } = await clientOf(founder, await logIn(founder)).put("greeting", "hello");
  assert.ok(revision > 5_000_000_000, `${revision}`);
});

Deno.test("init that is killed at any step is repeated", async () => {
  const disk = diskWith();
  const states = recordStates(disk);
  await new Site().run(machine(1, { disk }), ["init", "--no-serve"]);
  assert.ok(states.length > 30, `${states.length} states`);
  await forEachState(states, async (files) => {
    await using site = new Site();
    const founder = await init(site, machine(1, { disk: diskWith(files) }));
    assert.deepEqual(await rulesOf(founder), RULES);
    await clientOf(founder, await logIn(founder)).put("greeting", "hello");
    await site.run(machine(2), ["join", await founder.line(JOIN), "--no-serve"]);
  });
});

Deno.test("join that is killed after any step is repeated as the same member", async () => {
  await using site = new Site();
  const founder = await init(site, machine(1, { hostname: "box" }));
  const args = ["join", await founder.line(JOIN), "--no-serve"];
  const host = machine(2, { hostname: "box" });
  const states = recordStates(host.disk);
  await site.run(host, args);
  // The cluster has admitted the node in these states, as if that had been their last step.
  const id = "/keva-data/box/joining";
  const asked = states.filter((files) => files[id]?.join() === states.at(-1)?.[id]?.join());
  assert.ok(asked.length > 5, `${asked.length} states`);
  for (const files of asked) {
    assert.match(await site.run({ ...host, disk: diskWith(files) }, args), /^box-2 has joined/);
  }
  const { members, invitations } = await founder.client.members();
  assert.deepEqual([members.length, invitations[0]?.count], [2, 1]);
  // In the others it has not, so the command adds a node.
  await founder.stop();
  await forEachState(states.slice(0, states.indexOf(asked[0] ?? {})), async (files) => {
    await using site = new Site();
    const founder = await init(site, machine(1, { hostname: "box" }));
    const args = ["join", await founder.line(JOIN), "--no-serve"];
    assert.match(await site.run({ ...host, disk: diskWith(files) }, args), /^box-2 has joined/);
  });
});

Deno.test("serve finds a hand-written configuration and its name in the data directory", async () => {
  await using site = new Site();
  const node = (name: string, port: number) =>
    `[[node]]\nidentity = "${name}"\naddress = "127.0.0.1"\nkeva_port = ${port}\nuser_port = ${
      port + 1
    }\n`;
  const disk = diskWith({
    "/data/keva.toml": new TextEncoder().encode(node("a", 1) + node("b", 3)),
  });
  const host = machine(1, { disk });
  assert.match(await site.run(host, ["serve", "-w", "data"], 1), /choose one of these/);
  for (const flags of [["-i", "b"], []]) {
    const served = site.start(host, "serve", "-w", "data", ...flags);
    assert.equal(await served.line(/^(\w+) of cluster keva serves/), "b");
    await served.stop();
  }
  assert.match(await site.run(host, ["serve", "-w", "data", "-c", "typo"], 1), /typo: there is no/);
});

Deno.test("init --no-serve gives the other nodes its flags, also without systemd", async () => {
  for (
    const [directory, expected] of [
      ["/var/lib/keva/", /^ {2}keva join \S+ --no-serve -w \/var\/lib\/keva\n\n/m],
      ["/srv/my keva", /^ {2}keva join \S+\n\n.* add: --no-serve -w '\/srv\/my keva'$/m],
    ] as const
  ) {
    await using site = new Site();
    assert.match(await site.run(machine(1), ["init", "--no-serve", "-w", directory]), expected);
  }
});

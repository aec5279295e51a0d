/** `keva replica` on machines in memory. */

import assert from "node:assert/strict";
import { utf8 } from "../../../../src/base/mod.ts";
import { KevaClient } from "../../../../src/client/mod.ts";
import { SimDisk } from "../../../support/sim_disk.ts";
import { PATIENCE_MS, until } from "../../../support/wait.ts";
import { diskWith, filesOf, type Machine, machine, type Running, Site } from "../machines.ts";

const SECRET = "0123456789abcdef".repeat(2);
const TOKEN = "Zm9y+dGhlIGZpcnN0/YWRtaW5pc3RyYXRvcg==";
const COMMAND = ["replica", "--dns", "keva.test", "--secret-file", "/run/secret", "-w", "/data"];
const WITH_TOKEN = [...COMMAND, "--admin-token-file", "/run/token"];
const SERVES = / serves /;

function pod(number: number, files: Record<string, string> = {}, given = {}): Machine {
  const texts = { "/run/secret": `${SECRET}\n`, "/run/token": `${TOKEN}\n`, ...files };
  const bytes = Object.entries(texts).map(([path, text]) => [path, utf8(text)]);
  const disk = diskWith(Object.fromEntries(bytes));
  return machine(number + 1, { hostname: `keva-${number}`, disk, ...given });
}

function siteWith(count: number): Site {
  const site = new Site();
  const addresses = Array.from({ length: count }, (_, at) => `10.0.0.${at + 1}`);
  site.names.set("keva.test", addresses.join(", "));
  return site;
}

function clientOf({ node }: Running, token: string): KevaClient {
  const options = { endpoints: ["localhost"], discover: false, fetch: node.fetch };
  return new KevaClient({ ...options, token, timeoutMs: PATIENCE_MS });
}

async function untilVoters(replica: Running, names: string): Promise<void> {
  await replica.line(SERVES);
  await replica.line(/certificate in use/);
  await until(`the voters ${names}`, () => {
    const members = replica.node.members ?? [];
    return members.every(({ role }) => role === "voter") &&
      members.map(({ id }) => id).join() === names;
  });
}

Deno.test("replicas form a cluster with the first token, and a further one leaves and returns", async () => {
  await using site = siteWith(4);
  const pods = [
    pod(0),
    // As saved on Windows, with a second network, and with a wrong clock.
    pod(1, { "/run/secret": `\uFEFF${SECRET}\r\n` }),
    pod(2, {}, { addresses: { eth1: "192.168.0.3", eth0: "10.0.0.3" } }),
    pod(3, {}, { clockAheadMs: 24 * 3_600_000 }),
  ];
  const [first, , , further] = pods.map((one) => site.start(one, ...WITH_TOKEN)) as Running[];
  assert.ok(first && further);
  await untilVoters(first, "keva-0,keva-1,keva-2,keva-3");
  const admin = clientOf(first, TOKEN);
  await admin.put("greeting", "hello");
  assert.deepEqual((await admin.tokens()).map(({ name, roles }) => [name, roles]), [
    ["admin", ["admin"]],
  ]);
  await assert.rejects(clientOf(first, SECRET).get("greeting"), { status: 401 });
  await assert.rejects(clientOf(first, `${TOKEN}x`).get("greeting"), { status: 401 });

  assert.equal(await further.stop(), 0);
  await untilVoters(first, "keva-0,keva-1,keva-2");
  const returned = site.start(pods[3] as Machine, ...WITH_TOKEN);
  await untilVoters(returned, "keva-0,keva-1,keva-2,keva-3");
  assert.deepEqual((await clientOf(returned, TOKEN).get("greeting"))?.value, utf8("hello"));
  await returned.stop();
});

Deno.test("a revoked first token does not come back with the next start", async () => {
  await using site = siteWith(1);
  const only = pod(0);
  const before = site.start(only, ...WITH_TOKEN, "--size", "1");
  await untilVoters(before, "keva-0");
  await before.client.revokeToken("admin", { timeoutMs: PATIENCE_MS });
  await before.stop();
  const after = site.start(only, ...WITH_TOKEN, "--size", "1");
  await after.line(SERVES);
  assert.deepEqual(await after.client.tokens({ timeoutMs: PATIENCE_MS }), []);
  const { authorised } = await after.client.keys({ timeoutMs: PATIENCE_MS });
  assert.deepEqual(authorised?.map(({ node, state }) => [node, state]), [["keva-0", "own"]]);
});

Deno.test("a replica with a new secret joins through members that have the former one", async () => {
  await using site = siteWith(2);
  const first = site.start(pod(0), ...COMMAND, "--size", "2");
  const second = site.start(pod(1), ...COMMAND, "--size", "2");
  await untilVoters(first, "keva-0,keva-1");
  const rotated = pod(2, { "/run/secret": `${"n".repeat(32)}\r\n${SECRET}\r\n` });
  const further = site.start(rotated, ...COMMAND, "--size", "2");
  await untilVoters(second, "keva-0,keva-1,keva-2");
  await further.stop();
});

Deno.test("replicas with other names list the initial members", async () => {
  await using site = siteWith(2);
  const [first] = ["red", "blue"].map((hostname, at) =>
    site.start(pod(at, {}, { hostname }), ...COMMAND, "--initial-members", "red, blue")
  );
  await untilVoters(first as Running, "blue,red");
});

Deno.test("keva replica refuses wrong input with one sentence, and opens no port", async () => {
  await using site = siteWith(3);
  site.onClientPort = () => assert.fail("a port was opened");
  const cases: [Machine, string[], number, RegExp][] = [
    [pod(0, { "/run/secret": "short\n" }), [], 1, /has 5 characters, and needs 32; "openssl/],
    [pod(0, { "/run/secret": "" }), [], 1, /has 0 characters/],
    [pod(0, { "/run/secret": `${SECRET} ${SECRET}` }), [], 1, /must have one word/],
    [pod(0, { "/run/secret": `${SECRET}\n`.repeat(3) }), [], 1, /former secret on a second line/],
    [pod(0, { "/run/token": `${TOKEN}\n${TOKEN}` }), [], 1, /must have one word/],
    [pod(0), ["--secret-file", "/run/none"], 1, /cannot read the secret in \/run\/none/],
    [pod(0, { "/run/token": SECRET }), [], 1, /have the same text/],
    [pod(0, { "/run/token": `keva_nodeoperator_${"a".repeat(43)}` }), [], 1, /not begin with/],
    [pod(0, {}, { hostname: "web" }), [], 2, /web does not end in a number.*--initial-members/],
    [pod(0), ["--size", "0"], 2, /number from 1 to 100/],
    [pod(0), ["--dns", "https://keva.test"], 2, /NAME or NAME:PORT/],
    [pod(0), ["--set", "access.clients=open"], 1, /could read and change everything/],
    [pod(0, { "/data/keva.toml": "# mine" }), [], 1, /keva.toml would be overwritten/],
  ];
  for (const [on, flags, code, message] of cases) {
    assert.match(await site.run(on, [...WITH_TOKEN, ...flags], code), message);
  }
});

Deno.test("keva replica keeps a copy of the settings that keva init has written", async () => {
  await using site = siteWith(1);
  const text = '# Written by keva init.\n[log]\nlevel = "debug"\n';
  const only = pod(0, { "/data/keva.toml": text });
  const replica = site.start(only, ...COMMAND, "--size", "1");
  await untilVoters(replica, "keva-0");
  assert.deepEqual(only.disk.read("/data/keva.toml.old", 4096), utf8(text));
});

Deno.test("a replica starts on a full disk, also with other settings", async () => {
  await using site = siteWith(1);
  const disk = new SimDisk();
  for (const [path, bytes] of Object.entries(filesOf(pod(0).disk))) {
    disk.makeDirectory(path.slice(0, path.lastIndexOf("/")));
    disk.open(path, "create").writeAt(0, bytes);
  }
  const only = pod(0, {}, { disk });
  const command = [...COMMAND, "--size", "1", "--set"];
  const before = site.start(only, ...command, "log.level=debug");
  await untilVoters(before, "keva-0");
  await before.stop();
  disk.faults.capacityBytes = disk.usedBytes;
  const after = site.start(only, ...command, "log.level=info");
  await after.line(SERVES);
});

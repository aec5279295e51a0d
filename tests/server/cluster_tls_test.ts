/** How a node gets and renews its certificate from the authority of the cluster. */

import assert from "node:assert/strict";
import { DiskError, type TlsCredentials, utf8 } from "../../src/base/mod.ts";
import { MemoryDisk } from "../../src/server/memory/mod.ts";
import { nativeHash } from "../../src/server/platform/mod.ts";
import { ClusterTls } from "../../src/server/cluster_tls.ts";
import { configFromText } from "../../src/server/embedded_options.ts";
import { EndingCredentials, nobody, Service } from "../../src/api/service/mod.ts";
import { FakeReplica } from "../support/fake_replica.ts";
import { type FakeCertificate, fakeCertificatesIn, fakeSigner } from "../support/fake_signer.ts";
import { MemoryLog } from "../support/memory_log.ts";
import { SeededRandom } from "../support/seeded_random.ts";
import { valueOf } from "../support/value_of.ts";
import { VirtualClock } from "../support/virtual_clock.ts";

const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;

/** A machine, on which a node can be started several times. */
function machine() {
  const [clock, random, log] = [new VirtualClock(), new SeededRandom(1), new MemoryLog()];
  const disk = new MemoryDisk(clock);
  disk.makeDirectory("/data");
  const ports = { clock, random, disk, hash: nativeHash(), certificateSigner: fakeSigner(random) };
  const open = (
    replica: FakeReplica,
    { address = "10.0.0.1", identity = "n1", files = {}, boundHosts = [] as string[] } = {},
  ) => {
    const text = `insecure = true\n[http]\nhosts = ["KV.example.com.", "10.9.9.9"]\n[[node]]\n` +
      `identity = "${identity}"\naddress = "${address}"\nkeva_port = 1\nuser_port = 2\n`;
    const config = configFromText(text, { identity, workingDirectory: "/data" });
    return ClusterTls.open({
      ports,
      config,
      lifetimeMs: MINUTE_MS,
      replica,
      log,
      files,
      boundHosts,
    });
  };
  const start = async (...given: Parameters<typeof open>) => {
    const tls = valueOf(await open(...given));
    const used: TlsCredentials[] = [tls.credentials];
    const counters = { open: 0, handshakesFailed: 0, certificateEndsAtMs: null as number | null };
    tls.start({ listener: { use: (next) => void used.push(next) }, counters });
    await clock.advance(2_000);
    const authority = { ...ports, log, inUse: tls };
    const service = new Service({ replica: given[0], clock, authority });
    const now = () => used.at(-1) as TlsCredentials;
    const chain = () => fakeCertificatesIn(now().certificate);
    return { tls, service, counters, used, now, chain, own: () => chain()[0] as FakeCertificate };
  };
  const pem = () => new TextDecoder().decode(disk.read("/data/ca.pem", 10_000));
  const write = (name: string, text: string) => {
    disk.remove(`/data/${name}`);
    disk.open(`/data/${name}`, "create").writeAt(0, utf8(text));
  };
  const issuer = () => fakeCertificatesIn(pem())[0]?.name;
  return { clock, log, disk, ports, open, start, pem, write, issuer };
}

async function newCluster(): Promise<FakeReplica> {
  const replica = new FakeReplica();
  await replica.raiseLevel(3, 0);
  return replica;
}

/** After a restart without a quorum. */
function cutOff(): FakeReplica {
  const replica = new FakeReplica();
  replica.failure = { code: "noLeader", effect: "none", reason: "there is none", leader: null };
  return replica;
}

Deno.test("a node makes the authority and a certificate for all its names", async () => {
  const { start, clock, pem, issuer } = machine();
  const { service, own, counters } = await start(await newCluster());
  const hosts = ["10.0.0.1", "n1", "kv.example.com", "10.9.9.9", "localhost", "127.0.0.1", "::1"];
  assert.deepEqual([own().purpose, own().hosts, own().issuer], ["server", hosts, issuer()]);
  assert.ok(own().notBeforeMs < clock.wallTime() - DAY_MS, "for clients whose clock is behind");
  assert.equal(counters.certificateEndsAtMs, own().notAfterMs);
  assert.deepEqual(valueOf(service.authority.show()), {
    certificates: pem(),
    origin: new FakeReplica().origin,
  });
  valueOf(await service.ready());
});

Deno.test("the first certificate of a node with a name is also for the IP address of its port", async () => {
  const given = { address: "host1", boundHosts: ["10.0.0.7"] };
  const tls = valueOf(await machine().open(await newCluster(), given));
  const hosts = fakeCertificatesIn(tls.credentials.certificate)[0]?.hosts;
  assert.deepEqual([hosts?.[0], hosts?.at(-1)], ["host1", "10.0.0.7"]);
});

Deno.test("an identity that is no host name is left out of the certificate", async () => {
  const { own } = await machine().start(await newCluster(), { identity: "eu/1" });
  assert.deepEqual([own().name, own().hosts?.[1]], ["eu/1", "kv.example.com"]);
});

Deno.test("a node with a wildcard address takes the one in the member registry", async () => {
  const replica = await newCluster();
  const { start, clock } = machine();
  const { own } = await start(replica, { address: "0.0.0.0" });
  const list = replica.memberList();
  const members = list.members.map((one) => ({ ...one, clientAddress: "moved.example.com:2" }));
  replica.memberList = () => ({ ...list, members });
  await clock.advance(2_000);
  assert.equal(own().hosts?.[0], "moved.example.com");
});

Deno.test("the certificate is renewed when a third is left, and after jumps of the clock", async () => {
  const { start, clock } = machine();
  const { own, used } = await start(await newCluster());
  const first = used.length;
  for (let second = 0; second < 300; second++) {
    await clock.advance(1_000);
    assert.ok(own().notAfterMs - clock.wallTime() >= MINUTE_MS / 3 - 1_000);
  }
  assert.equal(used.length - first, 7);
  for (const jumpMs of [400 * DAY_MS, -400 * DAY_MS]) {
    clock.jumpWallTime(jumpMs);
    await clock.advance(1_100);
    assert.ok(own().notBeforeMs < clock.wallTime() && clock.wallTime() < own().notAfterMs);
  }
});

Deno.test("after a long stop and a move, a node without a quorum has a valid certificate", async () => {
  const { start, clock, ports, issuer } = machine();
  const before = await start(await newCluster());
  const wish = { name: "web", ...await ports.certificateSigner.newKey(), ttlMs: DAY_MS };
  valueOf(await before.service.authority.issue(nobody, wish, {}));
  await clock.advance(2_000);
  await before.tls.stop();
  clock.jumpWallTime(400 * DAY_MS);
  const { used, own } = await start(cutOff(), { address: "10.0.0.2" });
  assert.equal(new Set(used.map(({ certificate }) => certificate)).size, 1, "from the start");
  assert.deepEqual([own().issuer, own().hosts?.[0]], [issuer(), "10.0.0.2"]);
  assert.ok(own().notAfterMs > clock.wallTime());
  assert.deepEqual(used[0]?.issued, before.now().issued);
  assert.equal(used[0]?.issued?.fingerprints.length, 1);
});

Deno.test("a rotation is cross-signed until its finish, and an older state does not undo it", async () => {
  const { start, clock, issuer, pem } = machine();
  const [replica, behind] = [await newCluster(), await newCluster()];
  const { service, chain, tls, now } = await start(replica);
  const old = issuer();
  await behind.execute(replica.commands[1] ?? assert.fail(), 0);
  valueOf(await service.authority.rotate(nobody, {}));
  await clock.advance(2_000);
  assert.notEqual(issuer(), old);
  assert.deepEqual(chain().map((one) => one.issuer), [issuer(), old]);
  assert.equal(now().issued?.authorities, pem());
  valueOf(await service.authority.finishRotation(nobody, { force: false }));
  await clock.advance(2_000);
  assert.deepEqual([chain().length, fakeCertificatesIn(pem()).length], [1, 1]);
  await tls.stop();
  const finished = pem();
  const restarted = await start(behind);
  assert.deepEqual([pem(), restarted.own().issuer], [finished, issuer()]);
});

Deno.test("with a certificate in files, a node shows that one and accepts the authority's", async () => {
  const { start, pem } = machine();
  const files = { certificate: "own", privateKey: "key", clientAuthorities: "theirs" };
  const { tls, now } = await start(await newCluster(), { files });
  const issued = { authorities: pem(), fingerprints: [] };
  assert.deepEqual(now(), { ...files, issued });
  tls.use({ ...files, certificate: "renewed" });
  assert.deepEqual(now(), { ...files, certificate: "renewed", issued });
});

Deno.test("a damaged copy is ignored, and a ca.pem of somebody else is not overwritten", async () => {
  const { start, open, write, pem, ports } = machine();
  const replica = await newCluster();
  await (await start(replica)).tls.stop();
  const before = pem();
  write("authority", "damaged");
  await (await start(replica)).tls.stop();
  assert.equal(pem(), before);
  write("ca.pem", (await ports.certificateSigner.newKey()).publicKey);
  const refused = await open(replica);
  assert.match(refused.ok ? "" : refused.error, /^\/data\/ca\.pem has a certificate of another/);
});

Deno.test("on a full disk a node serves all the same, and writes its files later", async () => {
  const { start, clock, disk, log, issuer } = machine();
  const { open } = disk;
  disk.open = (path) => {
    throw new DiskError("full", path, "open", "no space");
  };
  const { service, own } = await start(await newCluster());
  await clock.advance(5_000);
  valueOf(await service.ready());
  assert.equal(log.of("authority not stored").length, 1);
  disk.open = open;
  await clock.advance(2_000);
  assert.equal(own().issuer, issuer());
});

Deno.test("only the latest certificate of a name is announced, and none that was revoked", async () => {
  const { start, clock, ports } = machine();
  const replica = await newCluster();
  const { authority } = (await start(replica)).service;
  const credentials = new EndingCredentials(replica);
  const daysLeft = () =>
    credentials.list(clock.wallTime(), new Map())
      .map(({ expiresMs }) => Math.round((expiresMs - clock.wallTime()) / DAY_MS));
  for (const days of [1, 90]) {
    const wish = { name: "web", ...await ports.certificateSigner.newKey(), ttlMs: days * DAY_MS };
    valueOf(await authority.issue(nobody, wish, {}));
    assert.deepEqual(daysLeft(), [days]);
  }
  assert.deepEqual(credentials.list(0, new Map(), () => 5), [
    { kind: "certificate", name: "web", expiresMs: 5, isReplaced: true },
  ]);
  valueOf(await authority.revoke(nobody, "web", {}));
  assert.deepEqual(daysLeft(), []);
});

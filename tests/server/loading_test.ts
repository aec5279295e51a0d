/** A node that takes long to load: its port, its log, and its lock. */

import assert from "node:assert/strict";
import { connect } from "node:http2";
import { once } from "node:events";
import { KevaNode } from "../../src/mod.ts";
import { realPorts } from "../../src/server/platform/mod.ts";
import { configFromText, silentLog } from "../../src/server/embedded_options.ts";
import { LoadProgress } from "../../src/server/loading.ts";
import { MemoryLog } from "../support/memory_log.ts";
import { freePorts } from "../support/ports.ts";
import { valueOf } from "../support/value_of.ts";
import { VirtualClock } from "../support/virtual_clock.ts";
import { until } from "../support/wait.ts";

const MIB = 1024 * 1024;
const ports = realPorts();
/** Only Linux has more than one loopback address. */
const HOST = Deno.build.os === "linux" ? "127.0.0.2" : "127.0.0.1";
const GUARDED = `[tls]\nauthority = "cluster"\n[access]\nclients = "authenticated"\n`;

/** Ports with which a start hangs after it has read the files, until `goOn` is called. */
function slowPorts() {
  const { promise, resolve: goOn } = Promise.withResolvers<void>();
  const syncDirectory = (path: string) => promise.then(() => ports.disk.syncDirectory(path));
  const every: typeof ports.clock.every = (ms, run) => ports.clock.every(Math.min(ms, 100), run);
  const slow = { disk: { ...ports.disk, syncDirectory }, clock: { ...ports.clock, every } };
  return { goOn, ports: { ...ports, ...slow } };
}

async function grpcStatus(url: string, ca: string[]): Promise<unknown> {
  const session = connect(url, { ca });
  const call = session.request({
    ":method": "POST",
    ":path": "/etcdserverpb.KV/Range",
    "content-type": "application/grpc",
  });
  call.end(new Uint8Array(5));
  const [headers] = await once(call, "response");
  session.destroy();
  return headers["grpc-status"];
}

for (const [scheme, settings] of [["http", ""], ["https", GUARDED]]) {
  Deno.test(`A node that loads answers /livez and refuses the rest, over ${scheme}`, async () => {
    const directory = await Deno.makeTempDir({ prefix: "keva-loading-" });
    const [peer, user] = freePorts(2);
    // The certificate must have the address of the port from the first connection on.
    const text = `${settings}[network]\nlisten = "${HOST}"\n` +
      `[[node]]\nidentity = "a"\naddress = "127.0.0.1"\n` +
      `keva_port = ${peer}\nuser_port = ${user}\nwait_time = 0.2\n`;
    const config = configFromText(text, { identity: "a", workingDirectory: directory });
    const first = valueOf(await KevaNode.start({ config, ports, log: silentLog }));
    for (let i = 0; i < 34; i++) await first.client().put(`k${i}`, new Uint8Array(MIB).fill(1));
    const pem = `${directory}/ca.pem`;
    await until("the authority is stored", () => scheme === "http" || ports.disk.exists(pem));
    await first.stop();

    const caCerts = scheme === "http" ? [] : [Deno.readTextFileSync(pem)];
    const client = Deno.createHttpClient({ caCerts });
    const url = `${scheme}://${HOST}:${user}`;
    const ask = (path: string, init: RequestInit = {}) =>
      fetch(url + path, { ...init, client })
        .then(async (answer) => ({ status: answer.status, text: await answer.text() }));
    const slow = slowPorts();
    const log = new MemoryLog();
    const starting = KevaNode.start({ config, ports: slow.ports, log });
    try {
      await until("the port is open", () => ask("/livez").then(() => true, () => false));
      assert.deepEqual(await ask("/livez"), { status: 200, text: "ok\n" });
      assert.ok(log.lines.some(({ event }) => event === "loading"));
      const refused = await Promise.all([
        ...["/readyz", "/metrics", "/v1/authority", "/v1/storage/key/k1"].map((path) => ask(path)),
        ask("/v1/storage/key/k1", { method: "PUT", body: "new" }),
      ]);
      for (const { status, text } of refused) {
        const { code, effect } = JSON.parse(text);
        assert.deepEqual([status, code, effect], [503, "joining", "none"]);
      }
      assert.equal(await grpcStatus(url, caCerts), "14");
      const second = await KevaNode.start({ config, ports, log: silentLog });
      assert.match(second.ok ? "" : second.error.reason, /another process/);

      slow.goOn();
      const node = valueOf(await starting);
      await until("it is ready", async () => (await ask("/readyz")).status === 200);
      assert.equal((await node.client().get("k1"))?.value.length, MIB);
      assert.equal((await ask("/v1/storage/key/k1")).status, scheme === "http" ? 200 : 401);
    } finally {
      slow.goOn();
      client.close();
      await valueOf(await starting).stop();
      await Deno.remove(directory, { recursive: true });
    }
  });
}

Deno.test("Loading shows nothing with little data, and nothing after a failed start", async () => {
  const [clock, log] = [new VirtualClock(), new MemoryLog()];
  const loading = new LoadProgress({
    clock,
    log,
    openPort: () => assert.fail("the port is opened"),
  });
  loading.read("log", { bytes: MIB, share: 0.1 });
  await clock.advance(60_000);
  loading.read("log", { bytes: 100 * MIB, share: 1 });
  await loading.abort();
  await clock.advance(60_000);
  assert.deepEqual(log.lines, []);
});

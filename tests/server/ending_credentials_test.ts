/** Tokens and client certificates end on time, and their connections with them. */

import assert from "node:assert/strict";
import { connect } from "node:tls";
import { serveHttp } from "../../src/api/mod.ts";
import { realPorts } from "../../src/server/platform/mod.ts";
import { ClientPort } from "../../src/server/client_port.ts";
import { Authentication, GuardedAccess, Service } from "../../src/api/service/mod.ts";
import { Client, request } from "../api/support.ts";
import { authOptions } from "../support/auth_options.ts";
import { Authority, LOCAL_NAMES } from "../support/certificates.ts";
import { MemoryLog } from "../support/memory_log.ts";
import { SimCluster } from "../support/sim_cluster.ts";
import { valueOf } from "../support/value_of.ts";
import { until } from "../support/wait.ts";

const DAY_MS = 86_400_000;

Deno.test("a token and its watches end on time on every node, also without a leader", async () => {
  const cluster = await SimCluster.started({ nodes: 3 });
  const { clock, network } = cluster;
  const nodes = await Promise.all(cluster.ids.map(async (id) => {
    const replica = cluster.node(id);
    const auth = await authOptions(replica);
    const access = new GuardedAccess(new Authentication({ replica, ...auth }), auth.policy);
    const service = new Service({ replica, clock, access, auth });
    const address = { host: `front-${id}`, port: 380 };
    const place = { hosts: ["n1"], network: network.on(address.host), address };
    return {
      id,
      service,
      address,
      server: await serveHttp({ ...place, clock, log: auth.log, service }),
    };
  }));
  const wish = { name: "ci", roles: [], lifetimeMs: 8_000 };
  const creating = nodes[0]!.service.auth.tokens.create({ name: "root", roles: [] }, wish);
  const endsAt = clock.now() + wish.lifetimeMs;
  const authorization = `Bearer ${valueOf(await cluster.wait(creating)).token.reveal()}`;
  const watches = [];
  for (const { address } of nodes) {
    const client = new Client(await cluster.wait(network.on("client").dial(address, 1_000)), clock);
    const watch = request("GET /v1/storage/watch", [`Authorization: ${authorization}`]);
    assert.match(await client.exchange(watch), /^HTTP\/1\.1 200/);
    watches.push(client);
  }
  network.partition(...cluster.ids.map((id) => [id]));
  cluster.host("n2").wallOffsetMs = DAY_MS;
  cluster.host("n3").wallOffsetMs = -DAY_MS;
  const accepting = () => nodes.filter(({ service }) => service.identify({ authorization }).ok);
  await clock.advance(endsAt - 200 - clock.now());
  assert.ok(cluster.ids.every((id) => !cluster.node(id).reachesLeader));
  assert.deepEqual([accepting().length, watches.filter(({ ended }) => ended)], [3, []]);
  // No request makes the nodes look at the time.
  await clock.advance(3_000);
  assert.deepEqual(watches.map(({ ended }) => ended), [true, true, true]);
  assert.deepEqual(accepting(), []);
  for (const { server } of nodes) server.close();
  for (const client of watches) client.close();
  for (const id of cluster.ids) await cluster.stop(id);
});

Deno.test("the connection of a certificate is closed when it expires, and the log names it", async () => {
  const ca = await Authority.make("CN=root");
  const own = await ca.issue({ subject: "CN=node", names: LOCAL_NAMES });
  const credentials = { ...own, clientAuthorities: ca.certificate };
  const [ports, log, { now }] = [realPorts(), new MemoryLog(), Date];
  const tls = { credentials, clientsCertified: true };
  const port = new ClientPort({ ports, log, tls, connectionsMax: 10 });
  const [accepted, closed] = [new Set<string | undefined>(), [] as string[]];
  const listener = await port.listen({ host: "127.0.0.1", port: 0 }, (connection) => {
    accepted.add(connection.certified);
  }, { open: 0, handshakesFailed: 0, certificateEndsAtMs: null });
  const sockets = await Promise.all(
    ([["short", 1], ["long", 9]] as const).map(async ([name, days]) => {
      const { certificate: cert, privateKey: key } = await ca.issue({
        subject: `CN=${name}`,
        days,
      });
      return connect({ ...listener.address, ca: ca.certificate, cert, key })
        .on("error", () => {}).on("close", () => closed.push(name)).resume();
    }),
  );
  try {
    await until("both connections", () => accepted.size === 2);
    assert.deepEqual([...port.certificateEnds.keys()].sort(), ["long", "short"]);
    assert.equal(port.endOfUsedCertificate("short"), port.certificateEnds.get("short"));
    Date.now = () => now() + 2 * DAY_MS;
    await until("the end of one", () => closed.length > 0);
    const lines = log.of("client certificate has expired").map(({ fields }) => fields);
    assert.deepEqual([closed, lines], [["short"], [{ name: "short" }]]);
  } finally {
    Date.now = now;
    for (const socket of sockets) socket.destroy();
    listener.close();
  }
});

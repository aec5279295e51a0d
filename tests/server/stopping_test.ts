/** A load balancer that passes TCP on cannot repeat a connection that a closing port resets. */

import assert from "node:assert/strict";
import { KevaNode } from "../../src/mod.ts";
import { realPorts } from "../../src/server/platform/mod.ts";
import { configFromText, configText, silentLog } from "../../src/server/embedded_options.ts";
import { freePorts } from "../support/ports.ts";
import { valueOf } from "../support/value_of.ts";
import { until } from "../support/wait.ts";

/** How often the manual's HAProxy checks a node. */
const CHECK_INTERVAL_MS = 1_000;

Deno.test("a stopping node with http.hosts keeps its port for a balancer's next check", async () => {
  const directory = await Deno.makeTempDir({ prefix: "keva-stopping-" });
  const places = ["a", "b"].map((identity) => {
    const [peerPort, userPort] = freePorts(2) as [number, number];
    return { identity, address: "127.0.0.1", peerPort, userPort };
  });
  const text = configText(places, '[http]\nhosts = ["keva.example.net"]\n');
  const nodes = await Promise.all(places.map(async ({ identity }) => {
    const config = configFromText(text, { identity, workingDirectory: `${directory}/${identity}` });
    return valueOf(await KevaNode.start({ config, ports: realPorts(), log: silentLog }));
  }));
  const check = () =>
    fetch(`http://127.0.0.1:${places[0]?.userPort}/readyz`, { method: "HEAD" })
      .then(({ status }) => status, () => "closed");
  try {
    await until("the node is ready", async () => await check() === 200);
    const stoppedAt = performance.now();
    void nodes[0]?.stop();
    assert.equal(await check(), 503);
    await until("the port is closed", async () => await check() === "closed");
    assert.ok(performance.now() - stoppedAt > CHECK_INTERVAL_MS);
  } finally {
    for (const node of nodes) await node.stop();
    await Deno.remove(directory, { recursive: true });
  }
});

/** How many nodes the first start needs. */

import assert from "node:assert/strict";
import { bootstrapQuorum, loadConfig, nodeConfig } from "../../../src/server/config/mod.ts";

function bootstrap(addresses: string[], ...set: string[]): string {
  const tables = addresses.map((address, i) =>
    `[[node]]\nidentity = "n${i}"\naddress = "${address}"\nkeva_port = 381${i}\nuser_port = 380${i}\n`
  );
  const text = `insecure = true\n${tables.join("")}`;
  const loaded = loadConfig({ file: { path: "keva.toml", text }, env: {}, set });
  assert.ok(loaded.ok, JSON.stringify(loaded));
  const config = nodeConfig(loaded.value, { identity: "n0" });
  assert.ok(config.ok);
  return bootstrapQuorum(config.value);
}

Deno.test("bootstrapOf() is a majority only if all nodes are on loopback, or if it is set", () => {
  const local = ["localhost", "127.0.0.2", "::1"];
  const mixed = ["localhost", "10.0.0.2", "10.0.0.3"];
  assert.deepEqual([bootstrap(local), bootstrap(mixed)], ["majority", "all"]);
  assert.equal(bootstrap(local, "cluster.bootstrap=all"), "all");
  assert.equal(bootstrap(mixed, "cluster.bootstrap=majority"), "majority");
});

/** Whether other machines can reach a node at its configured address. */

import assert from "node:assert/strict";
import { checkReachability, loadConfig, nodeConfig } from "../../../src/server/config/mod.ts";

type Names = Record<string, string[]>;

/** The result for n1 in a cluster with these addresses. `names` are known to its machine. */
async function reach(addresses: string[], names: Names = {}, settings = "") {
  const tables = addresses.map((address, i) =>
    `[[node]]\nidentity = "n${i + 1}"\naddress = "${address}"\nkeva_port = 3811\nuser_port = 3801\n`
  );
  const text = `insecure = true\n${tables.join("")}${settings}`;
  const loaded = loadConfig({ file: { path: "keva.toml", text }, env: {}, set: [] });
  assert.ok(loaded.ok, JSON.stringify(loaded));
  const config = nodeConfig(loaded.value, { identity: "n1" });
  assert.ok(config.ok);
  return await checkReachability(config.value, (host) => {
    const found = names[host];
    return found === undefined ? Promise.reject(new Error(host)) : Promise.resolve(found);
  });
}

const listen = (address: string) => `[network]\nlisten = "${address}"\n`;

Deno.test("reachOf() returns nothing for a node that others can reach", async () => {
  assert.deepEqual(await reach(["10.0.0.1", "10.0.0.2"]), {});
  assert.deepEqual(await reach(["a", "b"], { a: ["10.0.0.1"], b: ["10.0.0.2"] }), {});
  assert.deepEqual(await reach(["a", "b"]), {}); // unknown names fail when the node listens
  assert.deepEqual(await reach(["a"], { a: ["127.0.1.1"] }), {});
  assert.deepEqual(await reach(["a", "127.0.0.1", "localhost"], { a: ["127.0.1.1"] }), {});
  const debian = { a: ["127.0.1.1"], b: ["10.0.0.2"] };
  assert.deepEqual(await reach(["a", "b"], debian, listen("0.0.0.0")), {});
  assert.deepEqual(await reach(["a", "b"], debian, listen("127.0.0.1")), {});
});

Deno.test("reachOf() listens on all addresses if the node's name resolves to a loopback address", async () => {
  const warning = (address: string, on: string) =>
    `a is ${address} on this machine, where other nodes cannot reach it, so n1 listens on ${on}; ` +
    "network.listen chooses another address";
  const cases: [Names, from: string, on: string][] = [
    [{ a: ["127.0.1.1"], b: ["10.0.0.2"] }, "127.0.1.1", "0.0.0.0"],
    [{ a: ["127.0.1.1"] }, "127.0.1.1", "0.0.0.0"], // b cannot be resolved yet
    [{ a: ["::1"], b: ["fd00::2"] }, "::1", "::"],
    [{ a: ["127.0.1.1", "10.0.0.1"], b: ["10.0.0.2"] }, "127.0.1.1", "10.0.0.1"],
  ];
  for (const [names, from, on] of cases) {
    assert.deepEqual(await reach(["a", "b"], names), { listen: on, warning: warning(from, on) });
  }
});

Deno.test("reachOf() only warns if all names resolve to loopback, or if network.listen is set", async () => {
  const warning =
    "a is 127.0.1.1 on this machine, so other nodes cannot reach n1 from elsewhere: " +
    "see network.listen";
  assert.deepEqual(await reach(["a", "b"], { a: ["127.0.1.1"], b: ["127.0.0.2"] }), { warning });
  assert.deepEqual(
    await reach(["kv.example", "b"], { a: ["127.0.1.1"], b: ["10.0.0.2"] }, listen("a")),
    { warning },
  );
});

Deno.test("reachOf() warns about addresses that other nodes cannot reach", async () => {
  assert.deepEqual(await reach(["127.0.0.1", "10.0.0.2"]), {
    warning: "only this machine can reach 127.0.0.1, so other nodes cannot reach n1: change its " +
      "address",
  });
  assert.deepEqual(await reach(["0.0.0.0", "10.0.0.2"]), {
    warning:
      "0.0.0.0 is not an address to which other nodes can connect: set the address of n1 to one " +
      'that they can reach, and network.listen = "0.0.0.0"',
  });
});

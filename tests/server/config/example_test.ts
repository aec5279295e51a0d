/** keva.toml.example describes every setting correctly. */

import assert from "node:assert/strict";
import { loadConfig, nodeConfig, settings } from "../../../src/server/config/mod.ts";
import { explanationOf } from "../../../tools/references/settings.ts";

const example = Deno.readTextFileSync(new URL("../../../keva.toml.example", import.meta.url));

function load(text: string) {
  const file = { path: "keva.toml.example", text };
  const loaded = loadConfig({ file, env: {}, set: [] });
  assert.ok(loaded.ok, JSON.stringify(loaded));
  return loaded.value;
}

for (const setting of settings()) {
  Deno.test(`keva.toml.example has the unit, default and bounds of ${setting.name}`, () => {
    // Throws unless the comment ends with those of the schema.
    const { value } = explanationOf(setting, example);
    const isSentence = [
      "timing.heartbeat_ms",
      "cluster.replace_after",
      "storage.history_bytes",
      "storage.cache_bytes",
      "storage.memory_bytes",
      "storage.quota_bytes",
    ].includes(
      setting.name,
    ) ||
      ["port", "path", "address", "location", "URL", "name"].includes(setting.unit);
    if (!isSentence) assert.equal(value, setting.defaultValue);
  });
}

Deno.test("keva.toml.example contains the defaults, except where there is none", () => {
  const inForce = example.replaceAll(/^# (\w+ = (?:[^ ]+|"[^"]*"))$/gm, "$1");
  const uncommented = inForce.split("\n").filter((line, i) => line !== example.split("\n")[i]);
  assert.equal(uncommented.length, settings().length);
  const { tls, listen, backup, ...config } = load(inForce).config;
  const { backup: standard, ...rest } = load(example).config;
  assert.ok(tls !== undefined);
  assert.equal(listen, "0.0.0.0");
  assert.deepEqual(
    { ...backup, store: {} },
    { ...standard, to: { kind: "path", path: "/backup" } },
  );
  assert.deepEqual(
    { ...config, keys: {} },
    {
      ...rest,
      listenPeerPort: 3811,
      listenClientPort: 3801,
      cluster: { ...rest.cluster, replaceAfterMs: 600_000 },
      storage: {
        ...rest.storage,
        historyBytes: 2 ** 30,
        cacheBytes: 2 ** 28,
        memoryBytes: 2 ** 33,
        quotaBytes: 2 ** 31,
      },
    },
  );
});

Deno.test("keva.toml.example has three nodes that can run on one machine", () => {
  for (const identity of ["host1", "host2", "host3"]) {
    assert.ok(nodeConfig(load(example), { identity }).ok);
  }
  assert.equal(load(example).config.nodes.length, 3);
});

Deno.test("invitations pass on the quota, but not the memory of this machine", () => {
  const text = example.replaceAll(/^# ((?:memory|cache|quota)_bytes = \d+)$/gm, "$1");
  const config = nodeConfig(load(text), { identity: "host1" });
  assert.deepEqual(config.ok && config.value.sharedSettings, {
    "storage.quota_bytes": "2147483648",
  });
});

Deno.test("sizes take units, and invitations pass them on in bytes, which releases can read", () => {
  const sizes = { "2GiB": 2 ** 31, "500 mb": 5e8, "1.5Gi": 1.5 * 2 ** 30 };
  for (const [size, bytes] of Object.entries(sizes)) {
    const text = example.replace(/# quota_bytes.*/, `quota_bytes = "${size}"`)
      .replace(/# leader_priority.*/, "leader_priority = 0");
    const config = nodeConfig(load(text), { identity: "host1" });
    assert.deepEqual(config.ok && config.value.sharedSettings, {
      "storage.quota_bytes": `${bytes}`,
    });
  }
});

Deno.test("a node cannot listen on one port for both nodes and clients", () => {
  const text = example.replace(/# listen_peer_port.*/, "listen_peer_port = 3801");
  assert.match(JSON.stringify(nodeConfig(load(text), { identity: "host1" })), /for both/);
});

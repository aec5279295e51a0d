/** keva.toml.example describes every setting correctly. */

import assert from "node:assert/strict";
import { loadConfig, nodeConfig, type Setting, settings } from "../../src/config/mod.ts";

const example = Deno.readTextFileSync(new URL("../../keva.toml.example", import.meta.url));

function load(text: string) {
  const file = { path: "keva.toml.example", text };
  const loaded = loadConfig({ file, env: {}, set: [] });
  assert.ok(loaded.ok, JSON.stringify(loaded));
  return loaded.value;
}

/** The commented setting and the comment above it, joined to one line. */
function documentation(setting: Setting): { text: string; value: string } {
  const [table, key] = setting.path.length === 2 ? setting.path : [null, setting.path[0]];
  const start = table === null ? 0 : example.indexOf(`\n[${table}]\n`);
  assert.ok(start >= 0, `no table [${table}]`);
  const section = example.slice(start).split(/\n\[/, table === null ? 1 : 2).join("\n[");
  const found = new RegExp(`((?:^# .*\\n)+)^# ${key} = (.*)$`, "m").exec(section);
  assert.ok(found, `${setting.name} is not in the example`);
  return {
    text: (found[1] as string).replaceAll(/\n?# /g, " ").replaceAll("\n", " "),
    value: found[2] as string,
  };
}

for (const setting of settings()) {
  Deno.test(`keva.toml.example has the unit, default and bounds of ${setting.name}`, () => {
    const { text, value } = documentation(setting);
    const unit = setting.unit[0]?.toUpperCase() + setting.unit.slice(1);
    const expected = `${unit}; default ${setting.defaultValue}; ${setting.allowed}.`;
    assert.ok(text.includes(expected), `"${expected}" is missing in:${text}`);
    const isSentence = ["timing.heartbeat_ms", "cluster.replace_after"].includes(setting.name) ||
      ["path", "address", "place", "URL", "name"].includes(setting.unit);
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
  assert.deepEqual({ ...backup, store: {} }, {
    ...standard,
    to: { kind: "path", path: "/backup" },
  });
  assert.deepEqual({ ...config, keys: {} }, {
    ...rest,
    cluster: { ...rest.cluster, replaceAfterMs: 600_000 },
  });
});

Deno.test("keva.toml.example has three nodes that can run on one machine", () => {
  for (const identity of ["host1", "host2", "host3"]) {
    assert.ok(nodeConfig(load(example), { identity }).ok);
  }
  assert.equal(load(example).config.nodes.length, 3);
});

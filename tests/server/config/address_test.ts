/** Valid host names and addresses. */

import assert from "node:assert/strict";
import { loadConfig } from "../../../src/server/config/mod.ts";

const ONE = `[[node]]\nidentity = "a"\naddress = "127.0.0.1"\nkeva_port = 1\nuser_port = 2\n`;

Deno.test("loadConfig() accepts all spellings of host names and addresses", () => {
  const address = (text: string) => {
    const loaded = loadConfig({
      file: { path: "keva.toml", text: ONE.replace("127.0.0.1", text) },
      env: {},
      set: [],
    });
    return loaded.ok ? loaded.value.config.nodes[0]?.address : null;
  };
  for (
    const name of [
      "keva_node_1",
      "_keva",
      "project_keva-1.project_default",
      "keva-0.keva.default.svc.cluster.local.",
      "Host-1.EXAMPLE",
      "node.1",
      "1and1.example",
      "fe80::1",
      "2001:DB8::1",
      "0:0:0:0:0:0:0:1",
      "10.0.0.1",
    ]
  ) assert.equal(address(name), name);
  assert.equal(address("[2001:db8::1]"), "2001:db8::1");
  for (
    const wrong of [
      "",
      " host1",
      "host 1",
      "host1:3801",
      "http://host1",
      "-host",
      "host-",
      "a..b",
      "host1..",
      "[host1]",
      "[::1",
      "::1]",
      "::1%eth0",
      "ü.example",
      "a".repeat(64),
      `${"a.".repeat(126)}aa`,
      "*.example.com",
      "127.1",
      "1.2.3.4.",
      "0x7f000001",
    ]
  ) assert.equal(address(wrong), null, wrong);
});

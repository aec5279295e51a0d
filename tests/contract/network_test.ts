/** The contract tests of the real Network and of the one in memory. */

import { MemoryNetwork } from "../../src/server/memory/mod.ts";
import { network, systemClock } from "../../src/server/platform/mod.ts";
import { networkSuite } from "./network_suite.ts";

networkSuite("network", () => ({
  network,
  local: { host: "127.0.0.1", port: 0 },
  pass: (promise) => promise,
  halfClose: true,
}));

networkSuite("MemoryNetwork", () => ({
  network: new MemoryNetwork(systemClock()).at("host1"),
  local: { host: "host1", port: 0 },
  nowhere: { host: "host2", port: 9 },
  pass: (promise) => promise,
  halfClose: true,
}));

/** For Node: makes many calls at once with a CA file, and prints how many connections they need. */

import assert from "node:assert/strict";
import { subscribe } from "node:diagnostics_channel";
import process from "node:process";
import { KevaClient } from "../../../src/client/mod.ts";

const [endpoint = "", folder = "", closed = ""] = process.argv.slice(2);
const sockets = new Set<unknown>();
subscribe(
  "http.client.response.finish",
  (message) => sockets.add((message as { request: { socket: unknown } }).request.socket),
);
const keva = new KevaClient({
  endpoints: [endpoint],
  caFile: `${folder}/ca.pem`,
  certFile: `${folder}/shop.pem`,
  discover: false,
  timeoutMs: 120_000,
});
await keva.put("n", 5n as never);
const ending = new AbortController();
const calls = Array.from({ length: 2000 }, () => keva.put("a", ""));
const last = keva.put("a", "", { signal: ending.signal });
ending.abort();
await assert.rejects(last, { code: "aborted" });
await Promise.all(calls);
console.log(sockets.size);

const down = new KevaClient({
  endpoints: [closed],
  caFile: `${folder}/ca.pem`,
  discover: false,
  timeoutMs: 120_000,
});
const refusals = await Promise.all(
  calls.map(() => down.put("a", "").catch((error) => error.cause)),
);
assert.ok(new Set(refusals).size < calls.length / 2, "each call has waited for its own refusal");

const watches = Array.from(
  { length: 20 },
  () => down.watch().next().catch((error) => error.cause),
);
assert.equal(
  new Set(await Promise.all(watches)).size,
  watches.length,
  "watches have waited in the queue",
);

/** For Node: makes many calls at once with a CA file, and prints how many connections they need. */

import assert from "node:assert/strict";
import { subscribe } from "node:diagnostics_channel";
import process from "node:process";
import { KevaClient } from "../../../src/client/mod.ts";

const [endpoint = "", folder = ""] = process.argv.slice(2);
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
await keva.put("a", "");
const ending = new AbortController();
const calls = Array.from({ length: 2000 }, () => keva.put("a", ""));
const last = keva.put("a", "", { signal: ending.signal });
ending.abort();
await assert.rejects(last, { code: "aborted" });
await Promise.all(calls);
console.log(sockets.size);

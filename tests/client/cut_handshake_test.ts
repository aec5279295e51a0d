/** The runtime's real errors when a load balancer closes a connection during the TLS handshake. */

import assert from "node:assert/strict";
import { type AddressInfo, createServer } from "node:net";
import { type Fetch, KevaClient } from "../../src/client/mod.ts";
import { done } from "./fake_cluster.ts";

for (const cut of ["destroy", "resetAndDestroy"] as const) {
  Deno.test(`KevaClient connects again after a cut handshake, but not for ever: ${cut}`, async () => {
    const server = createServer((socket) => socket.once("data", () => socket[cut]()));
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    const endpoints = [`https://127.0.0.1:${(server.address() as AddressInfo).port}`];
    let calls = 0;
    const send: Fetch = (url, init) =>
      ++calls === 2 ? Promise.resolve(done({ cluster: "keva" })) : fetch(url, init);
    const keva = new KevaClient({ endpoints, fetch: send, discover: false, timeoutMs: 60_000 });
    try {
      assert.equal((await keva.members()).cluster, "keva");
      await assert.rejects(keva.members(), { code: "unreachable" });
      assert.equal(calls, 5);
    } finally {
      await new Promise((resolve) => server.close(resolve));
    }
  });
}

Deno.test("KevaClient knows Node's error for a cut handshake, also among refusals", async () => {
  const message = "Client network socket disconnected before secure TLS connection was established";
  const error = new TypeError("fetch failed", { cause: { code: "ECONNRESET", message } });
  let calls = 0;
  const refused = new TypeError("fetch failed", { cause: { code: "ECONNREFUSED" } });
  const send: Fetch = (url) =>
    String(url).includes("//n1")
      ? Promise.reject(refused)
      : ++calls === 1
      ? Promise.reject(error)
      : Promise.resolve(done({ cluster: "keva" }));
  const keva = new KevaClient({
    endpoints: ["https://balancer:3801", "https://n1:3801"],
    fetch: send,
    discover: false,
  });
  assert.equal((await keva.members()).cluster, "keva");
});

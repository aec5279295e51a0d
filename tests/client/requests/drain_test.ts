/** KevaClient.drain() with real and fake nodes. */

import assert from "node:assert/strict";
import { createTestCluster } from "../../../src/mod.ts";
import { done } from "../fake_cluster.ts";
import { type Fetch, KevaClient } from "../../../src/client/mod.ts";
import { silence } from "../real_client.ts";

/** For a busy machine. */
const PATIENT = { timeoutMs: 60_000 };

Deno.test("KevaClient.drain() lets clients and their watches continue at other nodes", async () => {
  const cluster = await createTestCluster(3);
  const keva = cluster.client();
  try {
    const drained = await cluster.leader();
    const others = cluster.names.filter((name) => name !== drained);
    // At the drained node, and at the others when it is gone.
    const events = keva.watch({ initial: true });
    assert.equal((await events.next()).value?.kind, "synced");
    assert.deepEqual(await keva.drain(drained, PATIENT), { node: drained, complete: others });
    assert.notEqual(await cluster.leader(), drained);
    for (const key of ["a", "b", "c"]) await keva.put(key, "value");
    const keys: string[] = [];
    while (keys.length < 3) {
      const { value } = await events.next();
      if (value?.kind === "put") keys.push(new TextDecoder().decode(value.key));
    }
    assert.deepEqual(keys, ["a", "b", "c"]);
    await events.return();

    const own = cluster.node(drained).client();
    const refused = own.get("a", { timeoutMs: 100 });
    await assert.rejects(refused, { code: "stopping", effect: "none", status: 503 });
    const { members } = await own.status();
    assert.deepEqual(members.filter(({ status }) => status?.drained).map(({ id }) => id), [
      drained,
    ]);
    const [second] = others as [string];
    const needed = keva.drain(second, { timeoutMs: 5_000 });
    await assert.rejects(needed, { code: "nodeNeeded", status: 409 });

    await keva.endDrain(drained, PATIENT);
    assert.equal((await own.get("a"))?.revision, (await keva.get("a"))?.revision);
    await assert.rejects(keva.drain("n9"), {
      code: "nodeUnknown",
      next: "Its nodes are n1, n2, n3.",
    });
  } finally {
    await keva.close();
    await cluster.close();
  }
});

Deno.test("KevaClient.drain() and endDrain() need only the address of another node", async () => {
  const cluster = await createTestCluster(3);
  try {
    const keva = cluster.node("n1").client();
    const drained = async () =>
      (await keva.status()).members.filter(({ status }) => status?.drained).map(({ id }) => id);
    assert.deepEqual(await keva.drain("n3", PATIENT), { node: "n3", complete: ["n1", "n2"] });
    assert.deepEqual(await drained(), ["n3"]);
    await keva.endDrain("n3", PATIENT);
    assert.deepEqual(await drained(), []);
  } finally {
    await cluster.close();
  }
});

Deno.test("KevaClient.drain() says so if the endpoint is not Keva", async () => {
  const fetch: Fetch = () => Promise.resolve(new Response("<html>"));
  const keva = new KevaClient({ endpoints: ["web:80"], fetch, discover: false });
  await assert.rejects(keva.drain("n1"), { message: /without a JSON object/, effect: "none" });
});

Deno.test("KevaClient.drain() says what to do if neither way leads to the node", async () => {
  const status = { answeredBy: "n1", members: [{ id: "n2", clientAddress: "n2:3801" }] };
  const fetch: Fetch = (url) =>
    String(url).includes("//balancer")
      ? Promise.resolve(done(status))
      : Promise.reject(new TypeError("fetch failed", { cause: { code: "ECONNREFUSED" } }));
  const keva = new KevaClient({ endpoints: ["balancer:3801"], fetch, discover: false });
  await assert.rejects(keva.drain("n2"), {
    code: "unreachable",
    next: /^n1 cannot reach n2 either. If n2 is running/,
  });
});

Deno.test("KevaClient.drain() gives its timeout in whole milliseconds", async () => {
  const status = { answeredBy: "n1", members: [{ id: "n1", clientAddress: "n1:3801" }] };
  const fetch: Fetch = (_, init) =>
    init?.method === "GET" ? Promise.resolve(done(status)) : silence(init?.signal as AbortSignal);
  const keva = new KevaClient({ endpoints: ["n1:3801"], fetch, discover: false });
  await assert.rejects(keva.drain("n1", { timeoutMs: 300 }), { message: /within \d+ ms/ });
});

Deno.test("KevaClient.drain() asks the node itself, with TLS, if the forwarding one stops", async () => {
  const status = { certificate: { expiresMs: 1, isRenewed: true } };
  const members = [{ id: "n2", clientAddress: "n2:3801", reachable: true, status }];
  let isDirectOpen = true;
  const fetch: Fetch = (url, init) => {
    if (init?.method === "GET") return Promise.resolve(done({ answeredBy: "n1", members }));
    if (!String(url).startsWith("https://n2:")) return Promise.reject(new TypeError("reset"));
    if (isDirectOpen) return Promise.resolve(done({ node: "n2" }));
    return Promise.reject(new TypeError("fetch failed", { cause: { code: "ECONNREFUSED" } }));
  };
  const keva = new KevaClient({ endpoints: ["proxy:80"], fetch, discover: false });
  assert.equal((await keva.drain("n2")).node, "n2");
  isDirectOpen = false;
  await assert.rejects(keva.drain("n2"), { code: "connectionLost", effect: "unknown" });
});

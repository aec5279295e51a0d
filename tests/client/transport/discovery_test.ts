/** Which nodes a client uses when it knows the members, and when it does not. */

import assert from "node:assert/strict";
import { utf8 } from "../../../src/base/mod.ts";
import { KevaClient } from "../../../src/client/mod.ts";
import { until } from "../../support/wait.ts";
import { mark, put } from "../fake_events.ts";
import { done, problem } from "../fake_cluster.ts";

/** Three simulated nodes `n1` to `n3`, which listen on `n1:1` to `n3:1`. */
class FakeNodes {
  leader: string | null = "n1";
  members = ["n1", "n2", "n3"];
  readonly down = new Set<string>();
  /** Further fields in the status of a node. */
  readonly reports = new Map<string, object>();
  /** If set, requests for the state of the cluster get this HTTP status. */
  refusedWith: number | null = null;
  /** The responses to the next requests for keys. */
  readonly refusals: Response[] = [];
  readonly calls: string[] = [];
  /** The protocols of all requests. */
  readonly protocols = new Set<string>();

  readonly fetch: typeof fetch = (input, init) => {
    const { protocol, host, hostname, pathname } = new URL(String(input));
    this.protocols.add(protocol);
    this.calls.push(`${init?.method} ${hostname}${pathname}`);
    if (this.down.has(hostname)) {
      return Promise.reject(
        new TypeError("error sending request: client error (Connect): refused"),
      );
    }
    assert.equal(host, `${hostname}:1`);
    return Promise.resolve(this.#answer(hostname, pathname));
  };

  /** Method and node of the requests for keys since the last call. */
  takeCalls(): string[] {
    const keys = this.calls.splice(0).filter((call) => call.includes("/key/"));
    return keys.map((call) => call.replace(/\/.*/, ""));
  }

  #answer(name: string, path: string): Response {
    if (path === "/livez") return new Response("ok");
    if (path === "/v1/members/endpoints") {
      return Response.json({ cluster: "c", endpoints: this.members.map((id) => `${id}:1`) });
    }
    if (path !== "/v1/cluster/status") return this.refusals.shift() ?? done({ revision: 1 });
    if (this.refusedWith !== null) {
      return problem(this.refusedWith, { code: "denied", effect: "none", detail: "No." });
    }
    const members = this.members.map((id) => ({
      id,
      clientAddress: `${id}:1`,
      status: {
        role: id === this.leader ? "leader" : "follower",
        linked: this.members,
        ...this.reports.get(id),
      },
    }));
    return Response.json({ cluster: "c", answeredBy: name, members });
  }
}

/** A client that got only the endpoint of n2, and has found the members and the leader n1. */
async function settled(nodes: FakeNodes, endpoint = "n2:1"): Promise<KevaClient> {
  const keva = new KevaClient({ endpoints: [endpoint], fetch: nodes.fetch });
  do await keva.put("k", "v"); while (nodes.takeCalls().at(-1) !== "PUT n1");
  return keva;
}

Deno.test("KevaClient sends writes to the leader and reads to the others in turn", async () => {
  const nodes = new FakeNodes();
  const keva = await settled(nodes);
  await keva.put("k", "v");
  await keva.delete("k");
  for (let i = 0; i < 4; i++) await keva.get("k");
  const asked = nodes.takeCalls();
  assert.deepEqual(asked.slice(0, 2), ["PUT n1", "DELETE n1"]);
  assert.deepEqual(asked.slice(2).sort(), ["GET n2", "GET n2", "GET n3", "GET n3"]);
});

Deno.test("KevaClient uses TLS for all members if it found them by TLS", async () => {
  const nodes = new FakeNodes();
  const keva = await settled(nodes, "https://n2:1");
  for (let i = 0; i < 4; i++) await keva.get("k");
  assert.deepEqual([...new Set(nodes.takeCalls())].sort(), ["GET n2", "GET n3"]);
  assert.deepEqual([...nodes.protocols], ["https:"]);
  await keva.close();
});

Deno.test("KevaClient does not use members whose addresses do not answer", async () => {
  const nodes = new FakeNodes();
  nodes.down.add("n3");
  const keva = await settled(nodes);
  for (let i = 0; i < 3; i++) await keva.get("k");
  assert.deepEqual(nodes.takeCalls(), ["GET n2", "GET n2", "GET n2"]);
});

Deno.test("KevaClient uses unfit members only if the others fail", async () => {
  const outage = { reason: "it is damaged", isPlanned: false };
  for (
    const report of [{ drained: true }, { diskStalledMs: 3_000 }, { leader: null }, { outage }]
  ) {
    const nodes = new FakeNodes();
    nodes.reports.set("n2", report);
    const keva = await settled(nodes);
    for (let i = 0; i < 3; i++) await keva.get("k");
    assert.deepEqual(nodes.takeCalls(), ["GET n3", "GET n3", "GET n3"], JSON.stringify(report));
    nodes.down.add("n1").add("n3");
    await keva.get("k");
    assert.deepEqual(nodes.takeCalls(), ["GET n3", "GET n1", "GET n2"]);
    await keva.close();
  }
});

Deno.test("KevaClient tries a node that has failed after all others for some time", async () => {
  const nodes = new FakeNodes();
  const keva = await settled(nodes);
  nodes.down.add("n2").add("n1");
  for (let i = 0; i < 4; i++) await keva.get("k");
  const asked = nodes.takeCalls();
  assert.equal(asked.filter((call) => call === "GET n2").length, 1);
  assert.equal(asked.filter((call) => call === "GET n3").length, 4);
  await keva.put("k", "v");
  await keva.put("k", "v");
  assert.deepEqual(nodes.takeCalls(), ["PUT n1", "PUT n3", "PUT n3"]);
});

Deno.test("KevaClient takes the leader from an error response", async () => {
  const nodes = new FakeNodes();
  const keva = await settled(nodes);
  nodes.refusals.push(
    problem(503, { code: "overloaded", effect: "none", detail: "No.", leader: "n3" }),
  );
  await keva.put("k", "v");
  assert.equal(nodes.takeCalls()[0], "PUT n1");
  await keva.put("k", "v");
  assert.deepEqual(nodes.takeCalls(), ["PUT n3"]);
});

Deno.test("KevaClient stays with one node if it may not inspect the cluster", async () => {
  for (const status of [401, 403]) {
    const nodes = new FakeNodes();
    nodes.refusedWith = status;
    const keva = new KevaClient({ endpoints: ["n1:1", "n2:1"], fetch: nodes.fetch });
    for (let i = 0; i < 3; i++) await keva.get("k");
    assert.deepEqual(nodes.takeCalls(), ["GET n1", "GET n1", "GET n1"]);
  }
});

Deno.test("KevaClient follows the members while it is idle, with any permission", async () => {
  await Promise.all([null, 403].map(async (status) => {
    const nodes = new FakeNodes();
    nodes.refusedWith = status;
    const keva = new KevaClient({ endpoints: ["n1:1"], fetch: nodes.fetch });
    await keva.ready();
    nodes.down.add("n1").add("n2");
    nodes.members = ["n3", "n4"];
    await until("the new member", () => keva.knownEndpoints.includes("http://n4:1"));
    nodes.down.add("n3");
    await keva.put("k", "v");
    assert.equal(nodes.takeCalls().at(-1), "PUT n4");
    await keva.close();
  }));
});

Deno.test("KevaClient remembers a member that is down, which may be the first back", async () => {
  const nodes = new FakeNodes();
  nodes.leader = null; // so that every search probes the members
  const keva = new KevaClient({ endpoints: ["n1:1"], fetch: nodes.fetch });
  await keva.ready();
  nodes.down.add("n3");
  await keva.ready();
  await keva.close();
  nodes.down.add("n1").add("n2").delete("n3");
  await keva.put("k", "v");
});

Deno.test("KevaClient ignores the loopback addresses of a cluster behind a tunnel", async () => {
  const fetch = () => Promise.resolve(Response.json({ endpoints: ["127.0.0.1:1", "127.0.0.1:2"] }));
  for (const [given, count] of [["far:1", 1], ["127.0.0.1:9", 1], ["127.0.0.1:1", 2]] as const) {
    const keva = new KevaClient({ endpoints: [given], fetch });
    await keva.ready();
    await keva.close();
    assert.equal(keva.knownEndpoints.length, count, given);
  }
});

Deno.test("KevaClient.watch() leaves a node that is cut off", async () => {
  const nodes = new FakeNodes();
  const fetch: typeof nodes.fetch = (input, init) => {
    const url = String(input);
    if (url === "http://n1:1/readyz") return Promise.resolve(problem(503, { code: "noLeader" }));
    if (!url.endsWith("/watch")) return nodes.fetch(input, init);
    const event = url.includes("n1") ? mark("progress", 1) : put("a", 2, "2.0");
    const body = new ReadableStream({ start: (stream) => stream.enqueue(utf8(event)) });
    return Promise.resolve(
      new Response(body, { headers: { "content-type": "text/event-stream" } }),
    );
  };
  nodes.refusedWith = 403;
  const keva = new KevaClient({ endpoints: ["n1:1"], fetch });
  const events = keva.watch();
  await events.next();
  assert.equal((await events.next()).value?.kind, "put");
  await events.return();
  await keva.close();
});

Deno.test("KevaClient sends no token to members that expect TLS behind a plain proxy", async () => {
  const nodes = new FakeNodes();
  const sent = new Set<string | null>();
  const fetch: typeof nodes.fetch = (input, init) => {
    if (String(input).includes("proxy")) return nodes.fetch(input, init);
    sent.add(new Headers(init?.headers).get("authorization"));
    return Promise.reject(new TypeError("invalid HTTP version parsed"));
  };
  const keva = new KevaClient({ endpoints: ["http://proxy:1"], fetch, token: "secret" });
  await keva.ready();
  await keva.put("k", "v");
  await keva.close();
  assert.deepEqual([...sent], [null]);
});

Deno.test("KevaClient is locked out by most members, but not by one", async () => {
  const refusals = {
    tlsFailed: () => Promise.reject(new TypeError("invalid peer certificate: UnknownIssuer")),
    unauthenticated: () => Promise.resolve(problem(401, { code: "unauthenticated" })),
  };
  for (const [code, refuse] of Object.entries(refusals)) {
    const nodes = new FakeNodes();
    const refusing = new Set<string>();
    const fetch: typeof nodes.fetch = (input, init) =>
      refusing.has(new URL(String(input)).hostname) ? refuse() : nodes.fetch(input, init);
    const originals = ["a", "b", "c"];
    const keva = new KevaClient({ endpoints: originals.map((id) => `https://${id}:1`), fetch });
    await keva.ready();
    await keva.close();
    for (const id of [...originals, ...nodes.members]) nodes.down.add(id);
    refusing.add("n1");
    await assert.rejects(keva.get("k"), { code: "unreachable" });
    refusing.add("n2");
    await assert.rejects(keva.get("k"), { code });
  }
});

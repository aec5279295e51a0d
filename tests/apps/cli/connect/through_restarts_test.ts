import assert from "node:assert/strict";
import { Secret } from "../../../../src/base/mod.ts";
import { throughRestarts } from "../../../../src/apps/cli/connect/through_restarts.ts";
import { fakeCluster } from "../../../client/fake_cluster.ts";
import { world } from "../fake_context.ts";

const { signal } = new AbortController();
const target = {
  endpoints: ["http://localhost:1"],
  isGiven: true,
  token: undefined,
  trust: undefined,
  timeoutMs: 5_000,
};

Deno.test("a download goes on with the operator token of the node's new start", async () => {
  const page = () => Response.json({ revision: 1, items: [] });
  const cluster = fakeCluster(page(), "refused", page(), page());
  const stored = { token: () => new Secret(cluster.calls.length < 2 ? "first" : "second") };
  await throughRestarts(world({ cluster }).context, {
    target: { ...target, isOperator: true, stored },
    signal,
  }, async (keva, onData) => {
    await keva.revision();
    onData();
    await keva.revision();
  });
  assert.equal(cluster.calls.at(-1)?.headers.get("authorization"), "Bearer second");
});

Deno.test("a download that has never had data fails at once", async () => {
  const { context } = world({ cluster: fakeCluster("refused") });
  const download = throughRestarts(context, { target, signal }, (keva) => keva.revision());
  await assert.rejects(download, { code: "unreachable" });
});

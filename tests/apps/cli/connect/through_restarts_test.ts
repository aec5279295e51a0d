import assert from "node:assert/strict";
import { Secret } from "../../../../src/base/mod.ts";
import { throughRestarts } from "../../../../src/apps/cli/connect/through_restarts.ts";
import { type FakeCluster, fakeCluster, problem } from "../../../client/fake_cluster.ts";
import { world } from "../fake_context.ts";

const { signal } = new AbortController();
const target = {
  endpoints: ["http://localhost:1"],
  isGiven: true,
  token: undefined,
  trust: undefined,
  timeoutMs: 5_000,
};

const page = () => Response.json({ revision: 1, items: [] });
const unknownToken = () => problem(401, { code: "unauthenticated", detail: "No such token." });

function downloadAsOperator(cluster: FakeCluster, newest: string): Promise<void> {
  const stored = { token: () => new Secret(newest) };
  return throughRestarts(world({ cluster }).context, {
    target: { ...target, isOperator: true, token: new Secret("first"), stored },
    signal,
  }, async (keva, onData) => {
    await keva.revision();
    onData();
    await keva.revision();
  });
}

Deno.test("a download goes on with the operator token of the node's new start", async () => {
  for (const outage of [[], ["refused"]] as const) {
    const cluster = fakeCluster(page(), ...outage, unknownToken(), page(), page());
    await downloadAsOperator(cluster, "second");
    assert.equal(cluster.calls.at(-1)?.headers.get("authorization"), "Bearer second");
  }
});

Deno.test("a download fails if its token is refused and there is no newer one", async () => {
  const cluster = fakeCluster(page(), unknownToken());
  await assert.rejects(downloadAsOperator(cluster, "first"), { status: 401 });
});

Deno.test("a download that has never had data fails at once", async () => {
  const { context } = world({ cluster: fakeCluster("refused") });
  const download = throughRestarts(context, { target, signal }, (keva) => keva.revision());
  await assert.rejects(download, { code: "unreachable" });
});

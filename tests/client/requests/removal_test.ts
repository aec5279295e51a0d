import assert from "node:assert/strict";
import { KevaClient } from "../../../src/client/mod.ts";
import { fakeCluster, problem } from "../fake_cluster.ts";

const LEAVING = { name: "n2", isComplete: false, voters: ["n1"] };
const MEMBERS = [{ id: "n1", role: "voter" }, { id: "n2", role: "leaving" }];

for (const method of ["removeMember", "replaceMember"] as const) {
  Deno.test(`${method}() waits for a member that is still leaving, and only reads meanwhile`, async () => {
    const { fetch, calls } = fakeCluster(
      Response.json(LEAVING),
      problem(403, { code: "forbidden" }),
      Response.json({ members: MEMBERS }),
      Response.json({ members: MEMBERS.slice(0, 1) }),
    );
    const client = new KevaClient({ endpoints: ["a:1"], fetch, discover: false });
    const removal = await client[method]("n2", { timeoutMs: 60_000 });
    assert.deepEqual(removal, { ...LEAVING, isComplete: true });
    assert.deepEqual(calls.slice(1).map(({ method }) => method), ["GET", "GET", "GET"]);
  });
}

Deno.test("removeMember() reports at its timeout that the member is still leaving", async () => {
  const { fetch } = fakeCluster(Response.json(LEAVING), "hang");
  const client = new KevaClient({ endpoints: ["a:1"], fetch, discover: false });
  assert.deepEqual(await client.removeMember("n2", { timeoutMs: 1_000 }), LEAVING);
});

/** A refusal by the node reaches the program, also from work in the background. */

import assert from "node:assert/strict";
import { withCluster } from "../apps/cli/machines.ts";
import { until } from "../support/wait.ts";
import { problem } from "./fake_cluster.ts";
import { clientOf } from "./real_client.ts";

const QUOTA = { code: "quotaExceeded", effect: "none" };

Deno.test("live objects and locks fail if the caller may see only some of the keys", () =>
  withCluster(async (cluster) => {
    await using keva = clientOf(cluster, async ({ url }, send) => {
      const answer = await send();
      if (url.includes("/keys")) return Response.json({ ...await answer.json(), partial: true });
      return new Response(answer.body, {
        status: answer.status,
        headers: [...answer.headers, ["keva-partial", "true"]],
      });
    });
    for (const call of [() => keva.live("a/"), () => keva.lock("a"), () => keva.holder("a")]) {
      await assert.rejects(call, { code: "forbidden", message: /only some of the keys under a\// });
    }
  }));

Deno.test("a waiter that cannot join the queue again fails", () =>
  withCluster(async (cluster) => {
    const admin = clientOf(cluster);
    const held = await admin.lock("job");
    let puts = 0;
    const keva = clientOf(cluster, async ({ method }, send) => {
      if (method !== "PUT") return await send();
      if (++puts > 1) return problem(507, QUOTA);
      const answer = await send();
      await admin.txn({ then: [{ op: "delete-range", prefix: "job/" }] });
      return answer;
    });
    await assert.rejects(keva.lock("job", { waitMs: 30_000 }), { code: "quotaExceeded" });
    assert.equal(puts, 2);
    await held.release();
  }));

Deno.test("a registration reports a refusal that follows an outage", () =>
  withCluster(async (cluster) => {
    const codes: string[] = [];
    let isRegistered = false;
    await using keva = clientOf(cluster, async ({ method }, send) => {
      if (!isRegistered || method === "DELETE") return await send();
      return codes.length === 0 ? problem(503, { code: "noLeader" }) : problem(507, QUOTA);
    });
    await keva.register("a", "up", { ttlMs: 1_000, onError: ({ code }) => codes.push(code) });
    isRegistered = true;
    await until("the refusal is reported", () => codes.includes("quotaExceeded"));
  }));

/** The client's history and differences give text and JSON, as its lists do. */

import assert from "node:assert/strict";
import { withCluster } from "../apps/cli/machines.ts";
import { clientOf } from "./real_client.ts";

Deno.test("past changes and differences give their keys and values as text", () =>
  withCluster(async (cluster) => {
    await using keva = clientOf(cluster);
    const { revision: since } = await keva.put("a", "old");
    await keva.putJson("a", [1]);
    const options = { key: "a", since, values: true };
    const [change] = await Array.fromAsync(keva.history(options));
    assert.deepEqual([change?.keyText(), change?.json()], ["a", [1]]);
    const [one] = await Array.fromAsync(keva.diff(options));
    assert.deepEqual([one?.keyText(), one?.before?.text(), one?.after?.json()], ["a", "old", [1]]);
  }));

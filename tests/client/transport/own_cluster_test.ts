/** A client whose members' addresses pass to another cluster. */

import assert from "node:assert/strict";
import { withMembers } from "../../../src/apps/cli/connect/connect.ts";
import type { ClusterConnectionSettings } from "../../../src/apps/cli/connect/credentials.ts";
import { type Fetch, KevaClient } from "../../../src/client/mod.ts";
import { withCluster } from "../../apps/cli/machines.ts";

for (const isSurveyed of [false, true]) {
  const nodes = isSurveyed ? "nodes that it knows by their status" : "its nodes";
  Deno.test(`KevaClient leaves ${nodes} for another cluster only at a given endpoint`, () =>
    withCluster((ours) =>
      withCluster(async (other) => {
        const hosts = new Map([["n1", ours], ["n2", ours]]);
        const fetch: Fetch = async (input, init) => {
          const { hostname, pathname } = new URL(String(input));
          const cluster = hosts.get(hostname);
          if (cluster === undefined) throw new TypeError("client error (Connect): refused");
          if (!isSurveyed && pathname.endsWith("/status")) {
            return new Response(null, { status: 403 });
          }
          const response = await cluster.node(hostname).fetch(input, init);
          const lacksOrigin = isSurveyed && cluster === ours && pathname.endsWith("/endpoints");
          return lacksOrigin
            ? Response.json({ ...await response.json(), origin: undefined })
            : response;
        };
        const keva = new KevaClient({ endpoints: ["n1:2"], fetch, timeoutMs: 60_000 });
        do await keva.ready(); while (keva.knownEndpoints.length < 2);
        hosts.delete("n1");
        await keva.put("k", "v");

        hosts.set("n2", other);
        await assert.rejects(keva.get("k"), { code: "unreachable" });
        await assert.rejects(keva.put("k", "v", { timeoutMs: 300 }));
        const { guard } = withMembers({} as ClusterConnectionSettings, keva);
        await assert.rejects(guard!(fetch)("http://n2:2/livez"), /another cluster/);

        hosts.set("n1", other);
        await keva.ready();
        hosts.delete("n1");
        assert.equal(await keva.get("k"), null);
        await keva.close();
      }, 2), 2));
}

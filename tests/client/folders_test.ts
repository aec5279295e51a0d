/** KevaClient.list() with a delimiter, against a node of this release and of an older one. */

import assert from "node:assert/strict";
import { latin1Text } from "../../src/base/mod.ts";
import { KevaClient, type TestCluster } from "../../src/mod.ts";
import { withCluster } from "../cli/machines.ts";
import { expectedEntries, folderKeys, folderQueries } from "../support/folder_model.ts";
import { fc } from "../support/property.ts";
import { problem } from "./fake_cluster.ts";

/** A client whose node refuses the delimiter as older releases do, from request `oldFrom` on. */
function clientOf(cluster: TestCluster, oldFrom: number) {
  const urls: string[] = [];
  const keva = new KevaClient({
    endpoints: ["n1"],
    discover: false,
    fetch: (input, init) =>
      urls.push(String(input)) > oldFrom && String(input).includes("delimiter")
        ? Promise.resolve(problem(400, { code: "parameterUnknown", effect: "none" }))
        : cluster.node("n1").fetch(input, init),
  });
  return { keva, urls };
}

Deno.test("KevaClient.list() returns the same folders from new nodes, old nodes and both", () =>
  withCluster(async (cluster) => {
    const sizes = fc.record({
      pageItems: fc.integer({ min: 1, max: 4 }),
      limit: fc.integer({ min: 1, max: 30 }),
    });
    await fc.assert(
      fc.asyncProperty(folderKeys, folderQueries, sizes, async (keys, query, size) => {
        const puts = keys.map((key) => ({ op: "put", key, value: key } as const));
        await cluster.client().txn({
          then: [{ op: "delete-range", start: "\0", all: true }, ...puts],
        });
        const { start, end, after, ...rest } = query;
        const bounds = { ...start && { start }, ...end && { end }, ...after && { after } };
        for (const oldFrom of [Infinity, 0, 1]) {
          const { keva } = clientOf(cluster, oldFrom);
          const entries = await Array.fromAsync(
            keva.list({ ...rest, ...bounds, ...size, values: true }),
          );
          assert.deepEqual(
            entries.map(({ key, folder }) => [latin1Text(key), folder === true]),
            expectedEntries(keys, query).slice(0, size.limit),
          );
          for (const entry of entries) if (!entry.folder) assert.deepEqual(entry.value, entry.key);
        }
      }),
    );
  }));

Deno.test("KevaClient.list() skips a large folder of an old node, and stays at its revision", () =>
  withCluster(async (cluster) => {
    const keys = [...Array.from({ length: 600 }, (_, i) => `a/${i}`), "b"];
    await Promise.all(keys.map((key) => cluster.client().put(key, "")));
    const { keva, urls } = clientOf(cluster, 0);
    const names: string[] = [];
    for await (const { key } of keva.list({ delimiter: "/", revision: "now" })) {
      names.push(latin1Text(key));
      await cluster.client().put("c/late", "");
    }
    assert.deepEqual([names, urls.length], [["a/", "b"], 3]);
    await assert.rejects(keva.list({ delimiter: "" }).next(), { code: "parameterUnknown" });
  }));

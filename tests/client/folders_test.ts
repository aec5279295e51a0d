/** KevaClient.list() with a delimiter. */

import assert from "node:assert/strict";
import { latin1Text } from "../../src/base/mod.ts";
import { withCluster } from "../apps/cli/machines.ts";
import { expectedEntries, folderKeys, folderQueries } from "../support/folder_model.ts";
import { fc } from "../support/property.ts";
import { clientOf } from "./real_client.ts";

Deno.test("KevaClient.list() returns the same folders with pages of any size", () =>
  withCluster(async (cluster) => {
    const sizes = fc.record({
      pageItems: fc.integer({ min: 1, max: 4 }),
      limit: fc.integer({ min: 1, max: 30 }),
    });
    await fc.assert(
      fc.property(folderKeys, folderQueries, sizes, async (keys, query, size) => {
        const puts = keys.map((key) => ({ op: "put", key, value: key } as const));
        await cluster.client().txn({
          then: [{ op: "delete-range", start: "\0", all: true }, ...puts],
        });
        const { start, end, after, ...rest } = query;
        const bounds = { ...start && { start }, ...end && { end }, ...after && { after } };
        const entries = await Array.fromAsync(
          clientOf(cluster).list({ ...rest, ...bounds, ...size, values: true }),
        );
        assert.deepEqual(
          entries.map(({ key, folder }) => [latin1Text(key), folder === true]),
          expectedEntries(keys, query).slice(0, size.limit),
        );
        for (const entry of entries) if (!entry.folder) assert.deepEqual(entry.value, entry.key);
      }),
    );
  }));

/** Items that are stored at the same time end as they would in the order of their file. */

import assert from "node:assert/strict";
import { ImportItemParser, ItemImporter } from "../../../src/apps/formats/mod.ts";
import { KevaError } from "../../../src/client/mod.ts";

const counter = { bytes: 0, items: 0, files: undefined, add() {}, addBytes() {}, clear() {} };

/** Imports items whose values say by how much they fill a quota. Those that make room are slow. */
async function importGrowths(growths: readonly number[]): Promise<number> {
  let used = 0;
  const importer = new ItemImporter({
    parallel: 4,
    reader: new ImportItemParser(undefined, assert.fail),
    counter,
    async put({ value }) {
      const growth = Number(new TextDecoder().decode(value));
      if (growth < 0) await new Promise((resolve) => setTimeout(resolve));
      if (used + growth > 0) {
        throw new KevaError({ code: "quotaExceeded", effect: "none", message: "full", next: "" });
      }
      used += growth;
      return true;
    },
  });
  const lines = growths.map((growth, at) => ({
    line: at + 1,
    value: { key: `k${at}`, value: `${growth}` },
  }));
  await importer.run(ReadableStream.from(lines), new AbortController().signal);
  return importer.stored;
}

Deno.test("an item gets the room that an earlier one makes, even if it arrives first", async () => {
  assert.equal(await importGrowths([-5, 3, 2, -1, 1, -4, 4]), 7);
});

Deno.test("an item for which there is no room ends the import", async () => {
  await assert.rejects(importGrowths([-5, 3, 3]), /line 3: full/);
});

Deno.test("the larger the values are, the fewer are written at once", async () => {
  for (const [bytes, expected] of [[100, 32], [300_000, 4], [1_500_000, 1]] as const) {
    let [running, most] = [0, 0];
    const importer = new ItemImporter({
      parallel: 32,
      reader: new ImportItemParser(undefined, assert.fail),
      counter,
      async put() {
        most = Math.max(most, ++running);
        await new Promise((resolve) => setTimeout(resolve));
        running--;
        return true;
      },
    });
    const value = "v".repeat(bytes);
    const lines = Array.from({ length: 40 }, (_, at) => ({
      line: at + 1,
      value: { key: `k${at}`, value },
    }));
    await importer.run(ReadableStream.from(lines), new AbortController().signal);
    assert.deepEqual([most, importer.stored], [expected, 40]);
  }
});

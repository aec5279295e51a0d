/** Reads of value files at places that they do not have. */

import assert from "node:assert/strict";
import { FileReader } from "../../src/values/reader.ts";
import { SimDisk } from "../support/sim_disk.ts";
import { VirtualClock } from "../support/virtual_clock.ts";

Deno.test("a long read allocates no more than the file has", async () => {
  const disk = new SimDisk();
  disk.makeDirectory("values");
  const reader = new FileReader({ disk, clock: new VirtualClock(), path: "values" }, {
    neverBlocks: true,
  });
  disk.open(reader.pathOf(1), "create").writeAt(0, Uint8Array.of(1, 2, 3));
  for (const [offset, expected] of [[1, [2, 3]], [9, []]] as const) {
    const bytes = await reader.read(1, { offset, length: 2 ** 26, reopens: false });
    assert.deepEqual([[...bytes], bytes.buffer.byteLength], [expected, expected.length]);
  }
});

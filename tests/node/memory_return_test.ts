import assert from "node:assert/strict";
import { MemoryReturn } from "../../src/node/memory_return.ts";
import { VirtualClock } from "../support/virtual_clock.ts";

Deno.test("MemoryReturn acts once after many deletes, and again after the next snapshot", () => {
  const clock = new VirtualClock();
  let [returns, applied] = [0, 0];
  const memory = new MemoryReturn({ clock, process: { returnMemory: () => returns++ } });
  /** The sizes of the state in MiB, a second apart. */
  const returnsAfter = (sizes: number[], snapshot = 0): number => {
    for (const mib of sizes) {
      clock.stall(1_000);
      memory.tick({ sizeBytes: mib * 2 ** 20, applied: ++applied, tidyHistory() {} }, snapshot);
    }
    return returns;
  };
  assert.equal(returnsAfter([15, 0, 0, 0, 400, 310, 310, 310]), 0);
  assert.equal(returnsAfter([200, 100, 10]), 0, "the deletes go on");
  assert.equal(returnsAfter([10, 10, 10, 10]), 1);
  assert.equal(returnsAfter([10, 10, 10], applied), 2);
  assert.equal(returnsAfter([10, 10, 10], applied), 2);
});

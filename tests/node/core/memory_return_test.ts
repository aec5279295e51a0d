import assert from "node:assert/strict";
import { MemoryReleaseScheduler } from "../../../src/node/core/memory_return.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

const MIB = 2 ** 20;

function usageOf(residentMib: number, heapMib: number) {
  const [residentBytes, heapBytes] = [residentMib * MIB, heapMib * MIB];
  return { cpuSeconds: 0, residentBytes, heapBytes, bufferBytes: 0, openFiles: undefined };
}

Deno.test("MemoryReturn acts once after many deletes, and again after the next snapshot", () => {
  const clock = new VirtualClock();
  let [returns, applied] = [0, 0];
  const memory = new MemoryReleaseScheduler({
    clock,
    process: { usage: () => usageOf(0, 0), returnMemory: () => returns++ },
  });
  /** The sizes of the state in MiB, a second apart. */
  const returnsAfter = (sizes: number[], snapshot = 0): number => {
    for (const mib of sizes) {
      clock.stall(1_000);
      memory.tick({ sizeBytes: mib * 2 ** 20, applied: ++applied }, snapshot);
    }
    return returns;
  };
  assert.equal(returnsAfter([15, 0, 0, 0, 400, 310, 310, 310]), 0);
  assert.equal(returnsAfter([200, 100, 10]), 0, "the deletes go on");
  assert.equal(returnsAfter([10, 10, 10, 10]), 1);
  assert.equal(returnsAfter([10, 10, 10], applied), 2);
  assert.equal(returnsAfter([10, 10, 10], applied), 2);
});

Deno.test("MemoryReturn acts once when a node that has grown comes to rest", () => {
  const clock = new VirtualClock();
  let [returns, usage] = [0, usageOf(0, 0)];
  const process = { usage: () => usage, returnMemory: () => returns++ };
  const memory = new MemoryReleaseScheduler({ clock, process });
  const returnsAfter = (residentMib: number, cpuShare: number): number => {
    for (let second = 0; second < 20; second++) {
      usage = { ...usageOf(residentMib, 0), cpuSeconds: usage.cpuSeconds + cpuShare };
      clock.stall(1_000);
      memory.tick({ sizeBytes: 0, applied: 0 }, 0);
    }
    return returns;
  };
  assert.equal(returnsAfter(100, 1), 0);
  assert.equal(returnsAfter(200, 1), 0, "the node is busy");
  assert.equal(returnsAfter(200, 0.02), 1);
  assert.equal(returnsAfter(210, 0.02), 1, "it has hardly grown");
});

Deno.test("A node that never rests returns memory every two minutes, but only if it grows", () => {
  const returns = [0, 0.1].map((mibPerSecond) => {
    const clock = new VirtualClock();
    let [count, usage] = [0, usageOf(0, 0)];
    const process = { usage: () => usage, returnMemory: () => count++ };
    const memory = new MemoryReleaseScheduler({ clock, process });
    for (let second = 0; second < 660; second++) {
      usage = { ...usageOf(100 + second * mibPerSecond, 0), cpuSeconds: second };
      clock.stall(1_000);
      memory.tick({ sizeBytes: 0, applied: 0 }, 0);
    }
    return count;
  });
  assert.deepEqual(returns, [0, 5]);
});

Deno.test("Memory that was returned during a burst is returned again at rest", () => {
  const clock = new VirtualClock();
  let [returns, usage] = [0, usageOf(0, 0)];
  const process = { usage: () => usage, returnMemory: () => returns++ };
  const memory = new MemoryReleaseScheduler({ clock, process });
  const seen = [[100, 1], [250, 1], [250, 0], [250, 0]].map(([residentMib, cpuShare]) => {
    for (let second = 0; second < 130; second++) {
      usage = { ...usageOf(residentMib!, 0), cpuSeconds: usage.cpuSeconds + cpuShare! };
      clock.stall(1_000);
      memory.tick({ sizeBytes: 0, applied: 0 }, 0);
    }
    return returns;
  });
  assert.deepEqual(seen, [0, 1, 2, 2]);
});

Deno.test("MemoryReturn acts once after a start that has loaded much data", () => {
  const returns = [0, 4 * MIB].map((sizeBytes) => {
    const clock = new VirtualClock();
    let count = 0;
    const process = { usage: () => usageOf(100, 0), returnMemory: () => count++ };
    const memory = new MemoryReleaseScheduler({ clock, process });
    memory.loaded(sizeBytes);
    for (let second = 0; second < 30; second++) {
      memory.tick({ sizeBytes, applied: 1 }, 1);
      assert.ok(second > 3 || count === 0, "the first requests come first");
      clock.stall(1_000);
    }
    return count;
  });
  assert.deepEqual(returns, [0, 1]);
});

import assert from "node:assert/strict";
import { MemoryGuard } from "../../src/base/mod.ts";
import { VirtualClock } from "../support/virtual_clock.ts";

const MIB = 2 ** 20;
const MARK_MIB = 200;

/** A process that makes half a MiB of garbage in each millisecond, and has spare room in its heap. */
async function run(
  liveMib: number,
  spareMib = 0,
): Promise<{ peakMib: number; collections: number }> {
  const clock = new VirtualClock();
  let [freedAt, peakMib, collections] = [clock.now(), 0, 0];
  const usedMib = () => liveMib + spareMib + (clock.now() - freedAt) / 2;
  const process = {
    privateBytes: () => usedMib() * MIB,
    freeMemoryNow: ({ shrinksHeap = false } = {}) => {
      [peakMib, freedAt] = [Math.max(peakMib, usedMib()), clock.now()];
      if (shrinksHeap) spareMib = 0;
      collections++;
    },
  };
  using _guard = new MemoryGuard({ clock, process }, MARK_MIB * MIB);
  await clock.advance(10_000);
  return { peakMib, collections };
}

Deno.test("MemoryGuard frees garbage just above its mark, and not before", async () => {
  const { peakMib, collections } = await run(100);
  assert.ok(peakMib > MARK_MIB && peakMib <= MARK_MIB + 5, `${peakMib} MiB`);
  assert.ok(collections >= 45 && collections <= 50, `${collections} collections`);
});

Deno.test("MemoryGuard lets garbage gather if live data has passed the mark", async () => {
  assert.equal((await run(MARK_MIB + 20)).peakMib, MARK_MIB + 30);
});

Deno.test("MemoryGuard shrinks the heap only if a collection leaves too little room", async () => {
  assert.ok((await run(MARK_MIB - 21, 20)).peakMib <= MARK_MIB + 5);
  assert.deepEqual(await run(80, 20), await run(100));
});

import assert from "node:assert/strict";
import { computeBudget } from "../../../src/node/space/budget.ts";

const MIB = 1024 * 1024;
const USUAL = { hasReserve: true, free: 100, spare: 15, stored: 50, wasLow: false };

/** In MiB. A checkpoint of 8 and copies of 4 need a reserve of 15. */
const ROWS: [what: string, Partial<typeof USUAL>, [reserve: number, room: number, low: boolean]][] =
  [
    ["the spare file holds the reserve", {}, [15, 98, false]],
    ["a released spare file gives no room", { free: 115, spare: 0 }, [15, 98, false]],
    ["only the margin is left", { free: 2 }, [15, 0, true]],
    ["another program has taken the reserve", { free: 0, spare: 5 }, [15, -12, true]],
    ["little room is still room", { free: 3 }, [15, 1, false]],
    ["little room does not end being low", { free: 3, wasLow: true }, [15, 1, true]],
    ["more room ends it", { free: 4, wasLow: true }, [15, 2, false]],
    ["a nearly empty node needs no reserve", { free: 3, spare: 0, stored: 1 }, [0, 3, false]],
    ["an old format has none", { hasReserve: false, free: 1, spare: 0 }, [0, 1, false]],
  ];

for (const [what, differences, expected] of ROWS) {
  Deno.test(`disk budget: ${what}`, () => {
    const { hasReserve, free, spare, stored, wasLow } = { ...USUAL, ...differences };
    const { reserveBytes, roomBytes, isLow } = computeBudget(
      {
        hasReserve,
        freeBytes: free * MIB,
        spareBytes: spare * MIB,
        storedBytes: stored * MIB,
        checkpointBytes: 8 * MIB,
        copiedBytesMax: 4 * MIB,
      },
      { isLow: wasLow },
    );
    assert.deepEqual([reserveBytes / MIB, roomBytes / MIB, isLow], expected);
  });
}

/** When snapshots are due. */

import assert from "node:assert/strict";
import {
  affordableAfterMs,
  checkpointCostBytes,
  isSnapshotDue,
  slowsStart,
} from "../../../src/node/snapshots/schedule.ts";

const MIB = 1024 ** 2;
const settings = { snapshotBytes: 64 * MIB, snapshotEntries: 100_000 };

type Case = {
  dataMib: number;
  entryBytes: number;
  phase?: number;
  freeMib?: number;
  changes?: number;
};

/** The log from the start until the first snapshot. */
function firstLog({ dataMib, entryBytes, phase = 0, freeMib = Infinity, changes = 1 }: Case) {
  for (let entries = 1;; entries++) {
    const isDue = isSnapshotDue({
      settings,
      state: { applied: entries, sizeBytes: dataMib * MIB },
      log: { entries, bytes: entries * entryBytes, changes: entries * changes },
      phase,
      diskFreeBytes: () => freeMib * MIB,
    });
    if (isDue) return { entries, mib: Math.round(entries * entryBytes / MIB) };
  }
}

Deno.test("A snapshot is due after its setting, or after as many bytes as it will write", () => {
  const mibs = [1, 60, 100, 1_024].map((dataMib) => firstLog({ dataMib, entryBytes: 4_096 }).mib);
  assert.deepEqual(mibs, [64, 64, 100, 1_024]);
});

Deno.test("The log stays shorter on a disk with little room", () => {
  assert.equal(firstLog({ dataMib: 1_024, entryBytes: 4_096, freeMib: 3_000 }).mib, 256);
  assert.equal(firstLog({ dataMib: 1_024, entryBytes: 4_096, freeMib: 3_100 }).mib, 1_024);
});

Deno.test("Small entries are limited by their number, which grows with the state", () => {
  const counts = [1, 200, 300].map((dataMib) => firstLog({ dataMib, entryBytes: 100 }).entries);
  assert.deepEqual(counts, [100_000, 100_000, 200_000]);
});

Deno.test("A transaction counts as many entries as it changes items", () => {
  const logs = [1, 300].map((dataMib) => firstLog({ dataMib, entryBytes: 800, changes: 8 }));
  assert.deepEqual(logs.map(({ entries }) => entries), [12_500, 25_000]);
});

Deno.test("Voters take their snapshots in turn", () => {
  const logs = (entryBytes: number) =>
    [0, 1 / 3, 2 / 3].map((phase) => firstLog({ dataMib: 120, entryBytes, phase }));
  assert.deepEqual(logs(8_192).map(({ mib }) => mib), [120, 130, 140]);
  assert.deepEqual(logs(100).map(({ entries }) => entries), [100_000, 66_667, 33_334]);
});

Deno.test("A checkpoint that only shortens a start waits longer the more it writes", () => {
  const isWorthwhile = (mib: number, changes: number, seconds: number) => {
    const state = { applied: 1_000, sizeBytes: mib * MIB };
    const log = { entries: 1_000, bytes: 100 * changes, changes };
    const growth = { settings, state, log, phase: 0 };
    return slowsStart(growth, 1_000 * seconds) && affordableAfterMs(growth) <= 1_000 * seconds;
  };
  assert.deepEqual([5, 15].map((seconds) => isWorthwhile(6, 20_000, seconds)), [false, true]);
  assert.deepEqual([15, 150].map((seconds) => isWorthwhile(30, 90_000, seconds)), [false, true]);
  assert.equal(isWorthwhile(30, 20_000, 1_000), false, "loading takes longer than the log");
});

Deno.test("Checkpoints write a sixth of the log at most, unless the data is hardly larger", () => {
  const logMib = (checkpointMib: number, dataMib: number) => {
    const sizes = { checkpointBytes: checkpointMib * MIB, dataBytes: dataMib * MIB };
    return firstLog({ dataMib: checkpointCostBytes(sizes) / MIB, entryBytes: 32_768 }).mib;
  };
  assert.deepEqual([logMib(2, 100), logMib(16, 1_024), logMib(128, 8_192)], [64, 96, 768]);
  assert.deepEqual([logMib(128, 200), logMib(128, 50)], [200, 128]);
});

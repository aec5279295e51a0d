/** When a snapshot is taken, and when the log before it is deleted. */

import assert from "node:assert/strict";
import {
  planSnapshot,
  type SnapshotFacts,
  type SnapshotReason,
} from "../../../src/node/snapshots/plan.ts";
import {
  type Deletion,
  holderOfLog,
  keepsFallback,
  type LogHolder,
  type StoredSizes,
} from "../../../src/node/snapshots/retention_rules.ts";

const MIB = 1024 * 1024;
const SIZES: StoredSizes = {
  space: {
    hasReserve: true,
    isLow: false,
    isTight: false,
    roomBytes: 9_000 * MIB,
    hasLoans: false,
  },
  snapshotBytes: 64 * MIB,
  dataBytes: 200 * MIB,
  logBytes: 10 * MIB,
  newestBytes: MIB,
  nextBytes: MIB,
  unusedValueBytes: 0,
};
const withLog = (mib: number, entries = 100) => ({
  growth: {
    settings: { snapshotBytes: 64 * MIB, snapshotEntries: 100_000 },
    state: { applied: entries, sizeBytes: 6 * MIB },
    log: { bytes: mib * MIB, entries, changes: entries },
    phase: 0,
    diskFreeBytes: () => 9_000 * MIB,
  },
});
const IDLE: SnapshotFacts = {
  ...withLog(10),
  dataBytes: SIZES.dataBytes,
  behind: [],
  canBegin: true,
  isRefPending: false,
  isRequested: false,
  isReplaying: false,
  isCaughtUp: true,
  isDeleting: false,
  hasFailed: false,
  startNeedsValues: false,
  sizes: SIZES,
  logAgeMs: 0,
  sinceMs: { taken: 1e6, freed: 1e6, applied: 1e6, helpful: 0 },
};
const since = (ms: Partial<SnapshotFacts["sinceMs"]>) => ({ sinceMs: { ...IDLE.sinceMs, ...ms } });
const FILLING = { sizes: { ...SIZES, space: { ...SIZES.space, roomBytes: 15 * MIB } } };
const UNUSED = { sizes: { ...SIZES, unusedValueBytes: 70 * MIB } };
const CATCHING_UP = { behind: [{ isUp: true, hasLog: true }] };
const ABSENT = { behind: [{ isUp: false, hasLog: true }] };
const MANY = withLog(1, 20_000);
const grownFrom = (newestBytes: number) => ({
  ...MANY,
  ...since({ applied: 0, helpful: 2_000 }),
  sizes: { ...SIZES, newestBytes, nextBytes: 4 * MIB },
});

const PLANS: [string, Partial<SnapshotFacts>, SnapshotReason | null][] = [
  ["a short log", {}, null],
  ["a request", { isRequested: true, ...CATCHING_UP }, "requested"],
  ["a request during a snapshot", { isRequested: true, canBegin: false }, null],
  ["a request just after one", { isRequested: true, isRefPending: true }, null],
  ["a long log", withLog(64), "longLog"],
  ["a long log at the start", { ...withLog(64), isReplaying: true }, null],
  ["a long log that a follower needs", { ...withLog(64), ...CATCHING_UP }, null],
  ["a log as large as a transfer", { ...withLog(200), ...CATCHING_UP }, "longLog"],
  ["a long log and an absent follower", { ...withLog(64), ...ABSENT }, "longLog"],
  ["a filling disk", { ...FILLING, ...CATCHING_UP }, "space"],
  ["a filling disk during a deletion", { ...FILLING, isDeleting: true }, null],
  ["unused values", UNUSED, "waste"],
  ["unused values again", { ...UNUSED, ...since({ freed: 4_000 }) }, null],
  ["unused values and a follower", { ...UNUSED, ...CATCHING_UP }, null],
  ["a log of deleted items", { ...withLog(20), sizes: { ...SIZES, dataBytes: 0 } }, "waste"],
  ["many changes", MANY, "start"],
  ["a burst of changes", { ...MANY, ...since({ applied: 0 }) }, null],
  ["lasting changes", { ...MANY, ...since({ applied: 0, helpful: 2_000 }) }, "start"],
  ["growing data without a checkpoint", grownFrom(0), "start"],
  ["growing data after a large checkpoint", grownFrom(3 * MIB), null],
  ["many changes and an absent follower", { ...MANY, ...ABSENT }, null],
  ["a start that needs values", { startNeedsValues: true, ...ABSENT }, "start"],
];

for (const [what, facts, reason] of PLANS) {
  Deno.test(`planSnapshot(): ${what} gives ${reason}`, () => {
    assert.equal(planSnapshot({ ...IDLE, ...facts }), reason);
  });
}

Deno.test("the backup holds the log, and followers do if space is short, each for a limited time", () => {
  const lastRoom = { isSpaceShort: true, isSaving: true, isLastRoom: true };
  const rows: [Partial<Deletion>, LogHolder | null][] = [
    [{ waitedMs: { backup: 119_999, follower: 0 } }, "backup"],
    [{ waitedMs: { backup: 120_000, follower: 0 } }, null],
    [{ has: { backup: 10, follower: 9 } }, null],
    [{ isSpaceShort: true, waitedMs: { backup: 60_000, follower: 4_999 } }, "follower"],
    [{ isSpaceShort: true, waitedMs: { backup: 60_000, follower: 5_000 } }, null],
    [{ isSpaceShort: true, has: { backup: 9, follower: 10 } }, null],
    [{ isSpaceShort: true, isSaving: true, waitedMs: { backup: 4_999, follower: 0 } }, "backup"],
    [{ isSpaceShort: true, isSaving: true, waitedMs: { backup: 5_000, follower: 0 } }, "follower"],
    [{ ...lastRoom, waitedMs: { backup: 299, follower: 0 } }, "backup"],
    [{ ...lastRoom, waitedMs: { backup: 300, follower: 0 } }, "follower"],
  ];
  const usual = {
    index: 10,
    waitedMs: { backup: 0, follower: 0 },
    isSpaceShort: false,
    isSaving: false,
    isLastRoom: false,
    has: { backup: 9, follower: 9 },
  };
  for (const [row, holder] of rows) assert.equal(holderOfLog({ ...usual, ...row }), holder);
});

Deno.test("the fallback is kept unless it is large, keeps many values, or space is short", () => {
  const tight = { ...SIZES, space: { ...SIZES.space, isTight: true } };
  assert.deepEqual([keepsFallback(SIZES, 20 * MIB), keepsFallback(SIZES, 21 * MIB)], [true, false]);
  for (const sizes of [UNUSED.sizes, FILLING.sizes, tight]) assert.ok(!keepsFallback(sizes, MIB));
});

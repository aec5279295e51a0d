/** A few seconds of the endurance run, and tests that its verdict finds leaks and missing load. */

import assert from "node:assert/strict";
import { LOADS } from "./endurance/loads.ts";
import { faultsOf, reportText } from "./endurance/report.ts";
import { type Endurance, runEndurance, type Sample, type Tally } from "./endurance/run.ts";

const MIB = 2 ** 20;
/** Half an hour. */
const SAMPLES = 360;
/** See chaos_test.ts. */
const OPTIONS = { sanitizeResources: false };

Deno.test("endurance: every kind of load gets right answers", OPTIONS, async () => {
  const loads = LOADS.map((load) => ({ ...load, everyMs: 1_000 }));
  const run = await runEndurance({ durationMs: 4_000, loads });
  const report = reportText(run);
  const served = [...run.tallies].filter(([, { done, wrong }]) => done > 0 && wrong === 0);
  assert.deepEqual(served.map(([name]) => name), LOADS.map(({ name }) => name), report);
  for (const samples of run.samples.values()) {
    assert.ok(Object.values(samples[0] as Sample).every((value) => value > 0), report);
  }
  assert.match(
    report,
    /too short.*idempotency keys, the log of n1, the cache of n1, the history of n1/,
  );
});

/** Saw-teeth of different lengths, and single peaks. `leak` is added evenly over the whole time. */
function runWith(
  leak: Partial<Sample>,
  { phase = 0, tally = {} as Partial<Tally> } = {},
): Endurance {
  const samples = Array.from({ length: SAMPLES }, (_, at) => {
    const tooth = (length: number): number => (at + phase) % length / length;
    const leaked = (name: keyof Sample): number => (leak[name] ?? 0) * at / SAMPLES;
    const peak = at % 97 === 0 ? 30 : 0;
    return {
      memoryBytes: (120 + 20 * tooth(50) + peak) * MIB + leaked("memoryBytes"),
      descriptors: Math.round(40 + 6 * tooth(7) + peak + leaked("descriptors")),
      diskBytes: (20 + 8 * tooth(23) + peak) * MIB + leaked("diskBytes"),
    };
  });
  return {
    samples: new Map([["n1", samples]]),
    tallies: new Map([["REST", { done: 100, unavailable: 5, wrong: 0, ...tally }]]),
    unsteady: [],
    cores: 0,
  };
}

Deno.test("endurance: saw-teeth and peaks are flat, a leak smaller than they are is not", () => {
  for (let phase = 0; phase < 50; phase++) {
    const faults = (leak: Partial<Sample>): string[] => faultsOf(runWith(leak, { phase }));
    assert.deepEqual(faults({}), []);
    assert.deepEqual(faults({ memoryBytes: -30 * MIB }), []);
    assert.deepEqual(faults({ memoryBytes: 12 * MIB }), ["n1 memory, MiB is not flat"]);
    assert.deepEqual(faults({ descriptors: 8 }), ["n1 descriptors is not flat"]);
    assert.deepEqual(faults({ diskBytes: 4 * MIB }), ["n1 disk, MiB is not flat"]);
  }
});

Deno.test("endurance: a run fails without samples, without load, or with a wrong answer", () => {
  const faults = (tally: Partial<Tally>): string => faultsOf(runWith({}, { tally })).join();
  assert.match(faults({ done: 0, unavailable: 0 }), /only 0 of 0 rounds/);
  assert.match(faults({ unavailable: 20 }), /only 100 of 120 rounds/);
  assert.match(faults({ wrong: 1, firstError: "stale" }), /wrong answers, first stale/);
  assert.equal(faultsOf({ ...runWith({}), samples: new Map([["n1", []]]) }).length, 3);
});

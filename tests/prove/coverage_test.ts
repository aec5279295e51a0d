/** The check of coverage must be able to fail. */

import assert from "node:assert/strict";
import { coverageOf, percent } from "./coverage.ts";

const LCOV = [
  "SF:/keva/src/state/kv/a.ts",
  "DA:1,3",
  "DA:2,0",
  "BRDA:1,0,0,-",
  "SF:/keva/src/api/b.ts",
  "DA:1,1",
]
  .join("\n");

Deno.test("coverage counts the lines and branches of one folder", () => {
  const { lines, branches, missed } = coverageOf("state/kv", LCOV);
  assert.deepEqual([percent(lines), percent(branches), missed], [50, 0, ["src/state/kv/a.ts:2"]]);
});

Deno.test("coverage fails for a folder that the report lacks", () => {
  assert.throws(() => coverageOf("consensus/raft", LCOV), /no file in src\/consensus\/raft/);
});

/** The command line of the overload run. */

import { buildBinary } from "../../../tools/build.ts";
import { orUsage, taskFlags } from "../../../tools/command_line.ts";
import { ROOT } from "../../../tools/paths.ts";
import { skipLine } from "../../../tools/test_output.ts";
import { BINARY } from "../support/cluster.ts";
import { CONTROL_GROUPS } from "./control_group.ts";
import { LOADS } from "./loads.ts";
import { reportText, runOverload } from "./run.ts";

const USAGE = `deno task overload [--mib N] [--seconds S] [--key-bytes N] [--only PATTERN]

  --mib N         the limit on the memory of each node (default 256)
  --seconds S     how long the loads go on, besides the time for the snapshot (default 120)
  --key-bytes N   the length of the keys that fill the quota (default 1000)
  --only PATTERN  runs only the loads whose name matches`;

const flags = taskFlags(USAGE, {
  mib: "count",
  seconds: "amount",
  "key-bytes": "count",
  only: "text",
});
const { mib = 256, seconds = 120, only = "" } = flags;
const loads = orUsage(USAGE, () => {
  const chosen = LOADS.filter(({ name }) => RegExp(only).test(name));
  if (chosen.length > 0) return chosen;
  throw new Error(`no load matches "${only}": ${LOADS.map(({ name }) => name).join(", ")}`);
});
const unmet = CONTROL_GROUPS();
if (unmet !== undefined) {
  console.log(skipLine({ test: "the overload run", reason: unmet }));
  Deno.exit(0);
}
// A binary that E2E_BINARY names is used as it is.
if (BINARY === `${ROOT}/dist/keva`) await buildBinary();
const run = await runOverload({
  memoryBytes: mib * 2 ** 20,
  durationMs: seconds * 1_000,
  keyBytes: flags["key-bytes"],
  loads,
  say: (line) => console.log(line),
});
console.log(`\n${reportText(run)}`);
Deno.exit(run.faults.length === 0 ? 0 : 1);

/** The command line of the endurance run. */

import { buildBinary } from "../../../tools/build.ts";
import { orUsage, taskFlags } from "../../../tools/command_line.ts";
import { ROOT } from "../../../tools/paths.ts";
import { BINARY } from "../support/cluster.ts";
import { LOADS } from "./loads.ts";
import { faultsOf, reportText } from "./report.ts";
import { runEndurance } from "./run.ts";

const USAGE = `deno task endurance [--minutes M] [--pace N] [--only TEXT] [--plain]

  --minutes M  how long the load runs (default 60)
  --pace N     multiplies the rates of all loads (default 1)
  --only TEXT  runs only the loads that have this in their name
  --plain      without TLS, and without keys for the nodes`;

const { minutes = 60, pace = 1, only = "", plain } = taskFlags(USAGE, {
  minutes: "amount",
  pace: "amount",
  only: "text",
  plain: "switch",
});
const loads = orUsage(USAGE, () => {
  const chosen = LOADS.filter(({ name }) => name.includes(only));
  if (chosen.length > 0) return chosen;
  throw new Error(`no load has "${only}" in its name: ${LOADS.map(({ name }) => name).join(", ")}`);
});
// A binary that E2E_BINARY names is used as it is.
if (BINARY === `${ROOT}/dist/keva`) await buildBinary();
const run = await runEndurance({
  durationMs: minutes * 60_000,
  isPlain: plain,
  pace,
  loads,
  say: (line) => console.log(line),
});
console.log(`\n${reportText(run)}`);
Deno.exit(faultsOf(run).length === 0 ? 0 : 1);

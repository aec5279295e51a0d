/** The command line of the abuse run. */

import { buildBinary } from "../../../tools/build.ts";
import { taskFlags } from "../../../tools/command_line.ts";
import { ROOT } from "../../../tools/paths.ts";
import { BINARY } from "../support/cluster.ts";
import { runAbuse } from "./run.ts";

const USAGE = `deno task abuse [--minutes M] [--busy N]

  --minutes M  how long connections stall, close and reset (default 20)
  --busy N     how many other programs keep a processor busy (default: one for each)`;

const { minutes = 20, busy = navigator.hardwareConcurrency } = taskFlags(USAGE, {
  minutes: "amount",
  busy: "seed",
});
// A binary that E2E_BINARY names is used as it is.
if (BINARY === `${ROOT}/dist/keva`) await buildBinary();
const say = (line: string) => console.log(`${new Date().toISOString().slice(11, 19)} ${line}`);
await runAbuse({ durationMs: minutes * 60_000, busy, say });
Deno.exit(0);

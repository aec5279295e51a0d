/** Measures the duration of commands, compared with `deno run` of an empty file. */

import { printed } from "../../tests/e2e/support/process.ts";
import { isSingleBinary } from "../../tools/build.ts";
import { libraryOf } from "../../tools/launcher.ts";
import type { Goal } from "../comparison.ts";
import type { Target } from "../target.ts";
import { type Experiment, Results, turnsOf } from "./experiment.ts";

const RUNS_PER_ROUND = 5;
const GOAL: Goal = { of: "keva", relation: "≤", bound: 1.3 };

export const commands: Experiment = {
  name: "time of a command",
  run: (stage) =>
    stage.withAll(stage.targets.filter((name) => name !== "etcd"), async (targets) => {
      // The first run only fills caches.
      for (const target of targets) await time(target, new Results());
      const results = new Results();
      for (const target of turnsOf(targets, stage.rounds * RUNS_PER_ROUND)) {
        await time(target, results);
      }
      return results.series;
    }),
};

async function time(target: Target, results: Results): Promise<void> {
  const binary = Deno.realPathSync(target.binary!);
  // A launcher brings its own Deno, which may have another version than that of the benchmark.
  const deno = isSingleBinary(binary) ? Deno.execPath() : `${libraryOf(binary)}/deno`;
  const msOf = async (program: string, args: string[]) => {
    const env = { DENO_NO_UPDATE_CHECK: "1", DENO_DIR: `${target.directory}/cache` };
    const startMs = performance.now();
    await printed(program, { args, env });
    return performance.now() - startMs;
  };
  const empty = `${target.directory}/empty.mjs`;
  await Deno.writeTextFile(empty, "");
  const emptyMs = await msOf(deno, ["run", "--no-config", "--no-lock", empty]);
  results.add(target, { name: "empty program: ms", value: emptyMs });
  // The key is in a folder, as most are, because `put` then also looks at the keys beside it.
  for (const args of [["put", "app/greeting", "hello"], ["get", "app/greeting"]]) {
    const ms = await msOf(binary, [...args, "--endpoints", `127.0.0.1:${target.ports[0]}`]);
    const name = `keva ${args[0]}`;
    results.add(target, { name: `${name}: ms`, value: ms });
    results.add(target, { name: `${name} to empty program`, value: ms / emptyMs, goal: GOAL });
  }
}

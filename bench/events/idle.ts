/** Measures the CPU time of three nodes that get no requests. */

import { atMost } from "../comparison.ts";
import { fill } from "../measure.ts";
import { cpuSecondsOf } from "../usage.ts";
import { type Experiment, pause, REST_MS, Results, USUAL } from "./experiment.ts";

const ROUND_MS = 10_000;

/** Idle clusters hardly disturb each other, so all are measured at the same time. */
export const idle: Experiment = {
  name: "idle CPU",
  run: (stage) =>
    stage.withAll(stage.targets, async (targets) => {
      const results = new Results();
      for (const target of targets) await fill(target, { ...USUAL, keys: 1_000 });
      await pause(REST_MS * stage.scale);
      await Promise.all(targets.map(async (target) => {
        const { nodes } = target;
        const cpuMs = () => nodes.reduce((sum, { pid }) => sum + 1000 * cpuSecondsOf(pid), 0);
        for (let round = 0; round < stage.rounds; round++) {
          const [beforeMs, startMs] = [cpuMs(), performance.now()];
          await pause(ROUND_MS * stage.scale);
          const value = (cpuMs() - beforeMs) / nodes.length / (performance.now() - startMs) * 1000;
          results.add(target, { name: "idle node: CPU ms per s", value, goal: atMost(1) });
        }
      }));
      return results.series;
    }),
};

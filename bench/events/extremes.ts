/** Measures how long others wait during extreme requests to etcd's API, and the memory of the node. */

import { output } from "../../tests/e2e/support/process.ts";
import type { Series } from "../comparison.ts";
import { EXTREMES } from "../etcd/extremes.ts";
import type { Target, TargetNode } from "../target.ts";
import { type Experiment, rssBytes, seriesOf } from "./experiment.ts";
import { longestWait } from "./long.ts";

const CLIENT = new URL("../etcd/extremes.ts", import.meta.url).pathname;
const GOAL = { of: "keva", relation: "≤", bound: 50 } as const;
const RSS_INTERVAL_MS = 50;

export const extremes: Experiment = {
  name: "extreme requests",
  run: async (stage) =>
    stage.targets.includes("keva") ? await stage.with("keva", measureAll, { alone: true }) : [],
};

async function measureAll(target: Target): Promise<Series[]> {
  const rows: Series[] = [];
  for (const name of Object.keys(EXTREMES)) {
    // In a process of its own, so that it does not delay the client that waits.
    const args = ["run", "-A", "--no-check", CLIENT, String(target.ports[0]), name];
    const running = output(Deno.execPath(), { args, timeoutMs: 300_000 });
    let peakBytes = 0;
    const timer = setInterval(
      () => peakBytes = Math.max(peakBytes, ...rssBytes(target)),
      RSS_INTERVAL_MS,
    );
    const waitMs = await longestWait(target, target.nodes[0] as TargetNode, 0, running);
    clearInterval(timer);
    const { code, stderr } = await running;
    if (code !== 0) throw new Error(`${name}: ${stderr}`);
    rows.push(
      seriesOf(`${name}: others wait ms`, GOAL, { keva: waitMs }, (ms) => [ms]),
      seriesOf(`${name}: RSS MiB`, null, { keva: peakBytes }, (bytes) => [bytes / 1024 ** 2]),
    );
  }
  return rows;
}

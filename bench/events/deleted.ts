/** Measures how much memory a node gives back after all of its items were deleted. */

import { BINARY } from "../../tests/e2e/support/cluster.ts";
import { fill } from "../measure.ts";
import type { Target, TargetName } from "../target.ts";
import { type Experiment, msOf, pause, rssBytes, seriesOf } from "./experiment.ts";

const DATA = { keys: 100_000, valueBytes: 3_000 };
const REST_MS = 20_000;

export const deleted: Experiment = {
  name: "mass delete",
  run: async (stage) => {
    const seen: Partial<Record<TargetName, number[][]>> = {};
    for (const name of stage.targets.filter((name) => name !== "etcd")) {
      seen[name] = await stage.with(name, memoryOf, { alone: true });
    }
    return ["before", "after"].map((when, at) =>
      seriesOf(`${when} 300 MB are deleted: RSS MiB`, null, seen, (mib) => mib[at] ?? [])
    );
  },
};

async function memoryOf(target: Target): Promise<number[][]> {
  const mib = () => rssBytes(target).map((bytes) => bytes / 1024 ** 2);
  await fill(target, DATA);
  const before = mib();
  await msOf([BINARY, "delete", "--prefix", "", "--all", "-e", `127.0.0.1:${target.ports[0]}`]);
  await pause(REST_MS);
  return [before, mib()];
}

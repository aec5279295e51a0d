/** All experiments. */

import { commands } from "./commands.ts";
import { durability } from "./disk.ts";
import type { Experiment } from "./experiment.ts";
import { FAILOVERS } from "./failover.ts";
import { besideFlood } from "./flood.ts";
import { floodMemory } from "./flood_memory.ts";
import { idle } from "./idle.ts";
import { MEMORIES } from "./memory.ts";
import { OVERWRITES } from "./overwrites.ts";
import { RESTARTS } from "./restart.ts";

export const EXPERIMENTS: readonly Experiment[] = [
  commands,
  idle,
  ...FAILOVERS,
  ...RESTARTS,
  ...MEMORIES,
  ...OVERWRITES,
  durability,
  besideFlood,
  floodMemory,
];

/** Their figures are published. Together with the rows, they have to fit into half an hour. */
export const PAGE_EXPERIMENTS: readonly Experiment[] = [
  "time of a command",
  "idle CPU",
  "leader killed",
  "leader frozen",
  "restart with no keys",
  "restart with 100,000 keys",
  "restart with a million keys, one node",
  "restart with 1 GiB, one node",
  "memory with no keys",
  "memory with 100,000 keys",
  "memory and reads with 1 GiB, one node",
  "overwrites in 100 MiB, three nodes",
].map((wanted) => EXPERIMENTS.find(({ name }) => name === wanted)!);

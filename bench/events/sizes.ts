/** The amounts of data with which memory and restarts are measured, and their goals. */

import { atLeast, atMost, type Goal } from "../comparison.ts";
import type { Shape } from "../target.ts";
import { BATCH_KEYS, type Data } from "../workload.ts";
import { type Stage, USUAL } from "./experiment.ts";

export type Size = {
  readonly name: string;
  readonly data: Data;
  readonly shape: Shape;
  readonly restart: Goal | null;
  readonly memory: Goal | null;
  /** Reads are measured only if they have a goal. */
  readonly reads?: Goal;
};

/** Without batches, writing much data anew for each round would take too long. */
const BATCHED: Shape = { alone: true, isGrpc: true, batched: true };
const A_THIRD = atMost(0.333);
const SMALL = { data: USUAL, restart: atMost(1), memory: atMost(1.5) };
const MANY = { shape: BATCHED, restart: A_THIRD, memory: null };
const GIB = {
  data: { keys: 2 ** 18, valueBytes: 4096 },
  restart: A_THIRD,
  memory: atMost(0.6),
  reads: atLeast(1.1),
};

export const SIZES: readonly Size[] = [
  { name: "no keys", data: { ...USUAL, keys: 0 }, shape: {}, restart: null, memory: null },
  { name: "100,000 keys", ...SMALL, shape: {} },
  { name: "100,000 keys, one node", ...SMALL, shape: { alone: true } },
  { name: "a million keys, one node", ...MANY, data: { ...USUAL, keys: 1_000_000 } },
  { name: "ten million keys, one node", ...MANY, data: { ...USUAL, keys: 10_000_000 } },
  { name: "1 GiB, one node", ...GIB, shape: BATCHED },
  { name: "1 GiB, three nodes", ...GIB, shape: {} },
];

export function scaled({ data, shape: { batched } }: Size, { scale }: Stage): Data {
  const keys = Math.ceil(data.keys * scale / BATCH_KEYS) * BATCH_KEYS;
  return { ...data, keys, ...batched && { batched } };
}

/** Measures how long a node keeps other clients waiting while a long value is written. */

import { BINARY } from "../../tests/e2e/support/cluster.ts";
import { output } from "../../tests/e2e/support/process.ts";
import type { Target, TargetNode } from "../target.ts";
import { mainThreadMs } from "../usage.ts";
import { type Experiment, pause, seriesOf } from "./experiment.ts";

const VALUE_BYTES = 8 * 1024 * 1024;
const SETTINGS = `limits.value_bytes_max = ${VALUE_BYTES}\n`;
const ROUNDS = 15;
/** Between two requests of the client that waits. */
const INTERVAL_MS = 2;
/** So that the random bytes do not repeat at the borders of sectors. */
const PERIOD_BYTES = 65_521;

export const long: Experiment = {
  name: "long values",
  run: async (stage) => {
    if (!stage.targets.includes("keva")) return [];
    const goal = { of: "keva", relation: "≤", bound: 50 } as const;
    const alone = await stage.with("keva", waitsOf, { settings: SETTINGS, alone: true });
    const three = await stage.with("keva", waitsOf, { settings: SETTINGS });
    const name = "others wait for a write of 8 MiB";
    return [
      seriesOf(`${name}, one node: ms`, goal, { keva: alone }, (ms) => ms),
      seriesOf(`${name}, three nodes: ms`, goal, { keva: three }, (ms) => ms),
    ];
  },
};

/** The longest wait at any node, for each write. */
async function waitsOf(target: Target): Promise<number[]> {
  const file = `${target.directory}/value`;
  const random = crypto.getRandomValues(new Uint8Array(PERIOD_BYTES));
  await Deno.writeFile(
    file,
    new Uint8Array(VALUE_BYTES).map((_, at) => random[at % PERIOD_BYTES] ?? 0),
  );
  const waits: number[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    const port = target.ports[round % target.ports.length];
    const args = ["put", `long ${round}`, "--file", file, "--endpoints", `127.0.0.1:${port}`];
    const writing = output(BINARY, { args });
    const asking = target.nodes.map((node, at) => longestWait(target, node, at, writing));
    waits.push(Math.max(...await Promise.all(asking)));
    const { code, stderr } = await writing;
    if (code !== 0) throw new Error(`keva put ended with ${code}: ${stderr}`);
  }
  return waits;
}

/**
 * Asks for a tiny answer again and again until `writing` is over. Counts only the time in which the
 * node worked, not the time in which it waited for a core.
 */
export async function longestWait(
  { greeting, ports }: Target,
  { pid }: TargetNode,
  at: number,
  writing: Promise<unknown>,
): Promise<number> {
  const connection = await Deno.connect({ hostname: "127.0.0.1", port: ports[at] as number });
  const answer = new Uint8Array(4_096);
  let isOver = false;
  void writing.then(() => isOver = true);
  let longestMs = 0;
  while (!isOver) {
    const startMs = mainThreadMs(pid);
    await connection.write(greeting);
    await connection.read(answer);
    longestMs = Math.max(longestMs, mainThreadMs(pid) - startMs);
    await pause(INTERVAL_MS);
  }
  connection.close();
  return longestMs;
}

/** Measures backups, restores, and what a backup costs the node that sends it. */

import type { Goal } from "../comparison.ts";
import { fill } from "../measure.ts";
import type { Command, Target } from "../target.ts";
import { usageOf } from "../usage.ts";
import { type Data, VALUE_BYTES } from "../workload.ts";
import { type Experiment, msOf, onEach, pacedWrites, pause, seriesOf } from "./experiment.ts";

const FILL_CLIENTS = 512;
const PER_SECOND = 1_000;
const CLIENTS = 128;
const ROUNDS = 5;
/** Time for snapshots and garbage collection after the keys were written. */
const REST_MS = 3_000;
const SAMPLE_MS = 50;

const HALF: Goal = { of: "ratio", relation: "≤", bound: 0.5 };
const TWICE: Goal = { of: "keva", relation: "≤", bound: 2 };
const MIB_MAX: Goal = { of: "keva", relation: "≤", bound: 32 };

export const backups: Experiment = backupsOf("100,000 keys", 100_000);
export const largeBackups: Experiment = backupsOf("1,000,000 keys", 1_000_000);

type Round = {
  readonly saveMs: number;
  readonly restoreMs: number;
  readonly before: Writes;
  readonly during: Writes;
};
type Writes = { readonly p99Ms: number; readonly addedBytes: number; readonly commandMs: number };

/** Each cluster has one node, which serves all writes and sends the backup. */
function backupsOf(what: string, keys: number): Experiment {
  const data = { keys, valueBytes: VALUE_BYTES };
  return {
    name: `backup of ${what}`,
    run: async (stage) => {
      const seen = await onEach(stage, (target) => measureRounds(target, data), { alone: true });
      const row = (name: string, goal: Goal | null, figure: (round: Round) => number) =>
        seriesOf(name, goal, seen, (rounds) => rounds.map(figure));
      const writes = `writes at ${PER_SECOND.toLocaleString("en")}/s`;
      return [
        row(`backup of ${what}: ms`, HALF, ({ saveMs }) => saveMs),
        row(`restore of ${what}: ms`, HALF, ({ restoreMs }) => restoreMs),
        row(`${writes} before the backup: p99 ms`, null, ({ before }) => before.p99Ms),
        row(`${writes} during the backup: p99 ms`, null, ({ during }) => during.p99Ms),
        row(
          `${writes}: p99 during to before`,
          TWICE,
          ({ before, during }) => during.p99Ms / before.p99Ms,
        ),
        row(
          "added memory during the backup: RSS MiB",
          MIB_MAX,
          ({ during }) => during.addedBytes / 1024 ** 2,
        ),
      ];
    },
  };
}

async function measureRounds(target: Target, data: Data): Promise<Round[]> {
  await fill(target, data, FILL_CLIENTS);
  await pause(REST_MS);
  const { save, restore } = await target.backupCommands();
  const rounds: Round[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    const directory = `${target.directory}/backups`;
    await Deno.mkdir(directory);
    const file = `${directory}/quiet.snap`;
    const saveMs = await msOf(save(file));
    const restoreMs = await msOf(restore(file, `${directory}/restored`));
    // The load generator needs the duration in advance. With writes, a backup takes longer.
    const busyMs = rounds.at(-1)?.during.commandMs ?? saveMs;
    const before = await write(target, data, busyMs);
    const during = await write(target, data, busyMs, save(`${directory}/busy.snap`));
    await Deno.remove(directory, { recursive: true });
    rounds.push({ saveMs, restoreMs, before, during });
  }
  return rounds;
}

/** Runs `command` from the beginning of the measurement. */
async function write(
  target: Target,
  data: Data,
  measureMs: number,
  command?: Command,
): Promise<Writes> {
  const memory = () => usageOf(target.nodes[0]!.pid).rssBytes;
  const workload = { ...pacedWrites(PER_SECOND, CLIENTS), data };
  let [startBytes, peakBytes] = [0, 0];
  let ended: Promise<number> | undefined;
  const timer = setInterval(() => peakBytes = Math.max(peakBytes, memory()), SAMPLE_MS);
  try {
    const job = { kind: "round", workload, warmupMs: 1_000, measureMs } as const;
    const { p99Ms } = await target.load(job, (edge) => {
      if (edge === "end") return;
      startBytes = peakBytes = memory();
      if (command !== undefined) ended = msOf(command);
    });
    const commandMs = await ended ?? 0;
    return { p99Ms, commandMs, addedBytes: peakBytes - startBytes };
  } finally {
    clearInterval(timer);
  }
}

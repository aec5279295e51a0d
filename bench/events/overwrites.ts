/** Measures data like that of Kubernetes: values of 4 KiB, which are overwritten at random. */

import { atMost, type Goal, type Series } from "../comparison.ts";
import { evict, preload, spaceBytesOf, writtenBytesOf } from "../files.ts";
import { untilIdle } from "../measure.ts";
import type { Load, Shape, Target, TargetName } from "../target.ts";
import { peakBytesOf, resetPeak } from "../usage.ts";
import { type Experiment, onEach, pause, seriesOf, type Stage } from "./experiment.ts";
import { withPeaks } from "./peaks.ts";
import { restartMs } from "./restart.ts";
import { type Amount, ITEM_BYTES, Writer } from "./writer.ts";

const MIB = 1024 ** 2;
/**
 * The overwrites for each key in which Keva cleans every value file once. Cleaning begins after
 * 0.75, and has its usual cost after about one such cycle.
 */
const CYCLE = 1.25;
/** So many writes precede each restart, so that it has to apply a log of varying length. */
const WRITES_BEFORE_RESTART = 25_000;
/**
 * etcd refuses changes until its members have been connected for five seconds. Keva refuses to
 * replace a new member before that has announced its version.
 */
const CONNECTED_MS = 6_000;
const HISTORY_BYTES = "keva_history_bytes";

type Size = Amount & {
  /** The overwrites for each key before the first round, and in each round. */
  readonly warmup: number;
  readonly round: number;
  /** `storage.memory_bytes`. */
  readonly memoryMib?: number;
};

/** Whole cycles in each round would take too long for the larger size of each kind. */
const SIZES: readonly Size[] = [
  { mib: 100, perSecond: 1_000, warmup: CYCLE, round: CYCLE },
  { mib: 1024, perSecond: 500, warmup: 0.9, round: 0.2 },
  { mib: 1024, alone: true, perSecond: 1_000, warmup: CYCLE, round: CYCLE },
  { mib: 8192, alone: true, perSecond: 1_000, warmup: 0.8, round: 0.05, memoryMib: 1024 },
];

export const OVERWRITES: readonly Experiment[] = SIZES.map((nominal) => ({
  name: nameOf(nominal),
  run: async (stage) => {
    const size = { ...nominal, mib: Math.ceil(nominal.mib * stage.scale) };
    const seen = await onEach(stage, (target) => measure(target, size, stage), shapeOf(size));
    return rowsOf(size, seen);
  },
}));

function nameOf({ mib, alone }: Size): string {
  const size = mib % 1024 === 0 ? `${mib / 1024} GiB` : `${mib} MiB`;
  return `overwrites in ${size}, ${alone ? "one node" : "three nodes"}`;
}

function shapeOf({ alone, memoryMib }: Size): Shape {
  return {
    compacts: true,
    ...memoryMib !== undefined && { settings: `storage.memory_bytes = ${memoryMib * MIB}\n` },
    // Without batches, gigabytes would take too long.
    ...alone && { alone, isGrpc: true, batched: true },
  };
}

/** The figures of one round. Those that a system does not have are absent. */
type Figures = Readonly<Partial<Record<keyof ReturnType<typeof goalsOf>, number>>>;

function goalsOf({ mib, memoryMib }: Size) {
  const own = (bound: number): Goal => ({ of: "keva", relation: "≤", bound });
  const memory = memoryMib === undefined ? null : own(memoryMib);
  return {
    "fill, s": null,
    "full speed, writes/s": null,
    "full speed, longest pause ms": null,
    "fixed rate, planned writes/s": null,
    "fixed rate, writes/s": null,
    "fixed rate, p99 ms": atMost(1),
    "failed writes": null,
    "peak RSS MiB": null,
    "peak RSS MiB without file pages": memory,
    "sending a snapshot, peak MiB": memory,
    "receiving a snapshot, peak MiB": memory,
    "from the first write to the last read, peak MiB": memory,
    "bytes on disk for each byte": atMost(1),
    "disk MiB": null,
    "disk MiB, values": own(2 * mib),
    "disk MiB, history": null,
    "disk MiB, log and checkpoints": null,
    "restart, s": null,
    "reads/s": null,
    "reads, p99 ms": null,
    "cold page cache, reads/s": null,
    "cold page cache, p99 ms": null,
  };
}

function rowsOf(size: Size, seen: Partial<Record<TargetName, readonly Figures[]>>): Series[] {
  return Object.entries(goalsOf(size)).flatMap(([what, goal]) => {
    const valuesIn = (all: readonly Figures[]) =>
      all.flatMap((one) => one[what as keyof Figures] ?? []);
    const having = Object.entries(seen).filter(([, all]) => valuesIn(all).length > 0);
    if (having.length === 0) return [];
    return seriesOf(`${nameOf(size)}: ${what}`, goal, Object.fromEntries(having), valuesIn);
  });
}

/** Restarts come late, because they would keep etcd from compacting, and hide growing memory. */
async function measure(target: Target, size: Size, stage: Stage): Promise<Figures[]> {
  const writer = new Writer(target, size, stage);
  const restartSeconds = async () => await restartMs(target, stage) / 1000;
  const all: Figures[] = [];
  const repeat = async (round: () => Promise<Figures>) => {
    for (let left = stage.rounds; left > 0; left--) all.push(await round());
  };
  const [, peaks] = await withPeaks(target, async () => {
    all.push({ "fill, s": (await writer.fill()).elapsedMs / 1000 });
    // A run without cleaning would flatter Keva. etcd has nothing like it.
    if (target.name !== "etcd") await writer.overwrite(size.warmup);
    await repeat(() => underLoad(writer, size));
    if (!size.alone) await repeat(() => transfer(target));
    await repeat(async () => {
      await writer.overwrite(Math.min(1, WRITES_BEFORE_RESTART * stage.scale / writer.keys));
      return { "restart, s": await restartSeconds() };
    });
    preload(target);
    await untilIdle([target]);
    await repeat(async () => {
      const load = await writer.read(500);
      return { "reads/s": rateOf(load), "reads, p99 ms": load.p99Ms };
    });
    await repeat(async () => {
      if (!await evict(target)) return {};
      const load = await writer.read(50);
      return { "cold page cache, reads/s": rateOf(load), "cold page cache, p99 ms": load.p99Ms };
    });
  });
  return [...all, {
    "failed writes": writer.failed,
    "from the first write to the last read, peak MiB": Math.max(...peaks.values()),
  }];
}

async function underLoad(writer: Writer, size: Size): Promise<Figures> {
  const { target } = writer;
  const pids = target.nodes.map(({ pid }) => pid);
  pids.forEach(resetPeak);
  const [figures, peaks] = await withPeaks(target, async (): Promise<Figures> => {
    const before = await writtenBytesOf(target);
    const { writes, perSecond, longestGapMs } = await writer.overwrite(size.round);
    const space = await spaceOf(target);
    await untilIdle([target]);
    const bytes = (await writtenBytesOf(target) - before) / pids.length;
    const paced = await writer.paced();
    return {
      "full speed, writes/s": perSecond,
      "full speed, longest pause ms": longestGapMs,
      "fixed rate, planned writes/s": size.perSecond,
      "fixed rate, writes/s": rateOf(paced),
      "fixed rate, p99 ms": paced.p99Ms,
      ...size.round >= CYCLE && { "bytes on disk for each byte": bytes / writes / ITEM_BYTES },
      ...space,
    };
  });
  return {
    ...figures,
    "peak RSS MiB": Math.max(...pids.map(peakBytesOf)) / MIB,
    "peak RSS MiB without file pages": Math.max(...peaks.values()),
  };
}

/** The mean of the nodes. */
async function spaceOf(target: Target): Promise<Figures> {
  const { directory, nodes } = target;
  const mib = (bytes: number[]) => bytes.reduce((sum, one) => sum + one) / nodes.length / MIB;
  const metrics = await target.metrics();
  const all = mib([spaceBytesOf(directory)]);
  if (!metrics[0]!.has(HISTORY_BYTES)) return { "disk MiB": all };
  const history = mib(metrics.map((node) => node.get(HISTORY_BYTES)!));
  const files = mib(nodes.map(({ name }) => spaceBytesOf(`${directory}/${name}/values`)));
  return {
    "disk MiB": all,
    "disk MiB, values": files - history,
    "disk MiB, history": history,
    "disk MiB, log and checkpoints": all - files,
  };
}

/** Replaces a follower by an empty node, which receives a snapshot. */
async function transfer(target: Target): Promise<Figures> {
  await pause(CONNECTED_MS);
  const leader = await target.leader();
  const { name } = target.nodes.find(({ name }) => name !== leader)!;
  await target.kill(name);
  const start = await target.replace(name, leader);
  const [, peaks] = await withPeaks(target, start);
  return {
    "sending a snapshot, peak MiB": peaks.get(leader)!,
    "receiving a snapshot, peak MiB": peaks.get(name)!,
  };
}

function rateOf({ operations, elapsedMs }: Load): number {
  return operations / elapsedMs * 1000;
}

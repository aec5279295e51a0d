/** Measures data like that of Kubernetes: values of 4 KiB, which are overwritten at random. */

import type { Goal, Series } from "../comparison.ts";
import { checksumsMs } from "../keva/checksums.ts";
import { untilIdle } from "../measure.ts";
import type { Shape, Target, TargetName } from "../target.ts";
import { peakBytesOf } from "../usage.ts";
import { bytesPerWrite, Cycles, marksOf } from "./cycles.ts";
import { type Experiment, onEach, seriesOf, type Stage } from "./experiment.ts";
import { restarts } from "./restart.ts";
import { type Amount, ITEM_BYTES, Writer } from "./writer.ts";

const MIB = 1024 ** 2;
/** Overwriting at full speed takes at least so long. */
const FULL_SPEED_MS = 25_000;

/** For the runtime, and for the default history with Keva's own API and with etcd's. */
const FIXED_MIB = { cluster: 150 + 32, alone: 150 + 256 };
const CLUSTER: Shape = { compacts: true, settings: `storage.quota_bytes = ${2 ** 40}\n` };
/** Without batches, gigabytes would take too long. */
const ALONE: Shape = { ...CLUSTER, alone: true, isGrpc: true, batched: true };

type Size = Amount & {
  readonly trials: number;
  /** The goal for a restart, in times etcd's. */
  readonly restart: number;
};

const SIZES: readonly Size[] = [
  { mib: 100, perSecond: 1_000, trials: 3, restart: 1 },
  { mib: 1024, perSecond: 500, trials: 2, restart: 0.5 },
  { mib: 1024, alone: true, perSecond: 1_000, trials: 1, restart: 0.5 },
  { mib: 8192, alone: true, perSecond: 1_000, trials: 1, restart: 0.5 },
];

export const OVERWRITES: readonly Experiment[] = SIZES.map((nominal) => ({
  name: nameOf(nominal),
  run: async (stage) => {
    const size = { ...nominal, mib: Math.ceil(nominal.mib * stage.scale) };
    const shape = size.alone ? ALONE : CLUSTER;
    return rowsOf(size, await onEach(stage, (target) => measure(target, size, stage), shape));
  },
}));

function nameOf({ mib, alone }: Size): string {
  const size = mib % 1024 === 0 ? `${mib / 1024} GiB` : `${mib} MiB`;
  return `overwrites in ${size}, ${alone ? "one node" : "three nodes"}`;
}

/** The values of each figure. Those that a system does not have are absent. */
type Seen = Readonly<Partial<Record<keyof ReturnType<typeof goalsOf>, readonly number[]>>>;

function goalsOf({ mib, alone, restart }: Size) {
  const own = (bound: number): Goal => ({ of: "keva", relation: "≤", bound });
  const toEtcd = (bound: number): Goal => ({ of: "ratio", relation: "≤", bound });
  const memory = own(Math.round(1.3 * mib + FIXED_MIB[alone ? "alone" : "cluster"]));
  return {
    "fill, s": null,
    "full speed, writes/s": null,
    "full speed, longest pause ms": null,
    "fixed rate, planned writes/s": null,
    "fixed rate, writes/s": null,
    "fixed rate, p99 ms": toEtcd(0.7),
    "fixed rate, % of the time with a snapshot": null,
    "failed writes": null,
    "peak RSS MiB": memory,
    "peak RSS MiB without file pages": null,
    "peak RSS MiB of a new follower": memory,
    "bytes on disk for each byte": toEtcd(1),
    "restart, s": toEtcd(restart),
    "restart without data, s": null,
    "reading and checksums of all files, s": null,
    "restart to twice the reading plus a restart without data": own(1),
  };
}

function rowsOf(size: Size, seen: Partial<Record<TargetName, Seen>>): Series[] {
  return Object.entries(goalsOf(size)).flatMap(([what, goal]) => {
    const having = Object.entries(seen).filter(([, figures]) => what in figures);
    if (having.length === 0) return [];
    const name = `${nameOf(size)}: ${what}`;
    return seriesOf(name, goal, Object.fromEntries(having), (of: Seen) => of[what as keyof Seen]!);
  });
}

async function measure(target: Target, size: Size, stage: Stage): Promise<Seen> {
  const seconds = async (trials: number) =>
    (await restarts(target, stage, trials)).map((ms) => ms / 1000);
  const empty = await seconds(1);
  const cycles = await Cycles.follow(target);
  const loaded = await underLoad(new Writer(target, size, stage), cycles, stage)
    .finally(() => cycles.stop());
  const restart = await seconds(size.trials);
  const seen = { ...loaded, "restart, s": restart, "restart without data, s": empty };
  if (target.name === "etcd") return seen;
  await untilIdle([target]);
  const floor = await checksumsMs(target.nodes.map(({ name }) => `${target.directory}/${name}`)) /
    1000;
  return {
    ...seen,
    "reading and checksums of all files, s": [floor],
    "restart to twice the reading plus a restart without data": restart.map((one) =>
      one / (2 * floor + empty[0]!)
    ),
    ...!size.alone && { "peak RSS MiB of a new follower": [await newFollowerMib(target)] },
  };
}

/** A run without snapshots would flatter Keva, and so would a restart directly after one. */
async function underLoad(writer: Writer, cycles: Cycles, stage: Stage): Promise<Seen> {
  const { target, size } = writer;
  const { nodes, looks } = cycles;
  const hasCycles = target.name !== "etcd";
  const fill = await writer.fill();
  const filled = await marksOf(target);
  const endAt = performance.now() + FULL_SPEED_MS * stage.scale;
  await writer.overwriteUntil(() => performance.now() >= endAt);
  if (hasCycles) {
    await writer.overwriteUntil(() =>
      nodes.every(({ ends }, at) => ends.at(-1)!.entries > filled[at]!.entries)
    );
    const begun = () => nodes.flatMap(({ begun }) => begun).length;
    const earlier = begun();
    // On one node, this would take another cycle of many gigabytes.
    if (!size.alone) await writer.overwriteUntil(() => begun() > earlier);
  }
  const overwritten = await marksOf(target);
  const edges: typeof looks[] = [];
  const paced = await writer.paced(() => edges.push({ ...looks }));
  const during = (count: keyof typeof looks) => edges[1]![count] - edges[0]![count];
  if (hasCycles) {
    const [before = 0, last = 0] = nodes[0]!.begun.slice(-2);
    const halfWay = last + (last - before) / 2;
    await writer.overwriteUntil(async () => (await marksOf(target))[0]!.entries >= halfWay);
  }
  const writesIn = writer.writesIn.bind(writer);
  const bytes = overwritten.map((to, at) => {
    const from = filled[at]!;
    const perWrite = hasCycles
      ? bytesPerWrite(nodes[at]!.ends, from, writesIn)
      : (to.diskBytes - from.diskBytes) / writesIn(from.entries, to.entries);
    return perWrite / ITEM_BYTES;
  });
  const mib = (bytes: number[]) => bytes.map((one) => one / MIB).sort((a, b) => a - b);
  return {
    "fill, s": [fill.elapsedMs / 1000],
    "full speed, writes/s": [writer.perSecond],
    "full speed, longest pause ms": [writer.longestGapMs],
    "fixed rate, planned writes/s": [size.perSecond],
    "fixed rate, writes/s": [paced.operations / paced.elapsedMs * 1000],
    "fixed rate, p99 ms": [paced.p99Ms],
    ...hasCycles &&
      { "fixed rate, % of the time with a snapshot": [100 * during("writing") / during("all")] },
    "failed writes": [writer.failed],
    "peak RSS MiB": mib(target.nodes.map(({ pid }) => peakBytesOf(pid))),
    "peak RSS MiB without file pages": mib(nodes.map((node) => node.anonymousBytesMax)),
    "bytes on disk for each byte": bytes,
  };
}

/** Replaces a follower by an empty node, which receives a snapshot. */
async function newFollowerMib(target: Target): Promise<number> {
  const leader = await target.leader();
  const { name } = target.nodes.find(({ name }) => name !== leader)!;
  await target.kill(name);
  await (await target.members!.replace(name, leader)).start();
  return peakBytesOf(target.nodes.find((node) => node.name === name)!.pid) / MIB;
}

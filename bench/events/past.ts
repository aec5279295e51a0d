/** Measures whether reading the past, and an undo, cost more after many changes of other keys. */

import assert from "node:assert/strict";
import { BINARY } from "../../tests/e2e/support/cluster.ts";
import { output } from "../../tests/e2e/support/process.ts";
import type { Series } from "../comparison.ts";
import { Http2Connection } from "../etcd/http2.ts";
import { Past } from "../etcd/past.ts";
import { number } from "../figures.ts";
import { untilIdle } from "../measure.ts";
import type { Target } from "../target.ts";
import { mainThreadMs, usageOf } from "../usage.ts";
import { type Experiment, msOf, onEach, seriesOf, type Stage } from "./experiment.ts";

const OTHER_CHANGES = [300_000, 3_000_000];
const KEYS = 20_000;
const UNDONE_KEYS = 20;
/** A round repeats its read for so long, because CPU time is counted in steps of 10 ms. */
const ROUND_MS = 2_000;
const READS = {
  "an old read": (past: Past) => past.readOld(),
  "an old list in pages": (past: Past) => past.listOld(),
  "100 resumed watches": (past: Past) => past.resumeWatches(),
};
const UNDO = `undo of ${UNDONE_KEYS} keys`;
const AS_ETCD = { of: "ratio", relation: "≤", bound: 1 } as const;
const TWICE = { of: "keva", relation: "≤", bound: 2 } as const;

type UndoCost = { readonly "ms": number; readonly "CPU ms": number };
type Costs = { readonly reads: Record<string, number[]>; readonly undos: UndoCost[] };

export const oldRevisions: Experiment = {
  name: "old revisions",
  run: async (stage) => {
    const rows: Series[] = [];
    const undos: { after: string; costs: UndoCost[] }[] = [];
    for (const others of OTHER_CHANGES.map((count) => count * stage.scale)) {
      const after = `after ${number(others)} changes`;
      const seen = await onEach(stage, (one) => costsOf(one, { stage, others }), { alone: true });
      for (const name of Object.keys(READS)) {
        rows.push(seriesOf(`${name} ${after}: CPU ms`, AS_ETCD, seen, ({ reads }) => reads[name]!));
      }
      if (seen.keva) undos.push({ after, costs: seen.keva.undos });
    }
    const [few, many] = undos;
    if (!few || !many) return rows;
    for (const unit of ["ms", "CPU ms"] as const) {
      for (const { after, costs } of undos) {
        const keva = costs.map((cost) => cost[unit]);
        rows.push({ name: `${UNDO} ${after}: ${unit}`, goal: null, values: { keva } });
      }
      const keva = many.costs.map((cost, round) => cost[unit] / few.costs[round]![unit]);
      rows.push({
        name: `${UNDO}, the second to the first: ${unit}`,
        goal: TWICE,
        values: { keva },
      });
    }
    return rows;
  },
};

async function costsOf(
  target: Target,
  { stage, others }: { readonly stage: Stage; readonly others: number },
): Promise<Costs> {
  stage.say(`${target.name}: ${number(others)} changes`);
  const connection = await Http2Connection.connect(target.ports[0]!);
  const past = new Past(target.ports[0]!, connection);
  const undos = [];
  while (target.name === "keva" && undos.length < stage.rounds) {
    undos.push(await deleteByMistake(target, { past, prefix: `app/${undos.length}/` }));
  }
  await past.write({ keys: Math.ceil(KEYS * stage.scale), others });
  await untilIdle([target]);
  const costs: Costs = { reads: {}, undos: [] };
  for (const undo of undos) costs.undos.push(await undo());
  const cpuMs = () => 1000 * usageOf(target.nodes[0]!.pid).cpuSeconds;
  for (const [name, read] of Object.entries(READS)) {
    for (let round = 0; round < stage.rounds; round++) {
      await untilIdle([target]);
      const [beforeMs, endsAt] = [cpuMs(), performance.now() + ROUND_MS];
      let count = 0;
      for (; count === 0 || performance.now() < endsAt; count++) await read(past);
      (costs.reads[name] ??= []).push((cpuMs() - beforeMs) / count);
    }
  }
  connection.close("done");
  return costs;
}

/** Writes keys and deletes them. Returns a function that runs the printed undo, and checks it. */
async function deleteByMistake(
  { ports, nodes }: Target,
  { past, prefix }: { readonly past: Past; readonly prefix: string },
): Promise<() => Promise<UndoCost>> {
  const listed = async () => (await past.list(prefix)).map(({ key, value }) => [key, value]);
  await past.put(Array.from({ length: UNDONE_KEYS }, (_, at) => `${prefix}${at}`));
  const good = await listed();
  const args = ["delete", "--prefix", prefix, "--endpoints", `127.0.0.1:${ports[0]}`];
  const { stderr } = await output(BINARY, { args });
  const words = /: keva (revert .*)/.exec(stderr)?.[1]?.split(" ") ?? assert.fail(stderr);
  return async () => {
    assert.deepEqual(await listed(), []);
    const beforeMs = mainThreadMs(nodes[0]!.pid);
    const ms = await msOf([BINARY, ...words, "--yes"]);
    const cpuMs = mainThreadMs(nodes[0]!.pid) - beforeMs;
    assert.deepEqual(await listed(), good);
    return { ms, "CPU ms": cpuMs };
  };
}

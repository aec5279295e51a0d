/** Measures a search in a long history, and the cost of a continuous backup. */

import { generateIdentity, identityToRecipient } from "age-encryption";
import { KevaClient } from "../../src/client/mod.ts";
import { until } from "../../tests/support/wait.ts";
import type { Goal, Series } from "../comparison.ts";
import { GUARDED } from "../keva/guarded.ts";
import { fill, measure, type Sample, untilIdle } from "../measure.ts";
import type { Target } from "../target.ts";
import { type Experiment, pacedWrites, type Stage, USUAL } from "./experiment.ts";

const GIB = 1024 ** 3;
const atMost = (bound: number): Goal => ({ of: "keva", relation: "≤", bound });
const row = (name: string, goal: Goal | null, keva: number[]): Series => ({
  name,
  goal,
  values: { keva },
});

export const longHistory: Experiment = {
  name: "long history",
  run: async (stage) => {
    if (!stage.targets.includes("keva")) return [];
    const settings = `storage.history_bytes = ${2 * GIB}\n`;
    const shape = { alone: true, isGrpc: true, settings } as const;
    return await stage.with("keva", (target) => search(target, stage), shape);
  },
};

/** Small values are the hard case, because the same bytes are more changes. */
async function search(target: Target, stage: Stage): Promise<Series[]> {
  const client = new KevaClient({ endpoints: [`127.0.0.1:${target.ports[0]}`], discover: false });
  let versions = 0;
  while (await sumOf(target, "keva_history_changes_bytes") < GIB * stage.scale) {
    await client.put("rare", `version ${++versions}`);
    await fill(target, { ...USUAL, batched: true });
  }
  await untilIdle([target]);
  const [durations, waits] = [[], []] as [number[], number[]];
  const workload = { ...pacedWrites(1_000, 64), readShare: 0.9 };
  for (let round = 0; round < stage.rounds; round++) {
    const begun = Promise.withResolvers<void>();
    const job = { kind: "round", workload, warmupMs: 500, measureMs: 3_000 } as const;
    const load = target.load(job, () => begun.resolve());
    await begun.promise;
    const startMs = performance.now();
    const found = await Array.fromAsync(client.history({ key: "rare", values: true }));
    durations.push(performance.now() - startMs);
    if (found.length !== versions) throw new Error(`${found.length} of ${versions} versions`);
    waits.push((await load).longestGapMs);
  }
  const what = `${stage.scale} GiB of history, ${versions * USUAL.keys / 1e6} million changes`;
  return [
    row(`${what}: the versions of one key, ms`, atMost(1_000), durations),
    row(`${what}: the longest wait of other clients, ms`, atMost(50), waits),
  ];
}

/** With `--against`, the cluster without backups is of that version, which may lack authors. */
export const continuousBackup: Experiment = {
  name: "continuous backup",
  run: async (stage) => {
    if (!stage.targets.includes("keva")) return [];
    const place = Deno.makeTempDirSync({ prefix: "keva-bench-backup-" });
    const recipient = await identityToRecipient(await generateIdentity());
    const settings = `backup.to = "${place}"\nbackup.age_recipients = "${recipient}"\n${GUARDED}`;
    const without = stage.targets.includes("other") ? "other" : "keva";
    return await stage.with(
      without,
      (plain) => stage.with("keva", (saved) => compare(plain, saved, stage), { settings }),
      { settings: GUARDED },
    ).finally(() => Deno.remove(place, { recursive: true }));
  },
};

/**
 * Both clusters are loaded at once, because the speed of a shared machine varies by far more than
 * the 5 % in question. A round lasts two intervals of the backup, so each has as many saves.
 */
async function compare(plain: Target, saved: Target, stage: Stage): Promise<Series[]> {
  const workload = { data: USUAL, readShare: 0, clients: 64, hot: false, perSecond: null };
  const run = (target: Target) => measure(target, { workload, warmupMs: 1_000, measureMs: 8_000 });
  const isSaved = async () =>
    (await saved.metrics()).some((node) => node.get("keva_backup_loss_seconds") === 0);
  for (const target of [plain, saved]) await fill(target, USUAL);
  const rounds: [Sample, Sample][] = [];
  while (rounds.length < 4 * stage.rounds) {
    await until("the backup has all writes", isSaved);
    rounds.push(await Promise.all([run(plain), run(saved)]));
  }
  const ratios = (of: "perSecond" | "cpuSecondsPer1000") =>
    rounds.map(([without, backedUp]) => backedUp[of] / without[of]);
  const what = "writes with a token, 64 clients, with an encrypted continuous backup to without";
  return [
    row(`${what}: rate`, { of: "keva", relation: "≥", bound: 0.95 }, ratios("perSecond")),
    row(`${what}: CPU time per write`, atMost(1.05), ratios("cpuSecondsPer1000")),
  ];
}

async function sumOf(target: Target, metric: string): Promise<number> {
  return (await target.metrics()).reduce((sum, node) => sum + (node.get(metric) ?? 0), 0);
}

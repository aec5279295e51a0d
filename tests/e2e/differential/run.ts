/** Starts the program that compares etcd with Keva. */

import { ROOT } from "../../../tools/paths.ts";
import type { Cluster } from "../support/cluster.ts";
import type { Etcd } from "../support/etcd.ts";
import { output } from "../support/process.ts";
import type { Job, Report } from "./program.ts";

/** The program ends by itself when a store does not answer. */
const RUN_MS_MAX = 7 * 86_400_000;

export function comparer(
  cluster: Cluster,
  etcd: Etcd,
): (job: Omit<Job, "etcd" | "keva">) => Promise<Report> {
  const program = `${ROOT}/tests/e2e/differential/program.ts`;
  const stores = { etcd: etcd.endpoint, keva: cluster.nodes.map(({ endpoint }) => endpoint) };
  return async (job) => {
    const args = [program, JSON.stringify({ ...stores, ...job })];
    const ended = await output("node", { args, cwd: cluster.directory, timeoutMs: RUN_MS_MAX });
    if (ended.code !== 0) throw new Error(`${ended.stderr}\n${etcd.process.text}`);
    return JSON.parse(new TextDecoder().decode(ended.stdout));
  };
}

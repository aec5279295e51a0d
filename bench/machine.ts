/** Describes the machine and the source, because the results depend on them. */

import { printed } from "../tests/e2e/support/process.ts";
import { ROOT } from "../tools/paths.ts";

export type Machine = {
  readonly cpu: string;
  readonly cores: number;
  readonly memoryBytes: number;
  readonly kernel: string;
  readonly deno: string;
  /** The median duration of appending and syncing a block in the directory of the data. */
  readonly syncMs: number;
  /** The load when the benchmark began. If it is above a few tenths, other programs were running. */
  readonly load1: number;
};

const SYNCS = 200;
const BLOCK_BYTES = 4096;

export async function describeMachine(directory: string): Promise<Machine> {
  const cpu = /^model name\s*: (.*)$/m.exec(await Deno.readTextFile("/proc/cpuinfo"))?.[1];
  return {
    cpu: cpu ?? Deno.build.arch,
    cores: navigator.hardwareConcurrency,
    memoryBytes: Deno.systemMemoryInfo().total,
    kernel: Deno.osRelease(),
    deno: Deno.version.deno,
    syncMs: medianSyncMs(`${directory}/sync-probe`),
    load1: Deno.loadavg()[0] as number,
  };
}

/** Ends in `-dirty` if the program's source differs from the commit. */
export async function describeCommit(): Promise<string> {
  const git = async (...args: string[]) => (await printed("git", { args, cwd: ROOT })).trim();
  try {
    const changes = await git("status", "--porcelain", "--", "main.ts", "src");
    return await git("rev-parse", "--short=7", "HEAD") + (changes === "" ? "" : "-dirty");
  } catch {
    return "unknown"; // The source is not a repository.
  }
}

/** The lower bound for the latency of a write. */
function medianSyncMs(path: string): number {
  const file = Deno.openSync(path, { write: true, createNew: true });
  const block = crypto.getRandomValues(new Uint8Array(BLOCK_BYTES));
  const times = Array.from({ length: SYNCS }, () => {
    file.writeSync(block);
    const startedAt = performance.now();
    file.syncDataSync();
    return performance.now() - startedAt;
  });
  file.close();
  Deno.removeSync(path);
  return times.sort((a, b) => a - b)[SYNCS / 2] as number;
}

/** Finds test files, and decides which of them share a process, and in which order they run. */

import { filesUnder, ROOT } from "./paths.ts";
import type { Job } from "./test_run.ts";

const END_TO_END = "tests/e2e/";

/**
 * Files that take long, with their approximate seconds. They start first, so that no processor is idle
 * at the end. Each has a process of its own, and only `deno task test:all` runs them.
 */
export const LONG_FILES: Readonly<Record<string, number>> = {
  "tests/e2e/install_test.ts": 130,
  "tests/e2e/manual_test.ts": 130,
  "tests/e2e/runtimes_test.ts": 130,
  "tests/e2e/systemd_test.ts": 120,
  "tests/e2e/abuse_test.ts": 120,
  "tests/e2e/browser_test.ts": 110,
  "tests/e2e/permissions_test.ts": 70,
  "tests/e2e/page_test.ts": 110,
  "tests/e2e/kill_test.ts": 100,
  "tests/e2e/release_test.ts": 100,
  "tests/e2e/upgrade_test.ts": 90,
  "tests/e2e/deploy_test.ts": 100,
  "tests/embedding/other_denos_test.ts": 80,
  "tests/e2e/members_test.ts": 80,
  "tests/e2e/tls_test.ts": 80,
  "tests/e2e/arm64_test.ts": 70,
  "tests/e2e/expiry_test.ts": 70,
  "tests/e2e/damage_test.ts": 60,
  "tests/e2e/disk_space_test.ts": 60,
  "tests/e2e/drain_test.ts": 60,
  "tests/e2e/hanging_files_test.ts": 60,
  "tests/e2e/memory_test.ts": 60,
  "tests/e2e/procedures_test.ts": 60,
  "tests/e2e/snapshot_test.ts": 60,
  "tests/e2e/stop_test.ts": 60,
  "tests/e2e/chart_test.ts": 60,
  "tests/e2e/chaos_test.ts": 50,
  "tests/e2e/smoke_test.ts": 40,
  "tests/e2e/etcd_tools_test.ts": 50,
  "tests/sim/fixed_seeds_test.ts": 50,
  "tests/sim/conversion_test.ts": 25,
  "tests/apps/cli/commands/init_test.ts": 50,
  "tests/crash/crash_test.ts": 40,
  "tests/node/backups/continuous_test.ts": 40,
  "tests/api/server/pools_test.ts": 20,
  "tests/embedding/sources_test.ts": 20,
  "tests/node/members/second_cluster_test.ts": 20,
  "tests/node/space/disk_space_test.ts": 60,
  "tests/node/time/time_correction_test.ts": 20,
  "tests/consensus/raft/explore/explore_test.ts": 15,
  "tests/node/integrity/forks_test.ts": 10,
  "tests/node/members/changes_test.ts": 10,
  "tests/node/members/seeds_test.ts": 10,
  "tests/node/slow_links_test.ts": 10,
  "tests/storage/crash_test.ts": 10,
  "tests/storage/wal/full_disk_test.ts": 10,
  "tests/node/backups/backups_test.ts": 10,
  "tests/node/writes/large_values_test.ts": 10,
  "tests/contract/closed_connections_test.ts": 10,
  "tests/fuzz/fuzz_test.ts": 10,
  "tests/server/platform/workarounds/defects_test.ts": 10,
  "tests/contract/tls_network_test.ts": 10,
  "tests/state/kv/history/revision_view_test.ts": 10,
  "tests/node/members/members_test.ts": 10,
  "tests/api/etcd/locks_test.ts": 10,
  "tests/apps/cli/commands/replica_test.ts": 10,
  "tests/monitoring/alerts_test.ts": 10,
  "tests/storage/repair/recovery_test.ts": 10,
  "tests/api/etcd/streams_test.ts": 10,
  "tests/node/serving/health_test.ts": 10,
  "tests/node/maintenance/scrubber_test.ts": 10,
  "tests/state/kv/snapshot/snapshot_data_test.ts": 10,
  "tests/node/snapshots/checkpoints_test.ts": 10,
  "tests/api/server/openapi_test.ts": 10,
  "tests/state/kv/on_disk_test.ts": 10,
  "tests/node/members/quota_test.ts": 10,
  "tests/server/setup/restore/restore_test.ts": 10,
  "tests/state/kv/items/memory_test.ts": 10,
  "tests/api/etcd/large_test.ts": 10,
  "tests/apps/cli/commands/export_import_test.ts": 10,
  "tests/apps/cli/commands/backup_input_test.ts": 10,
  "tests/apps/cli/commands/ca_test.ts": 10,
  "tests/apps/cli/commands/recover_test.ts": 10,
  "tests/apps/cli/commands/restore_test.ts": 10,
};

/** What other files take. */
const END_TO_END_SECONDS = 25;
const UNIT_SECONDS = 1;
/** The end-to-end files that `deno task test` runs. Other short tests cover every protocol. */
const SHORT_END_TO_END = ["reads", "majority", "leader_kills", "init", "etcdctl", "dkv", "distkv"]
  .map((name) => `${END_TO_END}${name}_test.ts`);
/** `deno task test` runs these files although they are long, each alone, and starts them early. */
const EARLY_FILES: Readonly<Record<string, number>> = {
  "tests/apps/cli/connect/lasting_test.ts": 50,
  "tests/sim/new_seeds_test.ts": 40,
  "tests/sim/replicas/replicas_test.ts": 20,
  "tests/sim/sharing/sharing_test.ts": 20,
};
/** The short tests of these folders take longer than the number of their files suggests. */
const EARLY_FOLDERS: Readonly<Record<string, number>> = {
  "tests/apps": 110,
  "tests/client": 90,
  "tests/node": 80,
};

/** The test files in a folder, or the file itself. */
export function testFilesUnder(path: string): string[] {
  return filesUnder(path.replace(/^\.\/|\/$/g, "")).filter((file) => file.endsWith("_test.ts"));
}

/** The tests that a change must pass. Those of the benchmarks run only if they are named. */
export function productTestFiles(): string[] {
  return testFilesUnder("tests").filter((file) => !file.startsWith("tests/bench/"));
}

export function needsBuild(file: string): boolean {
  return isEndToEnd(file) || file === "tests/tidy/command_start_test.ts";
}

function isEndToEnd(file: string): boolean {
  return file.startsWith(END_TO_END);
}

/** Whether `deno task test` runs this file. */
export function isShort(file: string): boolean {
  if (isEndToEnd(file)) return SHORT_END_TO_END.includes(file);
  return !(file in LONG_FILES);
}

export interface TestJob extends Job {
  readonly files: readonly string[];
}

/**
 * The longest job comes first. The short files under a folder of `tests` are one job, which has its
 * name: each further process would take a second to load the sources, and optimize them anew.
 */
export function testJobs(files: readonly string[]): TestJob[] {
  const groups = Map.groupBy(new Set(files), (file) => canShare(file) ? topFolderOf(file) : file);
  const seconds = ({ name, files }: TestJob) =>
    EARLY_FOLDERS[name] ?? files.reduce((sum, file) => sum + secondsOf(file), 0);
  return [...groups].map(([group, files]) => {
    const name = files.length === 1 ? files[0] as string : group;
    const modules = files.length === 1 ? [name] : ["tools/test_batch.ts", "--", ...files];
    return { name, files, args: ["test", "-A", "--no-check", ...modules] };
  }).sort((a, b) => seconds(b) - seconds(a));
}

/** The same job, restricted to the tests with these names. */
export function withOnly(job: TestJob, tests: readonly string[]): TestJob {
  const names = tests.map((name) => name.replace(/[\\.+*?()|[\]{}^$]/g, "\\$&"));
  return { ...job, args: job.args.toSpliced(1, 0, "--filter", `/^(${names.join("|")})$/`) };
}

/** Such as `tests/api`. */
function topFolderOf(file: string): string {
  return file.split("/", 2).join("/");
}

/** What a test without sanitizers leaves open would close during another file's test, and fail it. */
function canShare(file: string): boolean {
  return !(file in LONG_FILES) && !(file in EARLY_FILES) && !needsBuild(file) &&
    !/sanitize(Ops|Resources): false/.test(Deno.readTextFileSync(`${ROOT}/${file}`));
}

function secondsOf(file: string): number {
  return LONG_FILES[file] ?? EARLY_FILES[file] ??
    (isEndToEnd(file) ? END_TO_END_SECONDS : UNIT_SECONDS);
}

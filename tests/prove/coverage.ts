/** Measures the coverage of lines and branches in the most critical folders, and lists missed lines. */

import { folderOf } from "../../tools/module_graph.ts";
import { ROOT } from "../../tools/paths.ts";

export type Share = { found: number; hit: number };
export type FolderCoverage = {
  readonly folder: string;
  readonly lines: Share;
  readonly branches: Share;
  /** For example `src/consensus/raft/core.ts:12`. */
  readonly missed: string[];
};

export const FOLDERS = [
  "consensus/raft",
  "state/kv",
  "storage",
  "state/values",
  "consensus/peers",
  "node",
  "storage/backup",
  "api/service",
  "api",
] as const;
const TESTS = [
  "consensus",
  "state",
  "storage",
  "node",
  "api",
  "server",
  "client",
  "apps/cli",
  "fuzz",
  "crash",
  "sim/fixed_seeds_test.ts",
];

export async function measureCoverage(): Promise<FolderCoverage[]> {
  const directory = Deno.makeTempDirSync({ prefix: "keva-coverage-" });
  try {
    const tests = TESTS.map((path) => `tests/${path}`);
    await deno(
      "test",
      "-A",
      "--no-check",
      "--quiet",
      "--parallel",
      `--coverage=${directory}`,
      ...tests,
    );
    const lcov = await deno("coverage", "--lcov", "--include=/src/", directory);
    return FOLDERS.map((folder) => coverageOf(folder, lcov));
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}

export function percent({ found, hit }: Share): number {
  return 100 * hit / found;
}

/** Throws if the report has nothing of `folder`, as after it was renamed. */
export function coverageOf(folder: string, lcov: string): FolderCoverage {
  const lines: Share = { found: 0, hit: 0 };
  const branches: Share = { found: 0, hit: 0 };
  const missed: string[] = [];
  let file = "";
  for (const line of lcov.split("\n")) {
    const [kind, rest = ""] = [line.slice(0, line.indexOf(":")), line.slice(line.indexOf(":") + 1)];
    if (kind === "SF") file = rest.slice(rest.indexOf("/src/") + 1);
    if (folderOf(file) !== folder) continue;
    const parts = rest.split(",");
    if (kind === "DA") {
      count(lines, parts[1]);
      if (parts[1] === "0") missed.push(`${file}:${parts[0]}`);
    } else if (kind === "BRDA") count(branches, parts[3]);
  }
  if (lines.found === 0) throw new Error(`the tests have run no file in src/${folder}`);
  return { folder, lines, branches, missed };
}

function count(share: Share, times: string | undefined): void {
  share.found++;
  if (times !== "0" && times !== "-") share.hit++;
}

async function deno(...args: string[]): Promise<string> {
  const { stdout, success } = await new Deno.Command(Deno.execPath(), {
    args,
    cwd: ROOT,
    stderr: "inherit",
  }).output();
  const text = new TextDecoder().decode(stdout);
  if (!success) throw new Error(`deno ${args[0]} failed\n${text.slice(-4_000)}`);
  return text;
}

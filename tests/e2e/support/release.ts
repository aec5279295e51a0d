/** Builds the binary of a released version from the history of this repository. */

import { ROOT } from "../../../tools/paths.ts";
import { fileOf, findRuntime, variableFor } from "../../../tools/runtime.ts";
import { type Need, need, NPM_REGISTRY, succeeds } from "../../support/needs.ts";

/** The versions from which a cluster can be upgraded, oldest first. */
export const RELEASES = [
  { commit: "09c01e0", level: 1 },
  { commit: "40b597a", level: 2 },
  { commit: "363d2f9", level: 3 },
  { commit: "d692573", level: 4 },
  { commit: "d353e6e7", level: 4, hasLauncher: true },
] as const;

/** The version that the releases without a launcher pin. They need its runtime to be compiled. */
const DENO = "2.7.14";

const runtime = await findRuntime({ deno: DENO });

const RUNTIME = need(
  `a single binary of Deno ${DENO}: ${variableFor(DENO)}, or KEVA_THIRD_PARTY_RUNTIME=1`,
  () => runtime.kind !== "none",
);

/** What {@link releasedBinary} needs. */
export function releaseNeeds(commit: string): Need[] {
  if (Deno.env.has(`E2E_RELEASE_${commit}`)) return [];
  return [historyNeed(commit), ...hasLauncher(commit) ? [] : [RUNTIME], NPM_REGISTRY];
}

function hasLauncher(commit: string): boolean {
  return RELEASES.some((release) => release.commit === commit && "hasLauncher" in release);
}

export function historyNeed(commit: string): Need {
  return need(
    "the history of the repository (git fetch --unshallow)",
    () => succeeds("git", "-C", ROOT, "cat-file", "-e", `${commit}^{commit}`),
  );
}

/**
 * The binary of a release. It is kept in `dist`, because a build takes long. `E2E_RELEASE_<commit>`
 * can name one.
 */
export async function releasedBinary(commit: string): Promise<string> {
  const given = Deno.env.get(`E2E_RELEASE_${commit}`);
  if (given !== undefined) return given;
  // The name says which runtime it contains, so that the third party's is not used without consent.
  const kind = hasLauncher(commit) ? "launcher" : runtime.kind;
  const folder = `${ROOT}/dist/.cache/release-${commit}-${kind}`;
  // Several test files may ask at the same time.
  await Deno.mkdir(`${ROOT}/dist/.cache`, { recursive: true });
  using lock = await Deno.open(`${folder}.lock`, { create: true, write: true });
  await lock.lock(true);
  if (!await exists(folder)) await build(commit, folder);
  return `${folder}/keva`;
}

async function build(commit: string, folder: string): Promise<void> {
  const isCompiled = !hasLauncher(commit);
  const env = isCompiled ? { DENORT_BIN: await runtimeFile() } : { KEVA_THIRD_PARTY_RUNTIME: "0" };
  // Not in this tree, where Deno refuses a deno.json that is no member of the workspace.
  const cwd = await Deno.makeTempDir({ prefix: "keva-release-" });
  await run("git", { args: ["archive", "--output", `${cwd}/sources.tar`, commit], cwd: ROOT });
  await run("tar", { args: ["-xf", "sources.tar"], cwd });
  await run("npm", { args: ["ci", "--no-audit", "--no-fund", "--prefer-offline"], cwd });
  // Without this flag, the build of an early release takes the third-party runtime by itself.
  const args = ["run", "-A", "tools/build.ts", ...isCompiled ? ["--official-only"] : []];
  await run(`${cwd}/node_modules/.bin/deno`, { args, cwd, env });
  // A launcher needs the folder keva.lib next to it.
  const copy = 'rm -rf "$0.next" && mkdir "$0.next" && cp -a dist/keva* "$0.next"';
  await run("sh", { args: ["-c", copy, folder], cwd });
  await Deno.rename(`${folder}.next`, folder);
  await Deno.remove(cwd, { recursive: true });
}

async function runtimeFile(): Promise<string> {
  if (runtime.kind === "none") throw new Error(`Cannot build a release: ${runtime.reason}.`);
  return await fileOf(runtime) ?? "";
}

async function run(command: string, options: Deno.CommandOptions): Promise<void> {
  const { args = [], cwd } = options;
  const { success } = await new Deno.Command(command, options).spawn().status;
  if (!success) {
    throw new Error(
      `Cannot build a release in ${cwd}: ${command} ${args.join(" ")} failed.`,
    );
  }
}

async function exists(path: string): Promise<boolean> {
  return await Deno.stat(path).then(() => true, () => false);
}

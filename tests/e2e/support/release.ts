/** Builds the binary of a released version from the history of this repository. */

import { ROOT } from "../../../tools/paths.ts";
import { output } from "./process.ts";

/** The versions from which a cluster can be upgraded, oldest first. */
export const RELEASES = [{ commit: "09c01e0", level: 1 }, { commit: "40b597a", level: 2 }] as const;

/**
 * The binary of a release, or undefined if it cannot be built here. It is kept in `dist`, because a
 * build takes a minute. `E2E_RELEASE_<commit>` can name one.
 */
export async function releasedBinary(commit: string): Promise<string | undefined> {
  const given = Deno.env.get(`E2E_RELEASE_${commit}`);
  if (given !== undefined) return given;
  const directory = `${ROOT}/dist/.cache/release-${commit}`;
  const binary = `${directory}/dist/keva`;
  if (await exists(binary)) return binary;
  const missing = await whatIsMissing(commit);
  if (missing !== null) {
    console.log(`left out: upgrades from the release ${commit}, because ${missing}`);
    return undefined;
  }
  await build(commit, directory);
  return binary;
}

async function whatIsMissing(commit: string): Promise<string | null> {
  const args = ["cat-file", "-e", `${commit}^{commit}`];
  if ((await output("git", { args, cwd: ROOT })).code !== 0) {
    return "this is not a full clone of the repository (git fetch --unshallow)";
  }
  const { code } = await output("npm", { args: ["ping", "--fetch-retries=0"] });
  return code === 0 ? null : "npm cannot reach its registry";
}

async function build(commit: string, directory: string): Promise<void> {
  if (await exists(directory)) await Deno.remove(directory, { recursive: true }); // interrupted
  await Deno.mkdir(directory, { recursive: true });
  const sources = `${directory}/sources.tar`;
  await run("git", ["archive", "--output", sources, commit], ROOT);
  await run("tar", ["-xf", sources], directory);
  await run("npm", ["ci", "--no-audit", "--no-fund"], directory);
  await run(`${directory}/node_modules/.bin/deno`, ["run", "-A", "tools/build.ts"], directory);
}

async function run(command: string, args: string[], cwd: string): Promise<void> {
  const { success } = await new Deno.Command(command, { args, cwd }).spawn().status;
  if (!success) {
    throw new Error(
      `Cannot build a release in ${cwd}: ${command} ${args.join(" ")} failed.`,
    );
  }
}

async function exists(path: string): Promise<boolean> {
  return await Deno.stat(path).then(() => true, () => false);
}

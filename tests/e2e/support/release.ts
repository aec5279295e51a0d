/** Builds the binary of a released version from the history of this repository. */

import { ROOT } from "../../../tools/paths.ts";
import { type Need, need, NPM_REGISTRY, succeeds } from "../../support/needs.ts";
import { SINGLE_BINARY } from "./cluster.ts";

/** The versions from which a cluster can be upgraded, oldest first. */
export const RELEASES = [{ commit: "09c01e0", level: 1 }, { commit: "40b597a", level: 2 }] as const;

/** What {@link releasedBinary} needs. */
export function releaseNeeds(commit: string): Need[] {
  if (Deno.env.has(`E2E_RELEASE_${commit}`)) return [];
  const history = need(
    "the history of the repository (git fetch --unshallow)",
    () => succeeds("git", "-C", ROOT, "cat-file", "-e", `${commit}^{commit}`),
  );
  return [history, SINGLE_BINARY, NPM_REGISTRY];
}

/**
 * The binary of a release. It is kept in `dist`, because a build takes long. `E2E_RELEASE_<commit>`
 * can name one.
 */
export async function releasedBinary(commit: string): Promise<string> {
  const given = Deno.env.get(`E2E_RELEASE_${commit}`);
  if (given !== undefined) return given;
  const directory = `${ROOT}/dist/.cache/release-${commit}`;
  const binary = `${directory}/dist/keva`;
  // Several test files may ask at the same time.
  await Deno.mkdir(`${ROOT}/dist/.cache`, { recursive: true });
  using lock = await Deno.open(`${directory}.lock`, { create: true, write: true });
  await lock.lock(true);
  if (!await exists(binary)) await build(commit, directory);
  return binary;
}

async function build(commit: string, directory: string): Promise<void> {
  if (await exists(directory)) await Deno.remove(directory, { recursive: true }); // interrupted
  await Deno.mkdir(directory, { recursive: true });
  const sources = `${directory}/sources.tar`;
  await run("git", ["archive", "--output", sources, commit], ROOT);
  await run("tar", ["-xf", sources], directory);
  await run("npm", ["ci", "--no-audit", "--no-fund", "--prefer-offline"], directory);
  // Without this flag, the releases fall back to the third-party runtime.
  const flags = Deno.env.get("KEVA_THIRD_PARTY_RUNTIME") === "1" ? [] : ["--official-only"];
  await run(
    `${directory}/node_modules/.bin/deno`,
    ["run", "-A", "tools/build.ts", ...flags],
    directory,
  );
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

/** Lays out the files of an archive or a package, so that equal sources give equal results. */

import { dirname } from "node:path";
import manifest from "../../package.json" with { type: "json" };
import type { BundledPackage } from "../licenses.ts";
import { filesUnder, ROOT } from "../paths.ts";
import { describe, type Runtime } from "../runtime.ts";
import { manualPage } from "./manual.ts";
import { run } from "./programs.ts";

export type Platform = {
  readonly target: string;
  /** The path of the single binary. */
  readonly binary: string;
  readonly runtime: Runtime;
  /** Those that are bundled in the binary. */
  readonly packages: readonly BundledPackage[];
};

export type File = {
  readonly path: string;
  readonly content: Uint8Array | string;
  readonly isProgram?: boolean;
};

export type Staged = {
  readonly directory: string;
  /** The files and folders in it, sorted. */
  readonly paths: readonly string[];
  /** Tells the packing program which time and time zone to record. */
  readonly env: Record<string, string>;
};

/** The line of BUILD.txt that says what a binary was made from. */
export function originOf({ target, runtime }: Platform): string {
  const warning = runtime.kind === "third-party" ? " Deno has not published that runtime." : "";
  return `Keva ${manifest.version} for ${target} was built with ${describe(runtime)}.${warning}\n`;
}

/** Outside of a clone, the program is `keva` in the PATH. */
export function exampleConfiguration(): string {
  return Deno.readTextFileSync(`${ROOT}/keva.toml.example`).replaceAll("dist/keva", "keva");
}

/** With the date of the last commit. */
export async function datedManualPage(): Promise<string> {
  return manualPage((await commitTime()).toISOString().slice(0, 10));
}

/** These files and folders of the project, with their paths in it. */
export function projectFiles(...paths: string[]): (File & { readonly content: Uint8Array })[] {
  return filesUnder(...paths).map((path) => ({
    path,
    content: Deno.readFileSync(`${ROOT}/${path}`),
  }));
}

/** Calls `pack` with a temporary directory that has the files, with fixed modes and times. */
export async function withStaged(
  files: readonly File[],
  pack: (staged: Staged) => Promise<unknown>,
): Promise<void> {
  const directory = await Deno.makeTempDir({ prefix: "keva-release-" });
  try {
    const modes = new Map<string, number>();
    for (const { path, content, isProgram } of files) {
      await Deno.mkdir(dirname(`${directory}/${path}`), { recursive: true });
      const bytes = typeof content === "string" ? new TextEncoder().encode(content) : content;
      await Deno.writeFile(`${directory}/${path}`, bytes);
      modes.set(path, isProgram ? 0o755 : 0o644);
      for (let up = dirname(path); up !== "."; up = dirname(up)) modes.set(up, 0o755);
    }
    const seconds = (await commitTime()).getTime() / 1000;
    for (const [path, mode] of [...modes, [".", 0o755] as const]) {
      await Deno.chmod(`${directory}/${path}`, mode);
      await Deno.utime(`${directory}/${path}`, seconds, seconds);
    }
    const env = { SOURCE_DATE_EPOCH: String(seconds), TZ: "UTC" };
    await pack({ directory, paths: [...modes.keys()].sort(), env });
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

/** The time of the last commit. Without a history, the first day that a zip file can record. */
export async function commitTime(): Promise<Date> {
  const args = ["log", "-1", "--format=%ct"];
  const ms = await run("git", { args, cwd: ROOT })
    .then((seconds) => Number(seconds) * 1000, () => Date.UTC(1980, 0, 1));
  return new Date(ms);
}

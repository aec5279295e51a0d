/**
 * Finds programs, or downloads Debian's packages. apt downloads them from its configured mirror and
 * checks their signatures. They are unpacked into dist/, not installed.
 */

import { output } from "../tests/e2e/support/process.ts";
import type { Command } from "./target.ts";

/** The first release of Debian with etcd 3.5, and with a NATS that can sync every write. */
const RELEASE = "trixie";
const KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg";

type Wanted = {
  /** Where the program is if the system has it. */
  readonly installed: string;
  readonly packages: readonly string[];
  /** Where the packages are unpacked. */
  readonly directory: string;
  /** Where the program is in the packages. */
  readonly packaged: string;
  /** Rejects if there is no usable program at `path`. */
  readonly versionOf: (path: string) => Promise<string>;
};

export type Found = { readonly path: string; readonly version: string };

/** Rejects with the reason if the program can neither be found nor downloaded. */
export async function findOrFetch(wanted: Wanted): Promise<Found> {
  const { installed, packages, directory, packaged, versionOf } = wanted;
  const unpacked = `${directory}${packaged}`;
  for (const path of [installed, unpacked]) {
    try {
      return { path, version: await versionOf(path) };
    } catch {
      // Try the next one.
    }
  }
  await fetchFromDebian(packages, directory);
  return { path: unpacked, version: await versionOf(unpacked) };
}

/** The first group of `pattern` in the output of a command. */
export async function printedVersion(
  [program, ...args]: Command,
  pattern: RegExp,
): Promise<string> {
  const version = pattern.exec(await run(program, args))?.[1];
  if (version === undefined) throw new Error(`${program} does not print its version`);
  return version;
}

/** Uses separate package lists and settings, so that the system does not change. */
async function fetchFromDebian(packages: readonly string[], directory: string): Promise<void> {
  const lists = `${directory}/apt/lists`;
  await Deno.mkdir(lists, { recursive: true });
  const sources = `${directory}/apt/sources.list`;
  await Deno.writeTextFile(
    sources,
    `deb [signed-by=${KEYRING}] ${await mirror()} ${RELEASE} main\n`,
  );
  const options = [
    `Dir::Etc::SourceList=${sources}`,
    "Dir::Etc::SourceParts=-",
    `Dir::State::Lists=${lists}`,
    `Dir::Cache=${directory}/apt`,
    "Acquire::Languages=none",
    "APT::Sandbox::User=root",
  ].flatMap((option) => ["-o", option]);
  await run("apt-get", [...options, "update"]);
  await run("apt-get", [...options, "download", ...packages], `${directory}/apt`);
  for (const { name } of Deno.readDirSync(`${directory}/apt`)) {
    if (name.endsWith(".deb")) await run("dpkg", ["-x", `${directory}/apt/${name}`, directory]);
  }
  await Deno.remove(`${directory}/apt`, { recursive: true });
}

/** The mirror of the system's release. Its updates may have another one. */
async function mirror(): Promise<string> {
  const text = await run("apt-get", ["indextargets", "--format", "$(ORIGIN) $(RELEASE) $(SITE)"]);
  const site = /^Debian [a-z]+ (\S+)$/m.exec(text)?.[1];
  if (site === undefined) throw new Error("apt has no mirror of Debian");
  return site;
}

async function run(command: string, args: readonly string[], cwd?: string): Promise<string> {
  const ended = await output(command, { args, ...(cwd !== undefined && { cwd }) });
  if (ended.code !== 0) throw new Error(`${command} failed: ${ended.stderr.trim()}`);
  return new TextDecoder().decode(ended.stdout);
}

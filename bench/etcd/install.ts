/**
 * Finds etcd in `ETCD_BIN` or the PATH, and etcdctl in the PATH, or downloads Debian's packages. apt
 * takes them from its configured mirror and checks their signatures. They are unpacked into dist/, not
 * installed.
 */

import { output } from "../../tests/e2e/support/process.ts";
import { ROOT } from "../../tools/paths.ts";

/** The first release of Debian with etcd 3.5. */
const RELEASE = "trixie";
const KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg";

type Found = { readonly path: string; readonly version: string };

/** Rejects with the reason if etcd can neither be found nor downloaded. */
export async function findEtcd(): Promise<Found> {
  const named = Deno.env.get("ETCD_BIN");
  if (named !== undefined) return { path: named, version: await versionOf(named) };
  return await find("etcd", "etcd-server");
}

/** The command line client. Rejects like {@link findEtcd}. */
export async function findEtcdctl(): Promise<string> {
  return (await find("etcdctl", "etcd-client")).path;
}

async function find(program: string, packageName: string): Promise<Found> {
  const directory = `${ROOT}/dist/etcd`;
  const unpacked = `${directory}/usr/bin/${program}`;
  for (const path of [program, unpacked]) {
    try {
      return { path, version: await versionOf(path) };
    } catch {
      // Try the next one.
    }
  }
  await fetchFromDebian(packageName, directory);
  return { path: unpacked, version: await versionOf(unpacked) };
}

async function versionOf(binary: string): Promise<string> {
  const printed = await run(binary, [binary.endsWith("etcdctl") ? "version" : "--version"]);
  const version = /^etcd(?:ctl)? [Vv]ersion: (\S+)$/m.exec(printed)?.[1];
  if (version === undefined) throw new Error(`${binary} does not print its version`);
  return version;
}

/** Uses separate package lists and settings, so that the system does not change. */
async function fetchFromDebian(packageName: string, directory: string): Promise<void> {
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
  await run("apt-get", [...options, "download", packageName], `${directory}/apt`);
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

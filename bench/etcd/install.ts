/** Finds etcd in `ETCD_BIN` or the PATH, and etcdctl in the PATH, or downloads Debian's packages. */

import { ROOT } from "../../tools/paths.ts";
import { findOrFetch, type Found, printedVersion } from "../debian.ts";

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

function find(program: string, packageName: string): Promise<Found> {
  return findOrFetch({
    installed: program,
    packages: [packageName],
    directory: `${ROOT}/dist/etcd`,
    packaged: `/usr/bin/${program}`,
    versionOf,
  });
}

function versionOf(binary: string): Promise<string> {
  const flag = binary.endsWith("etcdctl") ? "version" : "--version";
  return printedVersion([binary, flag], /^etcd(?:ctl)? [Vv]ersion: (\S+)$/m);
}

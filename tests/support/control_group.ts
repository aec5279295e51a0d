/** Shows a process sample files in place of those of its control group. */

import { machineNeed, succeeds } from "./needs.ts";

export const OWN_MOUNTS = machineNeed(
  "this user to mount files in a namespace",
  () => succeeds("unshare", "--mount", "sh", "-c", "mount --bind /etc/passwd /proc/$$/cgroup"),
);

const VERSIONS = {
  1: { list: "5:pids:/\n4:memory:/keva\n0::/\n", file: "memory/keva/memory.limit_in_bytes" },
  2: { list: "0::/system.slice/keva.service\n", file: "system.slice/keva.service/memory.max" },
};

export type ControlGroup = {
  /** Runs the command that follows it in the same process. */
  readonly launcher: readonly string[];
  /** Only the file changes; the system enforces nothing. */
  setLimit(text: string): void;
  /** Writes another file, whose path is relative to /sys/fs/cgroup. */
  write(file: string, text: string): void;
};

export function sampleControlGroup(directory: string, version: 1 | 2): ControlGroup {
  const { list, file } = VERSIONS[version];
  const path = `${directory}/groups/${file}`;
  Deno.mkdirSync(path.replace(/[^/]*$/, ""), { recursive: true });
  Deno.writeTextFileSync(`${directory}/list`, list);
  const script = 'mount --bind "$0/list" /proc/$$/cgroup && ' +
    'mount --bind "$0/groups" /sys/fs/cgroup && exec "$@"';
  return {
    launcher: ["unshare", "--mount", "sh", "-c", script, directory],
    setLimit: (text) => Deno.writeTextFileSync(path, `${text}\n`),
    write: (file, text) => Deno.writeTextFileSync(`${directory}/groups/${file}`, `${text}\n`),
  };
}

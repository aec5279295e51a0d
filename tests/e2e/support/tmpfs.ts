/** Mounts small file systems, to test full disks. */

import { machineNeed, succeeds } from "../../support/needs.ts";
import { output } from "./process.ts";

/** Tries a mount, because root in a container often lacks the capability for it. */
export const MOUNTS = machineNeed("this user to mount file systems", () => {
  const path = Deno.makeTempDirSync({ prefix: "keva-tmpfs-" });
  const works = succeeds("mount", "-t", "tmpfs", "tmpfs", path) &&
    succeeds("umount", "--lazy", path);
  Deno.removeSync(path);
  return works;
});

export async function withTmpfs(
  options: string,
  run: (path: string) => Promise<void>,
): Promise<void> {
  const path = await Deno.makeTempDir({ prefix: "keva-tmpfs-" });
  await mustRun("mount", "-t", "tmpfs", "-o", options, "tmpfs", path);
  try {
    await run(path);
  } finally {
    await mustRun("umount", "--lazy", path);
    await Deno.remove(path);
  }
}

export async function makeReadOnly(path: string): Promise<void> {
  await mustRun("mount", "-o", "remount,ro", path);
}

export async function resize(path: string, sizeBytes: number): Promise<void> {
  await mustRun("mount", "-o", `remount,size=${sizeBytes}`, path);
}

async function mustRun(command: string, ...args: string[]): Promise<void> {
  const { code, stderr } = await output(command, { args });
  if (code !== 0) throw new Error(`${command} ${args.join(" ")}: ${stderr}`);
}

/** The limits on memory of this process's control groups on Linux, and what counts towards them. */

import { hasDenoPermission, tryOrUndefined } from "../calls.ts";

const ROOT = "/sys/fs/cgroup";

/**
 * The files with memory limits in cgroup v2 and v1. `memory.high` counts, because above it the
 * kernel throttles a process until it is useless. The soft limit of v1 is left out, as it is only a
 * reservation. In a container, only `memory.stat` shows the limits of the groups outside.
 */
const VERSIONS = [
  { line: /^0::(.*)$/m, root: ROOT, names: ["memory.max", "memory.high"] },
  {
    line: /^\d+:(?:[^:]*,)?memory(?:,[^:]*)?:(.*)$/m,
    root: `${ROOT}/memory`,
    names: ["memory.limit_in_bytes", "memory.stat"],
  },
];
const LIMIT = /^(?:hierarchical_memory_limit )?(\d+)$/m;
const FILE_BYTES_MAX = 8192;

let keptFiles: readonly Deno.FsFile[] | undefined;
let statusFile: Deno.FsFile | undefined;

/** Opens the cgroup files early: Deno needs all permissions to open them, but not to read them. */
export function preopenCgroupFiles(): void {
  keptFiles = openFiles();
  statusFile = tryOrUndefined(() => Deno.openSync("/proc/self/status"));
}

/** The memory that the kernel cannot take back. Undefined before {@link preopenCgroupFiles}. */
export function privateBytes(): number | undefined {
  const kib = statusFile && /^RssAnon:\s*(\d+)/m.exec(textOf(statusFile))?.[1];
  return kib ? 1024 * Number(kib) : undefined;
}

/** Returns the cgroup memory limits in bytes. An unset limit is left out, or is a huge number. */
export function controlGroupLimits(): number[] {
  const files = keptFiles ?? openFiles();
  const texts = files.map((file) => tryOrUndefined(() => textOf(file)) ?? "");
  if (files !== keptFiles) files.forEach((file) => file.close());
  return texts.flatMap((text) => LIMIT.exec(text)?.[1] ?? []).map(Number);
}

function openFiles(): Deno.FsFile[] {
  if (!hasDenoPermission({ name: "read" })) return [];
  const groups = tryOrUndefined(() => Deno.readTextFileSync("/proc/self/cgroup")) ?? "";
  return VERSIONS.flatMap(({ line, root, names }) => {
    const parts = line.exec(groups)?.[1]?.replace(/\/$/, "").split("/") ?? [];
    // Try the cgroup and all its ancestors, because a container may mount its own at the root.
    return parts.map((_, at) => root + parts.slice(0, at + 1).join("/"))
      .flatMap((directory) => names.map((name) => `${directory}/${name}`));
  }).flatMap((path) => tryOrUndefined(() => Deno.openSync(path)) ?? []);
}

const bytes = new Uint8Array(FILE_BYTES_MAX);

function textOf(file: Deno.FsFile): string {
  file.seekSync(0, Deno.SeekMode.Start);
  return new TextDecoder().decode(bytes.subarray(0, file.readSync(bytes) ?? 0));
}

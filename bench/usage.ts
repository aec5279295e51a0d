/** Reads the resource usage of processes from /proc. */

export type Usage = {
  readonly cpuSeconds: number;
  /** The part of the main thread. */
  readonly mainCpuSeconds: number;
  readonly rssBytes: number;
  /** The part of `rssBytes` that is not file cache, so the system cannot reclaim it. */
  readonly anonymousBytes: number;
};

/** The unit of CPU times in /proc. `getconf CLK_TCK` is 100 on all common systems. */
const TICKS_PER_SECOND = 100;

export function usageOf(pid: number): Usage {
  const stat = Deno.readTextFileSync(`/proc/${pid}/stat`);
  // The name may contain spaces. The fields after it begin with the third one, the state.
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  const [user, system] = [Number(fields[11]), Number(fields[12])];
  const status = Deno.readTextFileSync(`/proc/${pid}/status`);
  return {
    cpuSeconds: (user + system) / TICKS_PER_SECOND,
    mainCpuSeconds: mainThreadMs(pid) / 1000,
    rssBytes: bytesOf(status, "VmRSS"),
    anonymousBytes: bytesOf(status, "RssAnon"),
  };
}

/** Reads the CPU clock of a process. The ticks of /proc are too coarse for a node with little work. */
export function cpuSecondsOf(pid: number): number {
  const libc = Deno.dlopen("libc.so.6", {
    clock_getcpuclockid: { parameters: ["i32", "buffer"], result: "i32" },
    clock_gettime: { parameters: ["i32", "buffer"], result: "i32" },
  });
  const [clock, time] = [new Int32Array(1), new BigInt64Array(2)];
  const failed = libc.symbols.clock_getcpuclockid(pid, clock) ||
    libc.symbols.clock_gettime(clock[0]!, time);
  libc.close();
  if (failed) throw new Error(`process ${pid} has ended`);
  return Number(time[0]) + Number(time[1]) / 1e9;
}

/** The highest `rssBytes` so far. */
export function peakBytesOf(pid: number): number {
  return bytesOf(Deno.readTextFileSync(`/proc/${pid}/status`), "VmHWM");
}

/** Lets `peakBytesOf` begin anew. */
export function resetPeak(pid: number): void {
  Deno.writeTextFileSync(`/proc/${pid}/clear_refs`, "5");
}

function bytesOf(status: string, name: string): number {
  return Number(new RegExp(`^${name}:\\s+(\\d+) kB$`, "m").exec(status)?.[1]) * 1024;
}

/** The CPU time of the main thread, which runs the event loop. */
function mainThreadMs(pid: number): number {
  return Number(Deno.readTextFileSync(`/proc/${pid}/task/${pid}/schedstat`).split(" ")[0]) / 1e6;
}

/**
 * The bytes that all processes have written to the device with `path`. `/proc/PID/io` would leave out
 * the journal of the file system, and count a whole large page of the cache for each small write.
 */
export function deviceBytesOf(path: string): number {
  return (statOf(`${deviceOf(path)}/stat`)[SECTORS_WRITTEN] ?? NaN) * SECTOR_BYTES;
}

/** The number of open files and connections. */
export function openFilesOf(pid: number): number {
  return [...Deno.readDirSync(`/proc/${pid}/fd`)].length;
}

/** The number of cache flushes of the device with `path`, by all processes. */
export function flushesOf(path: string): number {
  const device = deviceOf(path);
  // Flushes are counted for the whole device, not for partitions.
  const counts = [`${device}/../stat`, `${device}/stat`].map(statOf).find(({ length }) =>
    length > 0
  );
  return counts?.[FLUSHES] ?? NaN;
}

/** Field numbers in the `stat` of a device. Flushes are there since Linux 5.5. */
const SECTORS_WRITTEN = 6;
const FLUSHES = 15;
const SECTOR_BYTES = 512;

function deviceOf(path: string): string {
  const { dev } = Deno.statSync(path);
  const [major, minor] = [(dev >> 8) & 0xfff, (dev & 0xff) | ((dev >> 12) & 0xfff00)];
  return `/sys/dev/block/${major}:${minor}`;
}

function statOf(path: string): number[] {
  try {
    return Deno.readTextFileSync(path).trim().split(/\s+/).map(Number);
  } catch {
    return [];
  }
}

/**
 * Measures durations without the time in which threads waited for a processor, so that tests with
 * time limits pass on a busy machine. Linux reports these times for each thread. On other systems all
 * time counts.
 */

type Times = { readonly ranMs: number; readonly waitedMs: number };

/** The CPU time of this thread, or of the main thread of another process: 0 once that has ended. */
export function computedMs(pid?: number): number {
  const own = times("thread-self");
  if (own === undefined) return performance.now();
  return pid === undefined ? own.ranMs : times(`${pid}`)?.ranMs ?? 0;
}

/** The time for which each thread has waited for a processor so far. */
type Waits = ReadonlyMap<string, number>;

const SAMPLE_MS = 50;

/**
 * Measures a duration without the time of waiting for a processor. Threads often wait at the same time,
 * so of each short interval only the longest wait is subtracted.
 */
export class Stopwatch {
  readonly #readWaits: () => Waits;
  readonly #startedAt = performance.now();
  readonly #sampling = setInterval(() => this.#sample(), SAMPLE_MS);
  #waits: Waits;
  #waitedMs = 0;

  /** `processes` returns the ids of the other processes whose waiting times are subtracted. */
  constructor(processes: () => readonly number[] = () => [], readWaits = waitsOf) {
    this.#readWaits = () => readWaits(processes());
    this.#waits = this.#readWaits();
    Deno.unrefTimer(this.#sampling);
  }

  /** Returns the milliseconds since the start. */
  stop(): number {
    clearInterval(this.#sampling);
    this.#sample();
    return Math.max(performance.now() - this.#startedAt - this.#waitedMs, 0);
  }

  #sample(): void {
    const waits = this.#readWaits();
    const added = [...waits].map(([thread, waitedMs]) => waitedMs - (this.#waits.get(thread) ?? 0));
    this.#waitedMs += Math.max(0, ...added);
    this.#waits = waits;
  }
}

function waitsOf(processes: readonly number[]): Waits {
  const threads = processes.flatMap((pid) =>
    threadsOf(pid).map((thread) => `${pid}/task/${thread}`)
  );
  return new Map(
    ["thread-self", ...threads].map((thread) => [thread, times(thread)?.waitedMs ?? 0]),
  );
}

function threadsOf(pid: number): string[] {
  try {
    return [...Deno.readDirSync(`/proc/${pid}/task`)].map(({ name }) => name);
  } catch {
    return []; // The process has ended, or this is not Linux.
  }
}

function times(thread: string): Times | undefined {
  try {
    const [ran, waited] = Deno.readTextFileSync(`/proc/${thread}/schedstat`).split(" ").map(Number);
    return { ranMs: ran as number / 1e6, waitedMs: waited as number / 1e6 };
  } catch {
    return undefined;
  }
}

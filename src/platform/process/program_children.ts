/**
 * Sends SIGTERM to the processes that a program has started, at most once to each. They stop from
 * the top down, so that a parent can stop its workers, and pipelines stop from left to right, so
 * that a server keeps its output. Parents, shells and pipes are recognised only on Linux.
 */

import { tryOrUndefined } from "../calls.ts";
import { nameOf, processesInProc, type ProcessTree } from "./process_family.ts";
import { ignoresInterrupt, kindOf, type ProcessKind } from "./shell_scripts.ts";

/**
 * The reader of a pipe gets SIGTERM this share of the grace period after the end of its input. That
 * leaves it time to shut down before a service manager with the same timeout kills it.
 */
const PATIENCE_SHARE = 1 / 2;

type Processes = ReturnType<typeof processesInProc>;

type Options = {
  readonly tree: ProcessTree;
  readonly graceMs: number;
  /** Whether Ctrl-C may have told all processes to stop. */
  readonly wasInterrupted: boolean;
  /** Whether the program was a script that may stop its commands, and has ended already. */
  readonly hasScriptEnded: boolean;
  /** Called for each process that gets SIGTERM only after a wait. */
  readonly onLateSignal?: ((name: string) => void) | undefined;
};

/** Create this before `program` gets SIGTERM, so that commands which a trap starts are left alone. */
export class ProgramChildren {
  readonly #program: number;
  readonly #options: Options;
  readonly #startedAt = performance.now();
  /** The descendants that ran before SIGTERM, and what had started each. */
  readonly #startedBy: ReadonlyMap<number, ProcessKind>;
  /** Those of them below a script that may stop its commands itself. */
  readonly #stoppedByScript: ReadonlySet<number>;
  /** Those of them that were reading the output of another. */
  readonly #readers: ReadonlySet<number>;
  /** The processes that ran at the first look, if the program had ended by then. */
  #leftBehind: ReadonlySet<number> | undefined;
  /** When each process is to get SIGTERM, and when it got it. */
  readonly #dueAt = new Map<number, number>();
  readonly #sentAt = new Map<number, number>();

  constructor(program: number, options: Options) {
    this.#program = program;
    this.#options = options;
    const all = processesInProc();
    const descendants = descendantsOf(program, all);
    this.#startedBy = new Map(
      descendants.map(({ pid, parent }) => [pid, kindOf(parent) ?? "program"]),
    );
    // Parents are listed before their children.
    const stopped = this.#stoppedByScript = new Set<number>();
    for (const { pid, parent } of descendants) {
      if (stopped.has(parent) || this.#startedBy.get(pid) === "stoppingScript") stopped.add(pid);
    }
    this.#readers = readersAmong(new Set([program, ...this.#startedBy.keys()]), all);
  }

  /** Records processes that have got SIGTERM together with the program, and so get no other. */
  noteSignalled(pids: readonly number[]): void {
    for (const pid of pids) this.#dueAt.set(pid, Infinity);
  }

  /**
   * Signals the processes that are due; call it regularly. Returns whether any process runs, and
   * how long SIGKILL must wait so that those which have just become due get a whole grace period.
   */
  async advance(): Promise<{ isRunning: boolean; neededMs: number }> {
    const { tree, graceMs, onLateSignal } = this.#options;
    const { receivedBy } = await tree.signal(0);
    const [all, now] = [processesInProc(), performance.now()];
    const running = new Set(receivedBy).union(pidsBelow(this.#program, all));
    const parents = new Map(all.map(({ pid, parent }) => [pid, parent]));
    const readers = readersAmong(running, all);
    const isLate = now >= this.#startedAt + graceMs;
    this.#leftBehind ??= this.#startedBy.size === 0 && !running.has(this.#program)
      ? running
      : new Set();
    let neededMs = 0;
    for (const pid of isLate || !running.has(this.#program) ? running : []) {
      if (pid === this.#program || this.#dueAt.has(pid) || readers.has(pid)) continue;
      const parent = parents.get(pid) ?? this.#program;
      const delayMs = this.#delayMsOf(pid, { parent: running.has(parent) ? parent : null, isLate });
      if (delayMs === null) continue;
      this.#dueAt.set(pid, now + delayMs);
      // Newer processes do not count, or one that always starts another would never be killed.
      if (this.#startedBy.has(pid) || this.#leftBehind.has(pid)) {
        neededMs = Math.max(neededMs, delayMs + graceMs);
      }
    }
    for (const [pid, dueAt] of this.#dueAt) {
      if (dueAt > now || this.#sentAt.has(pid) || !running.has(pid)) continue;
      this.#sentAt.set(pid, now);
      if (now >= this.#startedAt + PATIENCE_SHARE * graceMs) onLateSignal?.(nameOf(pid));
      tryOrUndefined(() => Deno.kill(pid, "SIGTERM"));
    }
    return { isRunning: running.size > 0, neededMs };
  }

  /** How long until `pid` gets SIGTERM, or null if not yet decided. An orphan has no `parent`. */
  #delayMsOf(
    pid: number,
    { parent, isLate }: { parent: number | null; isLate: boolean },
  ): number | null {
    const { graceMs, wasInterrupted, hasScriptEnded } = this.#options;
    const [startedBy, patienceMs] = [this.#startedBy.get(pid), PATIENCE_SHARE * graceMs];
    const hasOwnPipe = ![undefined, pipeOf(Deno.pid, 0)].includes(pipeOf(pid, 0));
    // A reader has come to the end of its input, and may still be writing it out.
    const ownMs = (startedBy === undefined ? hasOwnPipe : this.#readers.has(pid)) ? patienceMs : 0;
    if (parent === null) {
      // Many programs take a second signal as the order to end at once, so one that may be stopping
      // already gets the whole grace period.
      const mayBeStopping = hasScriptEnded || this.#stoppedByScript.has(pid) ||
        (wasInterrupted && !ignoresInterrupt(pid));
      return Math.max(ownMs, mayBeStopping ? this.#startedAt + graceMs - performance.now() : 0);
    }
    if (startedBy === undefined) return null;
    // A script with a trap handles SIGTERM only after its foreground command has ended.
    if (isLate && startedBy !== "program") return ownMs;
    // A wrapper that goes on after its signal may have passed it on, or may be waiting in vain.
    const sentAt = this.#sentAt.get(parent) ?? Infinity;
    return performance.now() >= sentAt + graceMs ? ownMs : null;
  }
}

function descendantsOf(root: number, all: Processes): Processes {
  return all.filter(({ parent, hasEnded }) => parent === root && !hasEnded)
    .flatMap((child) => [child, ...descendantsOf(child.pid, all)]);
}

function pidsBelow(root: number, all: Processes): Set<number> {
  return new Set(descendantsOf(root, all).map(({ pid }) => pid));
}

/** A process's own children do not count as its writers, because they stop after it. */
function readersAmong(pids: ReadonlySet<number>, all: Processes): Set<number> {
  const outputs = [...pids].map((pid) => ({ pid, pipes: [pipeOf(pid, 1), pipeOf(pid, 2)] }));
  return new Set([...pids].filter((reader) => {
    const input = pipeOf(reader, 0);
    if (input === undefined) return false;
    const own = pidsBelow(reader, all);
    return outputs.some(({ pid, pipes }) => pipes.includes(input) && !own.has(pid));
  }));
}

function pipeOf(pid: number, descriptor: number): string | undefined {
  const target = tryOrUndefined(() => Deno.readLinkSync(`/proc/${pid}/fd/${descriptor}`));
  return target?.startsWith("pipe:") ? target : undefined;
}

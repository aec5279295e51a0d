/**
 * Sends SIGTERM to the processes that a program has started, at most once to each. They stop from
 * the top down, so that a parent can stop its workers, and pipelines stop from left to right, so
 * that a server keeps its output. Parents, shells and pipes are recognised only on Linux.
 */

import { tryOrUndefined } from "../calls.ts";
import { processesInProc, type ProcessTree } from "./process_family.ts";
import { kindOf, type ProcessKind } from "./shell_scripts.ts";

/**
 * A process that may be ending by itself gets SIGTERM after this share of the grace period. That
 * leaves it time to shut down before a service manager with the same timeout kills it.
 */
const PATIENCE_SHARE = 1 / 2;

type Processes = ReturnType<typeof processesInProc>;

type Options = {
  readonly tree: ProcessTree;
  readonly graceMs: number;
  /** Whether a terminal or the program may have told all processes to stop already. */
  readonly mayBeStopping: boolean;
};

/** Create this before `program` gets SIGTERM, so that commands which a trap starts are left alone. */
export class ProgramChildren {
  readonly #program: number;
  readonly #tree: ProcessTree;
  readonly #graceMs: number;
  readonly #graceEndsAt: number;
  /** The descendants that ran before SIGTERM, and what had started each. */
  readonly #startedBy: ReadonlyMap<number, ProcessKind>;
  /** Those of them that a script above them may stop. */
  readonly #stoppedByScript: ReadonlySet<number>;
  readonly #mayBeStopping: boolean;
  /** Those of them that were reading the output of another. */
  readonly #readers: ReadonlySet<number>;
  /** When each process is to get SIGTERM, and when it got it. */
  readonly #dueAt = new Map<number, number>();
  readonly #sentAt = new Map<number, number>();

  constructor(program: number, { tree, graceMs, mayBeStopping }: Options) {
    this.#mayBeStopping = mayBeStopping;
    this.#program = program;
    this.#tree = tree;
    this.#graceMs = graceMs;
    this.#graceEndsAt = performance.now() + graceMs;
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

  /**
   * Signals the processes that are due; call it regularly. Returns whether any process runs, and
   * how long SIGKILL must wait so that those which have just become due get a whole grace period.
   */
  async advance(): Promise<{ isRunning: boolean; neededMs: number }> {
    const { receivedBy } = await this.#tree.signal(0);
    const [all, now] = [processesInProc(), performance.now()];
    const running = new Set(receivedBy).union(pidsBelow(this.#program, all));
    const parents = new Map(all.map(({ pid, parent }) => [pid, parent]));
    const readers = readersAmong(running, all);
    const isLate = now >= this.#graceEndsAt;
    let neededMs = 0;
    for (const pid of isLate || !running.has(this.#program) ? running : []) {
      if (pid === this.#program || this.#dueAt.has(pid) || readers.has(pid)) continue;
      const parent = parents.get(pid) ?? this.#program;
      const delayMs = this.#delayMsOf(pid, { parent: running.has(parent) ? parent : null, isLate });
      if (delayMs === null) continue;
      this.#dueAt.set(pid, now + delayMs);
      // Newer processes do not count, or one that always starts another would never be killed.
      if (this.#startedBy.has(pid)) neededMs = Math.max(neededMs, delayMs + this.#graceMs);
    }
    for (const [pid, dueAt] of this.#dueAt) {
      if (dueAt > now || this.#sentAt.has(pid) || !running.has(pid)) continue;
      this.#sentAt.set(pid, now);
      tryOrUndefined(() => Deno.kill(pid, "SIGTERM"));
    }
    return { isRunning: running.size > 0, neededMs };
  }

  /** How long until `pid` gets SIGTERM, or null if not yet decided. An orphan has no `parent`. */
  #delayMsOf(
    pid: number,
    { parent, isLate }: { parent: number | null; isLate: boolean },
  ): number | null {
    const [startedBy, patienceMs] = [this.#startedBy.get(pid), PATIENCE_SHARE * this.#graceMs];
    const hasOwnPipe = ![undefined, pipeOf(Deno.pid, 0)].includes(pipeOf(pid, 0));
    // A reader has come to the end of its input, and may still be writing it out.
    const ownMs = (startedBy === undefined ? hasOwnPipe : this.#readers.has(pid)) ? patienceMs : 0;
    // Many programs take a second signal as the order to end at once.
    const mayBeStopping = this.#mayBeStopping || this.#stoppedByScript.has(pid);
    if (parent === null) return mayBeStopping ? patienceMs : ownMs;
    if (startedBy === undefined) return null;
    // A script with a trap handles SIGTERM only after its foreground command has ended.
    if (isLate && startedBy !== "program") return ownMs;
    // A wrapper that goes on after its signal may be waiting for this process.
    const sentAt = this.#sentAt.get(parent) ?? Infinity;
    return performance.now() >= sentAt + patienceMs ? ownMs : null;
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

/**
 * Sends SIGTERM to the processes that a program has started, at most once to each. They stop from
 * the top down, so that a parent can stop its workers, and pipelines stop from left to right, so
 * that a server keeps its output. Parents, shells and pipes are recognised only on Linux.
 */

import { tryOrUndefined } from "../calls.ts";
import { processesInProc, type ProcessTree } from "./process_family.ts";

const SHELL = /\/((ba|da|a|k|z)?sh|busybox)$/;
const SIGTERM_BIT = 1 << 14;
/**
 * A process that may be ending by itself gets SIGTERM after this share of the grace period. If it
 * was not, it has the rest before a service manager with the same timeout kills it.
 */
const PATIENCE_SHARE = 1 / 2;

type ParentKind = "program" | "script" | "scriptWithTrap";

/** Create this before `program` gets SIGTERM, so that commands which a trap starts are left alone. */
export class ProgramChildren {
  readonly #program: number;
  readonly #tree: ProcessTree;
  readonly #graceMs: number;
  readonly #graceEndsAt: number;
  /** The descendants that ran before SIGTERM, and what had started each. */
  readonly #startedBy: ReadonlyMap<number, ParentKind>;
  /** When each process gets SIGTERM, or Infinity once it has. */
  readonly #dueAt = new Map<number, number>();

  constructor(program: number, { tree, graceMs }: { tree: ProcessTree; graceMs: number }) {
    this.#program = program;
    this.#tree = tree;
    this.#graceMs = graceMs;
    this.#graceEndsAt = performance.now() + graceMs;
    this.#startedBy = new Map(descendantsOf(program, processesInProc()));
  }

  /**
   * Signals the processes that are due; call it regularly. Returns whether any process runs, and
   * how long SIGKILL must wait so that those which have just become due get a whole grace period.
   */
  async advance(): Promise<{ isRunning: boolean; neededMs: number }> {
    const { receivedBy } = await this.#tree.signal(0);
    const [all, now] = [processesInProc(), performance.now()];
    const running = new Set(receivedBy).union(new Map(descendantsOf(this.#program, all)));
    const parents = new Map(all.map(({ pid, parent }) => [pid, parent]));
    const outputs = new Set([...running].flatMap((pid) => [pipeOf(pid, 1), pipeOf(pid, 2)]));
    const isLate = now >= this.#graceEndsAt;
    let neededMs = 0;
    for (const pid of isLate || !running.has(this.#program) ? running : []) {
      if (pid === this.#program || this.#dueAt.has(pid)) continue;
      const startedBy = this.#startedBy.get(pid);
      const isOrphan = !running.has(parents.get(pid) ?? this.#program);
      // A script with a trap handles SIGTERM only after its foreground command has ended.
      const holdsUpScript = isLate && startedBy !== undefined && startedBy !== "program";
      const input = pipeOf(pid, 0);
      const isReader = input !== undefined && input !== pipeOf(Deno.pid, 0);
      if (!(isOrphan || holdsUpScript) || (isReader && outputs.has(input))) continue;
      // A reader has come to the end of its input, and a trap may have forwarded the signal.
      const mayBeEnding = isReader || (isOrphan && startedBy === "scriptWithTrap");
      const delayMs = mayBeEnding ? PATIENCE_SHARE * this.#graceMs : 0;
      this.#dueAt.set(pid, now + delayMs);
      // Newer processes do not count, or one that always starts another would never be killed.
      if (startedBy !== undefined) neededMs = Math.max(neededMs, delayMs + this.#graceMs);
    }
    for (const [pid, dueAt] of this.#dueAt) {
      if (dueAt > now || !running.has(pid)) continue;
      this.#dueAt.set(pid, Infinity);
      tryOrUndefined(() => Deno.kill(pid, "SIGTERM"));
    }
    return { isRunning: running.size > 0, neededMs };
  }
}

function descendantsOf(
  root: number,
  all: ReturnType<typeof processesInProc>,
): [number, ParentKind][] {
  return all.filter(({ parent, hasEnded }) => parent === root && !hasEnded)
    .flatMap(({ pid }) => [[pid, kindOf(root)], ...descendantsOf(pid, all)]);
}

/** In bash, a trap for EXIT catches SIGTERM too. */
function kindOf(pid: number): ParentKind {
  if (!SHELL.test(linkOf(pid, "exe"))) return "program";
  const status = tryOrUndefined(() => Deno.readTextFileSync(`/proc/${pid}/status`)) ?? "";
  const caught = parseInt(/^SigCgt:.*(\w{4})$/m.exec(status)?.[1] ?? "0", 16);
  return caught & SIGTERM_BIT ? "scriptWithTrap" : "script";
}

function pipeOf(pid: number, descriptor: number): string | undefined {
  const target = linkOf(pid, `fd/${descriptor}`);
  return target.startsWith("pipe:") ? target : undefined;
}

function linkOf(pid: number, name: string): string {
  return tryOrUndefined(() => Deno.readLinkSync(`/proc/${pid}/${name}`)) ?? "";
}

/**
 * Sends SIGTERM to the processes that a program has started, at most once to each. A pipeline stops
 * from left to right, so that in `server | tee` the server keeps its output while it shuts down.
 * Shells and pipes are recognised only on Linux.
 */

import { tryOrUndefined } from "../calls.ts";
import { processesInProc, type ProcessTree } from "./process_family.ts";

const SHELL = /\/((ba|da|a|k|z)?sh|busybox)$/;
/** The reader of a pipe has at least this long to finish by itself after its writer has ended. */
const DRAIN_MS = 250;

/** Create this before `program` gets SIGTERM, so that commands which a trap starts are left alone. */
export class ProgramChildren implements Disposable {
  readonly isScript: boolean;
  readonly #program: number;
  readonly #tree: ProcessTree;
  readonly #commands: Set<number>;
  readonly #states = new Map<number, "reading" | "due" | "signalled">();
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(program: number, tree: ProcessTree) {
    this.isScript = isShell(program);
    this.#program = program;
    this.#tree = tree;
    this.#commands = commandsUnder(program);
  }

  /** The commands of scripts, background jobs included, that ran before SIGTERM and still do. */
  async runningCommands(): Promise<number[]> {
    if (this.#commands.size === 0) return [];
    const running = commandsUnder(this.#program).union(new Set(await this.#running()));
    return [...running.intersection(this.#commands)];
  }

  /**
   * A script with a trap handles SIGTERM only after its foreground command has ended, and that
   * command never gets the signal. Returns whether any command was still running.
   */
  async terminateCommands(): Promise<boolean> {
    const commands = await this.runningCommands();
    this.#terminate(commands);
    return commands.length > 0;
  }

  async terminateAll(): Promise<void> {
    this.#terminate(await this.#running());
  }

  [Symbol.dispose](): void {
    clearTimeout(this.#timer);
  }

  async #running(): Promise<readonly number[]> {
    return (await this.#tree.signal(0)).receivedBy;
  }

  #terminate(added: readonly number[]): void {
    const states = this.#states;
    for (const pid of added) if (!states.has(pid)) states.set(pid, "due");
    const outputs = new Set([...states.keys()].flatMap((pid) => pipesOf(pid, [1, 2])));
    for (const [pid, state] of states) {
      if (state === "signalled") continue;
      const isReading = pipesOf(pid, [0]).some((pipe) => outputs.has(pipe));
      const next = isReading ? "reading" : state === "reading" ? "due" : "signalled";
      states.set(pid, next);
      if (next === "signalled") tryOrUndefined(() => Deno.kill(pid, "SIGTERM"));
    }
    clearTimeout(this.#timer);
    if (states.values().every((state) => state === "signalled")) return;
    this.#timer = setTimeout(() => this.#terminate([]), DRAIN_MS);
  }
}

function pipesOf(pid: number, descriptors: readonly number[]): string[] {
  return descriptors.map((fd) => linkOf(pid, `fd/${fd}`)).filter((to) => to.startsWith("pipe:"));
}

function isShell(pid: number): boolean {
  return SHELL.test(linkOf(pid, "exe"));
}

function linkOf(pid: number, name: string): string {
  return tryOrUndefined(() => Deno.readLinkSync(`/proc/${pid}/${name}`)) ?? "";
}

/** The running descendants of `root` whose parent is a shell. */
function commandsUnder(root: number, all = processesInProc()): Set<number> {
  const children = all.filter((one) => one.parent === root && !one.hasEnded).map(({ pid }) => pid);
  return new Set([
    ...isShell(root) ? children : [],
    ...children.flatMap((pid) => [...commandsUnder(pid, all)]),
  ]);
}

/**
 * A shell script with a trap handles SIGTERM only after its foreground command has ended, and that
 * command never gets the signal. This signals the commands of scripts, background jobs included,
 * because the two cannot be told apart reliably. It works only on Linux.
 */

import { tryOrUndefined } from "../calls.ts";
import { processesInProc } from "./process_family.ts";

const SHELL = /\/((ba|da|a|k|z)?sh|busybox)$/;

/** Create this before `program` gets SIGTERM, so that commands which a trap starts are left alone. */
export class ShellCommands {
  readonly #program: number;
  readonly #before: Set<number>;
  #signalled = new Set<number>();

  constructor(program: number) {
    this.#program = program;
    this.#before = commandsUnder(program);
  }

  /** Sends SIGTERM to those that still run. It cannot tell which a script has signalled already. */
  terminate(): void {
    this.#signalled = commandsUnder(this.#program).intersection(this.#before);
    for (const pid of this.#signalled) tryOrUndefined(() => Deno.kill(pid, "SIGTERM"));
  }

  get areStopping(): boolean {
    return this.wereSignalled &&
      processesInProc().some(({ pid, hasEnded }) => !hasEnded && this.#signalled.has(pid));
  }

  get wereSignalled(): boolean {
    return this.#signalled.size > 0;
  }
}

/** The descendants of `root` whose parent is a shell. */
function commandsUnder(root: number, all = processesInProc()): Set<number> {
  const isShell = SHELL.test(tryOrUndefined(() => Deno.readLinkSync(`/proc/${root}/exe`)) ?? "");
  const children = all.filter(({ parent }) => parent === root).map(({ pid }) => pid);
  return new Set([
    ...isShell ? children : [],
    ...children.flatMap((pid) => [...commandsUnder(pid, all)]),
  ]);
}

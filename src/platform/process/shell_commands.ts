/**
 * A shell script with a trap handles SIGTERM only after its foreground command has ended, and that
 * command never gets the signal. This finds such commands. Only Linux tells.
 */

import { tryOrUndefined } from "../calls.ts";
import { processesInProc } from "./process_family.ts";

const SHELL = /\/((ba|da|a|k|z)?sh|busybox)$/;

/**
 * Call this before `shell` gets SIGTERM, and its result after the grace period. If the shell still
 * waits where it did, the result sends SIGTERM to its commands, and says whether there were any.
 */
export function terminatorOfCommands(shell: number): () => boolean {
  const [before, place] = [commandsOf(shell), waitingPlace(shell)];
  return () => {
    if (place !== undefined && place !== waitingPlace(shell)) return false;
    // Commands that the trap has started are left alone.
    const pids = commandsOf(shell).intersection(before);
    for (const pid of pids) tryOrUndefined(() => Deno.kill(pid, "SIGTERM"));
    return pids.size > 0;
  };
}

/** It includes those of nested scripts, and is empty if `shell` is another program. */
function commandsOf(shell: number, all = processesInProc()): Set<number> {
  const program = tryOrUndefined(() => Deno.readLinkSync(`/proc/${shell}/exe`)) ?? "";
  const children = SHELL.test(program) ? all.filter(({ parent }) => parent === shell) : [];
  return new Set(children.flatMap(({ pid }) => [pid, ...commandsOf(pid, all)]));
}

/** The stack pointer and program counter of a process that is in a system call. */
function waitingPlace(pid: number): string | undefined {
  const call = tryOrUndefined(() => Deno.readTextFileSync(`/proc/${pid}/syscall`));
  return call?.match(/0x\w+ 0x\w+$/m)?.[0];
}

/**
 * Finds the commands that a shell script runs in the foreground. Only Linux tells. They get SIGTERM
 * only after `--grace`, because a background job that the script has signalled can be mistaken for one.
 */

import { tryOrUndefined } from "../calls.ts";
import { processesInProc } from "./process_family.ts";

const SHELL = /\/((ba|da|a|k|z)?sh|busybox)$/;
const SYMBOLS = {
  syscall: { parameters: ["i64", "i64", "i64", "i64", "i64", "i64"], result: "i64" },
} as const;
/** The number of the system call that compares the open files of two processes. */
const KCMP = { x86_64: 312n, aarch64: 272n };

/**
 * Call this before `shell` gets a signal. The result lists the commands that still keep the shell
 * from running its trap. Commands that the trap starts are not among them.
 */
export function observeCommands(shell: number): () => Set<number> {
  const [before, call] = [commandsOfShell(shell), procText(shell, "syscall")];
  if (before.size > 0 || !linkOf(shell, "exe").endsWith("/bash")) {
    return () => commandsOfShell(shell).intersection(before);
  }
  // Under bash, a command with `</dev/null` looks like a background job. But the signal ends a
  // `wait` for a job, so a shell that is in another system call now has run its trap.
  const newestChild = () => Number(procText(shell, `task/${shell}/children`)?.match(/\d+ ?$/));
  const child = newestChild();
  return () => {
    const isHeld = call !== undefined && call === procText(shell, "syscall");
    return new Set(
      isHeld && child && child === newestChild() ? [child, ...commandsOfShell(child)] : [],
    );
  };
}

/** It includes those of nested scripts, and is empty if `shell` is another program. */
function commandsOfShell(shell: number, all = processesInProc()): Set<number> {
  if (!SHELL.test(linkOf(shell, "exe"))) return new Set();
  const commands = all.filter(({ pid, parent }) => parent === shell && !isInBackground(pid, shell));
  return new Set(commands.flatMap(({ pid }) => [pid, ...commandsOfShell(pid, all)]));
}

/** A script opens /dev/null as the input of such a job, also if that is its own input. */
function isInBackground(pid: number, shell: number): boolean {
  if (linkOf(pid, "fd/0") !== "/dev/null") return false;
  if (procText(pid, "fdinfo/0") !== procText(shell, "fdinfo/0")) return true;
  const libc = tryOrUndefined(() => Deno.dlopen("libc.so.6", SYMBOLS));
  const order =
    libc?.symbols.syscall(KCMP[Deno.build.arch], BigInt(pid), BigInt(shell), 0n, 0n, 0n) ?? 0n;
  libc?.close();
  return order > 0n;
}

function linkOf(pid: number, name: string): string {
  return tryOrUndefined(() => Deno.readLinkSync(`/proc/${pid}/${name}`)) ?? "";
}

function procText(pid: number, name: string): string | undefined {
  return tryOrUndefined(() => Deno.readTextFileSync(`/proc/${pid}/${name}`));
}

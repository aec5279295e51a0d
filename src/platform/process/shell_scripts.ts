/** Tells from /proc whether a process is a shell script, and whether it stops its own commands. */

import { tryOrUndefined } from "../calls.ts";
import { processesInProc } from "./process_family.ts";

const SHELL = /\/((ba|da|a|k|z)?sh|busybox)$/;
const SIGINT_BIT = 1 << 1;
const SIGTERM_BIT = 1 << 14;
/** The words with which scripts stop a command, as in `kill $!` or `nginx -s quit`. */
const STOPPING_WORD = /\b(p?kill(all)?|stop|quit|shutdown)\b/i;
/** Options such as `--shutdown-timeout` stop nothing, unlike a plain `--stop`. */
const LONG_OPTION = /\s--\w+-[\w-]+/g;
/** These options of a shell take the next word, as in `-euo pipefail`. */
const OPTION_WITH_VALUE = /^([-+][a-zA-Z]*[oO]|--rcfile|--init-file)$/;
/** Comments, and what a script prints. */
const PROSE = /^\s*#.*|\b(echo|printf) +("[^"`\n]*"|'[^'\n]*')/gm;
const SOURCES_FILE = /(^|[;&|])\s*(\.|source)\s/m;
const COMMAND_OPTION = /^-[a-z]*c[a-z]*$/;
/** Shells keep their script open under a descriptor from this one on. */
const SCRIPT_DESCRIPTOR_MIN = 10;
const SCRIPT_BYTES_MAX = 1 << 20;

/** A `stoppingScript` may stop its commands itself. */
export type ProcessKind = "program" | "script" | "stoppingScript";

/**
 * The kernel does not tell who has sent a signal to whom, and in bash even a trap that only removes
 * a file at EXIT catches SIGTERM. So the text of a script decides whether it may stop its commands.
 * Without a trap it can do that only if it `endsByItself`, because SIGTERM ends it at once.
 *
 * The result is undefined if the process has ended, or belongs to another user.
 */
export function kindOf(pid: number, { endsByItself = false } = {}): ProcessKind | undefined {
  const path = tryOrUndefined(() => Deno.readLinkSync(`/proc/${pid}/exe`));
  if (path === undefined) return undefined;
  if (!SHELL.test(path)) return "program";
  const hasTrap = (signalMaskOf(pid, "SigCgt") & SIGTERM_BIT) !== 0;
  if (!hasTrap && !endsByItself) return "script";
  const text = textOf(pid)?.replace(PROSE, "").replace(LONG_OPTION, "");
  const mayStop = STOPPING_WORD.test(text ?? "") ||
    (hasTrap && (text === undefined || hasUnseenTrap(text)));
  return mayStop ? "stoppingScript" : "script";
}

/** Whether the process is a shell or has started one, as `npm start` does. True if that is unknown. */
export function runsShell(pid: number): boolean {
  if (kindOf(pid) !== "program") return true;
  return processesInProc().filter(({ parent }) => parent === pid)
    .some((child) => (kindOf(child.pid) ?? "program") !== "program");
}

/** A shell starts its background jobs like this, so that Ctrl-C does not reach them. */
export function ignoresInterrupt(pid: number): boolean {
  return (signalMaskOf(pid, "SigIgn") & SIGINT_BIT) !== 0;
}

/** The bits of the first 16 signals. */
function signalMaskOf(pid: number, name: "SigCgt" | "SigIgn"): number {
  const found = new RegExp(`^${name}:.*(\\w{4})$`, "m").exec(read(`/proc/${pid}/status`));
  return parseInt(found?.[1] ?? "0", 16);
}

/** A sourced file is not read, and may have the trap, or the function that a trap calls. */
function hasUnseenTrap(text: string): boolean {
  if (!SOURCES_FILE.test(text)) return false;
  const traps = text.match(/\btrap\b.*/g) ?? [];
  return traps.length === 0 || traps.some((trap) => {
    const name = /^trap +["']?(\w+)["']? +[A-Z0-9]/.exec(trap)?.[1];
    const isUnseen = name !== undefined && !new RegExp(`\\b${name} *[({]`).test(text);
    return isUnseen || /\b((SIG)?TERM|15)\b/i.test(trap);
  });
}

/** Undefined if the script cannot be read again, as when it has come through a pipe. */
function textOf(pid: number): string | undefined {
  const words = read(`/proc/${pid}/cmdline`).split("\0").slice(1);
  const operandAt = words.findIndex((word, at) =>
    !/^[-+]/.test(word) && !OPTION_WITH_VALUE.test(words[at - 1] ?? "")
  );
  const isInline = words.slice(0, operandAt).some((word) => COMMAND_OPTION.test(word));
  const inline = isInline ? words.slice(operandAt, operandAt + 1) : [];
  const texts = [...inline, ...scriptFilesOf(pid).map(read)];
  return texts.length === 0 ? undefined : texts.join("\n");
}

function scriptFilesOf(pid: number): string[] {
  const entries = tryOrUndefined(() => [...Deno.readDirSync(`/proc/${pid}/fd`)]) ?? [];
  return entries.filter(({ name }) => Number(name) >= SCRIPT_DESCRIPTOR_MIN)
    .map(({ name }) => `/proc/${pid}/fd/${name}`)
    .filter((path) => {
      const file = tryOrUndefined(() => Deno.statSync(path));
      return file?.isFile === true && file.size <= SCRIPT_BYTES_MAX;
    });
}

function read(path: string): string {
  return tryOrUndefined(() => Deno.readTextFileSync(path)) ?? "";
}

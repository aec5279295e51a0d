/**
 * Support for running under a launcher: a parent process that starts Keva and passes signals on to
 * it. The launcher is the command of the npm package (`tools/npm/keva.js`), or this program as
 * process 1 of a container. The script `dist/keva` is no launcher, because it ends with `exec`.
 */

import { type SignalName, SIGNALS } from "../../../base/mod.ts";
import { tryOrUndefined } from "../calls.ts";
import { listenForSignal } from "../workarounds/signals.ts";
import { reapOrphans } from "./orphans.ts";

/** The environment variable that holds the launcher's process id. */
const VARIABLE = "KEVA_LAUNCHER";

/** The variable in which launchers pass the flags of `deno run`, which a process cannot query. */
const FLAGS_VARIABLE = "_KEVA_DENO_FLAGS";

/** The launcher saves the old value of each variable that it changes under this prefix. */
const FORMER_PREFIX = "_KEVA_FORMER_";

/** The variables that the shell of `dist/keva` drops for their names: in base64, each ending in 0. */
const DROPPED_VARIABLE = "_KEVA_DROPPED";

const POLL_MS = 500;

/**
 * A signal that is repeated within this time is ignored. Ctrl-C and service managers signal both
 * the launcher and this process, and the second signal would cut an orderly shutdown short.
 */
const REPEATED_WITHIN_MS = 1_000;
/** These ask for something like a reload, which had better happen twice than be lost. */
const REQUESTS = { names: ["SIGHUP", "SIGUSR1", "SIGUSR2", "SIGWINCH"], repeatedWithinMs: 100 };

/**
 * As process 1, runs the command in a child and exits with its code. The kernel drops signals that
 * process 1 does not handle, and no handler runs while a command blocks on a pipe or file, whereas
 * signals end a child as usual. Returns in any other process, or if no child can be started.
 */
export async function relaunchAsChildIfPid1(): Promise<void> {
  if (Deno.pid !== 1) return;
  let child: Deno.ChildProcess;
  const listeners = (Object.keys(SIGNALS) as SignalName[]).map((name) => {
    const passOn = () => void Promise.try(() => child.kill(name)).catch(() => {}); // the child may have ended
    return listenForSignal(name, passOn);
  });
  try {
    child = commandToSpawnSelf(Deno.args, { env: { [VARIABLE]: String(Deno.pid) } }).spawn();
  } catch {
    return listeners.forEach((remove) => remove());
  }
  reapOrphans(child.pid);
  Deno.exit((await child.status).code);
}

/** Builds the command that starts this program again with other arguments. */
export function commandToSpawnSelf(
  args: readonly string[],
  options: Deno.CommandOptions,
): Deno.Command {
  const flags = (Deno.env.get(FLAGS_VARIABLE) ?? "--allow-all").split(" ");
  const prefix = Deno.build.standalone ? [] : ["run", ...flags, Deno.mainModule];
  return new Deno.Command(Deno.execPath(), { ...options, args: [...prefix, ...args] });
}

/**
 * Does for a binary what a launcher does before the start. The runtime reads most of its variables,
 * such as those that add certificate authorities, only when it needs them.
 */
export function hideVariables(isForeign: (name: string) => boolean): void {
  const variables = Deno.env.toObject();
  for (const [name, value] of Object.entries(variables)) {
    if (!isForeign(name) || FORMER_PREFIX + name in variables) continue;
    Deno.env.set(FORMER_PREFIX + name, `=${value}`);
    Deno.env.delete(name);
  }
}

/** The environment as it was before a launcher changed it for this program. */
export function envBeforeLauncher(): Record<string, string> {
  const { [VARIABLE]: _, [DROPPED_VARIABLE]: dropped = "", ...variables } = Deno.env.toObject();
  const assignments = new TextDecoder().decode(
    tryOrUndefined(() => Uint8Array.fromBase64(dropped)),
  );
  for (const [, name, value] of assignments.matchAll(/([^=\0]+)=([^\0]*)\0/g)) {
    variables[name as string] = value as string;
  }
  for (const [record, former] of Object.entries(variables)) {
    if (!record.startsWith(FORMER_PREFIX)) continue;
    const name = record.slice(FORMER_PREFIX.length);
    delete variables[record];
    if (former === "") delete variables[name];
    else variables[name] = former.slice(1);
  }
  return variables;
}

export class Launcher {
  readonly #pid: number;

  private constructor(pid: number) {
    this.#pid = pid;
  }

  /** Returns the launcher that started this process, or undefined if there is none. */
  static find(): Launcher | undefined {
    const pid = Deno.env.get(VARIABLE);
    if (pid === undefined) return undefined;
    Deno.env.delete(VARIABLE); // child processes have another parent
    return new Launcher(Number(pid));
  }

  /** Calls `run` once for each signal, and for SIGTERM also when the launcher has ended. */
  onSignal(name: Deno.Signal, run: () => void): () => void {
    let lastMs = -Infinity;
    let isWanted = true;
    const withinMs = REQUESTS.names.includes(name) ? REQUESTS.repeatedWithinMs : REPEATED_WITHIN_MS;
    const listener = (): void => {
      const nowMs = performance.now();
      if (!isWanted || nowMs - lastMs < withinMs) return;
      lastMs = nowMs;
      run();
    };
    const stopListening = listenForSignal(name, listener);
    const timer = name === "SIGTERM" ? this.#whenEnded(listener) : undefined;
    return () => {
      isWanted = false;
      clearInterval(timer);
      // The listener stays a moment longer, or the launcher's copy of the signal would kill us.
      Deno.unrefTimer(setTimeout(stopListening, REPEATED_WITHIN_MS));
    };
  }

  /** Calls `run` when the launcher has ended. It polls, because SIGKILL cannot be passed on. */
  #whenEnded(run: () => void): ReturnType<typeof setInterval> {
    const timer = setInterval(() => {
      if (Deno.ppid === this.#pid) return;
      clearInterval(timer);
      run();
    }, POLL_MS);
    Deno.unrefTimer(timer);
    return timer;
  }
}

/**
 * `deno task start [FLAG…]` builds if needed, then runs `keva dev` with these flags.
 *
 * With `npm start`, the parents of this process are deno task, the script of the npm package deno, and
 * npm. A signal ends that script without reaching its child. Therefore:
 * - keva has its own process group, so that it gets each signal once, from this process;
 * - Ctrl-C is read as a key. As a signal it would end npm immediately, and the prompt would return while
 *   the cluster is still stopping;
 * - if npm is stopped by another process, this process notices it and stops the cluster.
 */

import { buildBinary } from "./build.ts";
import { whenStarterIsGone } from "./starter.ts";

const CTRL_C = 0x03;
const ON_WINDOWS = Deno.build.os === "windows";

async function main(): Promise<number> {
  const binary = await buildBinary();
  const keva = new Deno.Command(binary, {
    args: ["dev", ...Deno.args],
    stdin: "null",
    detached: !ON_WINDOWS,
  }).spawn();
  const stop = once(() => signal(keva, "SIGTERM"));
  Deno.addSignalListener("SIGINT", stop);
  if (!ON_WINDOWS) {
    Deno.addSignalListener("SIGTERM", stop);
    Deno.addSignalListener("SIGHUP", stop);
    void whenStarterIsGone().then(stop);
  }
  const restoreTerminal = onCtrlC(() => signal(keva, "SIGINT"));
  const { code } = await keva.status;
  restoreTerminal();
  return code;
}

/** Calls `run` for Ctrl-C, which then sends no signal to the processes of the terminal. */
function onCtrlC(run: () => void): () => void {
  if (ON_WINDOWS || !Deno.stdin.isTerminal()) return () => {};
  Deno.stdin.setRaw(true);
  void readKeys(run);
  return () => Deno.stdin.setRaw(false);
}

async function readKeys(onInterrupt: () => void): Promise<void> {
  const keys = new Uint8Array(64);
  for (;;) {
    const count = await Deno.stdin.read(keys);
    if (count === null) return;
    if (keys.subarray(0, count).includes(CTRL_C)) onInterrupt();
  }
}

/** Runs only at the first call, because a signal and the end of npm may both request a stop. */
function once(run: () => void): () => void {
  let done = false;
  return () => {
    if (!done) run();
    done = true;
  };
}

function signal(child: Deno.ChildProcess, name: Deno.Signal): void {
  try {
    child.kill(name);
  } catch {
    // The process has already ended.
  }
}

try {
  Deno.exit(await main());
} catch (error) {
  console.error(`start: ${error instanceof Error ? error.message : error}`);
  Deno.exit(1);
}

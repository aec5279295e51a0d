/**
 * Keeps SIGUSR1 from Deno. On that signal, `deno run` opens a debugger on port 9229, through which
 * any user of the machine can run code in this process. No flag or listener prevents that, and
 * `keva run` gets the signal routinely. A compiled binary has no such debugger. Deno also has no
 * call that gives a signal its default action back.
 */

import { tryOrUndefined } from "../calls.ts";

const SYSTEM = Deno.build.os === "darwin"
  ? { library: "/usr/lib/libSystem.B.dylib", sigusr1: 30 }
  : { library: "libc.so.6", sigusr1: 10 };

const SYMBOLS = {
  signal: { parameters: ["i32", "pointer"], result: "pointer" },
  srand48: { parameters: ["i64"], result: "void" },
  drand48: { parameters: [], result: "f64" },
  addressOfSrand48: { name: "srand48", type: "pointer" },
} as const;

const DEFAULT_ACTION = null;
const IGNORE = 1n;
const POLL_MS = 50;

let isTaken = false;
const listeners = new Set<() => void>();
let stopCatching: (() => void) | undefined;

/** Gives SIGUSR1 its usual meaning back: it ends the process, unless that listens for it. */
export function keepDebuggerClosed(): void {
  if (Deno.build.standalone || Deno.build.os === "windows") return;
  const libc = tryOrUndefined(() => Deno.dlopen(SYSTEM.library, { signal: SYMBOLS.signal }));
  if (libc === undefined) return;
  // Deno installs its handler only for the first listener, so it will not replace ours later.
  Deno.addSignalListener("SIGUSR1", () => {});
  libc.symbols.signal(SYSTEM.sigusr1, DEFAULT_ACTION);
  libc.close();
  isTaken = true;
}

/**
 * Ends this process by a signal for which an exit code is no substitute: systemd takes these for a
 * clean stop, and a shell leaves its loop only after SIGINT. Returns for other signals.
 */
export function endBySignal(name: string): void {
  const number = { SIGHUP: 1, SIGINT: 2, SIGPIPE: 13, SIGTERM: 15 }[name];
  if (number === undefined) return;
  const raise = { parameters: ["i32"], result: "i32" } as const;
  const libc = tryOrUndefined(() => Deno.dlopen(SYSTEM.library, { signal: SYMBOLS.signal, raise }));
  libc?.symbols.signal(number, DEFAULT_ACTION);
  libc?.symbols.raise(number);
}

/** Unlike a listener that does nothing, this needs no polling for SIGUSR1. */
export function ignoreSignal(name: Deno.Signal): void {
  if (name !== "SIGUSR1" || !isTaken) return Deno.addSignalListener(name, () => {});
  const libc = Deno.dlopen(SYSTEM.library, { signal: SYMBOLS.signal });
  libc.symbols.signal(SYSTEM.sigusr1, Deno.UnsafePointer.create(IGNORE));
  libc.close();
}

/** Calls `run` each time the signal arrives, until the returned function is called. */
export function listenForSignal(name: Deno.Signal, run: () => void): () => void {
  if (name !== "SIGUSR1" || !isTaken) {
    Deno.addSignalListener(name, run);
    return () => Deno.removeSignalListener(name, run);
  }
  if (listeners.size === 0) stopCatching = catchSigusr1(() => listeners.forEach((one) => one()));
  listeners.add(run);
  return () => {
    if (listeners.delete(run) && listeners.size === 0) stopCatching?.();
  };
}

/**
 * JavaScript cannot run in a signal handler, so the handler is a C function that only stores its
 * argument: `srand48`, whose generator nothing else uses. The next random number then tells whether
 * the generator was seeded with the number of the signal.
 */
function catchSigusr1(run: () => void): () => void {
  const libc = Deno.dlopen(SYSTEM.library, SYMBOLS);
  const { signal, srand48, drand48, addressOfSrand48 } = libc.symbols;
  srand48(BigInt(SYSTEM.sigusr1));
  const afterSignal = drand48();
  signal(SYSTEM.sigusr1, addressOfSrand48);
  const timer = setInterval(() => drand48() === afterSignal && run(), POLL_MS);
  Deno.unrefTimer(timer);
  return () => {
    clearInterval(timer);
    signal(SYSTEM.sigusr1, DEFAULT_ACTION);
    libc.close();
  };
}

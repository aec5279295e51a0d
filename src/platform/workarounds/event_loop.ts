/**
 * Keeps a busy event loop from starving connections. While it has work, the runtime runs up to 61 turns
 * before it asks the system which connections have sent something. Upstream has fixed one cause of
 * that after our version: https://github.com/denoland/deno/pull/33860.
 */

import { setImmediate } from "node:timers";

/** How often `createFairYield` waits for a timer. */
const TIMER_INTERVAL_MS = 20;
/** If a timer takes longer, other work ran in its time, and the runtime may not have waited at all. */
const TIMER_LATE_MS = 3;
const NOTHING = new Uint8Array();

/**
 * Creates `Clock.yield`. The runtime polls sockets only when it has to wait. A timer always makes
 * it wait, but takes 2 ms; a hash on another thread usually does, and takes 60 µs.
 */
export function createFairYield(): () => Promise<void> {
  let timerAt = -Infinity;
  /** All callers wait together, because one that goes on would keep the runtime busy. */
  let waiting: Promise<void> | undefined;
  const timer = () => new Promise((resolve) => setTimeout(resolve, 0));
  const wait = async (): Promise<void> => {
    const startedAt = performance.now();
    await timer();
    if (performance.now() - startedAt > TIMER_LATE_MS) await timer();
    [timerAt, waiting] = [performance.now(), undefined];
  };
  return async () => {
    await crypto.subtle.digest("SHA-1", NOTHING);
    if (performance.now() - timerAt >= TIMER_INTERVAL_MS) return await (waiting ??= wait());
    await new Promise((resolve) => void setImmediate(resolve));
  };
}

/** Writes are deferred only from this many connections on; with fewer, none starves for long. */
const MANY_CONNECTIONS = 16;

let openConnections = 0;
let deferred: (() => void)[] = [];

/** Counts an open connection. Returns the function to call when it closes. */
export function connectionOpened(): () => void {
  openConnections++;
  return () => openConnections--;
}

/**
 * While many connections are open, defers `write` by a turn. A client that is answered at once has its
 * next request there when the runtime reads from it again, and is served again and again while others
 * starve. After the delay the runtime has found those connections empty, and has asked the system.
 */
export function writeFairly(write: () => void): void {
  if (openConnections < MANY_CONNECTIONS) return write();
  deferred.push(write);
  // The first `setImmediate` still runs in the turn in which the request arrived.
  if (deferred.length === 1) setImmediate(() => setImmediate(writeDeferred));
}

function writeDeferred(): void {
  const all = deferred;
  deferred = [];
  for (const write of all) write();
}

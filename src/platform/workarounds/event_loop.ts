/**
 * Keeps a busy event loop from starving connections. While it has work, the runtime runs up to 61
 * turns before it asks the system which connections have sent something. Upstream has fixed one
 * cause of that after our version: https://github.com/denoland/deno/pull/33860.
 */

import { setImmediate } from "node:timers";

/** How often a yield waits for a timer, which makes Deno poll its sockets. */
const TIMER_INTERVAL_MS = 20;
/** If a zero-delay timer takes longer, Deno may not have polled its sockets, so it is repeated. */
const TIMER_LATE_MS = 3;
const NOTHING = new Uint8Array();

/**
 * Creates `Clock.yield`, which must let Deno poll its sockets. Deno does so only when it is idle.
 * Waiting for a timer always makes it idle, but takes 2 ms. Waiting for a hash on another thread
 * usually does, and takes 60 µs. So each yield waits for a hash, and now and then for a timer.
 */
export function createFairYield(): () => Promise<void> {
  let timerAt = -Infinity;
  /** The timer that all yielding callers wait for together, so that Deno really becomes idle. */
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
export function countOpenConnection(): () => void {
  openConnections++;
  return () => openConnections--;
}

/**
 * While many connections are open, defers `write` by a turn. A client that is answered at once
 * sends its next request before Deno reads from it again, and so is served again and again while
 * others starve. With the delay, Deno finds that connection empty and polls all sockets.
 */
export function deferWriteIfManyConnections(write: () => void): void {
  if (openConnections < MANY_CONNECTIONS) return write();
  deferred.push(write);
  // Two `setImmediate`s are needed, because the first still runs in the current turn.
  if (deferred.length === 1) setImmediate(() => setImmediate(writeDeferred));
}

function writeDeferred(): void {
  const all = deferred;
  deferred = [];
  for (const write of all) write();
}

/**
 * Keeps a busy event loop from starving connections. While it has work, the runtime runs up to 61
 * turns before it asks the system which connections have sent something.
 */

import { setImmediate } from "node:timers";

/** Within this many turns, the runtime polls its sockets once. Empty ones take 0.4 ms together. */
const TURNS_PER_POLL = 62;
const POLL_INTERVAL_MS = 3;

/**
 * Creates `Clock.yield`, which must let Deno poll its sockets. Waiting for a timer would not do,
 * because other work may keep Deno busy until it fires. So if the last poll is some time ago, a yield
 * runs as many turns as it takes to get one.
 */
export function createFairYield(): () => Promise<void> {
  let polledAt = -Infinity;
  /** The wait that all callers share, because one that went on would make each of its turns long. */
  let polling: Promise<void> | undefined;
  const poll = (done: () => void, turnsLeft = TURNS_PER_POLL): void => {
    if (turnsLeft > 0) return void setImmediate(poll, done, turnsLeft - 1);
    [polledAt, polling] = [performance.now(), undefined];
    done();
  };
  return () =>
    performance.now() - polledAt >= POLL_INTERVAL_MS
      ? polling ??= new Promise((resolve) => poll(resolve))
      : new Promise((resolve) => void setImmediate(resolve));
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

/**
 * Accepts, closes and pauses sockets of `node:net` and `node:tls` safely. Every accepted socket is
 * given to {@link makeSocketSafeToDestroy}. After that, anybody may destroy it, or the TLS socket
 * on it, at any time.
 *
 * Invariant: a TLS socket is destroyed before its TCP socket. A TLS socket notices only a turn
 * later that its TCP socket is gone, and a write to it in that time makes Deno 2.7 panic.
 */

import type { Server, Socket } from "node:net";
import { setImmediate } from "node:timers";
import type { Address } from "../../../base/mod.ts";
import { every } from "../intervals.ts";

/** The event just before a guarded socket is destroyed. */
const DESTROYING = "keva:destroying";
const ACCEPT_RETRY_MS = 500;

/** The parts of a socket or server that the runtime does not publish. */
type Internals = {
  readonly _parent?: Socket | null;
  readonly _handle?: { onread?: () => void; readStart?(): number; readStop?(): number } | null;
};

/**
 * Keeps a server accepting connections. After any error of accept(2), such as EMFILE, Deno silently
 * stops polling the listening socket. Starting a read on the socket resumes the polling, so this
 * does that regularly. Unlike listening anew, it keeps the port and the waiting connections, and
 * needs no file descriptor.
 *
 * Returns the function to call before the server is closed.
 */
export function keepAccepting(server: Server): () => void {
  const retries = every(ACCEPT_RETRY_MS, () => {
    const handle = (server as Internals)._handle;
    if (!handle) return;
    handle.onread ??= () => {}; // readStart() fails without a callback
    handle.readStart?.();
    handle.readStop?.();
  }, { mayWait: true });
  return () => retries.cancel();
}

/** Makes `socket` safe to destroy at any time. If `waits()` is true, destroying waits a turn. */
export function makeSocketSafeToDestroy(socket: Socket, waits?: () => boolean): void {
  const { destroy } = socket;
  const destroyNow: Socket["destroy"] = (error) => {
    socket.emit(DESTROYING);
    return destroy.call(socket, error);
  };
  const value: Socket["destroy"] = (error) => {
    socket.pause(); // Deno 2.7 never frees a socket that is destroyed while it reads
    if (waits?.() !== true) return destroyNow(error);
    setImmediate(() => destroyNow(error));
    return socket;
  };
  // `defineProperty`, because an assignment makes V8 keep closed sockets until a full collection.
  Object.defineProperty(socket, "destroy", { value });
  // Errors destroy the socket, because after a TLS error Deno would keep reading into memory.
  socket.on("error", () => socket.destroy());
  underlyingTcpSocket(socket)?.once(DESTROYING, () => socket.destroy());
}

/** The TCP socket of a TLS socket. */
export function underlyingTcpSocket(socket: Socket): Socket | undefined {
  return (socket as Internals)._parent ?? undefined;
}

/** Pauses a socket and the TCP socket under it, which would otherwise keep reading into memory. */
export function stopReading(socket: Socket): void {
  socket.pause();
  (underlyingTcpSocket(socket) as Internals | undefined)?._handle?.readStop?.();
}

export function resumeReading(socket: Socket): void {
  if (socket.destroyed) return;
  (underlyingTcpSocket(socket) as Internals | undefined)?._handle?.readStart?.();
  socket.resume();
}

/** The remote address. Its host is empty if the other side has already reset the connection. */
export function remoteOf(socket: Socket): Address {
  return { host: socket.remoteAddress ?? "", port: socket.remotePort ?? 0 };
}

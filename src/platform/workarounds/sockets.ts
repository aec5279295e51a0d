/**
 * Accepts, closes and pauses sockets of `node:net` and `node:tls` safely. Every accepted socket is given to
 * {@link guardSocket}. After that, anybody may destroy it, or the TLS socket on it, at any time.
 *
 * Invariant: a TLS socket is destroyed before its TCP socket. A TLS socket notices only a turn later
 * that its TCP socket is gone, and a write to it in that time makes the runtime panic.
 */

import type { Server, Socket } from "node:net";
import { setImmediate } from "node:timers";
import type { Address } from "../../base/mod.ts";

/** The event just before a guarded socket is destroyed. */
const DESTROYING = "keva:destroying";
const ACCEPT_RETRY_MS = 500;

/** The parts of a socket or server that the runtime does not publish. */
type Internals = {
  readonly _parent?: Socket | null;
  readonly _handle?: { onread?: () => void; readStart?(): number; readStop?(): number } | null;
};

/**
 * After any error of accept(2), such as EMFILE, ENFILE or ECONNABORTED, the runtime reports nothing
 * and never looks at the listening socket again. It does look at a socket that starts to read.
 * Unlike listening anew, that keeps the port and the connections that wait, and needs no file
 * descriptor.
 *
 * Returns the function to call before the server is closed.
 */
export function keepAccepting(server: Server): () => void {
  const retries = setInterval(() => {
    const handle = (server as Internals)._handle;
    if (!handle) return;
    handle.onread ??= () => {}; // readStart() fails without a callback
    handle.readStart?.();
    handle.readStop?.();
  }, ACCEPT_RETRY_MS);
  return () => clearInterval(retries);
}

/** Makes `socket` safe to destroy at any time. If `waits` returns true, that waits a turn. */
export function guardSocket(socket: Socket, waits?: () => boolean): void {
  const { destroy } = socket;
  const destroyNow: Socket["destroy"] = (error) => {
    socket.emit(DESTROYING);
    return destroy.call(socket, error);
  };
  const value: Socket["destroy"] = (error) => {
    socket.pause(); // the runtime never frees a socket that is destroyed while it reads
    if (waits?.() !== true) return destroyNow(error);
    setImmediate(() => destroyNow(error));
    return socket;
  };
  // With a plain assignment, V8 would keep each closed socket in memory until a full collection.
  Object.defineProperty(socket, "destroy", { value });
  // After an error of TLS the runtime would go on reading, and keep all that arrives.
  socket.on("error", () => socket.destroy());
  underlyingTcpSocket(socket)?.once(DESTROYING, () => socket.destroy());
}

/** The TCP socket of a TLS socket. */
export function underlyingTcpSocket(socket: Socket): Socket | undefined {
  return (socket as Internals)._parent ?? undefined;
}

/** A paused TLS socket would go on reading its TCP socket, and keep all that arrives. */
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

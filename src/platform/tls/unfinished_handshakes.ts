/**
 * The connections that have not finished their handshake. Their number, their number per address
 * and their duration are limited, so that unknown clients cannot use up memory or file descriptors.
 */

import type { Socket } from "node:net";
import { type Address, ConnectionLimiter, type ConnectionLimiterOptions } from "../../base/mod.ts";
import { remoteOf, underlyingTcpSocket } from "../workarounds/sockets.ts";

export type UnfinishedHandshakesOptions = ConnectionLimiterOptions & {
  readonly timeoutMs: number;
  /** The reason given to `refused` for a connection that does not finish in time. */
  readonly unproven: string;
  readonly refused: (remote: Address, reason: string) => void;
};

type Handshake = { readonly remote: Address; deadline: ReturnType<typeof setTimeout> };

/** If a timer fires this much too late, the process was paused. */
const PAUSE_MS = 250;

export class UnfinishedHandshakes {
  readonly #options: UnfinishedHandshakesOptions;
  /** Keyed by TCP socket, because several connections can have the same remote address. */
  readonly #handshakes = new Map<Socket, Handshake>();
  readonly #limit: ConnectionLimiter;

  constructor(options: UnfinishedHandshakesOptions) {
    this.#options = options;
    this.#limit = new ConnectionLimiter(options);
  }

  /** Adds a connection. If there are too many, closes it and returns false. */
  add(socket: Socket): boolean {
    const { timeoutMs, refused, unproven } = this.#options;
    const remote = remoteOf(socket);
    const reached = this.#limit.enter(remote.host);
    if (reached !== null) {
      socket.destroy();
      const from = reached === "address" ? " from one address" : "";
      refused(remote, `too many unfinished handshakes${from}`);
      return false;
    }
    const dueAt = performance.now() + timeoutMs;
    const expire = (): void => {
      // A late timer means that this process was paused, so the other side gets a second timeout.
      if (performance.now() < dueAt + PAUSE_MS) socket.destroy();
      else handshake.deadline = setTimeout(() => socket.destroy(), timeoutMs);
    };
    const handshake = { remote, deadline: setTimeout(expire, timeoutMs) };
    this.#handshakes.set(socket, handshake);
    socket.on("close", () => {
      if (this.remove(socket)) refused(remote, unproven);
    });
    return true;
  }

  /** Removes the connection of a TCP or TLS socket. Returns false if it was not here. */
  remove(socket: Socket): boolean {
    const tcp = underlyingTcpSocket(socket) ?? socket;
    const handshake = this.#handshakes.get(tcp);
    if (handshake === undefined) return false;
    clearTimeout(handshake.deadline);
    this.#limit.leave(handshake.remote.host);
    return this.#handshakes.delete(tcp);
  }

  /** Closes all connections whose handshake is unfinished. */
  close(): void {
    for (const socket of this.#handshakes.keys()) socket.destroy();
  }
}

/**
 * The connections that have not finished their handshake. Their number, their number per address
 * and their duration are limited, so that unknown clients cannot use up memory or file descriptors.
 */

import type { Socket } from "node:net";
import {
  type Address,
  addressAccount,
  type ConnectionLimits,
  ConnectionPool,
  type Pool,
  RoundRobin,
} from "../../../base/mod.ts";
import { createFairYield } from "../workarounds/event_loop.ts";
import { remoteOf, underlyingTcpSocket } from "../workarounds/sockets.ts";

export type UnfinishedHandshakesOptions = ConnectionLimits & {
  /** The limits apply only from this many handshakes on. */
  readonly freeConnections?: (() => number) | undefined;
  readonly timeoutMs: number;
  /** The reason given to `refused` for a connection that does not finish in time. */
  readonly unproven: string;
  readonly refused: (remote: Address, reason: string) => void;
};

type Handshake = {
  readonly remote: Address;
  /** Since when the node waits for the client; Infinity while the client waits for its turn. */
  since: number;
  deadline?: ReturnType<typeof setTimeout>;
};

/** If a timer fires this much too late, the process was paused. */
const PAUSE_MS = 250;

/** A handshake that has taken this long also makes room for one from the same address. */
const SLOW_MS = 500;

/** A handshake takes about a millisecond, so only this many begin in one turn of the event loop. */
const STARTS_PER_TURN = 8;

export class UnfinishedHandshakes {
  readonly #options: UnfinishedHandshakesOptions;
  /** Keyed by TCP socket, because several connections can have the same remote address. */
  readonly #handshakes = new Map<Socket, Handshake>();
  readonly #limit: ConnectionPool<Socket>;
  readonly #turns = new RoundRobin({ yield: createFairYield() }, STARTS_PER_TURN);

  constructor(options: UnfinishedHandshakesOptions) {
    this.#options = options;
    this.#limit = new ConnectionPool("handshakes", options);
  }

  get pool(): Pool {
    return this.#limit.pool;
  }

  /** Adds a connection. If there are too many, closes it and returns false. */
  add(socket: Socket): boolean {
    const { refused, unproven, freeConnections } = this.#options;
    const remote = remoteOf(socket);
    const hasRoom = this.#handshakes.size < (freeConnections?.() ?? 0);
    const reached = hasRoom ? null : this.#limit.limitFor(remote.host);
    if (reached !== null && !this.#makeRoom(remote.host)) {
      socket.destroy();
      const from = reached === "address" ? " from one address" : "";
      refused(remote, `too many unfinished handshakes${from}`);
      return false;
    }
    this.#limit.add(socket, remote.host);
    const handshake = { remote, since: Infinity };
    this.#setDeadline(socket, handshake);
    this.#handshakes.set(socket, handshake);
    socket.on("close", () => {
      if (this.remove(socket)) refused(remote, unproven);
    });
    return true;
  }

  /**
   * Calls `begin` when the handshake may be computed. In a rush, addresses take turns, and open
   * connections are served in between. The client is not to blame for that wait, so its time restarts.
   */
  whenItsTurn(socket: Socket, begin: () => void): void {
    const handshake = this.#handshakes.get(socket);
    if (handshake === undefined) return;
    if (this.#handshakes.size <= STARTS_PER_TURN) return begin();
    clearTimeout(handshake.deadline);
    handshake.since = Infinity;
    const account = addressAccount(handshake.remote.host);
    const resume = (): void => {
      // The places that this rush has used may have been taken by connections since.
      const { max, freeConnections } = this.#options;
      const [oldest] = this.pool.used > max + (freeConnections?.() ?? 0)
        ? this.#limit.rivalsOf("")
        : [];
      if (oldest !== undefined) this.#evict(oldest);
      if (socket.destroyed || !this.#handshakes.has(socket)) return;
      this.#setDeadline(socket, handshake);
      begin();
    };
    this.#turns.add(account, resume);
    socket.once("close", () => this.#turns.delete(account, resume));
  }

  /** Removes the connection of a TCP or TLS socket. Returns false if it was not here. */
  remove(socket: Socket): boolean {
    const tcp = underlyingTcpSocket(socket) ?? socket;
    const handshake = this.#handshakes.get(tcp);
    if (handshake === undefined) return false;
    clearTimeout(handshake.deadline);
    this.#limit.remove(tcp);
    return this.#handshakes.delete(tcp);
  }

  /** Closes all connections whose handshake is unfinished. */
  close(): void {
    for (const socket of this.#handshakes.keys()) socket.destroy();
  }

  #setDeadline(socket: Socket, handshake: Handshake): void {
    const { timeoutMs } = this.#options;
    handshake.since = performance.now();
    const dueAt = handshake.since + timeoutMs;
    handshake.deadline = setTimeout(() => {
      // A late timer means that this process was paused, so the other side gets a second timeout.
      if (performance.now() < dueAt + PAUSE_MS) socket.destroy();
      else handshake.deadline = setTimeout(() => socket.destroy(), timeoutMs);
    }, timeoutMs);
  }

  /**
   * Closes the oldest handshake of the address that has the most, and returns whether it did. Among
   * equals a young one stays, or in a rush of connections none would finish.
   */
  #makeRoom(host: string): boolean {
    this.pool.countRefusal();
    const [oldest] = this.#limit.rivalsOf(host);
    const excess = this.#limit.excessOver(host, addressAccount(host));
    const handshake = oldest && this.#handshakes.get(oldest);
    if (!handshake || (excess <= 0 && performance.now() - handshake.since < SLOW_MS)) return false;
    this.#evict(oldest);
    return true;
  }

  #evict(socket: Socket): void {
    const { remote } = this.#handshakes.get(socket) as Handshake;
    this.remove(socket);
    socket.destroy();
    this.#options.refused(remote, "too many unfinished handshakes");
  }
}

/**
 * The connections that have not finished their handshake. Their number, their number per address
 * and their duration are limited, so that unknown clients cannot use up memory or file descriptors.
 */

import type { Socket } from "node:net";
import { type Address, AddressLimit, type AddressLimitOptions } from "../base/mod.ts";
import { remoteOf } from "./socket_connection.ts";

export type UnfinishedHandshakesOptions = AddressLimitOptions & {
  readonly timeoutMs: number;
  /** The reason given to `refused` for a connection that does not finish in time. */
  readonly unproven: string;
  readonly refused: (remote: Address, reason: string) => void;
};

type Handshake = { readonly socket: Socket; readonly deadline: number };

export class UnfinishedHandshakes {
  readonly #options: UnfinishedHandshakesOptions;
  readonly #handshakes = new Map<string, Handshake>();
  readonly #limit: AddressLimit;

  constructor(options: UnfinishedHandshakesOptions) {
    this.#options = options;
    this.#limit = new AddressLimit(options);
  }

  /** Adds a connection, or closes it if there are too many. */
  add(socket: Socket): void {
    const { timeoutMs, refused, unproven } = this.#options;
    const remote = remoteOf(socket);
    socket.on("error", () => {}); // the "close" event follows
    const reached = this.#limit.enter(remote.host);
    if (reached !== null) {
      socket.destroy();
      const from = reached === "address" ? " from one address" : "";
      return refused(remote, `too many unfinished handshakes${from}`);
    }
    const deadline = setTimeout(() => socket.destroy(), timeoutMs);
    this.#handshakes.set(nameOf(remote), { socket, deadline });
    socket.on("close", () => {
      if (this.remove(remote)) refused(remote, unproven);
    });
  }

  /** Removes a connection. Returns false if it was not here. */
  remove(remote: Address): boolean {
    const handshake = this.#handshakes.get(nameOf(remote));
    if (handshake === undefined) return false;
    clearTimeout(handshake.deadline);
    this.#limit.leave(remote.host);
    return this.#handshakes.delete(nameOf(remote));
  }

  /** Closes all of these connections. */
  close(): void {
    for (const { socket } of this.#handshakes.values()) socket.destroy();
  }
}

function nameOf({ host, port }: Address): string {
  return `${host} ${port}`;
}

/**
 * Makes connections that send much take turns. In each turn of its event loop, the runtime reads
 * from every socket that has data. With hundreds of busy ones, a turn takes so long that new
 * requests, and even the node's own disk, wait for seconds. A connection that is not read from stops
 * its socket, so only a few are allowed to go on at a time.
 */

import {
  type Account,
  addressOfAccount,
  type Clock,
  type Connection,
  limits,
  RoundRobin,
} from "../../base/mod.ts";

/** Reading and decrypting the bytes of this many connections takes a few milliseconds. */
const CONNECTIONS_PER_TURN = 4;

export class ReadPacer {
  readonly #ofCallers: RoundRobin;
  /** Addresses take turns among themselves, because one client may have any number of them. */
  readonly #ofAddresses: RoundRobin;

  constructor(clock: Pick<Clock, "yield">) {
    this.#ofCallers = new RoundRobin(clock, CONNECTIONS_PER_TURN);
    this.#ofAddresses = new RoundRobin(clock, CONNECTIONS_PER_TURN);
  }

  /** Returns a `read` that waits for the turn of `owner` after each `limits.turnBytesMax` bytes. */
  pace(
    connection: Pick<Connection, "read">,
    owner: { readonly account: Account },
  ): Connection["read"] {
    let bytes = 0;
    const note = (count: number | null): number | null => {
      bytes += count ?? 0;
      return count;
    };
    return (buffer) => {
      if (bytes < limits.turnBytesMax) return connection.read(buffer).then(note);
      bytes = 0;
      return this.#turnOf(owner.account).then(() => connection.read(buffer)).then(note);
    };
  }

  #turnOf(account: Account): Promise<void> {
    const waiters = addressOfAccount(account) === null ? this.#ofCallers : this.#ofAddresses;
    return new Promise((resume) => waiters.add(account, resume));
  }
}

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
} from "../../base/mod.ts";

/** The waiting connections of each account, beginning with the account whose turn is next. */
type Waiters = Map<Account, (() => void)[]>;

/** Reading and decrypting the bytes of this many connections takes a few milliseconds. */
const CONNECTIONS_PER_TURN = 4;

export class ReadPacer {
  readonly #clock: Pick<Clock, "yield">;
  readonly #ofCallers: Waiters = new Map();
  /** Addresses take turns among themselves, because one client may have any number of them. */
  readonly #ofAddresses: Waiters = new Map();
  #isRunning = false;

  constructor(clock: Pick<Clock, "yield">) {
    this.#clock = clock;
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
    const own = waiters.get(account) ?? [];
    waiters.set(account, own);
    const turn = new Promise<void>((resume) => own.push(resume));
    if (!this.#isRunning) void this.#run();
    return turn;
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    while (this.#ofCallers.size + this.#ofAddresses.size > 0) {
      await this.#clock.yield();
      for (let left = CONNECTIONS_PER_TURN; left > 0; left--) {
        resumeNext(this.#ofCallers);
        resumeNext(this.#ofAddresses);
      }
    }
    this.#isRunning = false;
  }
}

function resumeNext(waiters: Waiters): void {
  const [next] = waiters;
  if (next === undefined) return;
  const [account, own] = next;
  own.shift()?.();
  waiters.delete(account);
  if (own.length > 0) waiters.set(account, own);
}

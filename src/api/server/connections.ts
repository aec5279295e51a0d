/**
 * The connections of a server, within its limits.
 *
 * A connection beyond a limit replaces one of another account, if that has more. Where clients need
 * credentials, this is decided at its first request, because only that tells whose it is.
 */

import {
  type Account,
  addressAccount,
  type Connection,
  ConnectionPool,
  limits,
  Pool,
} from "../../base/mod.ts";
import type { Caller } from "../service/mod.ts";
import { anonymousAt } from "../http/admission.ts";
import type { RequestSender, ServerContext } from "../http/context.ts";
import { type HttpError, refusal } from "../http/errors.ts";
import { problemResponse, withConnectionClose } from "../http/response.ts";
import { ServerConnection } from "../http1/connection.ts";

/** Tells which credentials have ended. `accessVersion` increases whenever that may change. */
export type CredentialStatus = {
  readonly needsCredentials: boolean;
  readonly accessVersion: number;
  hasEnded(caller: Caller): boolean;
};

/** How long a connection beyond a limit may take to send its first request. */
const FIRST_REQUEST_MS = 1_000;
/** Connections stay this long after their token has ended, so that watches can say why they end. */
const ENDED_TOKEN_MS = 1_000;

export class Connections {
  readonly #context: ServerContext;
  readonly #credentials: CredentialStatus | undefined;
  readonly #admitted: ConnectionPool<ServerConnection>;
  /** The connections beyond the limits: those that were refused, and the undecided ones. */
  readonly #surplus: ConnectionPool<ServerConnection>;
  readonly #undecided = new Map<ServerConnection, { host: string; refuseAt: number }>();
  readonly #all = new Set<ServerConnection>();
  readonly #serving = new Set<ServerConnection>();
  #accessVersion: number | undefined;
  #reviewAt = Infinity;
  readonly #endedCallers = new WeakSet<Caller>();
  #isClosed = false;
  #isExpiring = false;
  #whenEmpty: (() => void) | null = null;

  constructor(context: ServerContext, credentials?: CredentialStatus) {
    const { connectionsMax, connectionsPerAddressMax, refusedConnectionsMax } = context.limits;
    this.#context = context;
    this.#credentials = credentials;
    this.#admitted = new ConnectionPool("connections", {
      max: connectionsMax,
      perAddressMax: connectionsPerAddressMax,
    });
    this.#surplus = new ConnectionPool("connections", {
      max: refusedConnectionsMax,
      perAddressMax: Infinity,
    });
  }

  get pool(): Pool {
    return this.#admitted.pool;
  }

  accept(connection: Connection): void {
    if (this.#isClosed) return connection.close();
    const { host } = connection.remote;
    const { clock } = this.#context;
    const anonymous = anonymousAt(host);
    let lastAccount = anonymous.address;
    const claim = ({ caller, account }: RequestSender): HttpError | null => {
      const refused = this.#undecided.delete(served) ? this.#decide(served, host, account) : null;
      if (caller.name !== null && account !== lastAccount) {
        this.#admitted.assign(served, lastAccount = account);
      }
      return refused;
    };
    const served = new ServerConnection(connection, this.#context, { anonymous, claim });
    const isFull = this.#admitted.limitFor(host) !== null;
    const asksFirst = this.#credentials?.needsCredentials;
    if (asksFirst) this.#makeRoomForSurplus(host);
    if (isFull && asksFirst) {
      this.#surplus.add(served, host);
      this.#undecided.set(served, { host, refuseAt: clock.now() + FIRST_REQUEST_MS });
      return this.#track(served, served.run());
    }
    const refused = this.#decide(served, host, addressAccount(host));
    if (refused === null) return this.#track(served, served.run());
    if (this.#surplus.limitFor(host) !== null) return connection.close();
    this.#surplus.add(served, host);
    this.#track(served, served.dismiss(withConnectionClose(problemResponse(refused))));
  }

  expire(nowMs: number): void {
    if (!this.#isExpiring) void this.#expireAll(nowMs);
    for (const [connection, { host, refuseAt }] of this.#undecided) {
      if (nowMs < refuseAt) continue;
      this.#undecided.delete(connection);
      const refused = this.#decide(connection, host, null);
      if (refused !== null) connection.refuse(withConnectionClose(problemResponse(refused)));
    }
    this.#reviewCredentials(nowMs);
    this.#context.answers.dropStalled(nowMs);
    this.#keepWithinShare();
    if (this.#whenEmpty !== null) this.#closeIdle();
  }

  /** Ends all watches, so that their clients continue them on another node. */
  endStreams(): void {
    for (const connection of this.#serving) connection.endStream();
  }

  /** Resolves when the last connection is gone. */
  drained(): Promise<void> {
    return new Promise((resolve) => {
      this.#whenEmpty = resolve;
      this.#closeIdle();
    });
  }

  close(): void {
    this.#isClosed = this.#context.draining = true;
    for (const connection of this.#all) connection.close();
    // Some handlers may still be running, but nobody will read their responses.
    this.#all.clear();
    this.#serving.clear();
    this.#whenEmpty?.();
  }

  /** Thousands of connections may time out together, so other work runs in between. */
  async #expireAll(nowMs: number): Promise<void> {
    this.#isExpiring = true;
    let ended = 0;
    for (const connection of this.#all) {
      const { isEnding } = connection;
      connection.expire(nowMs);
      if (isEnding || !connection.isEnding) continue;
      if (++ended % limits.timeoutsPerTurnMax === 0) await this.#context.clock.yield();
    }
    this.#isExpiring = false;
  }

  /**
   * Closes a surplus connection of the address that has the most, if there is no room for one more.
   * They may use the free places of admitted ones, and a refused one goes first. Otherwise a rush
   * from one address would push out another caller's connection before its request was read.
   */
  #makeRoomForSurplus(host: string): void {
    const [admitted, surplus] = [this.pool, this.#surplus.pool];
    if (admitted.used + surplus.used < admitted.max + surplus.max) return;
    const rivals = [...this.#surplus.rivalsOf(host)];
    const oldest = rivals.find((one) => !this.#undecided.has(one)) ?? rivals[0];
    if (oldest === undefined) return;
    if (this.#undecided.has(oldest)) this.#context.counters.refused++;
    this.#evict(oldest);
  }

  #admit(connection: ServerConnection, host: string): void {
    this.#context.counters.accepted++;
    this.#surplus.remove(connection);
    this.#admitted.add(connection, host);
    this.#serving.add(connection);
  }

  /** Admits or refuses a connection beyond a limit. `account` is null if it has sent no request. */
  #decide(connection: ServerConnection, host: string, account: Account | null): HttpError | null {
    const { limits, counters } = this.#context;
    const limit = this.#admitted.limitFor(host);
    if (limit !== null) {
      this.pool.countRefusal();
      const excess = account === null ? 0 : this.#admitted.excessOver(host, account);
      // With an excess of one, the two accounts would only swap their places.
      if (excess <= 1) {
        counters.refused++;
        const all = limit === "total"
          ? `${limits.connectionsMax} connections`
          : `${limits.connectionsPerAddressMax} connections that one address may have`;
        const share = account === null ? "" : ` ${this.pool.shortageFor(account)}`;
        return refusal("tooManyConnections", `All ${all} are in use.${share}`);
      }
      const rivals = [...this.#admitted.rivalsOf(host)];
      this.#evict((rivals.find(({ idle }) => idle) ?? rivals.at(-1)) as ServerConnection);
    }
    this.#admit(connection, host);
    return null;
  }

  #evict(connection: ServerConnection): void {
    this.#forget(connection);
    connection.close();
  }

  #forget(connection: ServerConnection): void {
    this.#admitted.remove(connection);
    this.#surplus.remove(connection);
    this.#undecided.delete(connection);
    this.#serving.delete(connection);
  }

  #track(connection: ServerConnection, ended: Promise<void>): void {
    const { counters } = this.#context;
    this.#all.add(connection);
    counters.open++;
    // `ended` rejects only if an assertion fails. That is not caught, so that the process ends.
    void ended.finally(() => {
      this.#all.delete(connection);
      this.#forget(connection);
      counters.open--;
      if (this.#whenEmpty !== null) this.#closeIdle();
    });
  }

  /**
   * The buffers of a connection grow with long requests, and some never shrink. While all together
   * exceed their share and the spare memory, the account that has the most loses its largest ones,
   * idle ones first.
   */
  #keepWithinShare(): void {
    const { limits, spareBytes } = this.#context;
    const connectionBytesMax = limits.connectionBytesMax + (spareBytes?.() ?? 0);
    let bytes = 0;
    for (const { memoryBytes } of this.#serving) bytes += memoryBytes;
    if (bytes <= connectionBytesMax) return;
    const held = new Pool("connections", connectionBytesMax);
    const firstLast = [...this.#serving].filter(({ memoryBytes }) => memoryBytes > 0)
      .sort((a, b) => Number(a.idle) - Number(b.idle) || a.memoryBytes - b.memoryBytes);
    for (const { owner, memoryBytes } of firstLast) held.add(owner, memoryBytes);
    const byAccount = Map.groupBy(firstLast, ({ owner }) => owner);
    while (held.used > held.max) {
      const account = held.largest() as Account;
      const connection = byAccount.get(account)?.pop() as ServerConnection;
      held.add(account, -connection.memoryBytes);
      this.pool.countRefusal();
      connection.closeSoon();
    }
  }

  /** Ends the connections and streams of tokens that were revoked or have expired. */
  #reviewCredentials(nowMs: number): void {
    const credentials = this.#credentials;
    if (credentials === undefined) return;
    const { accessVersion } = credentials;
    const isDue = nowMs >= this.#reviewAt;
    if (!isDue && (accessVersion === this.#accessVersion || this.#reviewAt < Infinity)) return;
    this.#accessVersion = accessVersion;
    this.#reviewAt = Infinity;
    // One review notices a caller, and the next drops it, so that each gets `ENDED_TOKEN_MS`.
    const [noticed, ended] = [this.#endedCallers, new Set<Caller>()];
    const isDropped = (caller: Caller) => noticed.has(caller) && credentials.hasEnded(caller);
    for (const connection of this.#serving) {
      for (const caller of connection.callers()) {
        if (!noticed.has(caller) && credentials.hasEnded(caller)) ended.add(caller);
      }
      connection.dropCallers(isDropped);
    }
    for (const caller of ended) noticed.add(caller);
    if (!isDue || ended.size > 0) this.#reviewAt = nowMs + ENDED_TOKEN_MS;
  }

  /** During a shutdown, closes the connections once all are idle. Until then any may send a request. */
  #closeIdle(): void {
    const all = [...this.#serving];
    this.endStreams(); // again, because a connection may have switched to HTTP/2 since
    if (all.every((connection) => connection.idle)) all.forEach((connection) => connection.close());
    if (this.#all.size === 0) this.#whenEmpty?.();
  }
}

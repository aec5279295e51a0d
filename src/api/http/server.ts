/** The HTTP server: accepts connections within limits, checks their deadlines, and shuts down. */

import {
  type Address,
  type Clock,
  type Connection,
  type Listener,
  type Log,
  sleep,
} from "../../base/mod.ts";
import type { Service } from "../../service/mod.ts";
import { endpoints } from "../endpoints.ts";
import { Http2Budget } from "../http2/budget.ts";
import { refusal } from "./errors.ts";
import { Admission } from "./admission.ts";
import { BodyMemory } from "./body_memory.ts";
import { ServerConnection } from "./connection.ts";
import type { ServerContext } from "./context.ts";
import { HttpCounters, type TlsCounters } from "./counters.ts";
import { Hosts } from "./hosts.ts";
import { type HttpLimits, httpLimits } from "./limits.ts";
import { closing, problemResponse, type Response } from "./response.ts";
import { DateHeader } from "./response_writer.ts";
import { Router } from "./router.ts";

/** A `Network`, or one that also counts the TLS connections that it refuses. */
export type ClientNetwork = {
  listen(
    address: Address,
    accept: (connection: Connection) => void,
    counters: TlsCounters,
  ): Promise<Listener>;
};

export type HttpOptions = {
  readonly network: ClientNetwork;
  readonly clock: Clock;
  readonly log: Log;
  readonly service: Service;
  readonly address: Address;
  readonly limits?: Partial<HttpLimits>;
  /** Names that clients may use in `Host`, in addition to localhost and IP addresses. */
  readonly hosts: readonly string[];
  /** Whether responses have a Date header. RFC 9110 requires it from servers with a clock. */
  readonly dated?: boolean;
};

export type HttpServer = {
  /** Has the actual port if the requested one was 0. */
  readonly address: Address;
  readonly counters: Readonly<HttpCounters>;
  readonly connections: number;
  /**
   * Shuts down gracefully: refuses new connections, and closes the existing ones after their last
   * response, or after a short grace period if they are idle. After `timeoutMs` it closes them all.
   * Resolves when no connection is left.
   */
  drain(timeoutMs: number): Promise<void>;
  /** Closes all connections immediately. */
  close(): void;
};

/**
 * How often the deadlines of all connections are checked. Separate timers for each request would be
 * more expensive. A timeout can take effect this much too late, but never too early.
 */
const SWEEP_INTERVAL_MS = 250;

/**
 * How long a graceful shutdown waits before it closes idle connections. A request that is on its
 * way during the closing would get no response, and its client would not know whether it was
 * executed.
 */
const DRAIN_GRACE_MS = 200;

/** Rejects with a NetworkError if it cannot listen on `address`. */
export async function serveHttp(options: HttpOptions): Promise<HttpServer> {
  const { network, clock, log, service } = options;
  const limits = httpLimits(service.valueBytesMax, options.limits ?? {});
  const counters = new HttpCounters();
  const context: ServerContext = {
    clock,
    date: options.dated ? new DateHeader(clock) : undefined,
    log,
    limits,
    requests: { ...limits, hosts: new Hosts(options.hosts) },
    memory: new BodyMemory(limits.bodyBytesInFlightMax),
    http2: new Http2Budget(limits.unsentBytesMax),
    router: new Router({ routes: endpoints, service, log, counters }),
    counters,
    draining: false,
  };
  const connections = new Connections(context);
  const listener = await network.listen(
    options.address,
    (connection) => connections.accept(connection),
    counters,
  );
  const follow = (): void => {
    const { isOut } = service;
    // Idle connections stay open: their next request is refused safely, while it would be lost if it
    // were on its way when they are closed.
    context.draining = isOut;
    if (isOut) connections.endStreams();
  };
  follow();
  const unfollow = service.outages.listen(follow);
  const sweep = clock.every(SWEEP_INTERVAL_MS, () => connections.expire(clock.now()));
  const close = (): void => {
    unfollow();
    listener.close();
    sweep.cancel();
    connections.close();
  };
  return {
    address: listener.address,
    counters,
    get connections(): number {
      return connections.size;
    },
    async drain(timeoutMs: number): Promise<void> {
      unfollow();
      context.draining = true;
      connections.refuse();
      const deadline = clock.after(timeoutMs, close);
      if (connections.size > 0) {
        const graceMs = Math.min(DRAIN_GRACE_MS, timeoutMs);
        await sleep(clock, graceMs);
      }
      listener.close();
      await connections.drained();
      deadline.cancel();
      close();
    },
    close,
  };
}

class Connections {
  readonly #context: ServerContext;
  readonly #admission: Admission;
  readonly #serving = new Set<ServerConnection>();
  /** Refused connections whose response has not been sent yet. */
  readonly #refused = new Set<ServerConnection>();
  #isRefusing = false;
  #whenEmpty: (() => void) | null = null;

  constructor(context: ServerContext) {
    const { connectionsMax, connectionsPerAddressMax } = context.limits;
    this.#context = context;
    this.#admission = new Admission(connectionsMax, connectionsPerAddressMax);
  }

  get size(): number {
    return this.#serving.size + this.#refused.size;
  }

  accept(connection: Connection): void {
    const { host } = connection.remote;
    const { counters, limits } = this.#context;
    const isStopping = this.#isRefusing;
    const full = isStopping ? "The node is shutting down." : this.#admission.enter(host);
    if (full === null) {
      counters.accepted++;
      const served = new ServerConnection(connection, this.#context);
      this.#track(this.#serving, served, served.run(), () => this.#admission.leave(host));
      return;
    }
    counters.refused++;
    if (this.#refused.size >= limits.refusedConnectionsMax) return connection.close();
    const refused = new ServerConnection(connection, this.#context);
    this.#track(this.#refused, refused, refused.dismiss(refusalOf(full, isStopping)), () => {});
  }

  expire(nowMs: number): void {
    for (const connection of this.#serving) connection.expire(nowMs);
    for (const connection of this.#refused) connection.expire(nowMs);
  }

  /** From now on, new connections get a refusal. */
  refuse(): void {
    this.#isRefusing = true;
    this.endStreams();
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
    this.#isRefusing = this.#context.draining = true;
    for (const connection of this.#serving) connection.close();
    for (const connection of this.#refused) connection.close();
    // Some handlers may still be running, but nobody will read their responses.
    this.#serving.clear();
    this.#refused.clear();
    this.#whenEmpty?.();
  }

  #track(
    set: Set<ServerConnection>,
    connection: ServerConnection,
    ended: Promise<void>,
    after: () => void,
  ): void {
    const { counters } = this.#context;
    set.add(connection);
    counters.open++;
    // A rejection is a failed assertion. It is not handled, so that it ends the process.
    void ended.finally(() => {
      set.delete(connection);
      counters.open--;
      after();
      if (this.#whenEmpty !== null) this.#closeIdle();
    });
  }

  /** Idle connections stay open while others are busy, because they may still send a request. */
  #closeIdle(): void {
    const all = [...this.#serving];
    if (all.every((connection) => connection.idle)) all.forEach((connection) => connection.close());
    if (this.size === 0) this.#whenEmpty?.();
  }
}

function refusalOf(detail: string, isStopping: boolean): Response {
  return closing(problemResponse(refusal(isStopping ? "stopping" : "tooManyConnections", detail)));
}

/** The HTTP server: accepts connections within limits, checks their deadlines, and shuts down. */

import {
  type Address,
  type Clock,
  type Connection,
  ConnectionLimiter,
  type Listener,
  type Log,
  sleep,
} from "../../base/mod.ts";
import type { Service } from "../../service/mod.ts";
import { endpoints, pathsByEndpointFlag } from "./endpoints.ts";
import { Http2Budget } from "../http/http2_budget.ts";
import { type HttpError, refusal } from "../http/errors.ts";
import { BodyMemoryBudget } from "../http/body_memory.ts";
import { ServerConnection } from "../http1/connection.ts";
import type { RequestRouter, ServerContext, WaitForPolicyReload } from "../http/context.ts";
import { HttpCounters, type TlsCounters } from "../http/counters.ts";
import { HostAllowlist } from "../http/hosts.ts";
import { type HttpLimits, httpLimits, type PathsByEndpointFlag } from "../http/limits.ts";
import { problemResponse, withConnectionClose } from "../http/response.ts";
import { DateHeader } from "../http/date_header.ts";
import { Router } from "../http/router.ts";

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
  readonly hold?: WaitForPolicyReload;
};

export type HttpServer = {
  /** The listening address, with the actual port if port 0 was requested. */
  readonly address: Address;
  readonly counters: HttpCounters;
  /**
   * Shuts down gracefully: refuses new connections, and closes the existing ones after their last
   * response, or after a short grace period if they are idle. After `timeoutMs` it closes them all.
   * Resolves when no connection is left.
   */
  drain(timeoutMs: number): Promise<void>;
  /** Closes all connections immediately. */
  close(): void;
};

type ConnectionOptions = Omit<HttpOptions, "service" | "limits"> & {
  readonly limits: HttpLimits;
  readonly paths?: PathsByEndpointFlag;
  readonly router: RequestRouter;
  readonly counters: HttpCounters;
};

type ConnectionServer = Pick<HttpServer, "address" | "drain" | "close"> & {
  /** Sets whether the running node is out of service for clients. Do not call it after `drain`. */
  setOutage(isOut: boolean): void;
};

/**
 * How often the deadlines of all connections are checked. Separate timers for each request would be
 * more expensive. A timeout can take effect this much too late, but never too early.
 */
const SWEEP_INTERVAL_MS = 250;
/** If the periodic check of deadlines is this late, the process must have been paused. */
const PAUSE_MS = 1_000;

/**
 * How long a graceful shutdown waits before it closes idle connections. A request that is on its
 * way during the closing would get no response, and its client would not know whether it was
 * executed.
 */
const DRAIN_GRACE_MS = 200;
/** The grace period is slept in steps this long, so a pause of the process uses up only one. */
const DRAIN_STEP_MS = 20;
/** Enough event loop turns to accept a waiting connection: Deno polls sockets every 61 turns. */
const ACCEPT_TURNS = 128;

/** Starts the server for clients. Rejects with a NetworkError if it cannot listen on `address`. */
export async function serveHttp(options: HttpOptions): Promise<HttpServer> {
  const { log, service } = options;
  const limits = httpLimits(service.valueBytesMax, options.limits ?? {});
  const counters = new HttpCounters();
  const router = new Router({ routes: endpoints, service, log, counters });
  const paths = pathsByEndpointFlag;
  const server = await serveConnections({ ...options, limits, paths, router, counters });
  const follow = () => server.setOutage(service.isOut);
  follow();
  const unfollow = service.outages.listen(follow);
  return {
    address: server.address,
    counters,
    drain: (timeoutMs) => {
      unfollow();
      return server.drain(timeoutMs);
    },
    close: () => {
      unfollow();
      server.close();
    },
  };
}

/** Serves HTTP with any router. Rejects with a NetworkError if it cannot listen on `address`. */
export async function serveConnections(options: ConnectionOptions): Promise<ConnectionServer> {
  const { network, address, clock, log, limits, hosts, dated, paths, router, hold, counters } =
    options;
  const context: ServerContext = {
    clock,
    date: dated ? new DateHeader(clock) : undefined,
    log,
    limits,
    requests: { ...limits, hosts: new HostAllowlist(hosts), paths },
    memory: new BodyMemoryBudget(limits.bodyBytesInFlightMax),
    http2: new Http2Budget(limits.unsentBytesMax),
    router,
    hold,
    counters,
    draining: false,
  };
  const connections = new Connections(context);
  const listener = await network.listen(
    address,
    (connection) => connections.accept(connection),
    counters,
  );
  let sweptAt = clock.now();
  let wasSkipped = false;
  const sweep = clock.every(SWEEP_INTERVAL_MS, () => {
    // One check is skipped after a pause of this process, since timely requests may still be
    // unread.
    wasSkipped = !wasSkipped && clock.now() > sweptAt + SWEEP_INTERVAL_MS + PAUSE_MS;
    sweptAt = clock.now();
    if (!wasSkipped) connections.expire(sweptAt);
  });
  const close = (): void => {
    listener.close();
    sweep.cancel();
    connections.close();
  };
  return {
    address: listener.address,
    setOutage(isOut: boolean): void {
      // Idle connections stay open. Closing one could lose a request that is on its way, whereas an
      // open one refuses the request with a clear error.
      context.draining = isOut;
      if (isOut) connections.endStreams();
    },
    async drain(timeoutMs: number): Promise<void> {
      context.draining = true;
      connections.refuse();
      const deadline = clock.after(timeoutMs, close);
      await waitForLateRequests(context, Math.min(DRAIN_GRACE_MS, timeoutMs));
      listener.close();
      await connections.drained();
      deadline.cancel();
      close();
    },
    close,
  };
}

/** Gives requests on their way the time to arrive. A server without clients does not wait. */
async function waitForLateRequests(
  { clock, counters }: ServerContext,
  graceMs: number,
): Promise<void> {
  if (counters.open === 0) {
    // Connections may be waiting to be accepted, so the event loop gets some turns to find them.
    const refused = counters.refused;
    // Event loop turns are slow in a busy process, so this loop also stops after `graceMs`.
    for (let turn = 0, ms = 0; turn < ACCEPT_TURNS && ms < graceMs; turn++) {
      const startedAt = clock.now();
      await clock.yield();
      ms += Math.min(clock.now() - startedAt, DRAIN_STEP_MS);
    }
    if (counters.refused === refused) return;
  }
  for (let ms = 0; ms < graceMs; ms += DRAIN_STEP_MS) await sleep(clock, DRAIN_STEP_MS);
}

class Connections {
  readonly #context: ServerContext;
  readonly #admission: ConnectionLimiter;
  readonly #serving = new Set<ServerConnection>();
  /** Refused connections whose response has not been sent yet. */
  readonly #refused = new Set<ServerConnection>();
  #isRefusing = false;
  #whenEmpty: (() => void) | null = null;

  constructor(context: ServerContext) {
    const { connectionsMax: max, connectionsPerAddressMax: perAddressMax } = context.limits;
    this.#context = context;
    this.#admission = new ConnectionLimiter({ max, perAddressMax });
  }

  get size(): number {
    return this.#serving.size + this.#refused.size;
  }

  accept(connection: Connection): void {
    const { host } = connection.remote;
    const { counters, limits } = this.#context;
    const reason = this.#isRefusing ? "stopping" : this.#admission.enter(host);
    if (reason === null) {
      counters.accepted++;
      const served = new ServerConnection(connection, this.#context);
      this.#track(this.#serving, served, served.run(), () => this.#admission.leave(host));
      return;
    }
    counters.refused++;
    if (this.#refused.size >= limits.refusedConnectionsMax) return connection.close();
    const refused = new ServerConnection(connection, this.#context);
    const ended = refused.dismiss(withConnectionClose(problemResponse(refusalOf(reason, limits))));
    this.#track(this.#refused, refused, ended);
  }

  expire(nowMs: number): void {
    for (const connection of this.#serving) connection.expire(nowMs);
    for (const connection of this.#refused) connection.expire(nowMs);
    if (this.#whenEmpty !== null) this.#closeIdle();
  }

  /** Ends all streams, and refuses new connections from now on. */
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
    after?: () => void,
  ): void {
    const { counters } = this.#context;
    set.add(connection);
    counters.open++;
    // `ended` rejects only if an assertion fails. That is not caught, so that the process ends.
    void ended.finally(() => {
      set.delete(connection);
      counters.open--;
      after?.();
      if (this.#whenEmpty !== null) this.#closeIdle();
    });
  }

  /** Closes all connections, but only once every one of them is idle. Used during a shutdown. */
  #closeIdle(): void {
    const all = [...this.#serving];
    this.endStreams(); // again, because a connection may have switched to HTTP/2 since
    if (all.every((connection) => connection.idle)) all.forEach((connection) => connection.close());
    if (this.size === 0) this.#whenEmpty?.();
  }
}

function refusalOf(reason: "stopping" | "total" | "address", limits: HttpLimits): HttpError {
  if (reason === "stopping") return refusal("stopping", "The node is shutting down.");
  const all = reason === "total"
    ? `${limits.connectionsMax} connections`
    : `${limits.connectionsPerAddressMax} connections that one address may have`;
  return refusal("tooManyConnections", `All ${all} are in use.`);
}

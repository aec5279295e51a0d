/** The HTTP server: accepts connections within limits, checks their deadlines, and shuts down. */

import {
  type Address,
  type Clock,
  type Connection,
  type Listener,
  type Log,
  type MemoryBudget,
  memoryBudget,
  Pool,
  sleep,
  type Timer,
} from "../../base/mod.ts";
import type { PoolStatus } from "../../model/wire/mod.ts";
import { poolStatus, type Scheduler, type Service } from "../service/mod.ts";
import { endpoints, pathsByEndpointFlag } from "./endpoints.ts";
import { UnsentAnswers } from "../http/unsent_answers.ts";
import { BodyMemoryBudget } from "../http/body_memory.ts";
import { Connections, type CredentialStatus } from "./connections.ts";
import type { RequestRouter, ServerContext, WaitForPolicyReload } from "../http/context.ts";
import { HttpCounters, type TlsCounters } from "../http/counters.ts";
import { HostAllowlist } from "../http/hosts.ts";
import { type HttpLimits, httpLimits, type PathsByEndpointFlag } from "../http/limits.ts";
import { DateHeader } from "../http/date_header.ts";
import { LEAVING_NOTICE_MS } from "../http/out_of_service.ts";
import { ReadPacer } from "../http/read_pacer.ts";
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
  /** For the limits of a server that has no service yet. */
  readonly budget?: MemoryBudget;
  /** Names that clients may use in `Host`, in addition to localhost and IP addresses. */
  readonly hosts: readonly string[];
  /** Those of them that may stand for all nodes, such as that of a load balancer. */
  readonly sharedHosts?: readonly string[];
  /** Whether responses have a Date header. RFC 9110 requires it from servers with a clock. */
  readonly dated?: boolean;
  readonly hold?: WaitForPolicyReload;
};

export type HttpServer = {
  /** The listening address, with the actual port if port 0 was requested. */
  readonly address: Address;
  readonly counters: HttpCounters;
  /** Who uses the pools of the server. */
  pools(): PoolStatus[];
  /**
   * Shuts down gracefully: stops listening after a short grace period, and closes the connections
   * after their last response. After `timeoutMs` it closes them all. Resolves when none is left.
   */
  drain(timeoutMs: number): Promise<void>;
  /** Tells a server that drains that its node serves nothing any more. */
  noteStop(): void;
  /** Closes all connections immediately. */
  close(): void;
};

type ConnectionOptions = Omit<HttpOptions, "service" | "limits"> & {
  readonly limits: HttpLimits;
  readonly paths?: PathsByEndpointFlag;
  readonly router: RequestRouter;
  readonly counters: HttpCounters;
  readonly scheduler?: Scheduler;
  readonly spareBytes?: () => number;
  readonly credentials?: CredentialStatus;
};

type ConnectionServer = Pick<HttpServer, "address" | "pools" | "drain" | "noteStop" | "close"> & {
  /** Sets whether the running node is out of service for clients. Do not call it after `drain`. */
  setOutage(isOut: boolean): void;
  /** Resolves when `drain` has stopped listening. */
  readonly portFreed: Promise<void>;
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
  const { clock, log, service, sharedHosts = [] } = options;
  const limits = httpLimits(service.valueBytesMax, options.limits ?? {}, service.budget);
  const counters = new HttpCounters();
  const router = new Router({
    sharedHosts,
    routes: endpoints,
    service,
    log,
    counters,
  });
  const paths = pathsByEndpointFlag;
  const server = await serveConnections({
    ...options,
    limits,
    paths,
    router,
    counters,
    scheduler: service.scheduler,
    spareBytes: () => service.spareBytes,
    credentials: service,
  });
  let notice: Timer | undefined;
  const unfollow = () => {
    notice?.cancel();
    unlisten();
  };
  const drain = (timeoutMs: number) => {
    unfollow();
    return server.drain(timeoutMs);
  };
  const unlisten = service.outages.listen(() => {
    server.setOutage(service.isOut);
    if (!service.isOut) notice?.cancel();
    if (service.departure !== "leaving") return;
    // A removed node can serve nothing, and only a closed port moves gRPC and the POSTs of a proxy.
    const leave = () => void drain(service.requestTimeoutMsMax);
    if (router.hasUnrepeatableRequests) return leave();
    notice?.cancel();
    notice = clock.after(sharedHosts.length > 0 ? LEAVING_NOTICE_MS : 0, () => {
      if (router.hasReturningClients) leave();
    });
  });
  server.setOutage(service.isOut);
  return {
    address: server.address,
    counters,
    pools: server.pools,
    drain,
    noteStop: server.noteStop,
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
    answers: new UnsentAnswers(
      options.scheduler?.answers ?? new Pool("answers", memoryBudget().unsentBytesMax),
      clock,
    ),
    reads: new ReadPacer(clock),
    streams: new Pool("streams", limits.streamsMax),
    longBodies: 0,
    scheduler: options.scheduler,
    spareBytes: options.spareBytes,
    router,
    hold,
    counters,
    draining: false,
  };
  const { memory, answers, streams } = context;
  const connections = new Connections(context, options.credentials);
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
  }, { mayWait: true });
  const close = (): void => {
    listener.close();
    sweep.cancel();
    connections.close();
  };
  const portFreed = Promise.withResolvers<void>();
  let shutdown: Promise<void> | undefined;
  const shutDown = async (graceMs: number): Promise<void> => {
    context.draining = true;
    connections.endStreams();
    const { accepted } = counters;
    await waitForLateRequests(context, graceMs);
    const isInDemand = () => counters.accepted > accepted || (counters.handshakes?.used ?? 0) > 0;
    // Closing resets the connections that wait to be accepted, although they may have a request.
    if (isInDemand()) await acceptWaiting(clock, graceMs);
    if (listener.freePort) listener.freePort();
    else listener.close();
    portFreed.resolve();
    // The newest connections look idle until their handshakes have ended and their requests are read.
    if (isInDemand()) await sleepInSteps(clock, graceMs);
    await connections.drained();
  };
  return {
    portFreed: portFreed.promise,
    address: listener.address,
    pools: () =>
      [connections.pool, counters.handshakes, streams, memory.pool, memory.publicPool, answers.pool]
        .flatMap((pool) => pool ? [poolStatus(pool)] : []),
    setOutage(isOut: boolean): void {
      // Idle connections stay open. Closing one could lose a request that is on its way, whereas an
      // open one refuses the request with a clear error.
      context.draining = isOut;
      if (isOut) connections.endStreams();
    },
    noteStop: () => void (context.hasStopped = true),
    async drain(timeoutMs: number): Promise<void> {
      const deadline = clock.after(timeoutMs, close);
      await (shutdown ??= shutDown(Math.min(DRAIN_GRACE_MS, timeoutMs)));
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
    const { accepted } = counters;
    await acceptWaiting(clock, graceMs);
    if (counters.accepted === accepted) return;
  }
  await sleepInSteps(clock, graceMs);
}

async function sleepInSteps(clock: Clock, graceMs: number): Promise<void> {
  for (let ms = 0; ms < graceMs; ms += DRAIN_STEP_MS) await sleep(clock, DRAIN_STEP_MS);
}

/** Gives the event loop some turns to find the connections that wait to be accepted. */
async function acceptWaiting(clock: Clock, msMax: number): Promise<void> {
  // Event loop turns are slow in a busy process, so this loop also stops after `msMax`.
  for (let turn = 0, ms = 0; turn < ACCEPT_TURNS && ms < msMax; turn++) {
    const startedAt = clock.now();
    await clock.yield();
    ms += Math.min(clock.now() - startedAt, DRAIN_STEP_MS);
  }
}

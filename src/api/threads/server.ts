/** The HTTP server with client threads. They all listen on one port, and count in shared memory. */

import {
  AddressLimit,
  type Channel,
  Count,
  NetworkError,
  type Random,
  type TlsCredentials,
} from "../../base/mod.ts";
import { endpoints, specialPaths } from "../server/endpoints.ts";
import { HttpCounters } from "../http/counters.ts";
import { httpLimits } from "../http/limits.ts";
import { Router } from "../http/router.ts";
import type { HttpOptions, HttpServer } from "../server/server.ts";
import type { ThreadSettings } from "./client_thread.ts";
import type { Order } from "./mailbox.ts";
import { ThreadHandle, type ThreadHandleOptions } from "./thread_handle.ts";

export type ThreadOptions = Pick<ThreadHandleOptions, "onFailure"> & {
  readonly count: number;
  readonly random: Random;
  /** Starts a thread that calls `serveInThread`. */
  readonly start: (settings: ThreadSettings, onError: (reason: string) => void) => Channel;
};

export type ThreadedServer = HttpServer & {
  /** Resolves when all threads use the certificate. */
  use(credentials: TlsCredentials): Promise<void>;
};

/** Like `serveHttp`. Rejects with a NetworkError also if a thread does not start. */
export async function serveHttpInThreads(
  options: HttpOptions,
  { count, random, start, onFailure }: ThreadOptions,
): Promise<ThreadedServer> {
  const { network, clock, log, service } = options;
  const settings = settingsOf(options, { count, random });
  const counters = new HttpCounters(settings.counters);
  const router = new Router({ routes: endpoints, service, log, counters });
  // Threads would share their port with those of another node. This listener fails if it is in use.
  const probe = await network.listen(options.address, (one) => one.close(), counters);
  probe.close();
  const { address } = probe;
  const threads = Array.from(
    { length: count },
    () => new ThreadHandle({ router, clock, log, onFailure, start: (on) => start(settings, on) }),
  );
  const orderAll = async (order: Order): Promise<string | undefined> =>
    (await Promise.all(threads.map((one) => one.order(order)))).find((failure) => failure !== null);
  const follow = () => void orderAll({ kind: "outage", isOut: service.isOut });
  const unfollow = service.outages.listen(follow);
  const endWith = async (order: Order): Promise<void> => {
    unfollow();
    await orderAll(order);
    for (const thread of threads) thread.end();
  };
  // Waits until all threads run. Otherwise the first would get all clients that are waiting.
  const failure = await orderAll({ kind: "ping" }) ?? await orderAll({ kind: "listen", address });
  if (failure !== undefined) {
    await endWith({ kind: "close" });
    throw new NetworkError("other", failure);
  }
  follow();
  return {
    address,
    counters,
    use: async (credentials) => void await orderAll({ kind: "certificate", credentials }),
    drain: (timeoutMs) => endWith({ kind: "drain", timeoutMs }),
    close: () => void endWith({ kind: "close" }),
  };
}

function settingsOf(
  { service, limits, hosts, dated }: HttpOptions,
  { count, random }: Pick<ThreadOptions, "count" | "random">,
): ThreadSettings {
  return {
    limits: httpLimits(service.valueBytesMax, limits ?? {}),
    hosts,
    dated,
    paths: specialPaths,
    counters: HttpCounters.sharedMemory(),
    shared: {
      connections: AddressLimit.sharedMemory(random),
      refused: Count.sharedMemory(),
      bodyBytes: Count.sharedMemory(),
      busyThreads: Count.sharedMemory(),
      http2: {
        threads: count,
        streams: Count.sharedMemory(),
        longBodies: Count.sharedMemory(),
        unsentBytes: Count.sharedMemory(),
      },
    },
  };
}

/** Client threads on the real ports: how a node starts them, and what runs in each. */

import {
  type HttpOptions,
  serveHttpInThreads,
  serveInThread,
  type ThreadedServer,
  type ThreadSettings,
} from "../api/mod.ts";
import { AddressLimit, type Channel, type Threads } from "../base/mod.ts";
import { realPorts } from "../platform/mod.ts";
import type { KevaNodeOptions } from "./options.ts";
import { UserPort, type UserPortTls } from "./user_port.ts";

export type ThreadSetup = {
  readonly settings: ThreadSettings;
  readonly tls: UserPortTls | undefined;
};

export type ClientThreads = {
  readonly port: Threads;
  readonly count: number;
  readonly onFailure: (reason: string) => void;
};

/** Undefined: the main thread serves the clients. */
export function clientThreadsOf(
  { config, threads: port, log }: KevaNodeOptions,
  onFailure: ClientThreads["onFailure"],
): ClientThreads | undefined {
  const { clientThreads: count = 0 } = config.http;
  if (count === 0) return undefined;
  if (port !== undefined) return { port, count, onFailure };
  log.warn("http.client_threads is ignored: only the program keva has them, and only on Linux");
  return undefined;
}

type Starting = ClientThreads & Pick<KevaNodeOptions, "ports"> & Pick<ThreadSetup, "tls">;

export function startClientThreads(
  http: Omit<HttpOptions, "network">,
  { port, count, onFailure, ports: { network, random }, ...given }: Starting,
): Promise<ThreadedServer> {
  const tls = given.tls && { ...given.tls, sharedHandshakes: AddressLimit.sharedMemory(random) };
  return serveHttpInThreads({ ...http, network }, {
    count,
    random,
    onFailure,
    start: (settings, onError) => port.start({ settings, tls } satisfies ThreadSetup, onError),
  });
}

export function runClientThread(channel: Channel, { settings, tls }: ThreadSetup): void {
  const ports = realPorts();
  const { clock } = ports;
  serveInThread({ channel, clock, settings, network: (log) => new UserPort({ ports, log, tls }) });
}

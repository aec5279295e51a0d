/** The Network port, implemented with TCP. */

import type { Server } from "node:net";
import {
  type Address,
  type Connection,
  hostAndPort,
  type Listener,
  type Network,
  NetworkError,
} from "../../../base/mod.ts";
import { dialFirstReachableAddress, resolveHost, resolveSrv } from "./addresses.ts";
import { SocketConnection } from "./socket_connection.ts";
import { keepAccepting, makeSocketSafeToDestroy, remoteOf } from "../workarounds/sockets.ts";

/** Error code and description for each error of the runtime. */
const FAILURES: Readonly<Record<string, [code: NetworkError["code"], says: string]>> = {
  ConnectionRefused: ["refused", "nothing listens there"],
  TimedOut: ["timeout", "no answer"],
  ConnectionReset: ["reset", "the other side broke the connection"],
  ConnectionAborted: ["reset", "the other side broke the connection"],
  BrokenPipe: ["reset", "the other side broke the connection"],
  UnexpectedEof: ["reset", "the other side broke the connection"],
  NotConnected: ["reset", "not connected any more"],
  Interrupted: ["reset", "closed on this side"],
  BadResource: ["reset", "closed on this side"],
  AddrInUse: ["inUse", "in use by another process"],
  AddrNotAvailable: ["unreachable", "no address of this machine"],
  PermissionDenied: ["denied", "the system does not allow its use"],
  NotCapable: ["denied", "the system does not allow its use"],
  InvalidData: ["denied", "it holds another key than the one that is authorised for it"],
};

/** Maps error codes of `node:net` to the names of Deno's errors. */
const NODE_NAMES: Readonly<Record<string, string>> = {
  EADDRINUSE: "AddrInUse",
  EADDRNOTAVAIL: "AddrNotAvailable",
  EACCES: "PermissionDenied",
};

export const network: Network = {
  listen,
  dial: (address, timeoutMs) =>
    dialFirstReachableAddress(
      address,
      timeoutMs,
      (one, ms) => withNetworkErrors(one, async () => new TcpConnection(await dialTcp(one, ms))),
    ),
  resolve: resolveHost,
  resolveService: resolveSrv,
  ownAddresses: () =>
    Deno.networkInterfaces().map(({ address, name }) => ({ host: address, device: name })),
};

/**
 * Listens with `node:net`, because Deno 2.7 does not close a connection of `Deno.listen` as long as
 * the other side does not read.
 */
async function listen(
  address: Address,
  accept: (connection: Connection) => void,
): Promise<Listener> {
  // Imported on demand, because a static import would load `node:net` in every process.
  const { createServer } = await import("node:net");
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    makeSocketSafeToDestroy(socket);
    accept(new SocketConnection(socket, remoteOf(socket)));
  });
  return await listenOn(server, address);
}

export async function listenOn(server: Server, address: Address): Promise<Listener> {
  await withNetworkErrors(address, () =>
    new Promise<void>((resolve, reject) => {
      // The runtime reports an address that this machine lacks as an invalid argument.
      server.once(
        "error",
        (error: Error & { code?: string }) =>
          reject(error.code === "EINVAL" ? Object.assign(error, { code: "EADDRNOTAVAIL" }) : error),
      );
      server.listen({ host: address.host, port: address.port }, () => resolve());
    }));
  server.on("error", () => {}); // an error of one connection must not end the process
  const stopRetries = keepAccepting(server);
  const bound = server.address() as { address: string; port: number };
  return {
    address: { host: bound.address, port: bound.port },
    close: () => {
      stopRetries();
      server.close();
    },
  };
}

export async function dialTcp(address: Address, timeoutMs: number): Promise<Deno.TcpConn> {
  const { host, port } = address;
  const signal = AbortSignal.timeout(timeoutMs);
  try {
    return await Deno.connect({ hostname: host, port, signal });
  } catch (error) {
    if (!signal.aborted) throw error;
    throw new NetworkError(
      "timeout",
      `${hostAndPort(host, port)}: no answer within ${Math.round(timeoutMs)} ms`,
    );
  }
}

export class TcpConnection implements Connection {
  readonly remote: Address;
  readonly #tcp: Deno.TcpConn | Deno.TlsConn;
  readonly #reworded: (error: unknown) => unknown;

  /** `reworded` may turn errors of reads and writes into a {@link NetworkError} of its own. */
  constructor(tcp: Deno.TcpConn | Deno.TlsConn, reworded = (error: unknown): unknown => error) {
    this.#tcp = tcp;
    this.#reworded = reworded;
    this.remote = { host: tcp.remoteAddr.hostname, port: tcp.remoteAddr.port };
    if ("setNoDelay" in tcp) setNoDelay(tcp);
  }

  get local(): Address {
    return { host: this.#tcp.localAddr.hostname, port: this.#tcp.localAddr.port };
  }

  // `read` and `write` are hot, so they skip `withNetworkErrors`, which costs a closure and a
  // promise.

  async read(buffer: Uint8Array): Promise<number | null> {
    try {
      return await this.#tcp.read(buffer);
    } catch (error) {
      throw mapped(this.#reworded(error), this.remote);
    }
  }

  async write(bytes: Uint8Array): Promise<void> {
    try {
      for (let at = 0; at < bytes.length;) at += await this.#tcp.write(bytes.subarray(at));
    } catch (error) {
      throw mapped(this.#reworded(error), this.remote);
    }
  }

  closeWrite(): Promise<void> {
    return withNetworkErrors(this.remote, () => this.#tcp.closeWrite());
  }

  close(): void {
    try {
      this.#tcp.close();
    } catch (error) {
      // The Connection interface allows a second close.
      if (!(error instanceof Deno.errors.BadResource)) throw error;
    }
  }
}

/** Turns off Nagle's algorithm, because callers already batch their messages. */
export function setNoDelay(tcp: Deno.TcpConn): void {
  try {
    tcp.setNoDelay(true);
  } catch {
    // The other side has already reset the connection. The first read reports it.
  }
}

export async function withNetworkErrors<T>(where: Address, run: () => T | Promise<T>): Promise<T> {
  try {
    return await run();
  } catch (error) {
    throw mapped(error, where);
  }
}

function mapped(error: unknown, where: Address): unknown {
  if (error instanceof NetworkError || !(error instanceof Error)) return error;
  const name = NODE_NAMES[(error as { code?: string }).code ?? ""] ?? error.name;
  const [code, says] = FAILURES[name] ?? unnamed(error);
  return new NetworkError(code, `${hostAndPort(where.host, where.port)}: ${says}`);
}

/** Classifies errors for which the runtime has no class, by their message. */
function unnamed({ message }: Error): [code: NetworkError["code"], says: string] {
  return [/unreachable|lookup/i.test(message) ? "unreachable" : "other", message];
}

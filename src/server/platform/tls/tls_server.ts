/**
 * The listening side of TLS, shared by the listeners for nodes and for clients, so that both limit
 * unfinished handshakes in the same way. Uses `node:tls`, because connections of `Deno.listenTls`
 * stay open if they never finish their handshake.
 */

import type { TlsOptions, TLSSocket } from "node:tls";
import type { Address, TlsVersion } from "../../../base/mod.ts";
import type { UnfinishedHandshakes } from "./unfinished_handshakes.ts";
import { isBrowserHello, peekAtHello } from "./client_hello.ts";
import { countClosedSocketForGc } from "../workarounds/memory.ts";
import { listenOn } from "../net/network.ts";
import { sendOnlyOwnChain } from "../workarounds/server_chain.ts";
import { makeSocketSafeToDestroy, remoteOf } from "../workarounds/sockets.ts";

export type TlsContext = {
  readonly cert: string;
  readonly key: string;
  readonly ca?: string | undefined;
};

export type TlsServerOptions = {
  readonly context: TlsContext;
  /** The runtime has only ciphers with ECDHE and AEAD for TLS 1.2, and never renegotiates. */
  readonly minVersion: TlsVersion;
  readonly settings?: Pick<TlsOptions, "requestCert" | "rejectUnauthorized" | "ALPNProtocols">;
  /** The ALPN protocols for browsers, which replace `settings.ALPNProtocols`. */
  readonly browserProtocols?: readonly string[];
  /** Each new connection is added here. The caller removes it once it is authenticated. */
  readonly handshakes: UnfinishedHandshakes;
  /** Called when TLS is established. */
  readonly encrypted: (socket: TLSSocket, remote: Address) => void;
};

export type TlsServer = {
  readonly address: Address;
  /** Sets the certificate and key for new handshakes. */
  use(context: TlsContext): void;
  freePort(): void;
  close(): void;
};

/**
 * Disables the runtime's handshake timer, which in Deno 2.9 keeps a failed socket for two minutes.
 * `UnfinishedHandshakes` enforces the deadlines.
 */
const NO_TIMER = { handshakeTimeout: -1 } as const;

export async function listenTls(
  address: Address,
  { context, minVersion, settings, browserProtocols, handshakes, encrypted }: TlsServerOptions,
): Promise<TlsServer> {
  // Imported on demand, because static imports would load these modules in every process.
  const [net, tls] = [await import("node:net"), await import("node:tls")];
  const version = { minVersion: `TLSv${minVersion}` } as const;
  const serverWith = (more: TlsOptions) =>
    tls.createServer({ ...context, ...settings, ...more, ...version, ...NO_TIMER }, (socket) => {
      makeSocketSafeToDestroy(socket);
      encrypted(socket, remoteOf(socket));
    }).on("tlsClientError", () => {}); // the "close" event follows
  const usual = serverWith({});
  const forBrowsers = browserProtocols && serverWith({ ALPNProtocols: [...browserProtocols] });
  const servers = forBrowsers ? [usual, forBrowsers] : [usual];
  for (const server of servers) sendOnlyOwnChain(server, context.ca);
  const front = net.createServer((socket) => {
    // After a peek at the ClientHello, closing waits a turn. Otherwise Deno may close the socket of
    // a failed handshake before it has sent the alert that tells the client why.
    let hasPeeked = false;
    makeSocketSafeToDestroy(socket, () => hasPeeked);
    // Closed sockets trigger garbage collection. Counting here includes failed handshakes.
    socket.on("close", () => countClosedSocketForGc("tls"));
    if (!handshakes.add(socket)) return;
    if (forBrowsers === undefined) return void usual.emit("connection", socket);
    peekAtHello(socket, (hello, putBack) => {
      const server = isBrowserHello(hello) ? forBrowsers : usual;
      handshakes.whenItsTurn(socket, () => {
        hasPeeked = true;
        putBack();
        server.emit("connection", socket);
      });
    });
  });
  const listener = await listenOn(front, address);
  return {
    address: listener.address,
    use: (next) => {
      for (const server of servers) {
        server.setSecureContext({ ...next, ...version });
        sendOnlyOwnChain(server, next.ca);
      }
    },
    freePort: () => listener.close(),
    close: () => {
      listener.close();
      handshakes.close();
    },
  };
}

/**
 * The listening side of TLS, for nodes and clients. Uses `node:tls`, because connections of
 * `Deno.listenTls` stay open if they never finish their handshake.
 */

import type { TlsOptions, TLSSocket } from "node:tls";
import type { Address, ListenAddress } from "../base/mod.ts";
import type { UnfinishedHandshakes } from "./unfinished_handshakes.ts";
import { listenOn } from "./network.ts";
import { remoteOf } from "./socket_connection.ts";

export type TlsContext = {
  readonly cert: string;
  readonly key: string;
  readonly ca?: string | undefined;
};

export type TlsServerOptions = {
  readonly context: TlsContext;
  readonly settings?: Pick<TlsOptions, "requestCert" | "rejectUnauthorized" | "ALPNProtocols">;
  /** Contains each connection until the caller removes it. */
  readonly handshakes: UnfinishedHandshakes;
  /** Called when TLS is established. */
  readonly encrypted: (socket: TLSSocket, remote: Address) => void;
};

export type TlsServer = {
  readonly address: Address;
  /** Sets the certificate and key for new handshakes. */
  use(context: TlsContext): void;
  close(): void;
};

/** The oldest accepted version. */
const VERSION = { minVersion: "TLSv1.3" } as const;

export async function listenTls(
  address: ListenAddress,
  { context, settings, handshakes, encrypted }: TlsServerOptions,
): Promise<TlsServer> {
  // Loaded on demand. Otherwise a bundle would load it in every process.
  const { createServer } = await import("node:tls");
  const options = { ...context, ...settings, ...VERSION };
  const server = createServer(options, (socket) => encrypted(socket, remoteOf(socket)));
  server.on("connection", (socket) => handshakes.add(socket));
  server.on("tlsClientError", () => {}); // the "close" event follows
  const listener = await listenOn(server, address);
  return {
    address: listener.address,
    use: (next) => server.setSecureContext({ ...next, ...VERSION }),
    close: () => {
      listener.close();
      handshakes.close();
    },
  };
}

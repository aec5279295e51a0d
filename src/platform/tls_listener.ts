/**
 * TLS for clients. Client certificates are optional or required, and must be signed by one of the
 * configured authorities. An invalid certificate is refused even if certificates are optional,
 * because the client expects to be identified by it.
 */

import type { TLSSocket } from "node:tls";
import {
  type Address,
  limits,
  type ListenAddress,
  type TlsCredentials,
  type TlsListener,
  type TlsListenOptions,
} from "../base/mod.ts";
import { commonNames } from "./certificate.ts";
import { UnfinishedHandshakes } from "./unfinished_handshakes.ts";
import { SocketConnection } from "./socket_connection.ts";
import { certificateBlocks, certificatesOnly, privateKeyOnly } from "./tls_credentials.ts";
import { listenTls, type TlsContext } from "./tls_server.ts";

const UNFINISHED = "the handshake failed: no TLS 1.3, no valid client certificate, or too slow";
const UNTRUSTED = "it has no certificate of a configured authority";

export async function listenForClients(
  address: ListenAddress,
  { credentials, clientsCertified, sharedHandshakes, accept, refused }: TlsListenOptions,
): Promise<TlsListener> {
  const isAsked = credentials.clientAuthorities !== undefined;
  const handshakes = new UnfinishedHandshakes({
    max: limits.halfOpenClientsMax,
    perAddressMax: limits.halfOpenClientsPerAddressMax,
    shared: sharedHandshakes,
    timeoutMs: limits.clientHandshakeTimeoutMs,
    unproven: UNFINISHED,
    refused,
  });
  const certified = new Set<SocketConnection>();
  const encrypted = (socket: TLSSocket, remote: Address): void => {
    if (!handshakes.remove(remote)) return void socket.destroy();
    const shown = isAsked ? certificateOf(socket) : undefined;
    // Without a client certificate, the runtime also sets `authorized`.
    if (shown === undefined ? isAsked && clientsCertified : !socket.authorized) {
      socket.on("error", () => {});
      socket.destroy();
      return refused(remote, UNTRUSTED);
    }
    const connection = new SocketConnection(socket, remote, shown && nameIn(shown));
    if (shown !== undefined) {
      certified.add(connection);
      socket.once("close", () => certified.delete(connection));
    }
    accept(connection);
  };
  const server = await listenTls(address, {
    context: contextOf(credentials),
    settings: {
      requestCert: isAsked,
      rejectUnauthorized: isAsked && clientsCertified,
      // Clients that speak both get HTTP/1.1. With HTTP/2 they keep a connection after a timeout, even
      // if it is dead, and their retries would fail too.
      ALPNProtocols: ["http/1.1", "h2"],
    },
    handshakes,
    encrypted,
  });
  let authorities = credentials.clientAuthorities;
  return {
    address: server.address,
    use: (next) => {
      server.use(contextOf(next));
      // It is unknown which authority has signed which certificate, so all these connections are
      // closed. Clients that are still trusted connect again.
      if (isWithdrawn(authorities, next.clientAuthorities)) {
        for (const connection of certified) connection.close();
      }
      authorities = next.clientAuthorities;
    },
    close: () => server.close(),
  };
}

/** Whether an authority was removed. */
function isWithdrawn(before = "", now = ""): boolean {
  const left = certificateBlocks(now);
  return certificateBlocks(before).some((one) => !left.includes(one));
}

function contextOf({ certificate, privateKey, clientAuthorities }: TlsCredentials): TlsContext {
  return {
    cert: certificatesOnly(certificate),
    key: privateKeyOnly(privateKey),
    ...clientAuthorities !== undefined && { ca: certificatesOnly(clientAuthorities) },
  };
}

function certificateOf(socket: TLSSocket): Uint8Array | undefined {
  return socket.getPeerCertificate()?.raw;
}

/** Empty if there is not exactly one name. */
function nameIn(der: Uint8Array): string {
  const [name, ...others] = commonNames(der);
  return name === undefined || others.length > 0 ? "" : name;
}

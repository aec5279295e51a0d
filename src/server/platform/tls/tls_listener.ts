/**
 * TLS for clients. Client certificates are optional or required, and must be signed by one of the
 * configured authorities. An invalid certificate is refused even if certificates are optional,
 * because the client expects to be identified by it.
 */

import type { DetailedPeerCertificate, TLSSocket } from "node:tls";
import {
  type Address,
  type ClientCertificateUse,
  type Connection,
  limits,
  type TlsCredentials,
  type TlsListener,
  type TlsListenOptions,
} from "../../../base/mod.ts";
import { type ChainCertificate, parseChainCertificate } from "./certificate.ts";
import { TrustedClientCas, type VerifiedChain } from "./client_chain.ts";
import { UnfinishedHandshakes } from "./unfinished_handshakes.ts";
import { SocketConnection } from "../net/socket_connection.ts";
import { certificatesOnly, privateKeyOnly } from "./tls_credentials.ts";
import { listenTls, type TlsContext } from "./tls_server.ts";

const UNFINISHED = "the handshake failed: outdated TLS, no valid client certificate, or too slow";
const UNTRUSTED = "it has no certificate of a configured CA";
const UNLISTED = "its certificate was revoked, or was not issued as a client certificate";

const EXPIRY_CHECK_MS = 1_000;

export async function listenForClients(
  address: Address,
  options: TlsListenOptions,
): Promise<TlsListener> {
  const { credentials, clientsCertified, accept, refused, onCertificate } = options;
  const { handshakesMax = limits.halfOpenClientsMax } = options;
  const isAsked = (credentials.clientAuthorities ?? credentials.issued) !== undefined;
  const handshakes = new UnfinishedHandshakes({
    max: handshakesMax,
    perAddressMax: Math.min(limits.halfOpenClientsPerAddressMax, handshakesMax),
    freeConnections: options.freeConnections,
    timeoutMs: limits.clientHandshakeTimeoutMs,
    unproven: UNFINISHED,
    refused,
  });
  let trust = trustOf(credentials);
  const certified = new Map<SocketConnection, VerifiedChain & ClientCertificateUse>();
  const useOf = (own: ChainCertificate): ClientCertificateUse => ({
    name: nameIn(own),
    expiresMs: own.notAfter.getTime(),
    isIssued: trust.fingerprints.has(own.fingerprint),
  });
  const encrypted = async (socket: TLSSocket, remote: Address): Promise<void> => {
    const refuse = (reason: string): void => {
      socket.destroy();
      if (handshakes.remove(socket)) refused(remote, reason);
    };
    const admit = (connection: SocketConnection): void =>
      handshakes.remove(socket) ? accept(connection) : connection.close();
    const [shown, ...others] = isAsked ? certificatesOf(socket) : [];
    if (shown === undefined) {
      if (isAsked && clientsCertified) return refuse(UNTRUSTED);
      return admit(new SocketConnection(socket, remote));
    }
    const own = parseChainCertificate(shown);
    const isListed = own !== undefined && trust.fingerprints.has(own.fingerprint);
    if (isListed && own.notAfter.getTime() < Date.now()) onCertificate?.(useOf(own));
    if (own === undefined || !socket.authorized) return refuse(UNTRUSTED);
    const connection = new SocketConnection(socket, remote, {
      certified: nameIn(own),
      fingerprint: isListed ? own.fingerprint : undefined,
    });
    const isResumed = socket.isSessionReused();
    const verified = await verify(
      trust,
      own,
      others.flatMap((one) => parseChainCertificate(one) ?? []),
    );
    if (verified === null || !isFullyChecked(own, verified, isResumed)) return refuse(UNTRUSTED);
    // `trust` may have been replaced during the `await`, so the chain is checked against it.
    if (!isTrusted(trust, connection, verified)) return refuse(UNLISTED);
    if (socket.destroyed) return; // it is reported as an unfinished handshake
    certified.set(connection, { ...verified, ...useOf(own) });
    onCertificate?.(useOf(own));
    socket.once("close", () => certified.delete(connection));
    admit(connection);
  };
  const server = await listenTls(address, {
    context: contextOf(credentials),
    minVersion: options.minVersion ?? "1.2",
    settings: {
      requestCert: isAsked,
      rejectUnauthorized: isAsked && clientsCertified,
      // Programs that offer both protocols get HTTP/1.1. With HTTP/2 they keep a dead connection
      // after a timeout, so their retries would fail too.
      ALPNProtocols: ["http/1.1", "h2"],
    },
    // Browsers get HTTP/2: they detect dead connections, and six watches would exhaust HTTP/1.1.
    browserProtocols: ["h2", "http/1.1"],
    handshakes,
    encrypted: (socket, remote) => void encrypted(socket, remote),
  });
  // One timer for each connection would not do, because timers ignore changes of the clock.
  const expiry = setInterval(() => {
    for (const [connection, use] of certified) {
      if (use.expiresMs < Date.now()) connection.close();
      onCertificate?.(use);
    }
  }, EXPIRY_CHECK_MS);
  return {
    address: server.address,
    handshakes: handshakes.pool,
    use: (next) => {
      server.use(contextOf(next));
      trust = trustOf(next, trust);
      for (const [connection, verified] of certified) {
        if (!isTrusted(trust, connection, verified)) connection.close();
      }
    },
    freePort: server.freePort,
    close: () => {
      clearInterval(expiry);
      server.close();
    },
  };
}

/** The CAs for clients: the cluster's own (`issued`), limited to `fingerprints`, and others. */
type Trust = {
  readonly issued: TrustedClientCas;
  readonly fingerprints: ReadonlySet<string>;
  readonly others: TrustedClientCas;
};

function trustOf({ issued, clientAuthorities }: TlsCredentials, before?: Trust): Trust {
  return {
    issued: new TrustedClientCas(issued?.authorities, before?.issued),
    fingerprints: new Set(issued?.fingerprints),
    others: new TrustedClientCas(clientAuthorities, before?.others),
  };
}

/** Verifies a client's chain. The cluster's own CAs come first, so that their revocations apply. */
async function verify(
  { issued, others }: Trust,
  own: ChainCertificate,
  intermediates: readonly ChainCertificate[],
): Promise<VerifiedChain | null> {
  return await issued.verify(own, intermediates) ?? await others.verify(own, intermediates);
}

function isTrusted(
  trust: Trust,
  { fingerprint }: Connection,
  { authority }: VerifiedChain,
): boolean {
  return trust.issued.has(authority)
    ? fingerprint !== undefined && trust.fingerprints.has(fingerprint)
    : trust.others.has(authority);
}

/** The client chains that only Deno can verify, and that passed a full handshake. Newest last. */
const passed = new Set<string>();

/**
 * Whether the whole chain was verified, by us or by Deno. Deno checks nothing when a session is
 * resumed, so its verdict from the full handshake is remembered.
 */
function isFullyChecked(
  own: ChainCertificate,
  verified: VerifiedChain,
  isResumed: boolean,
): boolean {
  if (verified.isComplete) return true;
  const chain = own.fingerprint + verified.authority;
  if (!passed.delete(chain) && isResumed) return false;
  passed.add(chain);
  if (passed.size > limits.clientChainsRememberedMax) {
    passed.delete(passed.keys().next().value as string);
  }
  return true;
}

function contextOf(credentials: TlsCredentials): TlsContext {
  const { certificate, privateKey, clientAuthorities = "", issued } = credentials;
  const ca = certificatesOnly(clientAuthorities) + (issued?.authorities ?? "");
  return { cert: certificatesOnly(certificate), key: privateKeyOnly(privateKey), ...ca && { ca } };
}

/** The certificates that the client sent, as DER, beginning with its own. */
function certificatesOf(socket: TLSSocket): Uint8Array[] {
  const chain = new Set<DetailedPeerCertificate>();
  try {
    let one = socket.getPeerCertificate(true);
    for (; one?.raw !== undefined && !chain.has(one); one = one.issuerCertificate) chain.add(one);
  } catch {
    chain.add(socket.getPeerCertificate(false) as DetailedPeerCertificate); // an intermediate is damaged
  }
  return [...chain].slice(0, limits.clientChainCertificatesMax).map(({ raw }) => raw);
}

/** The certificate's common name, or an empty string unless it has exactly one. */
function nameIn({ commonNames: [name, ...others] }: ChainCertificate): string {
  return name === undefined || others.length > 0 ? "" : name;
}

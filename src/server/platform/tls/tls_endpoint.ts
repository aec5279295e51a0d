/**
 * TLS with pinned keys, without authorities. Each side proves its key:
 *
 * - The listening side by its certificate. The dialing side checks that it has the expected key,
 *   because a program that embeds a node also trusts the public authorities.
 * - The dialing side by a signature inside the encrypted connection. It covers both keys and a
 *   random number from the listening side. So it cannot be repeated, and a node cannot forward it
 *   to another one to pass as the dialing node.
 *
 * The dialing side does not use a certificate, because this runtime then delays small writes by up
 * to 40 ms (Nagle's algorithm). It uses `Deno.startTls`, because the runtime's `node:tls` client
 * accepts forged certificates.
 */

import type { TLSSocket } from "node:tls";
import {
  type Address,
  bytesEqual,
  concat,
  type Connection,
  hostAndPort,
  limits,
  NetworkError,
  type PublicKeyBytes,
  type SecureEndpoint,
  type SecureListener,
  type SecureListenOptions,
  utf8,
} from "../../../base/mod.ts";
import { dialFirstReachableAddress } from "../net/addresses.ts";
import {
  certifiesKey,
  createNodeKeyCertificate,
  importSigningKey,
  throwawaySigner,
} from "./certificate.ts";
import { ed25519, signWith, verifyWith } from "../ed25519.ts";
import { UnfinishedHandshakes } from "./unfinished_handshakes.ts";
import { dialTcp, setNoDelay, TcpConnection, withNetworkErrors } from "../net/network.ts";
import { SocketConnection } from "../net/socket_connection.ts";
import { peerCertificateOf, probeTls } from "../workarounds/start_tls.ts";
import { listenTls, type TlsContext, type TlsServer } from "./tls_server.ts";
import { NOT_TLS } from "./tls_dial.ts";

const NONCE_BYTES = 32;
const KEY_BYTES = 32;
const SIGNATURE_BYTES = 64;
/** Prefixes the signed message, so that no signature for another purpose can serve as a proof. */
const PURPOSE = utf8("keva: proof of the node that dials, version 1\n");

/** The message that the dialing node signs. */
export function handshakeMessageToSign(
  nonce: Uint8Array,
  listening: PublicKeyBytes,
  dialing: PublicKeyBytes,
): Uint8Array {
  return concat([PURPOSE, nonce, listening, dialing]);
}

export class TlsEndpoint implements SecureEndpoint {
  #own: OwnKey;
  readonly #listening = new Set<{ readonly server: TlsServer; readonly verifier: KeyVerifier }>();
  readonly #anchorSigner = throwawaySigner();
  /** Addresses whose last handshake hung. They are probed before the next dial. */
  readonly #stalled = new Set<string>();

  constructor(privateKeyPem: string) {
    this.#own = ownKeyOf(privateKeyPem);
  }

  async use(privateKeyPem: string): Promise<void> {
    const own = ownKeyOf(privateKeyPem);
    const context = await contextOf(own);
    this.#own = own;
    for (const { server, verifier } of this.#listening) {
      verifier.useKey(own.key);
      server.use(context);
    }
  }

  async listen(address: Address, options: SecureListenOptions): Promise<SecureListener> {
    const verifier = new KeyVerifier(this.#own.key, options);
    const server = await listenTls(address, {
      context: await contextOf(this.#own),
      minVersion: "1.3",
      handshakes: verifier.handshakes,
      encrypted: (socket, remote) => void verifier.encrypted(socket, remote),
    });
    const listening = { server, verifier };
    this.#listening.add(listening);
    return {
      address: server.address,
      trust: (keys) => void (verifier.trusted = keys),
      close: () => {
        this.#listening.delete(listening);
        server.close();
      },
    };
  }

  async dial(address: Address, timeoutMs: number, key: PublicKeyBytes): Promise<Connection> {
    const anchor = await createNodeKeyCertificate(key, await this.#anchorSigner);
    return await dialFirstReachableAddress(
      address,
      timeoutMs,
      (one, ms) => this.#dialOne(one, ms, { key, anchor }),
    );
  }

  #dialOne(
    address: Address,
    timeoutMs: number,
    { key, anchor }: { readonly key: PublicKeyBytes; readonly anchor: string },
  ): Promise<Connection> {
    return withNetworkErrors(address, async () => {
      const where = hostAndPort(address.host, address.port);
      if (this.#stalled.has(where)) await probeTls(address, timeoutMs);
      this.#stalled.delete(where);
      const tcp = await dialTcp(address, timeoutMs);
      setNoDelay(tcp); // not possible on the TLS connection
      const tls = await Deno.startTls(tcp, {
        hostname: address.host,
        caCerts: [anchor], // without any, the runtime would end the process
        unsafelyDisableHostnameVerification: true, // the anchor pins the key, whatever its host
      });
      const connection = new TcpConnection(tls);
      await within(timeoutMs, connection, async () => {
        await tls.handshake().catch((error) => {
          if (error instanceof Deno.errors.Interrupted) this.#noteStalled(where);
          if (!NOT_TLS.test(error.message)) throw error;
          throw new NetworkError(
            "denied",
            `${where}: it does not speak TLS, like a node that is still joining or has no keys`,
          );
        });
        if (!certifiesKey(peerCertificateOf(tls), key)) throw new Deno.errors.InvalidData();
        const nonce = await readExactly(connection, NONCE_BYTES);
        const { privateKeyPem, key: own } = this.#own;
        const message = handshakeMessageToSign(nonce, key, own);
        await connection.write(concat([own, signWith(privateKeyPem, message)]));
      });
      return connection;
    });
  }

  #noteStalled(where: string): void {
    if (this.#stalled.size >= limits.stalledAddressesMax) this.#stalled.clear();
    this.#stalled.add(where);
  }
}

type OwnKey = {
  readonly privateKeyPem: string;
  readonly key: PublicKeyBytes;
  readonly certificatePem: Promise<string>;
};

function ownKeyOf(privateKeyPem: string): OwnKey {
  const key = ed25519.publicKey(privateKeyPem);
  const certificatePem = importSigningKey(privateKeyPem).then((one) =>
    createNodeKeyCertificate(key, one)
  );
  return { privateKeyPem, key, certificatePem };
}

async function contextOf({ privateKeyPem, certificatePem }: OwnKey): Promise<TlsContext> {
  return { cert: await certificatePem, key: privateKeyPem };
}

/** Checks the keys of nodes that connect. */
class KeyVerifier {
  trusted: readonly PublicKeyBytes[];
  readonly handshakes: UnfinishedHandshakes;
  /** The current key of this node, and the previous one for handshakes that started with it. */
  #own: readonly PublicKeyBytes[];
  readonly #options: SecureListenOptions;

  constructor(own: PublicKeyBytes, options: SecureListenOptions) {
    this.#own = [own];
    this.#options = options;
    this.trusted = options.trusted;
    this.handshakes = new UnfinishedHandshakes({
      max: limits.halfOpenLinksMax,
      perAddressMax: limits.halfOpenLinksPerAddressMax,
      timeoutMs: limits.handshakeTimeoutMs,
      unproven: UNPROVEN,
      refused: options.refused,
    });
  }

  useKey(own: PublicKeyBytes): void {
    this.#own = [own, ...this.#own.slice(0, 1)];
  }

  /** TLS is established. The other side must now prove its key. */
  async encrypted(socket: TLSSocket, remote: Address): Promise<void> {
    const connection = new SocketConnection(socket, remote);
    // The proof fails if the other side closes the connection or is too slow.
    const key = await this.#proven(connection).catch(() => null);
    if (key !== null && this.handshakes.remove(socket)) this.#options.accept(connection, key);
    else socket.destroy();
  }

  /** The trusted key that the other side has proven, or null. */
  async #proven(connection: Connection): Promise<PublicKeyBytes | null> {
    const nonce = crypto.getRandomValues(new Uint8Array(NONCE_BYTES));
    await connection.write(nonce);
    const proof = await readExactly(connection, KEY_BYTES + SIGNATURE_BYTES);
    const [key, signature] = [proof.slice(0, KEY_BYTES), proof.subarray(KEY_BYTES)];
    if (!this.trusted.some((one) => bytesEqual(one, key))) return null;
    const isMeant = (own: PublicKeyBytes) =>
      verifyWith(key, handshakeMessageToSign(nonce, own, key), signature);
    return this.#own.some(isMeant) ? key : null;
  }
}

const UNPROVEN = "the handshake ended without proof of an authorised key";

/** Closes the connection if `run` fails or takes too long. This also ends a pending read. */
async function within(
  timeoutMs: number,
  connection: Connection,
  run: () => Promise<void>,
): Promise<void> {
  let late = false;
  const timer = setTimeout(() => {
    late = true;
    connection.close();
  }, timeoutMs);
  try {
    await run();
  } catch (error) {
    connection.close();
    throw late
      ? new NetworkError("timeout", `no answer within ${Math.round(timeoutMs)} ms`)
      : error;
  } finally {
    clearTimeout(timer);
  }
}

async function readExactly(connection: Connection, length: number): Promise<Uint8Array> {
  const bytes = new Uint8Array(length);
  for (let at = 0; at < length;) {
    const count = await connection.read(bytes.subarray(at));
    if (count === null) throw new NetworkError("reset", "closed by the other side");
    at += count;
  }
  return bytes;
}

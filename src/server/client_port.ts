/** The port for clients, with or without TLS. */

import type { TlsCounters } from "../api/mod.ts";
import {
  type Address,
  type ClientCertificateUse,
  type Clock,
  type Connection,
  limits,
  type Listener,
  type Log,
  type MemoryBudget,
  type Network,
  type TlsCredentials,
  type TlsListener,
  type TlsListenOptions,
  type TlsNetwork,
} from "../base/mod.ts";

export type ClientPortTls = Omit<TlsListenOptions, "accept" | "refused">;

export type ClientPortOptions = {
  readonly ports: {
    readonly network: Network;
    readonly tlsNetwork: TlsNetwork;
    readonly clock: Clock;
  };
  readonly log: Log;
  readonly connectionsMax: number;
  readonly budget?: Pick<MemoryBudget, "handshakesMax">;
  /** Undefined: without TLS. */
  readonly tls: ClientPortTls | undefined;
};

const WARNING_INTERVAL_MS = 60_000;
/** A certificate counts as in use for this long after its last connection. */
const IN_USE_MS = 10 * 60_000;

export class ClientPort {
  /** When the latest certificate of each name ends, for those of other authorities. */
  readonly certificateEnds = new Map<string, number>();
  /** For each name, the certificate in use that ends first. */
  readonly #inUse = new Map<string, { expiresMs: number; untilAt: number }>();
  readonly #warnedAt = new Map<string, number>();
  readonly #options: ClientPortOptions;
  #listener: TlsListener | undefined;

  constructor(options: ClientPortOptions) {
    this.#options = options;
  }

  async listen(
    address: Address,
    accept: (connection: Connection) => void,
    counters: TlsCounters,
  ): Promise<Listener> {
    const { ports: { network, tlsNetwork }, log, tls, connectionsMax, budget } = this.#options;
    if (tls === undefined) return await network.listen(address, accept);
    this.#listener = await tlsNetwork.listen(address, {
      ...tls,
      accept,
      handshakesMax: budget?.handshakesMax,
      freeConnections: () => Math.max(0, connectionsMax - counters.open),
      // Logged at debug level only, so that strangers cannot fill the log.
      refused: ({ host }, reason) => {
        counters.handshakesFailed++;
        log.debug("client refused", { host, reason });
      },
      onCertificate: (certificate) => this.#noteCertificate(certificate),
    });
    counters.handshakes = this.#listener.handshakes ?? null;
    return this.#listener;
  }

  use(credentials: TlsCredentials): void {
    this.#listener?.use(credentials);
  }

  /** When the first of the certificates ends that clients of this name have used lately. */
  readonly endOfUsedCertificate = (name: string): number => {
    const used = this.#inUse.get(name);
    return used && this.#options.ports.clock.now() < used.untilAt ? used.expiresMs : Infinity;
  };

  #noteCertificate({ name, expiresMs, isIssued }: ClientCertificateUse): void {
    const { ports: { clock }, log } = this.#options;
    const ends = this.certificateEnds;
    if (!isIssued && (ends.has(name) || ends.size < limits.clientCertificatesMax)) {
      ends.set(name, Math.max(expiresMs, ends.get(name) ?? 0));
    }
    if (expiresMs <= this.endOfUsedCertificate(name)) {
      if (this.#inUse.size >= 2 * limits.clientCertificatesMax) this.#inUse.clear();
      this.#inUse.set(name, { expiresMs, untilAt: clock.now() + IN_USE_MS });
    }
    const warnAt = (this.#warnedAt.get(name) ?? -Infinity) + WARNING_INTERVAL_MS;
    if (expiresMs >= clock.wallTime() || clock.now() < warnAt) return;
    if (this.#warnedAt.size >= limits.clientCertificatesMax) this.#warnedAt.clear();
    this.#warnedAt.set(name, clock.now());
    log.warn("client certificate has expired", { name });
  }
}

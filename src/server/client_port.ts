/** The port for clients, with or without TLS. */

import type { TlsCounters } from "../api/mod.ts";
import type {
  Address,
  Connection,
  Listener,
  Log,
  Network,
  TlsCredentials,
  TlsListener,
  TlsListenOptions,
  TlsNetwork,
} from "../base/mod.ts";

export type ClientPortTls = Omit<TlsListenOptions, "accept" | "refused">;

export type ClientPortOptions = {
  readonly ports: { readonly network: Network; readonly tlsNetwork: TlsNetwork };
  readonly log: Log;
  /** Undefined: without TLS. */
  readonly tls: ClientPortTls | undefined;
};

export class ClientPort {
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
    const { ports: { network, tlsNetwork }, log, tls } = this.#options;
    if (tls === undefined) return await network.listen(address, accept);
    return this.#listener = await tlsNetwork.listen(address, {
      ...tls,
      accept,
      // Logged at debug level only, so that strangers cannot fill the log.
      refused: ({ host }, reason) => {
        counters.handshakesFailed++;
        log.debug("client refused", { host, reason });
      },
    });
  }

  use(credentials: TlsCredentials): void {
    this.#listener?.use(credentials);
  }
}

/** A certificate from files that a node shows to clients: its renewal, faults and expiry. */

import type { TlsCounters } from "../api/mod.ts";
import type {
  CertificateCheckContext,
  Clock,
  Log,
  RefreshFiles,
  Result,
  TlsCredentials,
  TlsNetwork,
} from "../base/mod.ts";
import { thresholds } from "../model/diagnosis/mod.ts";

/** The credentials from files. All are optional, as the cluster's authority can replace them. */
export type TlsFiles = Partial<TlsCredentials>;

export function hasCertificate(files: TlsFiles): files is TlsCredentials {
  return files.certificate !== undefined && files.privateKey !== undefined;
}

/** The server certificate, and a function that reads it again. Both give only valid credentials. */
export type ReloadableTlsCredentials = {
  readonly credentials: TlsFiles;
  readonly source: () => Result<TlsFiles, string>;
  /**
   * Copies the files into memory before `source` is called, so that `source` never waits for a
   * disk.
   */
  readonly refresh?: RefreshFiles;
};

export type ServerCertificateOptions = {
  readonly ports: { readonly tlsNetwork: TlsNetwork; readonly clock: Clock };
  readonly log: Log;
  readonly tls: ReloadableTlsCredentials;
  readonly hosts: CertificateCheckContext["hosts"];
  readonly counters: TlsCounters;
  /** The TLS listener, which is given the new credentials whenever the files have changed. */
  readonly listener: { use(credentials: TlsFiles): void };
};

export class ServerCertificate {
  readonly #options: ServerCertificateOptions;
  #inUse: TlsFiles;

  private constructor(options: ServerCertificateOptions) {
    this.#options = options;
    this.#inUse = options.tls.credentials;
  }

  static async open(options: ServerCertificateOptions): Promise<ServerCertificate> {
    const certificate = new ServerCertificate(options);
    await certificate.#report(options.tls.credentials);
    return certificate;
  }

  /**
   * Reads the certificate files again. If they are not valid, logs why and keeps the old
   * certificate.
   */
  async reload(): Promise<void> {
    const { tls, log, listener } = this.#options;
    if (tls.refresh !== undefined) await tls.refresh(() => void this.reload());
    const read = tls.source();
    if (!read.ok) {
      return log.error("certificate not reloaded", {
        reason: `${read.error}; the one of before goes on to be used`,
      });
    }
    if (JSON.stringify(read.value) === JSON.stringify(this.#inUse)) return;
    this.#inUse = read.value;
    listener.use(read.value);
    await this.#report(read.value);
  }

  /**
   * Logs the expiry and faults of the certificate. A faulty one is still used, as clients may
   * accept it.
   */
  async #report(credentials: TlsFiles): Promise<void> {
    if (!hasCertificate(credentials)) return;
    const { log, hosts, counters, ports: { clock, tlsNetwork } } = this.#options;
    const expiry = tlsNetwork.check(credentials);
    if (!expiry.ok) return;
    const { atMs, text } = expiry.value;
    counters.certificateEndsAtMs = atMs;
    const leftMs = atMs - clock.wallTime();
    if (leftMs <= 0) log.warn("the certificate for clients has expired", { expired: text });
    else if (leftMs < thresholds.certificateLeftMs) {
      log.warn("the certificate for clients expires soon", { expires: text });
    } else log.info("certificate in use", { expires: text });
    const use = { hosts, nowMs: clock.wallTime() };
    for (const reason of await tlsNetwork.faults?.(credentials.certificate, use) ?? []) {
      log.warn("clients may refuse the certificate", { reason });
    }
  }
}

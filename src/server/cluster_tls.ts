/**
 * TLS with the cluster's own certificate authority. The node signs its own certificate, so it
 * renews it without a quorum. The key of that certificate is only in memory.
 *
 * Until the node knows the authority, it uses one of its own that nobody trusts. So its port speaks
 * TLS from the start, and probes that verify nothing get their answers.
 */

import type { TlsCounters } from "../api/mod.ts";
import {
  assert,
  type Disk,
  err,
  type Hash,
  isWildcard,
  limits,
  type Log,
  normalizeHost,
  ok,
  parseAddress,
  parseHost,
  type Result,
  type TlsCredentials,
} from "../base/mod.ts";
import type { Config } from "./config/mod.ts";
import type { Replica } from "../node/mod.ts";
import {
  type Authority,
  type ClusterTrustStore,
  createAuthority,
  newAuthority,
  type NodeTlsAuthorityState,
  readTrustStore,
  signCertificate,
  type SigningPorts,
  trustedCertificates,
  type WithRevision,
} from "../api/service/mod.ts";
import { AuthorityFiles } from "./authority_files.ts";
import { hasCertificate, type TlsFiles } from "./server_certificate.ts";

export type ClusterTlsOptions = {
  readonly ports: SigningPorts & { readonly disk: Disk; readonly hash: Hash };
  readonly config: Pick<Config, "self" | "http" | "workingDirectory">;
  readonly lifetimeMs: number;
  /** The IP addresses on which the client port may listen. */
  readonly boundHosts?: readonly string[];
  readonly replica: Replica;
  readonly log: Log;
  /**
   * Credentials from files. If they include a certificate, it is used instead of one from the
   * authority.
   */
  readonly files: TlsFiles;
};

export type TlsPort = {
  readonly listener: { use(credentials: TlsCredentials): void };
  readonly counters: TlsCounters;
};

type OwnCertificate = Pick<TlsCredentials, "certificate" | "privateKey"> & {
  readonly authority: string;
  readonly hosts: string;
  readonly madeAtMs: number;
  readonly expiresMs: number;
};

/**
 * How often the certificate's expiry is checked. A single timer could be late if the wall clock
 * jumps.
 */
const CHECK_INTERVAL_MS = 1_000;
const LOCAL_HOSTS = ["localhost", "127.0.0.1", "::1"];

export class ClusterTls implements NodeTlsAuthorityState {
  readonly #options: ClusterTlsOptions;
  readonly #store: AuthorityFiles;
  #files: TlsFiles;
  /** The certificate authority in use. Its revision is -1 while it is the node's temporary one. */
  #trust: WithRevision<ClusterTrustStore>;
  #own: OwnCertificate | undefined;
  #port: TlsPort | undefined;
  #recordsVersion = -1;
  #hasServed = false;
  #signing: Promise<void> | undefined;
  #creating: Promise<void> | undefined;
  #unfollow: (() => void) | undefined;

  private constructor(
    options: ClusterTlsOptions,
    store: AuthorityFiles,
    trust: WithRevision<ClusterTrustStore>,
  ) {
    this.#options = options;
    this.#store = store;
    this.#files = options.files;
    this.#trust = trust;
  }

  static async open(options: ClusterTlsOptions): Promise<Result<ClusterTls, string>> {
    const { ports, config, log } = options;
    const store = new AuthorityFiles({ ...ports, path: config.workingDirectory }, log);
    const copy = store.read();
    if (!copy.ok) return err(copy.error);
    const tls = new ClusterTls(options, store, copy.value ?? await ownTrust(ports));
    tls.#follow();
    if (tls.#isDue) await tls.#renew();
    return ok(tls);
  }

  get file(): AuthorityFiles["file"] {
    return this.#store.file;
  }

  get credentials(): TlsCredentials {
    return credentialsOf(this.#trust, { files: this.#files, own: this.#own });
  }

  get certificates(): string | null {
    const isInUse = this.#hasServed && this.#store.wereTried;
    return isInUse ? trustedCertificates(this.#trust.authority) : null;
  }

  /** Whether clients see a certificate that this node makes itself. */
  get isRenewing(): boolean {
    return !hasCertificate(this.#files);
  }

  get isRotating(): boolean {
    return this.#trust.authority.former !== undefined;
  }

  get isReady(): boolean {
    return hasCertificate(this.#files) || this.certificates !== null;
  }

  /**
   * Starts to keep the certificate of `port` up to date. `port` is undefined if the node serves no
   * HTTP.
   */
  start(port: TlsPort | undefined): void {
    const { replica, ports: { clock } } = this.#options;
    this.#port = port;
    const timer = clock.every(CHECK_INTERVAL_MS, () => this.#review(), { mayWait: true });
    const unlisten = replica.advances.listen(() => {
      if (replica.state.recordsVersion !== this.#recordsVersion) this.#review();
    });
    this.#unfollow = () => {
      timer.cancel();
      unlisten();
    };
    this.#publish();
    this.#review();
  }

  /** Switches to the credentials from reloaded files. */
  use(files: TlsFiles): void {
    this.#files = files;
    this.#publish();
  }

  async stop(): Promise<void> {
    this.#unfollow?.();
    this.#unfollow = this.#port = undefined;
    await Promise.all([this.#store.close(), this.#signing, this.#creating]);
  }

  #review(): void {
    if (this.#unfollow === undefined) return;
    // The TLS listener is updated synchronously, so that a revoked certificate is refused by the
    // time this node confirms the revocation.
    if (this.#follow()) this.#publish();
    if (this.#isOfCluster) this.#store.keep(this.#trust);
    else this.#creating ??= this.#create().finally(() => this.#creating = undefined);
    if (!this.#isDue) return;
    this.#signing ??= this.#renew().then(() => {
      this.#signing = undefined;
      this.#publish();
    });
  }

  /**
   * Takes the certificate authority and the valid client certificates from the replicated state.
   * Returns whether they have changed.
   */
  #follow(): boolean {
    const { replica } = this.#options;
    const { recordsVersion: revision, applied } = replica.state;
    if (revision === this.#recordsVersion) return false;
    this.#recordsVersion = revision;
    const stored = applied < this.#trust.revision ? undefined : readTrustStore(replica);
    if (stored === undefined || textOf(stored) === textOf(this.#trust)) return false;
    this.#trust = { ...stored, revision };
    return true;
  }

  get #isOfCluster(): boolean {
    return this.#trust.revision >= 0;
  }

  /**
   * Creates the cluster's certificate authority. Any node may, as the leader may lack
   * `tls.authority`.
   */
  async #create(): Promise<void> {
    const { ports, replica, log } = this.#options;
    const deadlineAt = ports.clock.now() + limits.requestTimeoutMs;
    await createAuthority({ ...ports, replica, log }, deadlineAt);
  }

  get #isDue(): boolean {
    if (hasCertificate(this.#files)) return false;
    const own = this.#own;
    if (own?.authority !== this.#trust.authority.id || own.hosts !== this.#hosts.join()) {
      return true;
    }
    const { ports: { clock }, lifetimeMs } = this.#options;
    const nowMs = clock.wallTime();
    return own.expiresMs - nowMs < lifetimeMs / 3 || nowMs < own.madeAtMs - CHECK_INTERVAL_MS;
  }

  async #renew(): Promise<void> {
    const isOfCluster = this.#isOfCluster;
    const options = { ...this.#options, hosts: this.#hosts };
    const own = this.#own = await signedBy(this.#trust.authority, options);
    if (!isOfCluster) return;
    const { authority, hosts, expiresMs } = own;
    const expires = Temporal.Instant.fromEpochMilliseconds(expiresMs).toString();
    this.#options.log.info("certificate in use", { expires, authority, hosts });
  }

  get #hosts(): string[] {
    const { config, replica } = this.#options;
    const { self } = config;
    // A node with a wildcard address is reached at the address that `keva member move` has
    // recorded.
    const listed = isWildcard(self.address)
      ? replica.memberList().members.find(({ id }) => id === self.identity)?.clientAddress
      : undefined;
    return hostsOf(this.#options, parseAddress(listed ?? "")?.host ?? self.address);
  }

  #publish(): void {
    const isComplete = this.#isOfCluster &&
      (this.#own === undefined || this.#own.authority === this.#trust.authority.id);
    const port = this.#port;
    if (port && this.#own && this.isRenewing) {
      port.counters.certificateEndsAtMs = this.#own.expiresMs;
    }
    port?.listener.use(this.credentials);
    this.#hasServed ||= isComplete;
  }
}

/**
 * The TLS credentials of a node that is still loading. It has no state yet, so it uses the
 * certificate authority that it stored when it last ran.
 */
export async function credentialsWhileLoading(
  options: Omit<ClusterTlsOptions, "replica">,
): Promise<Result<TlsCredentials, string>> {
  const { ports, config, log, files } = options;
  const copy = new AuthorityFiles({ ...ports, path: config.workingDirectory }, log).read();
  if (!copy.ok) return copy;
  const trust = copy.value ?? await ownTrust(ports);
  const hosts = hostsOf(options, config.self.address);
  const own = hasCertificate(files)
    ? undefined
    : await signedBy(trust.authority, { ...options, hosts });
  return ok(credentialsOf(trust, { files, own }));
}

async function ownTrust(ports: SigningPorts): Promise<WithRevision<ClusterTrustStore>> {
  return { revision: -1, authority: await newAuthority(ports), fingerprints: [] };
}

function credentialsOf(
  { authority, fingerprints }: ClusterTrustStore,
  { files, own }: { files: TlsFiles; own: OwnCertificate | undefined },
): TlsCredentials {
  const issued = { authorities: trustedCertificates(authority), fingerprints };
  if (hasCertificate(files)) return { ...files, issued };
  assert(own !== undefined, "a certificate is made when the node starts");
  const cross = own.authority === authority.id ? authority.former?.crossCertificate : undefined;
  const certificate = own.certificate + (cross ?? "");
  return { ...files, certificate, privateKey: own.privateKey, issued };
}

async function signedBy(
  authority: Authority,
  options: Pick<ClusterTlsOptions, "ports" | "config" | "lifetimeMs"> & { hosts: string[] },
): Promise<OwnCertificate> {
  const { ports, config, lifetimeMs: ttlMs, hosts } = options;
  const madeAtMs = ports.clock.wallTime();
  const { publicKey, privateKey } = await ports.certificateSigner.newKey();
  const name = config.self.identity;
  const wanted = { purpose: "server", name, publicKey, hosts, ttlMs } as const;
  const signed = await signCertificate(ports, authority, wanted);
  assert(signed.ok, "the signer takes the keys that it has made");
  return { ...signed.value, privateKey, authority: authority.id, hosts: hosts.join(), madeAtMs };
}

function hostsOf(
  { config: { self, http }, boundHosts = [] }: Pick<ClusterTlsOptions, "config" | "boundHosts">,
  address: string,
): string[] {
  // A node that has a name may replace one that clients know by the IP address of its machine.
  const bound = boundHosts.filter((host) => !isWildcard(host));
  const hosts = [address, self.identity, ...http.hosts, ...LOCAL_HOSTS, ...bound];
  return [...new Set(hosts.flatMap((host) => parseHost(host) ?? []).map(normalizeHost))];
}

function textOf({ authority, fingerprints }: ClusterTrustStore): string {
  return [trustedCertificates(authority), ...fingerprints].join();
}

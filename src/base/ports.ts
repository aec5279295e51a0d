/**
 * The ports: interfaces to time, randomness, disk, network and processes. `src/server/platform` implements
 * them with the operating system, the tests with simulations, and both must pass the same contract
 * tests. All other code uses only these ports, so that a simulated run can be repeated from its
 * seed.
 */

import type { Pool } from "./pool.ts";
import type { Result } from "./result.ts";

/** A running timer. `cancel` is idempotent; a cancelled timer never fires. */
export interface Timer {
  cancel(): void;
}

export interface Clock {
  /** Milliseconds since an arbitrary start; never decreases. For durations and deadlines. */
  now(): number;
  /** Milliseconds since 1970, as the operating system believes. May jump in either direction. */
  wallTime(): number;
  /** How long the machine was suspended since the start, if known. `now` does not include it. */
  sleptMs?(): number;
  after(delayMs: number, run: () => void): Timer;
  /**
   * Runs every `intervalMs`. Runs that were missed while the process was paused are skipped.
   * Otherwise a burst of ticks would look like a long silence of the other nodes. With `mayWait`, a
   * run may be up to half an interval late, so that an idle process wakes once for several timers.
   */
  every(intervalMs: number, run: () => void, options?: { readonly mayWait?: boolean }): Timer;
  /** Runs at the end of this loop turn, when all input that has arrived is handled. */
  soon(run: () => void): void;
  /** Resolves in a later loop turn, so that long computations do not block input and output. */
  yield(): Promise<void>;
}

/** Randomness. Secrets come from it, so in production it must be cryptographically secure. */
export interface Random {
  /** A uniform integer in [0, bound). `bound` is at most 2^32. */
  below(bound: number): number;
  bytes(length: number): Uint8Array;
}

/** Structured logging, one line per event. Keys are escaped, and stored values are never logged. */
export interface Log {
  debug(event: string, fields?: LogFields): void;
  info(event: string, fields?: LogFields): void;
  warn(event: string, fields?: LogFields): void;
  error(event: string, fields?: LogFields): void;
  /** A log whose lines all carry `fields`. */
  with(fields: LogFields): Log;
}

export type LogFields = Readonly<Record<string, string | number | boolean | undefined>>;

export interface Hash {
  /** CRC-32 (IEEE) of `bytes`, continued from the earlier result `seed`. */
  crc32(bytes: Uint8Array, seed?: number): number;
  sha256(bytes: Uint8Array): Uint8Array;
  /** Derives 32 bytes from a password, off the main thread. Its cost is part of the stored format. */
  scrypt?(password: Uint8Array, salt: Uint8Array): Promise<Uint8Array>;
  /** The checksum for S3 uploads. Some buckets refuse uploads without one. */
  md5?(bytes: Uint8Array): Uint8Array;
  /**
   * A 32-bit hash for hash tables whose keys come from clients. It uses a secret of this process,
   * so that clients cannot construct colliding keys. Each process gives different results.
   */
  keyed(bytes: Uint8Array): number;
  /** Compares in constant time, so that secrets cannot be guessed from the response time. */
  equal(a: Uint8Array, b: Uint8Array): boolean;
}

/** Signatures by Ed25519 (RFC 8032). */
export interface Ed25519 {
  /** The 32-byte public key of a private key in PKCS#8 as PEM. */
  publicKey(privateKeyPem: string): Uint8Array;
}

/** The resources that this process uses. */
export type ProcessUsage = {
  readonly cpuSeconds: number;
  readonly residentBytes: number;
  readonly heapBytes: number;
  /** The size of all byte arrays, including those that wait for the garbage collector. */
  readonly bufferBytes: number;
  /** The number of open files and sockets, or undefined if the system does not report it. */
  readonly openFiles: number | undefined;
};

export interface Process {
  /** Measures the current usage, which takes a few system calls. */
  usage(): ProcessUsage;
  /**
   * The memory that this process may use: the limit of its control group, or else that of the
   * machine. It can change while the process runs. Costs some system calls. Returns undefined if
   * the limit is unknown.
   */
  memoryLimitBytes?(): number | undefined;
  /**
   * Counts how many more files this process may open, up to `enough`, by opening them. So pass a
   * large number only at startup, when nothing else needs a file descriptor.
   */
  spareFiles(enough: number): number;
  /**
   * Schedules a full garbage collection, and the return of unused memory to the system. `signal`
   * cancels what has not happened yet.
   */
  returnMemory?(signal?: AbortSignal): void;
  /**
   * Does the same at once, which stops the process for about a millisecond per MiB of its heap. To
   * shrink the heap to its live objects takes twice as long, and slows the next seconds.
   */
  freeMemoryNow?(options?: { readonly shrinksHeap: boolean }): void;
  /** The memory that counts towards the limit. Cheap enough for a hundred calls in a second. */
  privateBytes?(): number | undefined;
}

// --- Disk -------------------------------------------------------------------------------------

export type DiskErrorCode = "missing" | "exists" | "full" | "denied" | "busy" | "io";

/** What a Disk call throws. `full` means no byte more could be stored (ENOSPC, EDQUOT). */
export class DiskError extends Error {
  override readonly name = "DiskError";
  readonly code: DiskErrorCode;
  readonly path: string;
  readonly operation: string;
  readonly reason: string;

  constructor(code: DiskErrorCode, path: string, operation: string, reason: string) {
    super(`${operation} ${path}: ${reason}`);
    [this.code, this.path, this.operation, this.reason] = [code, path, operation, reason];
  }
}

export type OpenMode = "read" | "write" | "create";

export type FilePermissions = {
  /** The nine permission bits. */
  readonly mode: number;
  /** The file belongs to the user of this process or, for root, to the owner of its directory. */
  readonly isOwn: boolean;
  /** This user cannot change the mode, because the file is root's or on a read-only mount. */
  readonly isProvided?: boolean;
  /** The file has the group that its directory passes on to all new files (setgid). */
  readonly hasVolumeGroup?: boolean;
};

/**
 * Files and directories. Reads and writes are synchronous: they move bytes to or from the page
 * cache. Only what waits for the device is asynchronous. Paths use `/`; new files get mode 0600,
 * new directories 0700. Every method may throw {@link DiskError}.
 *
 * Durability duties of an implementation: written bytes survive a crash only after `sync` of their
 * file has resolved; a created, renamed or removed name only after `syncDirectory` of its
 * directory.
 */
export interface Disk {
  /** Opens an existing file to `read` or `write` (which also reads), or a new one to `create`. */
  open(path: string, mode: OpenMode): DiskFile;
  /** Whole content of a small file (identity, configuration). */
  read(path: string, sizeBytesMax: number): Uint8Array;
  /** Names in a directory, sorted; empty when the directory is missing. */
  list(path: string): string[];
  exists(path: string): boolean;
  permissions(path: string): FilePermissions;
  /**
   * Opens the new, private file at `path` to these readers. Returns false if somebody who can read
   * the other file cannot read this one. Absent on a disk without users.
   */
  admitReaders?(path: string, readers: Readers): boolean;
  /**
   * The file that a write to `path` would change. Fails if that is no regular file, or if a link on
   * the way is a stranger's. Absent on a disk without users, as is `copyAccess`.
   */
  followLinks?(path: string): string;
  /** Gives `to` the owner, group, mode and ACL of `from`, if that exists. Fails if it cannot. */
  copyAccess?(from: string, to: string): void;
  /** What `path` leads to after all symbolic links. Absent on a disk that users cannot fill. */
  resolve?(path: string): { readonly path: string; readonly kind: "file" | "directory" | "other" };
  /** Creates the directory and its parents. No error when it exists. */
  makeDirectory(path: string): void;
  /** Atomically replaces `to`. */
  rename(from: string, to: string): void;
  /** Removes a file. A missing file is not an error. */
  remove(path: string): void;
  /** Resolves when the disk space of removed files is free. Absent if `remove` frees it at once. */
  freed?(): Promise<void>;
  syncDirectory(path: string): Promise<void>;
  /** Takes the exclusive lock on `path` (created when missing), or `busy` when another holds it. */
  lock(path: string): Result<DiskLock, DiskError>;
  /** Bytes that can still be written to the file system that holds `path`. */
  freeBytes(path: string): number;
  /** The total size of the file system that holds `path`. Absent if the disk has no fixed size. */
  sizeBytes?(path: string): number;
  /** Identifies the file system that holds `path`. Absent if there is only one file system. */
  deviceOf?(path: string): number;
  /**
   * A text that changes with the file, or undefined unless `path` is a regular file. It follows no
   * link. Two changes within one tick of the file system's clock may give the same text.
   */
  versionOf?(path: string): string | undefined;
  /**
   * Asynchronous file access, which only `TimeLimitedFiles` uses, for paths outside the data
   * directory. Absent if the synchronous methods can never hang.
   */
  readonly background?: BackgroundDisk;
}

/** The owner and the group `of` another file, if that exists, and for a public file everybody. */
export type Readers = { readonly of: string; readonly isPublic: boolean };

/**
 * Asynchronous access to the files of a {@link Disk}. A call may hang for any time, but delays
 * neither the event loop nor other calls. Every method may reject with {@link DiskError}.
 */
export interface BackgroundDisk {
  open(path: string, mode: "read" | "create"): Promise<BackgroundFile>;
  read(path: string, sizeBytesMax: number): Promise<Uint8Array>;
  list(path: string): Promise<string[]>;
  exists(path: string): Promise<boolean>;
  /** Creates the directory, whose parent must exist. No error when it exists. */
  makeDirectory(path: string): Promise<void>;
  permissions(path: string): Promise<FilePermissions>;
  rename(from: string, to: string): Promise<void>;
  remove(path: string): Promise<void>;
  syncDirectory(path: string): Promise<void>;
}

/** A file open for reading or for writing. It takes one call at a time, and must be closed. */
export interface BackgroundFile {
  /** Returns fewer than `lengthBytes` only at the end of the file. */
  readAt(offset: number, lengthBytes: number): Promise<Uint8Array>;
  append(bytes: Uint8Array): Promise<void>;
  size(): Promise<number>;
  sync(): Promise<void>;
  close(): Promise<void>;
}

export interface DiskFile {
  readonly path: string;
  /** Fills `buffer` from `offset`; returns the bytes read, fewer only at the end of the file. */
  readAt(offset: number, buffer: Uint8Array): number;
  /** Like `readAt`, but on another thread. Do not use this file until the read has ended. */
  readInBackground?(offset: number, buffer: Uint8Array): Promise<number>;
  /**
   * Writes all of `bytes`, or throws; after a throw any prefix of them may be in the file.
   * A short write of the operating system is continued, never counted as done.
   */
  writeAt(offset: number, bytes: Uint8Array): void;
  /**
   * Like `writeAt`, but on another thread. Until the write has ended, `bytes` must not change, and
   * the only call allowed on this file is `close`.
   */
  writeInBackground?(offset: number, bytes: Uint8Array): Promise<void>;
  size(): number;
  truncate(sizeBytes: number): void;
  /**
   * Resolves when everything written before the call is on the device. Do not retry after a
   * failure: the system may have dropped the unwritten data, and the next call would succeed
   * without it.
   */
  sync(): Promise<void>;
  /**
   * False if `path` no longer leads to this file, because it or a directory was deleted, moved or
   * replaced. Never throws. The method is absent if no other program can reach the file.
   */
  isAtPath?(): boolean;
  close(): void;
}

/** An exclusive file lock, held until the process ends or `release` is called. */
export interface DiskLock extends Pick<DiskFile, "isAtPath"> {
  release(): void;
}

// --- Network ----------------------------------------------------------------------------------

export type Address = { readonly host: string; readonly port: number };

/** The error of all Network calls. Only `listen` uses the code `inUse`. */
export class NetworkError extends Error {
  override readonly name = "NetworkError";
  readonly code: "refused" | "timeout" | "reset" | "inUse" | "denied" | "unreachable" | "other";
  readonly reason: string;

  constructor(code: NetworkError["code"], reason: string) {
    super(reason);
    [this.code, this.reason] = [code, reason];
  }
}

/** Why a node cannot listen, and what to do if its address is not one of the machine. */
export function listenFailureText({ code, reason }: NetworkError): string {
  return code === "unreachable"
    ? `${reason}; correct the address, or behind NAT keep it and set network.listen, as with ` +
      "--set network.listen=0.0.0.0"
    : reason;
}

/** A byte stream in both directions. */
export interface Connection {
  /** Where the other side is, for logs and per-address limits. */
  readonly remote: Address;
  /** The address of this side. Only dialed connections have it, and not on every network. */
  readonly local?: Address | undefined;
  /**
   * The common name of the client's verified certificate; empty when the certificate has none or
   * several. Absent when the client sent no certificate.
   */
  readonly certified?: string | undefined;
  /** The SHA-256 of the client's certificate, if the cluster's own CA issued that certificate. */
  readonly fingerprint?: string | undefined;
  /** The application protocol that the TLS handshake chose, or empty. Absent without TLS. */
  readonly alpn?: string | undefined;
  /** About how much memory the buffers for long input take. Only closing frees it. */
  readonly bufferBytes?: number | undefined;
  /** Reads into `buffer`: the number of bytes, or null at the end of the stream. */
  read(buffer: Uint8Array): Promise<number | null>;
  /** Resolves when the operating system has taken all bytes. Only one write at a time. */
  write(bytes: Uint8Array): Promise<void>;
  /** Ends the outgoing stream. Incoming bytes can still be read. */
  closeWrite(): Promise<void>;
  /** Closes the connection, and ends pending reads and writes. Calling it twice is allowed. */
  close(): void;
}

export interface Listener {
  /** The bound address, with the actual port when 0 was requested. */
  readonly address: Address;
  /** Stops accepting. Connections already accepted stay. */
  close(): void;
  /** Frees the port, but lets the handshakes that have begun go on until `close`. */
  freePort?(): void;
}

export interface Network {
  listen(address: Address, accept: (connection: Connection) => void): Promise<Listener>;
  /** Rejects with {@link NetworkError} after `timeoutMs` at the latest. */
  dial(address: Address, timeoutMs: number): Promise<Connection>;
  /**
   * The IP addresses of `host` in the order of the system's preference. An IP address resolves to
   * itself. Rejects with {@link NetworkError} when there is none. Absent on networks without names.
   */
  resolve?(host: string): Promise<string[]>;
  /** Looks up the SRV records of `name`. Absent on networks without names. */
  resolveService?(name: string): Promise<Address[]>;
  /** The IP addresses of this machine. Absent on simulated networks. */
  ownAddresses?(): InterfaceAddress[];
}

/** An IP address of this machine, with the name of its network interface. */
export type InterfaceAddress = { readonly host: string; readonly device: string };

// --- TLS for clients --------------------------------------------------------------------------

export type TlsVersion = "1.2" | "1.3";

/** TLS for clients, with certificates from a certificate authority. */
export interface TlsNetwork {
  /** Validates the credentials. Returns the certificate's expiry, or why they are unusable. */
  check(credentials: TlsCredentials): Result<CertificateExpiry, string>;
  /**
   * Lists why clients would refuse a server certificate, each reason with its remedy. The
   * certificate must have passed `check`, which also covers its expiry.
   */
  faults?(certificate: string, use: CertificateCheckContext): Promise<string[]>;
  /** Returns why `pem` is unusable as the CAs of client certificates, or null if it is usable. */
  checkAuthorities?(pem: string): string | null;
  /** Starts a TLS server. `options.credentials` must have passed `check`. */
  listen(address: Address, options: TlsListenOptions): Promise<TlsListener>;
}

/** The certificates and the private key of a TLS server, as PEM. */
export type TlsCredentials = {
  /** The server's certificate, followed by the intermediate certificates. */
  readonly certificate: string;
  readonly privateKey: string;
  /** The authorities that may sign client certificates. Absent: clients need no certificate. */
  readonly clientAuthorities?: string | undefined;
  /** The cluster's own CAs, whose client certificates count only if listed in `fingerprints`. */
  readonly issued?: {
    readonly authorities: string;
    /** The SHA-256 fingerprints of the accepted certificates, in hexadecimal. */
    readonly fingerprints: readonly string[];
  };
};

export type CertificateCheckContext = {
  /** The address of the server, and its other names. The certificate has to be for one of them. */
  readonly hosts: readonly [string, ...string[]];
  /** The current time, in milliseconds since 1970. */
  readonly nowMs: number;
};

/** The TLS settings of a client. */
export type TlsClientSettings = {
  /** The authorities that may sign the server's certificate, as PEM. */
  readonly authorities?: string | undefined;
  /** The client's own certificate, for servers that require one. */
  readonly own?: Pick<TlsCredentials, "certificate" | "privateKey"> | undefined;
};

export type CertificateExpiry = {
  /** The expiry time, in milliseconds since 1970. */
  readonly atMs: number;
  /** The expiry time in ISO 8601. */
  readonly text: string;
};

export type TlsListenOptions = {
  readonly credentials: TlsCredentials;
  /** Whether clients must have a certificate. Ignored if `credentials` names no CA for clients. */
  readonly clientsCertified: boolean;
  /** The oldest version that clients may use. Default: 1.2, with ECDHE and AEAD ciphers only. */
  readonly minVersion?: TlsVersion | undefined;
  readonly accept: (connection: Connection) => void;
  /**
   * Called for each client that failed the handshake, or exceeded a limit on unfinished handshakes.
   */
  readonly refused: (remote: Address, reason: string) => void;
  /** The unfinished handshakes while no connection is free. By default, what `limits` allows. */
  readonly handshakesMax?: number | undefined;
  /**
   * How many more connections the server would take. Handshakes may use their places, because a
   * handshake does not tell its caller, and a limit would hit the others at the same address.
   */
  readonly freeConnections?: () => number;
  /** Called when a client shows a known certificate, and every second while it is connected. */
  readonly onCertificate?: (certificate: ClientCertificateUse) => void;
};

export type ClientCertificateUse = {
  readonly name: string;
  readonly expiresMs: number;
  /** Whether the cluster's own authority has issued it. */
  readonly isIssued: boolean;
};

/** A listener for clients. It closes a connection when the client's certificate expires. */
export interface TlsListener extends Listener {
  /** The unfinished handshakes by address. */
  readonly handshakes?: Pool;
  /**
   * Replaces the credentials for new handshakes. Open connections stay open, unless the client's
   * certificate is now missing from `issued.fingerprints`, or its authority was removed.
   */
  use(credentials: TlsCredentials): void;
}

/** Makes keys (ECDSA on P-256) and certificates, all as PEM. Its results are random. */
export interface CertificateSigner {
  newKey(): Promise<{ readonly privateKey: string; readonly publicKey: string }>;
  /** Returns the signed certificate, or why `request.publicKey` cannot be used. */
  sign(request: CertificateRequest): Promise<Result<string, string>>;
}

export type CertificateRequest = {
  /** The serial number, in hexadecimal. */
  readonly serial: string;
  /** The common name. */
  readonly name: string;
  readonly publicKey: string;
  readonly purpose: "authority" | "server" | "client";
  /** The names and IP addresses of a server. */
  readonly hosts?: readonly string[];
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
  readonly issuer: {
    readonly name: string;
    readonly publicKey: string;
    readonly privateKey: string;
  };
};

// --- Authenticated links between nodes --------------------------------------------------------

/** An Ed25519 public key: 32 bytes. */
export type PublicKeyBytes = Uint8Array;

/** Encrypted connections on which both sides prove that they have a private key. */
export interface SecureNetwork {
  /** The network for a node with the private key `privateKeyPem` (Ed25519, PKCS#8). */
  as(privateKeyPem: string): SecureEndpoint;
}

export interface SecureEndpoint {
  /**
   * Accepts connections from holders of a trusted key, and passes the key to `accept`. All others
   * are disconnected after the failed proof, and reported to `refused`. The number of unfinished
   * handshakes and their duration are limited.
   */
  listen(address: Address, options: SecureListenOptions): Promise<SecureListener>;
  /**
   * Like `Network.dial`, but also rejects with the code `denied` when the other side does not have
   * the private key for `key`. On these connections `closeWrite` ends both directions.
   */
  dial(address: Address, timeoutMs: number, key: PublicKeyBytes): Promise<Connection>;
  /**
   * Uses another private key for all connections that are made after the promise has resolved. Open
   * connections stay open.
   */
  use(privateKeyPem: string): Promise<void>;
}

export type SecureListenOptions = {
  readonly trusted: readonly PublicKeyBytes[];
  readonly accept: (connection: Connection, key: PublicKeyBytes) => void;
  readonly refused: (remote: Address, reason: string) => void;
};

export interface SecureListener extends Listener {
  /** Replaces the trusted keys for new connections. Open connections stay open. */
  trust(keys: readonly PublicKeyBytes[]): void;
}

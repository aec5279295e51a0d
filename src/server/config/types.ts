/** The checked configuration. */

import type { BackupLocation, S3AddressingStyle } from "../../model/mod.ts";
import type { PublicKey } from "../../model/keys/mod.ts";
import type { BackupRetention } from "./backup_settings.ts";

export type NodeConfig = {
  readonly identity: string;
  /** The IP address or host name at which other nodes and clients reach the node. */
  readonly address: string;
  /** The port for other nodes. */
  readonly peerPort: number;
  /** The port for clients. */
  readonly userPort: number;
  readonly electionTimeoutMs: number;
  /** The keys in the configuration. The file `keys.authorizedKeys` may have more. */
  readonly publicKeys: readonly PublicKey[];
};

/** The settings that are the same for all nodes. */
export type ClusterConfig = {
  readonly cluster: {
    readonly name: string;
    /** False: a node without data refuses to start. Absent: it founds a new cluster. */
    readonly mayFound?: boolean;
    /** How many nodes must run to found the cluster. Absent: `bootstrapQuorum` decides. */
    readonly bootstrap?: "all" | "majority";
    /** Addresses at which to look for members, in addition to those in `nodes`. */
    readonly seeds?: readonly { readonly host: string; readonly port?: number }[];
    /** A spare (non-voting member) replaces a voter that is silent this long. Absent: never. */
    readonly replaceAfterMs?: number;
    /** The healthy voter with the highest priority leads. Absent: the default. */
    readonly leaderPriority?: number;
  };
  readonly nodes: readonly NodeConfig[];
  readonly insecure: boolean;
  /** The address on which a node listens. Default: its own address. */
  readonly listen?: string;
  /** The ports on which a node listens, if its own ports are forwarded to others. */
  readonly listenPeerPort?: number;
  readonly listenClientPort?: number;
  readonly http: {
    /** Allowed values of the header `Host`, in addition to the addresses of the nodes. */
    readonly hosts: readonly string[];
  };
  readonly keys: {
    /** Default: `node.key` in the working directory. */
    readonly privateKey?: string;
    readonly authorizedKeys?: string;
  };
  /** Absent: clients are served without encryption. */
  readonly tls?: TlsConfig;
  /** `authenticated`: clients must authenticate themselves. */
  readonly access: {
    readonly clients: "open" | "authenticated";
    /** Files with rules for access control. */
    readonly policy: readonly string[];
  };
  readonly timing: { readonly heartbeatIntervalMs: number };
  readonly storage: {
    /** The size at which a WAL segment or a value file is closed. */
    readonly segmentBytes: number;
    /** A snapshot is taken when the log since the last one has this many bytes or entries. */
    readonly snapshotBytes: number;
    readonly snapshotEntries: number;
    /** How long changes stay in the history. Absent: a day. */
    readonly historyMs?: number;
    /** Disk space for the history. Absent: a tenth of the disk, plus the size of the data. */
    readonly historyBytes?: number;
    /** Memory for values that were read. Absent: it follows from the memory. */
    readonly cacheBytes?: number;
    /** How fast the files are reread to find damage. Absent: a default. */
    readonly scrubBytesPerSecond?: number;
    /** The memory that the process may use. Absent: the limit of the cgroup or machine. */
    readonly memoryBytes?: number;
    /** How much data this node accepts. Absent: it follows from the disk. */
    readonly quotaBytes?: number;
  };
  /** Absent: there are no scheduled backups. */
  readonly backup?: BackupConfig;
  readonly limits: {
    readonly valueBytesMax: number;
    /** The most compares in a transaction of etcd's API, and operations in each branch. */
    readonly transactionOperationsMax?: number;
    readonly connectionsMax: number;
    readonly connectionsPerAddressMax: number;
    /** The timeout of requests without one of their own, and the longest that they may set. */
    readonly requestTimeoutMs: number;
  };
  readonly log: {
    readonly level: "debug" | "info" | "warn" | "error";
    readonly format: "text" | "json";
  };
};

/** Scheduled backups, and the store for all backups. */
export type BackupConfig = {
  /** Absent: there are no scheduled backups. */
  readonly to?: BackupLocation;
  readonly everyMs: number;
  readonly keep: BackupRetention;
  /** Whether the changes between the backups are stored too. By default they are. */
  readonly isContinuous?: boolean;
  /** The public keys for which backups are encrypted. */
  readonly ageRecipients?: readonly string[];
  /** Whether a cluster that has encrypted its backups stops that, if there are no `ageRecipients`. */
  readonly isClearText?: boolean;
  /** Settings for S3-compatible stores. Absent ones come from the `AWS_…` variables. */
  readonly store: {
    readonly endpoint?: string;
    readonly region?: string;
    readonly addressing?: S3AddressingStyle;
    /** The path of a file with the access keys. */
    readonly credentials?: string;
    /** Whether the metadata service of the machine may be asked for keys. */
    readonly usesInstanceRole?: boolean;
  };
};

/** TLS between clients and nodes, with the built-in authority, certificate files, or both. */
export type TlsConfig = {
  /** Present if the cluster is its own certificate authority: how long node certificates last. */
  readonly authority?: { readonly lifetimeMs: number };
  /** Paths of PEM files. "" if there are none, since released callers expect a string. */
  readonly certificate: string;
  readonly privateKey: string;
  /** The path of a file with further authorities that may sign client certificates. */
  readonly clientCa?: string;
  readonly clientCertificates: "optional" | "required";
  /** Present if clients may not use TLS 1.2. */
  readonly minVersion?: "1.3";
};

/** The configuration of one node. */
export type Config = ClusterConfig & {
  readonly self: NodeConfig;
  readonly workingDirectory: string;
  /** The settings that invited nodes inherit, keyed by their names. */
  readonly sharedSettings?: Readonly<Record<string, string>>;
};

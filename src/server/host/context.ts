/** What the process gives to the code that sets up and runs a node. Tests replace it. */

import type { S3Environment } from "../../storage/backup/mod.ts";
import type {
  Address,
  CertificateSigner,
  Ed25519,
  FileReader,
  Log,
  Output,
  RefreshFiles,
  Result,
  SecureNetwork,
  SignalName,
  TlsCredentials,
  TlsNetwork,
} from "../../base/mod.ts";
import type { KevaClient } from "../../client/mod.ts";
import type { Config } from "../config/mod.ts";
import type { Node, Ports, StartError } from "../../node/mod.ts";
import type { ReloadableNodeKeys } from "../../api/service/mod.ts";
import type { MemberList } from "../../model/wire/mod.ts";

export type CommandPorts = Omit<Ports, "log"> & {
  readonly ed25519: Ed25519;
  readonly secureNetwork: SecureNetwork;
  readonly tlsNetwork: TlsNetwork;
  readonly certificateSigner: CertificateSigner;
};

export type LogSettings = {
  readonly level: "debug" | "info" | "warn" | "error";
  readonly format: "text" | "json";
};

/** The TLS credentials of a node, which it reloads from their files. */
export type ReloadableTls = {
  readonly credentials: Partial<TlsCredentials>;
  /** Reads the files again. */
  readonly refresh: RefreshFiles;
  /** Returns the credentials that `refresh` has read, or why they are unusable. */
  readonly source: () => Result<Partial<TlsCredentials>, string>;
};

/** What is needed to read configuration, keys and certificates, from the disk or from copies. */
export type FileReadingContext = Pick<HostContext, "env"> & {
  readonly ports: Pick<CommandPorts, "ed25519" | "tlsNetwork"> & { readonly disk: FileReader };
};

export type NodeStartOptions = {
  readonly config: Config;
  readonly ports: CommandPorts;
  readonly log: Log;
  readonly keys?: ReloadableNodeKeys | undefined;
  readonly tls?: ReloadableTls | undefined;
  readonly outside: S3Environment;
  /** False: the node opens no port for clients. */
  readonly http?: boolean;
  /** Set by `keva replica`, which manages membership itself. `tend` gets the started node. */
  readonly autopilot?: { readonly needsTwoVoters?: boolean; tend(node: Node): void } | undefined;
};

export type RunningNode = {
  /** The address for clients. */
  readonly userAddress: Address;
  /** The address for other nodes. */
  readonly peerAddress: Address;
  /** Resolves with the reason if the node fails. */
  readonly done: Promise<string>;
  /** Valid once `done` has resolved: true if a restart cannot fix the failure. */
  readonly isHaltPermanent?: boolean;
  /** Undefined while the node serves no clients. */
  readonly members?: MemberList["members"] | undefined;
  /** A client that calls this node in-process, with all permissions. */
  client(): KevaClient;
  /** Reloads the authorised keys, the certificate and the policy from their files. Logs errors. */
  reload(options: { readonly background: true }): void;
  /** Transfers leadership, completes the running requests, and closes. */
  stop(): Promise<void>;
};

export type StartNode = (options: NodeStartOptions) => Promise<Result<RunningNode, StartError>>;

export type HostContext = {
  /** The variables that begin with `KEVA_`, and for compatibility `DKV_` or `ETCDCTL_`. */
  readonly env: Readonly<Record<string, string>>;
  readonly version: string;
  readonly ports: CommandPorts;
  /** Access to external stores for backups. */
  readonly outside: S3Environment;
  readonly stderr: Output;
  readonly startNode: StartNode;
  hostname(): string;
  /** Tells systemd that the service has started, if it waits for that. Logs a failure. */
  notifyReady(log: Log): Promise<void>;
  /** Opens a log on standard error. */
  openLog(settings: LogSettings): Log;
  /** Calls `run` for each such signal until the returned function is called. */
  onSignal(name: SignalName, run: () => void): () => void;
  exit(code: number): never;
  readonly stdin: { ended(): Promise<void> };
};

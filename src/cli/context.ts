/** The environment of a command: arguments, variables, ports and terminal. Tests replace it. */

import type {
  Address,
  CertificateSigner,
  Ed25519,
  FileReader,
  FindProgram,
  Log,
  Network,
  Output,
  PrepareProgram,
  RefreshFiles,
  Result,
  RunEditor,
  SecureNetwork,
  SignalName,
  TlsClientSettings,
  TlsCredentials,
  TlsNetwork,
} from "../base/mod.ts";
import type { Age, Gunzip, S3Environment } from "../backup/mod.ts";
import type { Fetch, KevaClient } from "../client/mod.ts";
import type { Config } from "../config/mod.ts";
import type { Node, Ports, StartError } from "../node/mod.ts";
import type { MemberList } from "../wire/mod.ts";
import type { ReloadableNodeKeys } from "../service/mod.ts";

export type CommandPorts = Omit<Ports, "log"> & {
  readonly ed25519: Ed25519;
  readonly secureNetwork: SecureNetwork;
  readonly tlsNetwork: TlsNetwork;
  readonly certificateSigner: CertificateSigner;
};

export type StandardInput = {
  readonly isTerminal: boolean;
  /** The whole input, or null if it is longer than `sizeBytesMax`. */
  read(sizeBytesMax: number): Promise<Uint8Array | null>;
  /** The whole input in pieces, as they arrive. */
  chunks(): AsyncIterable<Uint8Array>;
  ended(): Promise<void>;
};

export type ReadLineOptions = {
  readonly prompt: string;
  /** Earlier lines, the latest first. */
  readonly history: readonly string[];
  /** The possible completions of `word`. `before` contains the words before it. */
  complete(word: string, before: readonly string[]): string[];
};

export type ChildProcess = {
  readonly pid: number;
  readonly done: Promise<{ readonly code: number; readonly signal: string | null }>;
  kill(signal: "SIGTERM" | "SIGKILL"): void;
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
export type FileReadingContext = Pick<Context, "env"> & {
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

export type Context = {
  readonly args: readonly string[];
  /** The variables that begin with `KEVA_`, and for compatibility `DKV_` or `ETCDCTL_`. */
  readonly env: Readonly<Record<string, string>>;
  readonly version: string;
  readonly ports: CommandPorts;
  readonly fetch: Fetch;
  /** A `fetch` with these trusted authorities and client certificate, or an error in them. */
  tlsFetch(trust: TlsClientSettings): Result<Fetch, string>;
  /** Like `tlsFetch`, but opens connections for HTTP/2. */
  tlsDialer(
    trust: TlsClientSettings & { readonly authorities: string },
  ): Result<Network["dial"], string>;
  /** Access to external stores for backups. */
  readonly outside: S3Environment;
  readonly gunzip: Gunzip;
  readonly age: Age;
  readonly stdin: StandardInput;
  readonly stdout: Output;
  readonly stderr: Output;
  readonly startNode: StartNode;
  /** The directory for the history of `keva shell`. Undefined if there is no home directory. */
  readonly stateDirectory: string | undefined;
  /** The directory for large temporary files. */
  readonly temporaryDirectory: string;
  /** The directory for profiles. Undefined if there is no home directory. */
  readonly configDirectory: string | undefined;
  /** Functions that are awaited before the command exits, as to finish a profile update. */
  readonly finishing?: (() => Promise<void>)[];
  /** Set by `keva shell`: its client, which follows the members, if it has these endpoints. */
  readonly shellClientFor?: ((endpoints: readonly string[]) => KevaClient | undefined) | undefined;
  /** Reads a line from the terminal. Returns "" after Ctrl-C, and null at the end of the input. */
  readonly readLine: (request: ReadLineOptions) => Promise<string | null>;
  hostname(): string;
  /** The zone of times that are typed and shown, such as `Europe/Berlin`, if it is known. */
  timeZone(): string | undefined;
  /** Lowers the CPU priority of this process. */
  lowerPriority(): void;
  /** Tells systemd that the service has started, if it waits for that. Logs a failure. */
  notifyReady(log: Log): Promise<void>;
  /** Opens a log on standard error. */
  openLog(settings: LogSettings): Log;
  /** Calls `run` for each such signal until the returned function is called. */
  onSignal(name: SignalName, run: () => void): () => void;
  /** Whether the user wants SIGHUP to be ignored, as under `nohup`. */
  readonly ignoresHangUp: boolean;
  /** Starts `keva` as a child process. `line` is called for each line of its output. */
  spawn(
    options: { readonly args: readonly string[]; readonly line: (text: string) => void },
  ): ChildProcess;
  readonly prepareProgram: PrepareProgram;
  readonly findProgram: FindProgram;
  readonly runEditor: RunEditor;
  /**
   * Opens a secret URL in a browser, by way of a private file so that other users cannot see it.
   * Returns a function that removes the file, or null if no browser can be opened.
   */
  openBrowser(url: string): Promise<(() => void) | null>;
  exit(code: number): never;
};

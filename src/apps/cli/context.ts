/** The environment of a command: arguments, variables, ports and terminal. Tests replace it. */

import type {
  FindProgram,
  Network,
  Output,
  PrepareProgram,
  Result,
  RunEditor,
  TlsClientSettings,
} from "../../base/mod.ts";
import type { Age, Gunzip } from "../../storage/backup/mod.ts";
import type { Fetch, KevaClient } from "../../client/mod.ts";
import type { HostContext } from "../../server/host/mod.ts";

export type StandardInput = {
  readonly isTerminal: boolean;
  /** The size of the whole file, if the input is one. */
  fileBytes?(): number | undefined;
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

export type Context = HostContext & {
  readonly args: readonly string[];
  readonly pid: number;
  readonly fetch: Fetch;
  /** A `fetch` with these trusted authorities and client certificate, or an error in them. */
  tlsFetch(trust: TlsClientSettings): Result<Fetch, string>;
  /** Like `tlsFetch`, but opens connections for HTTP/2. */
  tlsDialer(
    trust: TlsClientSettings & { readonly authorities: string },
  ): Result<Network["dial"], string>;
  readonly gunzip: Gunzip;
  readonly age: Age;
  readonly stdin: StandardInput;
  readonly stdout: Output;
  /** The directory for the history of `keva shell`. Undefined if there is no home directory. */
  readonly stateDirectory: string | undefined;
  /** The directory for large temporary files. */
  readonly temporaryDirectory: string;
  /** The directory for profiles. Undefined if there is no home directory. */
  readonly configDirectory: string | undefined;
  /** The variables that were set to nothing. `env` lacks them. */
  readonly emptyVariables?: readonly string[];
  /** Functions that are awaited before the command exits, as to finish a profile update. */
  readonly finishing?: (() => Promise<void>)[];
  /** Set by `keva shell`: its flags that name the cluster. `env` has them as variables too. */
  readonly shellFlags?: {
    readonly [name in "endpoints" | "profile" | "workingDirectory"]?: string | undefined;
  };
  /** Set by `keva shell`: its client, which follows the members, if it has these endpoints. */
  readonly shellClientFor?: ((endpoints: readonly string[]) => KevaClient | undefined) | undefined;
  /** Reads a line from the terminal. Returns "" after Ctrl-C, and null at the end of the input. */
  readonly readLine: (request: ReadLineOptions) => Promise<string | null>;
  /** The zone of times that are typed and shown, such as `Europe/Berlin`, if it is known. */
  timeZone(): string | undefined;
  /** Lowers the CPU priority of this process. */
  lowerPriority(): void;
  /** Whether the user wants SIGHUP to be ignored, as under `nohup`. */
  readonly ignoresHangUp: boolean;
  /** Ends this process by a signal, or returns if an exit code has to do. */
  readonly endBySignal?: (name: string) => void;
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
};

/** This process and its children: arguments, environment, standard streams, signals and exit. */

import { hostname, setPriority } from "node:os";
import { type Log, type Output, OutputError, type SignalName } from "../../../base/mod.ts";
import { tryOrUndefined } from "../calls.ts";
import { endBySignal, listenForSignal } from "../workarounds/signals.ts";
import { tlsSeedingEnded } from "../workarounds/tls_seed.ts";
import { commandToSpawnSelf, Launcher } from "./launcher.ts";
import { createLog, type LogLevel, type LogSettings, textAsLogLines } from "./log.ts";
import { NonBlockingLogWriter, sleepSync } from "./log_lines.ts";
import { isJournal, notifyReady, withPriority } from "./systemd.ts";
import { type LineRequest, readLine } from "./terminal.ts";
import { timeZoneOf } from "./time_zone.ts";
import { nodeFs, nodeProcess } from "../built_ins.ts";

export type Child = {
  readonly pid: number;
  readonly done: Promise<{ readonly code: number; readonly signal: string | null }>;
  kill(signal: SignalName | "SIGKILL"): void;
};

export type SpawnOptions = {
  readonly args: readonly string[];
  /** Called for each line that the child writes to standard output or standard error. */
  readonly line: (text: string) => void;
};

export type ThisProcess = {
  readonly args: readonly string[];
  /** The environment variables whose names start with `prefix`. */
  env(prefix: string): Readonly<Record<string, string>>;
  /** `$XDG_STATE_HOME/keva` or its default. Undefined without a home directory. */
  readonly stateDirectory: string | undefined;
  /** `$TMPDIR`, or else one that is on a disk and not in memory. */
  readonly temporaryDirectory: string;
  /** Keva's folder among the user's settings. Undefined without a home directory. */
  readonly configDirectory: string | undefined;
  readonly readLine: (request: LineRequest) => Promise<string | null>;
  readonly pid: number;
  hostname(): string;
  timeZone(): string | undefined;
  readonly stdin: {
    readonly isTerminal: boolean;
    /** The size of the whole file, if the input is one. */
    fileBytes(): number | undefined;
    /** The whole input, or null if it is longer than `sizeBytesMax`. */
    read(sizeBytesMax: number): Promise<Uint8Array | null>;
    /** The input in parts, as they arrive. */
    chunks(): AsyncIterable<Uint8Array>;
    /** Resolves at the end of the input. */
    ended(): Promise<void>;
  };
  readonly stdout: Output;
  readonly stderr: Output;
  /** Calls `run` each time the signal `name` arrives, until the returned function is called. */
  onSignal(name: SignalName, run: () => void): () => void;
  /** Whether SIGHUP was ignored at the start, as under `nohup`. Any signal listener ends that. */
  readonly ignoresHangUp: boolean;
  /** Calls `report` for uncaught errors, instead of printing a stack trace. */
  onCrash(report: (error: unknown) => void): void;
  /** Lowers the CPU priority of this process. */
  lowerPriority(): void;
  /** Tells systemd that the service has started, if it waits for that. Logs a failure. */
  notifyReady(log: Log): Promise<void>;
  spawn(options: SpawnOptions): Child;
  /**
   * Opens the log of a service on standard error. From then on, everything that this process writes
   * to either output is part of a log: no write waits or fails, and with the format `json` every
   * line is an event.
   */
  openLog(settings: LogSettings): Log;
  /** Ends the process immediately. Waiting output is written if that is possible without delay. */
  exit(code: number): never;
  readonly endBySignal: typeof endBySignal;
  /** Ends the process when its output is written, or after one second. */
  end(code: number): Promise<never>;
};

/**
 * Takes away this process's permissions to start others and to load native code or remote modules,
 * in case it is made to run foreign code. Deno then also closes /proc, /sys and devices.
 */
export async function revokeSpawnPermissions(): Promise<void> {
  for (const name of ["run", "ffi", "import"] as const) await Deno.permissions.revoke({ name });
}

/** The nice value for background work. At 10 it is far slower, with no gain for other processes. */
const LOW_PRIORITY = 5;
/** How long an exiting process waits for its remaining log lines to be written. */
const FLUSH_TIMEOUT_MS = 1_000;
/** The pause before the next write to a non-blocking pipe that was full. */
const REFUSED_PAUSE_MS = 5;

const encoder = new TextEncoder();
const decoder = new TextDecoder();

export function thisProcess(): ThisProcess {
  const stdout = new StandardOutput("standard output", Deno.stdout);
  const stderr = new StandardOutput("standard error", Deno.stderr);
  const launcher = Launcher.find();
  return {
    args: Deno.args,
    env: (prefix) =>
      Object.fromEntries(
        Object.entries(Deno.env.toObject()).filter(([name]) => name.startsWith(prefix)),
      ),
    stateDirectory: stateDirectory(),
    temporaryDirectory: Deno.env.get("TMPDIR") || Deno.env.get("TEMP") || "/var/tmp",
    configDirectory: configDirectory(Deno.build.os, (name) => Deno.env.get(name)),
    readLine,
    pid: Deno.pid,
    hostname,
    timeZone: () => timeZoneOf(Deno.env.get("TZ")),
    stdin: {
      isTerminal: Deno.stdin.isTerminal(),
      fileBytes: stdinFileBytes,
      read: readStdin,
      chunks: stdinChunks,
      ended: stdinEnded,
    },
    stdout,
    stderr,
    onSignal: (name, run) => onSignal(name, run, launcher),
    ignoresHangUp: ignoresHangUp(),
    onCrash,
    // The call fails if the priority is lower already.
    lowerPriority: () => tryOrUndefined(() => setPriority(LOW_PRIORITY)),
    notifyReady,
    spawn,
    openLog: (settings) => {
      stdout.becomeLog(settings, "info");
      const log = stderr.becomeLog(settings, "error");
      // Deno's warnings go to the log, because its own printing would block and never use JSON.
      nodeProcess().removeAllListeners("warning");
      nodeProcess().on(
        "warning",
        ({ name, message }) => log.warn("runtime warning", { name, message }),
      );
      return log;
    },
    exit: (code) => {
      for (const output of [stdout, stderr]) output.lines?.flushNow();
      return Deno.exit(code);
    },
    endBySignal,
    end: async (code) => {
      await Promise.all([stdout, stderr].map(({ lines }) => lines?.flush(FLUSH_TIMEOUT_MS)));
      await tlsSeedingEnded();
      return Deno.exit(code);
    },
  };
}

function stateDirectory(): string | undefined {
  const [state, home] = [Deno.env.get("XDG_STATE_HOME"), Deno.env.get("HOME")];
  if (state?.startsWith("/")) return `${state}/keva`;
  return home ? `${home}/.local/state/keva` : undefined;
}

export function configDirectory(
  os: string,
  variable: (name: string) => string | undefined,
): string | undefined {
  const [config, home] = [variable("XDG_CONFIG_HOME"), variable("HOME")];
  if (os === "windows") {
    const base = config || variable("APPDATA");
    return base ? `${base.replaceAll("\\", "/")}/keva` : undefined;
  }
  if (config?.startsWith("/")) return `${config}/keva`;
  if (!home) return undefined;
  return os === "darwin" ? `${home}/Library/Application Support/keva` : `${home}/.config/keva`;
}

class StandardOutput implements Output {
  readonly isTerminal: boolean;
  readonly colour: boolean;
  /** The queue of log lines, once `becomeLog` has turned this stream into a log. */
  lines: NonBlockingLogWriter | null = null;
  readonly #name: string;
  readonly #stream: typeof Deno.stdout;
  readonly #marked: (text: string, level: LogLevel) => string;
  #closed = false;
  #asLines: (text: string, level?: LogLevel) => string = (text) => text;

  constructor(name: string, stream: typeof Deno.stdout) {
    this.#name = name;
    this.#stream = stream;
    this.#marked = isJournal(stream === Deno.stdout ? 1 : 2) ? withPriority : (text) => text;
    this.isTerminal = stream.isTerminal();
    this.colour = this.isTerminal && !Deno.noColor;
  }

  get closed(): boolean {
    return this.#closed;
  }

  // An arrow function, because callers pass it without its object.
  readonly write: Output["write"] = (data, level) => {
    const text = () => typeof data === "string" ? data : decoder.decode(data);
    if (this.lines !== null) this.lines.add(this.#asLines(text(), level));
    else this.#write(level === undefined ? data : this.#marked(text(), level));
  };

  async send(text: string): Promise<void> {
    if (this.lines !== null) return this.write(text);
    let rest = encoder.encode(text);
    while (rest.length > 0) {
      try {
        rest = rest.subarray(await this.#stream.write(rest));
      } catch (error) {
        if (!(error instanceof Deno.errors.WouldBlock)) return this.#failed(error);
        await new Promise((resolve) => setTimeout(resolve, REFUSED_PAUSE_MS));
      }
    }
  }

  /** Turns this stream into a log. Plain text without a level of its own gets `usual`. */
  becomeLog(settings: LogSettings, usual: LogLevel): Log {
    const common = { ...settings, colour: this.colour, wallTime: Date.now };
    const describeDropped = (count: number): string => {
      let described = "";
      const write = (line: string) => void (described = line);
      createLog({ ...common, level: "warn", write }).warn("log lines dropped", { count });
      return this.#marked(described, "warn");
    };
    const lines = this.lines ??= new NonBlockingLogWriter({
      stream: this.#stream,
      describeDropped,
    });
    this.#asLines = (text, level = usual) =>
      this.#marked(textAsLogLines(text, level, common), level);
    return createLog({ ...common, write: (line, level) => lines.add(this.#marked(line, level)) });
  }

  #write(data: string | Uint8Array): void {
    let rest = typeof data === "string" ? encoder.encode(data) : data;
    while (rest.length > 0) {
      try {
        rest = rest.subarray(this.#stream.writeSync(rest));
      } catch (error) {
        if (error instanceof Deno.errors.WouldBlock) sleepSync(REFUSED_PAUSE_MS);
        else if (error instanceof Deno.errors.BrokenPipe) return void (this.#closed = true);
        else return this.#failed(error);
      }
    }
  }

  #failed(error: unknown): void {
    this.#closed = error instanceof Deno.errors.BrokenPipe;
    if (this.#stream === Deno.stderr) return; // there is no other place to report this
    const reason = error instanceof Error ? error.message : String(error);
    throw this.#closed
      ? OutputError.unread()
      : new OutputError(`${this.#name} cannot be written: ${reason}`);
  }
}

function stdinFileBytes(): number | undefined {
  const stat = tryOrUndefined(() => nodeFs().fstatSync(0));
  // The files of /sys have no blocks, and a size that is not that of their content.
  return stat?.isFile() && stat.blocks > 0 ? stat.size : undefined;
}

async function readStdin(sizeBytesMax: number): Promise<Uint8Array | null> {
  const all = new Uint8Array(sizeBytesMax + 1);
  let length = 0;
  while (length <= sizeBytesMax) {
    const read = await Deno.stdin.read(all.subarray(length));
    if (read === null) return all.slice(0, length);
    length += read;
  }
  return null;
}

async function* stdinChunks(): AsyncGenerator<Uint8Array, void, void> {
  const buffer = new Uint8Array(64 * 1024);
  for (let read = await Deno.stdin.read(buffer); read !== null;) {
    yield buffer.slice(0, read);
    read = await Deno.stdin.read(buffer);
  }
}

async function stdinEnded(): Promise<void> {
  const buffer = new Uint8Array(256);
  while (await Deno.stdin.read(buffer) !== null);
}

function onSignal(name: SignalName, run: () => void, launcher?: Launcher): () => void {
  // On Windows, the other signals stand for other events, such as a window that is closed.
  if (Deno.build.os === "windows" && name !== "SIGINT") return () => {};
  return launcher?.onSignal(name, run) ?? listenForSignal(name, run);
}

/** Only Linux tells. SIGHUP is the lowest bit of the mask. */
function ignoresHangUp(): boolean {
  const status = tryOrUndefined(() => Deno.readTextFileSync("/proc/self/status")) ?? "";
  return /^SigIgn:.*[13579bdf]$/m.test(status);
}

function onCrash(report: (error: unknown) => void): void {
  // SIGXFSZ is ignored, so that a write beyond the file size limit fails instead of killing us.
  if (Deno.build.os !== "windows") Deno.addSignalListener("SIGXFSZ", () => {});
  globalThis.addEventListener("error", (event) => {
    event.preventDefault();
    report(event.error);
  });
  globalThis.addEventListener("unhandledrejection", (event) => {
    event.preventDefault();
    report(event.reason);
  });
}

/**
 * Starts this program with other arguments. The child gets its own process group, so that Ctrl-C
 * reaches only the parent, which then stops its children. The child's standard input ends when this
 * process ends, for whatever reason.
 */
function spawn(options: SpawnOptions): Child {
  const process = commandToSpawnSelf(options.args, {
    stdin: "piped",
    stdout: "piped",
    stderr: "piped",
    detached: true,
  }).spawn();
  const read = Promise.all([
    eachLine(process.stdout, options.line),
    eachLine(process.stderr, options.line),
  ]);
  return {
    pid: process.pid,
    done: Promise.all([process.status, read]).then(([status]) => status),
    kill: (signal) => {
      // On Windows every signal kills at once, so the end of its input tells the child to stop.
      if (Deno.build.os === "windows" && signal === "SIGTERM") {
        process.stdin.close().catch(() => {});
      } else tryOrUndefined(() => process.kill(signal)); // the child may have ended
    },
  };
}

export async function eachLine(
  stream: ReadableStream<Uint8Array<ArrayBuffer>>,
  run: (line: string) => void,
): Promise<void> {
  let rest = "";
  for await (const chunk of stream.pipeThrough(new TextDecoderStream())) {
    const lines = (rest + chunk).split("\n");
    rest = lines.pop() as string;
    lines.forEach(run);
  }
  if (rest !== "") run(rest);
}

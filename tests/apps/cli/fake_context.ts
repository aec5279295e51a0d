/** A simulated environment for commands. */

import assert from "node:assert/strict";
import {
  concat,
  type Connection,
  type Disk,
  DiskError,
  type DiskFile,
  type Listener,
  type Log,
  NetworkError,
  ok,
  utf8,
} from "../../../src/base/mod.ts";
import { type Context, run } from "../../../src/apps/cli/mod.ts";
import {
  age,
  certificateSigner,
  createLog,
  ed25519,
  gunzip,
  nativeHash,
  systemClock,
  systemProcess,
  systemRandom,
  tlsNetwork,
} from "../../../src/server/platform/mod.ts";
import type { FakeCluster } from "../../client/fake_cluster.ts";

export type World = {
  readonly context: Context;
  readonly files: Map<string, Uint8Array>;
  /** The output so far. */
  stdout(): string;
  stdoutBytes(): Uint8Array;
  stderr(): string;
  /** Resolves when the output contains `text`. For commands that keep running. */
  untilWritten(text: string): Promise<void>;
  raise(signal: "SIGINT" | "SIGTERM" | "SIGHUP"): void;
};

export type WorldOptions = {
  readonly args?: readonly string[];
  readonly env?: Record<string, string>;
  readonly files?: Record<string, string | Uint8Array>;
  /** Replaces `files`, for commands that need a whole disk or share one. */
  readonly disk?: Disk | undefined;
  readonly stdin?: Uint8Array | "terminal";
  readonly cluster?: Pick<FakeCluster, "fetch">;
  readonly portsInUse?: readonly number[];
  /** The ports that accept a connection, on any host. Default: 380. */
  readonly listening?: readonly number[];
  readonly overrides?: Partial<Context>;
};

/** The simulated `exit` throws this, because it must not return. */
export class Exit extends Error {
  constructor(readonly code: number) {
    super(`exit ${code}`);
  }
}

export function world(options: WorldOptions = {}): World {
  const files = new Map(
    Object.entries(options.files ?? {}).map(([path, content]) => [
      normal(path),
      typeof content === "string" ? utf8(content) : content,
    ]),
  );
  const signals = new Map<string, Set<() => void>>();
  const [stdout, stderr] = [recorder(), recorder()];
  const context: Context = {
    args: options.args ?? [],
    env: options.env ?? {},
    version: "1.2.3",
    ports: {
      clock: systemClock(),
      random: systemRandom(),
      hash: nativeHash(),
      ed25519,
      tlsNetwork,
      certificateSigner,
      secureNetwork: { as: () => assert.fail("nothing listens or dials with a key here") },
      disk: options.disk ?? memoryDisk(files),
      network: {
        listen: (address) => listen(address.port, options.portsInUse ?? []),
        dial: ({ port }) => dial(port, options.listening ?? [380]),
      },
      process: systemProcess,
    },
    fetch: options.cluster?.fetch ?? (() => assert.fail("nothing was to be fetched")),
    tlsFetch: () => assert.fail("nobody was to be trusted"),
    tlsDialer: () => assert.fail("nobody was to be trusted"),
    outside: { web: () => assert.fail("nothing was to be stored outside"), variables: {} },
    gunzip,
    age,
    stdin: input(options.stdin ?? new Uint8Array(0)),
    stdout: stdout.output,
    stderr: stderr.output,
    startNode: () => assert.fail("no node was to be started"),
    stateDirectory: undefined,
    temporaryDirectory: "/tmp",
    configDirectory: undefined,
    readLine: () => assert.fail("a command waits at the terminal"),
    pid: 4242,
    hostname: () => "thishost",
    timeZone: () => "Europe/Berlin",
    openLog: (settings) => log(settings, (line) => stderr.output.write(line)),
    onSignal: (name, run) => {
      const listeners = signals.get(name) ?? new Set();
      signals.set(name, listeners.add(run));
      return () => void listeners.delete(run);
    },
    ignoresHangUp: false,
    lowerPriority: () => {},
    notifyReady: () => Promise.resolve(),
    spawn: () => assert.fail("no process was to be started"),
    openBrowser: () => assert.fail("no browser was to be opened"),
    prepareProgram: () => assert.fail("no program was to be run"),
    findProgram: () => assert.fail("no program was to be run"),
    runEditor: () => assert.fail("no editor was to be opened"),
    exit: (code) => {
      throw new Exit(code);
    },
    ...options.overrides,
  };
  return {
    context,
    files,
    stdout: stdout.text,
    stdoutBytes: stdout.bytes,
    stderr: stderr.text,
    untilWritten: (text) => Promise.any([stdout.until(text), stderr.until(text)]),
    raise: (signal) => signals.get(signal)?.forEach((run) => run()),
  };
}

export type Transcript = {
  readonly exit: number;
  readonly stdout: string;
  readonly stderr: string;
};

/** Runs a command until it ends. */
export async function keva(
  args: readonly string[],
  options: Omit<WorldOptions, "args"> = {},
): Promise<Transcript> {
  const given = world({ ...options, args });
  const exit = await run(given.context);
  return { exit, stdout: given.stdout(), stderr: given.stderr() };
}

function recorder() {
  const write = (data: string | Uint8Array): void => {
    parts.push(typeof data === "string" ? utf8(data) : new Uint8Array(data));
    for (const { text: wanted, resolve } of waiting) if (text().includes(wanted)) resolve();
  };
  const parts: Uint8Array[] = [];
  const waiting: { text: string; resolve: () => void }[] = [];
  const text = () => new TextDecoder().decode(concat(parts));
  return {
    output: {
      isTerminal: false,
      colour: false,
      closed: false,
      write,
      send: (text: string) => Promise.resolve(write(text)),
    },
    text,
    bytes: () => concat(parts),
    until: (wanted: string) =>
      new Promise<void>((resolve) => {
        if (text().includes(wanted)) resolve();
        else waiting.push({ text: wanted, resolve });
      }),
  };
}

function input(stdin: Uint8Array | "terminal"): Context["stdin"] {
  return {
    isTerminal: stdin === "terminal",
    read: (sizeBytesMax) => {
      assert.ok(stdin !== "terminal", "a command waits at the terminal");
      return Promise.resolve(stdin.length > sizeBytesMax ? null : stdin);
    },
    async *chunks() {
      assert.ok(stdin !== "terminal", "a command waits at the terminal");
      // In pieces, so that some lines are split.
      const size = Math.max(7, Math.ceil(stdin.length / 1_000));
      for (let at = 0; at < stdin.length; at += size) {
        yield await Promise.resolve(stdin.slice(at, at + size));
      }
    },
    ended: () => new Promise(() => {}),
  };
}

/** The real log, with a fixed time. */
function log(settings: Parameters<Context["openLog"]>[0], write: (line: string) => void): Log {
  return createLog({ ...settings, colour: false, wallTime: () => 0, write });
}

function listen(port: number, inUse: readonly number[]): Promise<Listener> {
  if (inUse.includes(port)) return Promise.reject(new NetworkError("inUse", "in use"));
  return Promise.resolve({ address: { host: "127.0.0.1", port }, close: () => {} });
}

function dial(port: number, listening: readonly number[]): Promise<Connection> {
  if (listening.includes(port)) return Promise.resolve({ close: () => {} } as Connection);
  return Promise.reject(new NetworkError("refused", "connection refused"));
}

function normal(path: string): string {
  return path.replace(/^\.\//, "");
}

/** The part of the disk port that commands use. */
function memoryDisk(files: Map<string, Uint8Array>): Disk {
  const content = (path: string): Uint8Array => {
    const bytes = files.get(normal(path));
    if (bytes === undefined) throw new DiskError("missing", path, "open", "no such file");
    return bytes;
  };
  const open = (path: string): DiskFile => ({
    path,
    readAt: (offset, buffer) => {
      const part = content(path).subarray(offset, offset + buffer.length);
      buffer.set(part);
      return part.length;
    },
    writeAt: (offset, bytes) => {
      assert.equal(offset, content(path).length);
      files.set(normal(path), Uint8Array.of(...content(path), ...bytes));
    },
    size: () => content(path).length,
    truncate: () => assert.fail(),
    sync: () => Promise.resolve(),
    close: () => {},
  });
  return {
    open: (path, mode) => {
      if (mode === "create" && files.has(normal(path))) {
        throw new DiskError("exists", path, "open", "file exists");
      }
      if (mode === "create") files.set(normal(path), new Uint8Array(0));
      content(path);
      return open(path);
    },
    read: content,
    list: (path) => [...files.keys()].filter((name) => name.startsWith(normal(path))),
    exists: (path) => files.has(normal(path)),
    permissions: (path) => (content(path), { mode: 0o600, isOwn: true }),
    makeDirectory: () => {},
    rename: (from, to) => void files.set(normal(to), content(from)).delete(normal(from)),
    remove: (path) => void files.delete(normal(path)),
    syncDirectory: () => Promise.resolve(),
    lock: () => ok({ release: () => {} }),
    freeBytes: () => 0,
  };
}

/**
 * The ports of one simulated process. They can pause the process, after which all delayed events run
 * at once, or end it, after which none of its timers and callbacks runs.
 */

import {
  asBackground,
  type BackgroundDisk,
  type BackgroundFile,
  type Clock,
  type Connection,
  type Disk,
  type DiskFile,
  type Network,
  type Process,
  type Timer,
} from "../../src/base/mod.ts";

/** The sizes that a machine reports. Without them a node has no disk reserve and no default quota. */
export type Machine = {
  readonly diskBytes: number;
  readonly memoryBytes: number;
  /** What the process holds when the node starts. */
  readonly garbageBytes?: number;
};

export const LARGE_MACHINE: Machine = { diskBytes: 2 ** 40, memoryBytes: 2 ** 33 };

type World = {
  readonly clock: Clock;
  readonly disk: Disk;
  readonly network: Network;
  readonly machine?: Machine | undefined;
};

/** Only the command line asks about users and links. The size comes from the `Machine`. */
type NodeDisk = Required<
  Omit<Disk, "admitReaders" | "followLinks" | "copyAccess" | "resolve" | "sizeBytes">
>;

/** The optional methods of the ports are required here, so that no part of a node is left out. */
export class SimHost {
  readonly clock: Clock;
  readonly disk: Disk;
  readonly network: Network;
  readonly process: Process = {
    usage: () => ({
      cpuSeconds: 0,
      residentBytes: 0,
      heapBytes: 0,
      bufferBytes: 0,
      openFiles: undefined,
    }),
    spareFiles: (enough) => enough,
    memoryLimitBytes: () => this.#machine?.memoryBytes,
    returnMemory: () => {},
    freeMemoryNow: () => void (this.#isCollected = true),
    privateBytes: () => this.#isCollected ? 0 : this.#machine?.garbageBytes ?? 0,
  } satisfies Required<Process>;
  #isCollected = false;
  readonly #machine: Machine | undefined;
  /** How many milliseconds the wall clock of this machine is ahead. */
  wallOffsetMs = 0;
  #state: "running" | "paused" | "dead" = "running";
  #waiting: (() => void)[] = [];

  constructor(world: World) {
    const machine = this.#machine = world.machine;
    this.clock = this.#clockOver(world.clock);
    this.disk = {
      ...this.#diskOver(world.disk),
      ...machine && { sizeBytes: () => machine.diskBytes },
    };
    this.network = this.#networkOver(world.network);
  }

  /** A further disk, as this process sees it. */
  mount(disk: Disk): Disk {
    return this.#diskOver(disk);
  }

  get paused(): boolean {
    return this.#state === "paused";
  }

  pause(): void {
    if (this.#state === "running") this.#state = "paused";
  }

  resume(): void {
    if (this.#state !== "paused") return;
    this.#state = "running";
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const run of waiting) this.#gate(run);
  }

  end(): void {
    this.#state = "dead";
    this.#waiting = [];
  }

  #gate(run: () => void): void {
    if (this.#state === "running") run();
    else if (this.#state === "paused") this.#waiting.push(run);
  }

  /** Resolves when this process is not paused. Never resolves if it has ended. */
  #passed<T>(value: T): Promise<T> {
    return new Promise((resolve) => this.#gate(() => resolve(value)));
  }

  /** Settles like `promise`, but waits while this process is paused. */
  async #gated<T>(promise: Promise<T>): Promise<T> {
    try {
      return await this.#passed(await promise);
    } catch (error) {
      await this.#passed(undefined);
      throw error;
    }
  }

  #clockOver(clock: Clock): Required<Clock> {
    return {
      now: () => clock.now(),
      wallTime: () => Math.floor(clock.wallTime() + this.wallOffsetMs),
      sleptMs: () => 0,
      after: (delayMs, run) => clock.after(delayMs, () => this.#gate(run)),
      every: (intervalMs, run) => this.#every(clock, intervalMs, run),
      soon: (run) => clock.soon(() => this.#gate(run)),
      yield: () => this.#gated(clock.yield()),
    };
  }

  /** After a pause, the runs that were missed are replaced by one. */
  #every(clock: Clock, intervalMs: number, run: () => void): Timer {
    let due = false;
    let cancelled = false;
    const timer = clock.every(intervalMs, () => {
      if (this.#state === "dead") return timer.cancel();
      if (due) return;
      due = true;
      this.#gate(() => {
        due = false;
        if (!cancelled) run();
      });
    });
    return {
      cancel: () => {
        cancelled = true;
        timer.cancel();
      },
    };
  }

  #diskOver(disk: Disk): NodeDisk {
    return {
      open: (path, mode) => this.#fileOver(disk.open(path, mode)),
      read: (path, sizeBytesMax) => disk.read(path, sizeBytesMax),
      list: (path) => disk.list(path),
      exists: (path) => disk.exists(path),
      permissions: (path) => disk.permissions(path),
      makeDirectory: (path) => disk.makeDirectory(path),
      rename: (from, to) => disk.rename(from, to),
      remove: (path) => disk.remove(path),
      syncDirectory: (path) => this.#gated(disk.syncDirectory(path)),
      lock: (path) => disk.lock(path),
      freeBytes: (path) => disk.freeBytes(path),
      ...disk.sizeBytes && { sizeBytes: disk.sizeBytes.bind(disk) },
      freed: () => this.#passed(undefined),
      deviceOf: () => 0,
      versionOf: () => undefined,
      background: this.#backgroundOver(disk.background ?? asBackground(disk)),
    };
  }

  #backgroundOver(disk: BackgroundDisk): BackgroundDisk {
    const over = (file: BackgroundFile): BackgroundFile => ({
      readAt: (offset, lengthBytes) => this.#gated(file.readAt(offset, lengthBytes)),
      append: (bytes) => this.#gated(file.append(bytes)),
      size: () => this.#gated(file.size()),
      sync: () => this.#gated(file.sync()),
      close: () => this.#gated(file.close()),
    });
    return {
      open: (path, mode) => this.#gated(disk.open(path, mode)).then(over),
      read: (path, sizeBytesMax) => this.#gated(disk.read(path, sizeBytesMax)),
      list: (path) => this.#gated(disk.list(path)),
      exists: (path) => this.#gated(disk.exists(path)),
      permissions: (path) => this.#gated(disk.permissions(path)),
      makeDirectory: (path) => this.#gated(disk.makeDirectory(path)),
      rename: (from, to) => this.#gated(disk.rename(from, to)),
      remove: (path) => this.#gated(disk.remove(path)),
      syncDirectory: (path) => this.#gated(disk.syncDirectory(path)),
    };
  }

  #fileOver(file: DiskFile): Required<DiskFile> {
    const read = file.readInBackground?.bind(file) ?? file.readAt.bind(file);
    const write = file.writeInBackground?.bind(file) ?? file.writeAt.bind(file);
    return {
      readInBackground: (offset, buffer) => this.#gated(Promise.try(() => read(offset, buffer))),
      writeInBackground: (offset, bytes) => this.#gated(Promise.try(() => write(offset, bytes))),
      path: file.path,
      readAt: (offset, buffer) => file.readAt(offset, buffer),
      writeAt: (offset, bytes) => file.writeAt(offset, bytes),
      size: () => file.size(),
      truncate: (sizeBytes) => file.truncate(sizeBytes),
      sync: () => this.#gated(file.sync()),
      isAtPath: () => file.isAtPath?.() ?? true,
      close: () => file.close(),
    };
  }

  #networkOver(network: Network): Network {
    return {
      listen: (address, accept) =>
        this.#gated(network.listen(address, (one) => {
          this.#gate(() => accept(this.#connectionOver(one)));
        })),
      dial: async (address, timeoutMs) =>
        this.#connectionOver(await this.#gated(network.dial(address, timeoutMs))),
    };
  }

  #connectionOver(connection: Connection): Connection {
    return {
      remote: connection.remote,
      read: (buffer) => this.#gated(connection.read(buffer)),
      write: (bytes) => this.#gated(connection.write(bytes)),
      closeWrite: () => this.#gated(connection.closeWrite()),
      close: () => connection.close(),
    };
  }
}

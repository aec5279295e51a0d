/**
 * The only way in which a running node reaches files outside of its data directory. They may be on
 * a network share that hangs, so no call blocks, and each one ends after a time limit.
 *
 * The operating system cannot cancel a call that hangs. Until that call has ended, all further
 * calls on the same `TimeLimitedFiles` fail at once, so that they do not pile up. So each component
 * creates one instance of its own, and keeps it.
 *
 * The real disk runs the calls on separate threads (`platform/disk/file_threads.ts`). In tests,
 * `SimDisk.hang` simulates a hang.
 */

import {
  type BackgroundDisk,
  type BackgroundFile,
  type Clock,
  type Disk,
  DiskError,
  type DiskFile,
  type FilePermissions,
  type Timer,
} from "./ports.ts";

/** A call did not end in time. It may still take effect. */
export class FileTimeoutError extends DiskError {
  /** Resolves when the call that hangs has ended. */
  readonly ended: Promise<void>;

  constructor(path: string, operation: string, ended: Promise<void>) {
    super("io", path, operation, "its file system does not answer");
    this.ended = ended;
  }
}

export type TimeLimitedFilesPorts = { readonly disk: Disk; readonly clock: Pick<Clock, "after"> };

/** The default timeout: long enough for a disk to spin up, or a network share to be mounted. */
const TIMEOUT_MS = 15_000;
/** Sync and close get a longer timeout, because some file systems send all data only then. */
const FLUSH_TIMEOUT_FACTOR = 8;

/**
 * File calls with a time limit. They reject with DiskError, or {@link FileTimeoutError} on a
 * timeout.
 */
export class TimeLimitedFiles implements BackgroundDisk {
  readonly #disk: BackgroundDisk;
  readonly #clock: TimeLimitedFilesPorts["clock"];
  readonly #timeoutMs: number;
  #timeoutMsMax = Infinity;
  /** For each running call, a function that gives it another time limit. */
  readonly #running = new Set<(timeoutMs: number) => void>();
  #hanging: Promise<void> | null = null;

  constructor({ disk, clock }: TimeLimitedFilesPorts, timeoutMs = TIMEOUT_MS) {
    this.#disk = disk.background ?? asBackground(disk);
    this.#clock = clock;
    this.#timeoutMs = timeoutMs;
  }

  /** Shortens the time limit of running and future calls. A process calls this when it stops. */
  hurry(timeoutMs: number): void {
    this.#timeoutMsMax = timeoutMs;
    for (const limit of this.#running) limit(timeoutMs);
  }

  read(path: string, sizeBytesMax: number): Promise<Uint8Array> {
    return this.#call({ path, operation: "read" }, () => this.#disk.read(path, sizeBytesMax));
  }

  list(path: string): Promise<string[]> {
    return this.#call({ path, operation: "list" }, () => this.#disk.list(path));
  }

  exists(path: string): Promise<boolean> {
    return this.#call({ path, operation: "stat" }, () => this.#disk.exists(path));
  }

  permissions(path: string): Promise<FilePermissions> {
    return this.#call({ path, operation: "stat" }, () => this.#disk.permissions(path));
  }

  makeDirectory(path: string): Promise<void> {
    return this.#call({ path, operation: "make directory" }, () => this.#disk.makeDirectory(path));
  }

  rename(from: string, to: string): Promise<void> {
    return this.#call({ path: from, operation: "rename" }, () => this.#disk.rename(from, to));
  }

  remove(path: string): Promise<void> {
    return this.#call({ path, operation: "remove" }, () => this.#disk.remove(path));
  }

  syncDirectory(path: string): Promise<void> {
    const call = { path, operation: "sync directory", isFlush: true };
    return this.#call(call, () => this.#disk.syncDirectory(path));
  }

  async open(path: string, mode: "read" | "create"): Promise<BackgroundFile> {
    let opening: Promise<BackgroundFile> | undefined;
    try {
      const open = () => opening = this.#disk.open(path, mode);
      return this.#limited(path, await this.#call({ path, operation: "open" }, open));
    } catch (error) {
      opening?.then((late) => late.close()).catch(() => {});
      throw error;
    }
  }

  #limited(path: string, file: BackgroundFile): BackgroundFile {
    return {
      readAt: (offset, lengthBytes) =>
        this.#call({ path, operation: "read" }, () => file.readAt(offset, lengthBytes)),
      append: (bytes) => this.#call({ path, operation: "write" }, () => file.append(bytes)),
      size: () => this.#call({ path, operation: "stat" }, () => file.size()),
      sync: () => this.#call({ path, operation: "sync", isFlush: true }, () => file.sync()),
      close: async () => {
        if (this.#hanging !== null) this.#hanging.then(() => file.close()).catch(() => {});
        else await this.#call({ path, operation: "close", isFlush: true }, () => file.close());
      },
    };
  }

  #call<T>({ path, operation, isFlush }: Call, run: () => Promise<T>): Promise<T> {
    if (this.#hanging !== null) {
      return Promise.reject(new FileTimeoutError(path, operation, this.#hanging));
    }
    return new Promise((resolve, reject) => {
      const answered = run().then(resolve, reject);
      const timers: Timer[] = [];
      const end = (): void => {
        for (const timer of timers) timer.cancel();
        this.#running.delete(limit);
      };
      const limit = (timeoutMs: number): void => {
        timers.push(this.#clock.after(Math.min(timeoutMs, this.#timeoutMsMax), () => {
          end();
          this.#hanging ??= answered.then(() => void (this.#hanging = null));
          reject(new FileTimeoutError(path, operation, this.#hanging));
        }));
      };
      limit(this.#timeoutMs * (isFlush ? FLUSH_TIMEOUT_FACTOR : 1));
      this.#running.add(limit);
      void answered.then(end);
    });
  }
}

type Call = { readonly path: string; readonly operation: string; readonly isFlush?: boolean };

/**
 * Gives the asynchronous interface to a disk that never blocks, such as one in memory. Each call
 * first waits for `before`.
 */
export function asBackground(
  disk: Disk,
  before: (path: string) => Promise<void> = () => Promise.resolve(),
): BackgroundDisk {
  return {
    open: (path, mode) =>
      before(path).then(() => fileAsBackground(disk.open(path, mode), () => before(path))),
    read: (path, sizeBytesMax) => before(path).then(() => disk.read(path, sizeBytesMax)),
    list: (path) => before(path).then(() => disk.list(path)),
    exists: (path) => before(path).then(() => disk.exists(path)),
    permissions: (path) => before(path).then(() => disk.permissions(path)),
    makeDirectory: (path) => before(path).then(() => disk.makeDirectory(path)),
    rename: (from, to) => before(from).then(() => disk.rename(from, to)),
    remove: (path) => before(path).then(() => disk.remove(path)),
    syncDirectory: (path) => before(path).then(() => disk.syncDirectory(path)),
  };
}

function fileAsBackground(file: DiskFile, before: () => Promise<void>): BackgroundFile {
  return {
    async readAt(offset, lengthBytes): Promise<Uint8Array> {
      await before();
      const buffer = new Uint8Array(lengthBytes);
      return buffer.subarray(0, file.readAt(offset, buffer));
    },
    append: (bytes) => before().then(() => file.writeAt(file.size(), bytes)),
    size: () => before().then(() => file.size()),
    sync: () => before().then(() => file.sync()),
    close: () => before().then(() => file.close()),
  };
}

/**
 * Threads for file calls that may hang. The runtime's asynchronous calls are not suitable: they
 * resolve paths and close files on the calling thread, and share a few threads with the syncs of
 * the log.
 */

import type * as workerThreads from "node:worker_threads";
import { limits } from "../../../base/mod.ts";
import type { SystemError } from "./disk_errors.ts";
import { type FileCalls, fileCalls } from "./file_calls.ts";
import { whenNotInUse } from "./files_in_use.ts";
import { createFileOwnershipHelpers } from "./owner.ts";
import { lacksFileDescriptors } from "../process/usage.ts";
import { nodeWorkers } from "../built_ins.ts";

/** How long a caller waits for a busy thread before a new one, which costs 15 MB, is started. */
const WAIT_MS = 500;
const IDLE_MS = 10_000;

type Request = { readonly name: keyof FileCalls; readonly args: unknown[] };
type Answer = { readonly value?: unknown; readonly error?: SystemError };

export class FileThreads {
  /** Idle threads, reused last-in first-out so that surplus threads stay idle and end. */
  readonly #idle: FileThread[] = [];
  readonly #waiting: (() => void)[] = [];
  #count = 0;

  /** Reserves a thread for the caller until it calls `giveBack`. */
  async take(): Promise<FileThread> {
    if (this.#idle.length === 0 && this.#count > 0) return await this.#wait();
    return this.#takeNow();
  }

  giveBack(thread: FileThread): void {
    if (thread.hasFailed) return void this.#count--;
    this.#idle.push(thread);
    this.#waiting[0]?.();
  }

  #endIfIdle(thread: FileThread): void {
    if (!this.#idle.includes(thread)) return;
    this.#idle.splice(this.#idle.indexOf(thread), 1);
    this.#count--;
    thread.end();
  }

  #wait(): Promise<FileThread> {
    return new Promise((resolve) => {
      const wake = (): void => {
        clearTimeout(timer);
        this.#waiting.splice(this.#waiting.indexOf(wake), 1);
        resolve(Promise.try(() => this.#takeNow()));
      };
      const timer = setTimeout(wake, WAIT_MS);
      this.#waiting.push(wake);
    });
  }

  #takeNow(): FileThread {
    const idle = this.#idle.pop();
    if (idle !== undefined) return idle;
    if (this.#count >= limits.fileThreadsMax) throw new Error("too many other files do not answer");
    // The runtime ends the process if it cannot open the descriptors of a new thread.
    if (lacksFileDescriptors(limits.openFilesPerThread)) throw new Error("too many files are open");
    const thread: FileThread = new FileThread(() => this.#endIfIdle(thread));
    this.#count++;
    return thread;
  }
}

export class FileThread {
  readonly #worker: workerThreads.Worker;
  /** The callbacks that settle the running calls, in call order. */
  readonly #pending: ((answer: Answer) => void)[] = [];
  #failure: Answer | null = null;

  /** Starts a worker. It runs its own idle timer, as tests report main-thread timers as leaks. */
  constructor(onIdle: () => void) {
    // The worker's code is passed as text, because an embedding program may bundle this module.
    const owners = `(${createFileOwnershipHelpers})(require("node:fs"), require("node:path"))`;
    const calls = `(${fileCalls})(${owners}, ${whenNotInUse})`;
    const port = `require("node:worker_threads").parentPort`;
    const program = `(${answerCalls})(${port}, ${calls}, ${IDLE_MS})`;
    this.#worker = new (nodeWorkers().Worker)(program, { eval: true });
    this.#worker.on("message", (answer: Answer | "idle") => {
      if (answer === "idle") return onIdle();
      this.#pending.shift()?.(answer);
      if (this.#pending.length === 0) this.#worker.unref();
    });
    this.#worker.on("error", (error: Error) => {
      this.#failure = { error };
      for (const settle of this.#pending.splice(0)) settle({ error });
    });
  }

  get hasFailed(): boolean {
    return this.#failure !== null;
  }

  /** Runs a call on the thread, and transfers buffers to it. Rejects with a `SystemError`. */
  call<Name extends keyof FileCalls>(
    name: Name,
    ...args: Parameters<FileCalls[Name]>
  ): Promise<ReturnType<FileCalls[Name]>> {
    return new Promise((resolve, reject) => {
      const settle = ({ value, error }: Answer) =>
        error === undefined ? resolve(value as ReturnType<FileCalls[Name]>) : reject(error);
      if (this.#failure !== null) return settle(this.#failure);
      this.#pending.push(settle);
      this.#worker.ref();
      const moved = (args as unknown[]).filter((arg) => arg instanceof ArrayBuffer);
      this.#worker.postMessage({ name, args } satisfies Request, moved);
    });
  }

  end(): void {
    void this.#worker.terminate();
  }
}

/** The message loop of a worker. It is sent there as text, so it must be self-contained. */
function answerCalls(port: workerThreads.MessagePort, calls: FileCalls, idleMs: number): void {
  let timer: ReturnType<typeof setTimeout> | undefined;
  port.on("message", ({ name, args }: Request) => {
    clearTimeout(timer);
    try {
      const value = (calls[name] as (...args: unknown[]) => unknown)(...args);
      const moved = value instanceof ArrayBuffer ? [value] : [];
      port.postMessage({ value } satisfies Answer, moved);
    } catch (error) {
      const { name, message, code } = error as SystemError;
      port.postMessage({ error: { name, message, code } } satisfies Answer);
    }
    timer = setTimeout(() => port.postMessage("idle"), idleMs);
  });
}

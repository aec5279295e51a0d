/** Waits for a lock, runs a program, and releases the lock. */

import {
  CommandError,
  fromUtf8,
  type GuardedProgram,
  printedKey,
  type SignalName,
  SIGNALS,
  sleep,
  unlessAborted,
} from "../../base/mod.ts";
import {
  type KevaClient,
  KevaError,
  type Listed,
  type Lock,
  type LockOptions,
  Period,
} from "../../client/mod.ts";
import { exitCodeAfter, onSignals, QuietExit, untilAnyAborted } from "../common/mod.ts";
import { cannotRunError } from "./cannot_run.ts";
import type { ProgramApp } from "./program_app.ts";

export const EXIT_BUSY = 75;
export const EXIT_LOST = 76;

const ENDING_SIGNALS: readonly SignalName[] = ["SIGINT", "SIGTERM", "SIGHUP"];
/** SIGKILL is sent this long before the lease can expire, because timers can be late. */
const MARGIN = { shareOfTtl: 0.1, msMax: 1_000 };
/** How often to check on processes that could not be stopped, and to retry keeping the lock. */
const RETRY_MS = 250;

type HolderOptions = {
  readonly name: Uint8Array;
  readonly value: string;
  /** The program and its arguments. If empty, the lock is held until a signal arrives. */
  readonly command: readonly string[];
  readonly program: GuardedProgram | undefined;
  readonly graceMs: number;
  /** `ttl`, `wait` and `oncePer` are in seconds. */
  readonly ttl: number;
  readonly wait?: number | undefined;
  readonly oncePer?: number | undefined;
  /** Called without a program, once the lock is held. */
  onHeld(key: Uint8Array): void;
};

type Connection = {
  readonly client: KevaClient;
  /** Repeats `begin` while the cluster is down or starting. It gets what is left of `wait`. */
  whenAvailable<T>(signal: AbortSignal, begin: (leftMs: number) => Promise<T>): Promise<T>;
};

export class LockHolder {
  readonly #app: ProgramApp;
  readonly #options: HolderOptions;
  readonly #marginMs: number;
  /** Aborted by a signal while no program runs. The abort reason is the signal's name. */
  readonly #interruption = new AbortController();
  #lock: Lock | undefined;
  #isRunning = false;
  #hasWaited = false;
  /** A program that was told to stop may exit with 0 although its work is not done. */
  #wasToldToStop = false;
  /** The ids of the command's processes that still run after SIGKILL. */
  #survivors: readonly number[] = [];

  constructor(app: ProgramApp, options: HolderOptions) {
    this.#app = app;
    this.#options = options;
    this.#marginMs = Math.min(options.ttl * 1000 * MARGIN.shareOfTtl, MARGIN.msMax);
  }

  async run(connection: Connection): Promise<void> {
    const { program, name, oncePer } = this.#options;
    const period = oncePer ? new Period(connection.client, name, oncePer * 1000) : undefined;
    const names = program ? Object.keys(SIGNALS) as SignalName[] : ENDING_SIGNALS;
    const stopListening = onSignals(this.#app, names, (name) => this.#signalled(name));
    try {
      const lock = this.#lock = await this.#acquire(connection);
      if (program === undefined) return await this.#holdUntilSignal(lock);
      if (await period?.hasRun(lock)) {
        return this.#app.remark(`${printedKey(name)} has already run in this period`);
      }
      const exitCode = await this.#runProgram(lock, program);
      const end = await this.#endProgram(connection.client, program);
      if (exitCode === null) throw lost(lock, `; the command ${end}`);
      if (exitCode !== 0) throw new QuietExit(exitCode);
      if (!this.#wasToldToStop) await period?.record(lock, (text) => this.#app.warn(text));
    } finally {
      // The program is stopped before the release, so that it never runs beside the next holder.
      await program?.stop();
      if (this.#survivors.length === 0) await this.#release();
      stopListening();
    }
  }

  #signalled(name: SignalName): void {
    this.#wasToldToStop ||= this.#isRunning && ENDING_SIGNALS.includes(name);
    if (this.#isRunning) return void this.#passOn(name);
    if (name === "SIGWINCH" || name === "SIGUSR1" || name === "SIGUSR2") return;
    if (this.#interruption.signal.aborted) this.#app.exit(exitCodeAfter(name));
    this.#interruption.abort(name);
  }

  async #passOn(name: SignalName): Promise<void> {
    const refusedBy = await this.#options.program?.signal(name) ?? [];
    if (refusedBy.length === 0 || name === "SIGWINCH") return;
    this.#app.warn(`${name} has not reached ${foreign(refusedBy)}`);
  }

  get #lockOptions(): LockOptions {
    const { value, ttl, graceMs } = this.#options;
    return { value, ttlMs: ttl * 1000, noticeMs: graceMs + this.#marginMs };
  }

  async #acquire(connection: Connection): Promise<Lock> {
    const [{ name, wait }, { signal }] = [this.#options, this.#interruption];
    try {
      return await connection.whenAvailable(signal, (waitMs) =>
        connection.client.lock(name, {
          ...this.#lockOptions,
          ...wait !== undefined && { waitMs },
          signal,
          onInterrupted: ({ message }) => this.#app.notice(`waiting for the cluster: ${message}`),
          onWait: (ahead) => this.#reportWait(ahead),
          onRenewed: () => this.#setDeadline(),
        }));
    } catch (error) {
      this.#endIfInterrupted();
      if (!(error instanceof KevaError) || error.code !== "lockBusy") throw error;
      throw new CommandError(error.message, EXIT_BUSY);
    }
  }

  #reportWait({ key }: Listed): void {
    if (!this.#hasWaited) this.#app.remark(`waiting behind ${printedKey(key)}`);
    this.#hasWaited = true;
  }

  async #holdUntilSignal(lock: Lock): Promise<void> {
    this.#options.onHeld(lock.key);
    await untilAnyAborted(lock.signal, this.#interruption.signal);
    if (!lock.isHeld()) throw lost(lock, "");
  }

  /** Runs the program and returns its exit code, or null as soon as the lock is lost. */
  async #runProgram(lock: Lock, program: GuardedProgram): Promise<number | null> {
    this.#endIfInterrupted();
    if (!lock.isHeld()) throw lost(lock, "; the command was not started");
    const text = fromUtf8(lock.key);
    this.#setDeadline();
    const started = program.start({
      ...this.#app.variables,
      KEVA_FENCING_TOKEN: String(lock.fencingToken),
      KEVA_LOCK_KEY: text.ok && !text.value.includes("\0") ? text.value : printedKey(lock.key),
      KEVA_LOCK_LEASE: lock.lease,
    });
    if (!started.ok) throw cannotRunError(this.#options.command, started.error);
    this.#isRunning = true;
    await new Promise((resolve) => {
      started.value.then(resolve);
      untilAnyAborted(lock.signal).then(resolve);
    });
    return lock.isHeld() ? await started.value : null;
  }

  /** Stops the command, or waits for its end if that fails. Returns a phrase that says which. */
  async #endProgram(client: KevaClient, program: GuardedProgram): Promise<string> {
    const ended = new AbortController();
    const keeping = this.#keepOthersWaiting(client, ended.signal);
    try {
      await program.stop();
      this.#isRunning = false;
      this.#survivors = await program.signal("SIGKILL");
      if (this.#survivors.length === 0) return "was stopped";
      const { aborted, reason } = (this.#lock as Lock).signal;
      const danger = aborted ? `; another holder may run beside it, because ${reason.message}` : "";
      this.#app.warn(`cannot stop ${foreign(this.#survivors)}; waiting for its end${danger}`);
      while (this.#survivors.length > 0) {
        const { aborted, reason } = this.#interruption.signal;
        if (aborted) {
          const message = "the command still runs, and the lock is free once its lease expires";
          throw new CommandError(message, exitCodeAfter(reason));
        }
        await sleep(this.#app.ports.clock, RETRY_MS);
        this.#survivors = await program.signal("SIGKILL");
      }
      return "could not be stopped, and has ended only now";
    } finally {
      ended.abort();
      await keeping;
    }
  }

  /**
   * Once the lock counts as lost, tries to renew or retake it until `signal` aborts, so that no
   * other holder starts while the program still runs. The lease may not have expired yet.
   */
  async #keepOthersWaiting(client: KevaClient, signal: AbortSignal): Promise<void> {
    await untilAnyAborted((this.#lock as Lock).signal, signal);
    while (!signal.aborted) {
      const isKept = await this.#renewOrRetake(client, signal).catch((error) => {
        if (!(error instanceof KevaError)) throw error;
      });
      const pauseMs = isKept ? this.#options.ttl * 1000 / 4 : RETRY_MS;
      await unlessAborted(sleep(this.#app.ports.clock, pauseMs), signal).catch(() => {});
    }
  }

  /** Renews the lease, or takes the lock again if processes survive. Returns whether it is held. */
  async #renewOrRetake(client: KevaClient, signal: AbortSignal): Promise<boolean> {
    const lock = this.#lock as Lock;
    if (lock.isHeld()) return true;
    if (await client.get(lock.key, { signal }) !== null) {
      await client.renewLease(lock.lease, { signal });
      return true;
    }
    if (this.#survivors.length === 0) return false;
    this.#lock = await client.lock(this.#options.name, { ...this.#lockOptions, signal });
    return true;
  }

  #setDeadline(): void {
    if (this.#lock) this.#options.program?.setDeadline(this.#lock.remainingMs - this.#marginMs);
  }

  #endIfInterrupted(): void {
    const { aborted, reason } = this.#interruption.signal;
    if (aborted) throw new QuietExit(exitCodeAfter(reason));
  }

  /** Releases the lock. A failure only warns, because the work is done and the lease expires. */
  async #release(): Promise<void> {
    try {
      await this.#lock?.release();
    } catch (error) {
      if (!(error instanceof KevaError)) throw error;
      this.#app.warn(`the key stays until its lease expires: ${error.message}`);
    }
  }
}

function foreign(pids: readonly number[]): string {
  return `the part of the command that runs as another user (pid ${pids.join(", ")})`;
}

function lost({ signal }: Lock, consequence: string): CommandError {
  return new CommandError(`${(signal.reason as KevaError).message}${consequence}`, EXIT_LOST);
}

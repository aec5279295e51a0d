/** What `keva lock` and `keva elect` share: wait for a lock, run a program, release the lock. */

import {
  CommandError,
  fromUtf8,
  type GuardedProgram,
  printedKey,
  type SignalName,
  SIGNALS,
  sleep,
  unlessAborted,
  usageError,
} from "../../../base/mod.ts";
import {
  type KevaClient,
  KevaError,
  type Listed,
  type Lock,
  type LockOptions,
  Period,
} from "../../../client/mod.ts";
import type { Context } from "../context.ts";
import { QuietExit } from "../error.ts";
import type { ConnectOptions } from "../connect/connect.ts";
import { LastingConnection } from "../connect/lasting.ts";
import { onSignals, untilAnyAborted } from "../io/interruption.ts";
import { printNotice, warn } from "../io/messages.ts";
import {
  clientCommand,
  parseSecondOrMore,
  parseSecondsOrZero,
  timeoutOption,
} from "../io/options.ts";
import { cannotRunError } from "./cannot_run.ts";
import { variableWithFlags } from "../connect/inherited_flags.ts";

const EXIT_BUSY = 75;
const EXIT_LOST = 76;
/** As in shells, the exit code after a signal is this plus the signal's number. */
const EXIT_SIGNALLED = 128;

const ENDING_SIGNALS: readonly SignalName[] = ["SIGINT", "SIGTERM", "SIGHUP"];
const TTL_SECONDS = 15;
/** SIGKILL is sent this long before the lease can expire, because timers can be late. */
const MARGIN = { shareOfTtl: 0.1, msMax: 1_000 };
/** How often to check on processes that could not be stopped, and to retry keeping the lock. */
const RETRY_MS = 250;

export const LOCK_HOLDER_HELP = `
COMMAND gets the variables KEVA_FENCING_TOKEN, a number that is higher for every later holder,
KEVA_LOCK_KEY and KEVA_LOCK_LEASE. Signals are passed on to it. If the lease cannot be renewed, or
keva is killed or frozen, COMMAND and its children get SIGTERM and then SIGKILL, before the lease
expires. If somebody deletes the key or revokes the lease, they are stopped when that is noticed.
Processes of another user, as under sudo, cannot be stopped; keva says so, and keeps the lock as far
as it can until they end. Without COMMAND, the key is printed and kept until Ctrl-C.

Exit code: that of COMMAND, ${EXIT_BUSY} if the key stayed taken, ${EXIT_LOST} if it was lost.`;

export function lockHolderCommand(name: string) {
  return clientCommand(name)
    .option(
      "--ttl <time>",
      "others wait this long for a holder that has died",
      parseSecondOrMore,
      TTL_SECONDS,
    )
    .option(
      "--wait <time>",
      "give up after this time; 0: do not wait (default: no limit)",
      parseSecondsOrZero,
    )
    .option(
      "--grace <time>",
      "the time between SIGTERM and SIGKILL, at most half of --ttl (default: a third)",
      parseSecondsOrZero,
    )
    .addOption(timeoutOption());
}

/** Separates the arguments before `--` from the command after it. */
export function splitAtDoubleDash(
  { args }: Context,
  words: readonly string[],
): { readonly before: readonly string[]; readonly command: readonly string[] } {
  const at = args.indexOf("--");
  const command = at === -1 ? [] : args.slice(at + 1);
  // An empty command, as from an unset shell variable, would hold the lock forever.
  if (at !== -1 && !command[0]) throw usageError("there is no command after --");
  const before = words.slice(0, words.length - command.length);
  if (before.length === 0) throw usageError("the name is missing; it comes before --");
  return { before, command };
}

export type RunWithLockOptions = ConnectOptions & {
  readonly name: Uint8Array;
  readonly value: string;
  /** The program and its arguments. If empty, the lock is held until a signal arrives. */
  readonly command: readonly string[];
  /** `ttl`, `wait`, `grace` and `oncePer` are in seconds. */
  readonly ttl: number;
  readonly wait?: number | undefined;
  readonly grace?: number | undefined;
  readonly oncePer?: number | undefined;
};

export async function runWithLock(context: Context, options: RunWithLockOptions): Promise<void> {
  const { command, ttl, grace = ttl / 3 } = options;
  if (grace > ttl / 2) throw usageError(`--grace must be at most half of --ttl, which is ${ttl}`);
  const connection = await LastingConnection.open(context, options);
  const graceMs = command.length === 0 ? 0 : grace * 1000;
  const prepared = command.length === 0 ? null : await context.prepareProgram({ command, graceMs });
  if (prepared?.ok === false) {
    throw cannotRunError(command, { isMissing: false, reason: prepared.error });
  }
  await new Holder(context, { ...options, graceMs, program: prepared?.value }).run(connection);
}

type HolderOptions = RunWithLockOptions & {
  readonly graceMs: number;
  readonly program: GuardedProgram | undefined;
};

class Holder {
  readonly #context: Context;
  readonly #options: HolderOptions;
  readonly #inherited: Record<string, string>;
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

  constructor(context: Context, options: HolderOptions) {
    this.#context = context;
    this.#options = options;
    this.#inherited = variableWithFlags(context, options);
    this.#marginMs = Math.min(options.ttl * 1000 * MARGIN.shareOfTtl, MARGIN.msMax);
  }

  async run(connection: LastingConnection): Promise<void> {
    const { program, name, oncePer } = this.#options;
    const period = oncePer ? new Period(connection.client, name, oncePer * 1000) : undefined;
    const names = program ? Object.keys(SIGNALS) as SignalName[] : ENDING_SIGNALS;
    const stopListening = onSignals(this.#context, names, (name) => this.#signalled(name));
    try {
      const lock = this.#lock = await this.#acquire(connection);
      if (program === undefined) return await this.#holdUntilSignal(lock);
      if (await period?.hasRun(lock)) {
        return this.#tellTerminal(`${printedKey(name)} has already run in this period`);
      }
      const exitCode = await this.#runProgram(lock, program);
      const end = await this.#endProgram(connection.client, program);
      if (exitCode === null) throw lost(lock, `; the command ${end}`);
      if (exitCode !== 0) throw new QuietExit(exitCode);
      if (!this.#wasToldToStop) await period?.record(lock, (text) => warn(this.#context, text));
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
    if (this.#interruption.signal.aborted) this.#context.exit(EXIT_SIGNALLED + SIGNALS[name]);
    this.#interruption.abort(name);
  }

  async #passOn(name: SignalName): Promise<void> {
    const refusedBy = await this.#options.program?.signal(name) ?? [];
    if (refusedBy.length === 0 || name === "SIGWINCH") return;
    warn(this.#context, `${name} has not reached ${foreign(refusedBy)}`);
  }

  get #lockOptions(): LockOptions {
    const { value, ttl, graceMs } = this.#options;
    return { value, ttlMs: ttl * 1000, noticeMs: graceMs + this.#marginMs };
  }

  async #acquire(connection: LastingConnection): Promise<Lock> {
    const [{ name, wait }, { signal }] = [this.#options, this.#interruption];
    try {
      return await connection.whenAvailable(signal, (waitMs) =>
        connection.client.lock(name, {
          ...this.#lockOptions,
          ...wait !== undefined && { waitMs },
          signal,
          onInterrupted: ({ message }) =>
            printNotice(this.#context, `waiting for the cluster: ${message}`),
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
    if (!this.#hasWaited) this.#tellTerminal(`waiting behind ${printedKey(key)}`);
    this.#hasWaited = true;
  }

  /** For what is no problem, because cron mails all output. */
  #tellTerminal(text: string): void {
    if (this.#context.stderr.isTerminal) this.#context.stderr.write(`keva: ${text}\n`);
  }

  async #holdUntilSignal(lock: Lock): Promise<void> {
    this.#context.stdout.write(`${printedKey(lock.key)}\n`);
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
      ...this.#inherited,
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
      warn(this.#context, `cannot stop ${foreign(this.#survivors)}; waiting for its end${danger}`);
      while (this.#survivors.length > 0) {
        const { aborted, reason } = this.#interruption.signal;
        if (aborted) {
          const message = "the command still runs, and the lock is free once its lease expires";
          throw new CommandError(message, EXIT_SIGNALLED + SIGNALS[reason as SignalName]);
        }
        await sleep(this.#context.ports.clock, RETRY_MS);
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
      await unlessAborted(sleep(this.#context.ports.clock, pauseMs), signal).catch(() => {});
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
    if (aborted) throw new QuietExit(EXIT_SIGNALLED + SIGNALS[reason as SignalName]);
  }

  /** Releases the lock. A failure only warns, because the work is done and the lease expires. */
  async #release(): Promise<void> {
    try {
      await this.#lock?.release();
    } catch (error) {
      if (!(error instanceof KevaError)) throw error;
      warn(this.#context, `the key stays until its lease expires: ${error.message}`);
    }
  }
}

function foreign(pids: readonly number[]): string {
  return `the part of the command that runs as another user (pid ${pids.join(", ")})`;
}

function lost({ signal }: Lock, consequence: string): CommandError {
  return new CommandError(`${(signal.reason as KevaError).message}${consequence}`, EXIT_LOST);
}

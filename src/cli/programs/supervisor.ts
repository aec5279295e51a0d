/** Runs the program of `keva run`: passes signals on to it, and restarts it with new variables. */

import {
  type GuardedProgram,
  limits,
  listText,
  type SignalName,
  SIGNALS,
  unlessAborted,
} from "../../base/mod.ts";
import type { LastingConnection } from "../connect/lasting.ts";
import type { Context } from "../context.ts";
import { onSignals } from "../io/interruption.ts";
import { printNotice, warn } from "../io/messages.ts";
import { cannotRunError } from "./cannot_run.ts";
import type { KeyEnvironment, Variables } from "./key_environment.ts";
import type { Registration } from "./registration.ts";

/** As in shells, the exit code after a signal is this plus the signal's number. */
const EXIT_SIGNALLED = 128;
const NAMES_SHOWN_MAX = 5;

/** These ask a server to reload, and would end its workers. */
const RELOAD_SIGNALS: readonly SignalName[] = ["SIGHUP", "SIGUSR1", "SIGUSR2"];
const ENDING_SIGNALS: readonly SignalName[] = ["SIGINT", "SIGQUIT", "SIGHUP"];

export type SupervisorOptions = {
  readonly command: readonly string[];
  readonly connection: LastingConnection;
  readonly environment: KeyEnvironment;
  readonly registration: Registration | undefined;
  readonly restarts: boolean;
  readonly graceMs: number;
};

export class Supervisor {
  readonly #context: Context;
  readonly #options: SupervisorOptions;
  /** Aborted once no program may start any more. The reason is the name of the signal. */
  readonly #ending = new AbortController();
  #running: GuardedProgram | undefined;
  #isRestarting = false;

  constructor(context: Context, options: SupervisorOptions) {
    this.#context = context;
    this.#options = options;
  }

  /** Returns the exit code. */
  async run(): Promise<number> {
    const { connection, environment, registration, restarts } = this.#options;
    const { signal } = this.#ending;
    const names = Object.keys(SIGNALS) as SignalName[];
    const stopListening = onSignals(this.#context, names, (name) => this.#signalled(name));
    try {
      let outcome: Variables | number = await connection.whenAvailable(signal, async () => {
        const variables = await environment.read(signal);
        await registration?.begin(signal);
        return variables;
      });
      if (!restarts && registration === undefined) await connection.close();
      while (typeof outcome !== "number") outcome = await this.#runWith(outcome);
      return outcome;
    } catch (error) {
      if (!signal.aborted) throw error;
      return EXIT_SIGNALLED + SIGNALS[signal.reason as SignalName];
    } finally {
      await registration?.end();
      stopListening();
    }
  }

  #signalled(name: SignalName): void {
    if (name === "SIGHUP" && this.#context.ignoresHangUp) return;
    if (RELOAD_SIGNALS.includes(name)) this.#running?.signalMain(name);
    else void this.#running?.signal(name);
    // A running program may handle the other signals and go on, as it does in a shell.
    const isBetweenRuns = this.#running === undefined || this.#isRestarting;
    if (name === "SIGTERM" || (isBetweenRuns && ENDING_SIGNALS.includes(name))) {
      this.#ending.abort(name);
    }
  }

  /** Returns the program's exit code, or the variables for which it was stopped. */
  async #runWith(variables: Variables): Promise<Variables | number> {
    const { command, graceMs } = this.#options;
    const sharesTerminal = this.#context.stdin.isTerminal;
    const prepared = await this.#context.prepareProgram({ command, graceMs, sharesTerminal });
    if (!prepared.ok) throw cannotRunError(command, { isMissing: false, reason: prepared.error });
    const program = prepared.value;
    try {
      this.#ending.signal.throwIfAborted();
      program.setDeadline(limits.ttlMsMax);
      const started = program.start(Object.fromEntries(variables));
      if (!started.ok) throw cannotRunError(command, started.error);
      [this.#running, this.#isRestarting] = [program, false];
      const outcome = await this.#untilEndOrChange(started.value, variables);
      if (typeof outcome === "number") return outcome;
      printNotice(this.#context, `restarting for ${changedNames(variables, outcome)}`);
      this.#isRestarting = true;
      await program.stop();
      const survivors = await program.signal("SIGKILL");
      if (survivors.length > 0) {
        warn(this.#context, `cannot stop pid ${survivors.join(", ")} of another user; waiting`);
      }
      const exitCode = await started.value;
      return this.#ending.signal.aborted ? exitCode : outcome;
    } finally {
      this.#running = undefined;
      await program.stop();
    }
  }

  async #untilEndOrChange(exit: Promise<number>, current: Variables): Promise<Variables | number> {
    const { environment, registration, restarts } = this.#options;
    const exited = new AbortController();
    void exit.then(() => exited.abort());
    const ending = AbortSignal.any([exited.signal, this.#ending.signal]);
    const signal = registration ? AbortSignal.any([ending, registration.lockedOut]) : ending;
    try {
      if (!restarts) return await unlessAborted(exit, signal);
      const variables = await environment.changedFrom(current, signal);
      signal.throwIfAborted();
      return variables;
    } catch (error) {
      if (ending.aborted) return await exit;
      const job = signal.aborted ? "is no longer registered" : "would get no more changes";
      printNotice(this.#context, `stopping the program, because it ${job}`);
      throw signal.aborted ? signal.reason : error;
    }
  }
}

/** Only names are shown, because values may be secret. */
function changedNames(before: Variables, after: Variables): string {
  const names = [...new Set([...after.keys(), ...before.keys()])]
    .filter((name) => before.get(name) !== after.get(name));
  const more = names.splice(NAMES_SHOWN_MAX).length;
  return listText(more > 0 ? [...names, `${more} more`] : names);
}

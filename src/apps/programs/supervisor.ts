/** Starts and stops the program of `keva run`, passes signals on to it, and ends when it does. */

import {
  type GuardedProgram,
  limits,
  type SignalName,
  SIGNALS,
  type Timer,
} from "../../base/mod.ts";
import { exitCodeAfter, onSignals, untilAnyAborted } from "../common/mod.ts";
import { cannotRunError } from "./cannot_run.ts";
import type { Variables } from "./key_variables.ts";
import type { Registration } from "./registration.ts";
import type { ProgramApp } from "./program_app.ts";

const ENDING_SIGNALS: readonly SignalName[] = ["SIGINT", "SIGQUIT", "SIGHUP"];

export type SupervisorOptions = {
  readonly command: readonly string[];
  readonly registration: Registration | undefined;
  readonly graceMs: number;
};

type Ending = { readonly exitCode: number; readonly signal?: string | undefined };

/** Resolves with what is wrong with a program that has just started, if anything. */
type Check = (signal: AbortSignal) => Promise<string | undefined>;

type Run = {
  readonly program: GuardedProgram;
  readonly exit: Promise<number>;
  isStopping?: boolean;
  stopped?: Promise<void>;
  /** It has got a signal that may end it, so its end is no failure of its variables. */
  isInterrupted?: boolean;
};

export class Supervisor {
  readonly #app: ProgramApp;
  readonly #options: SupervisorOptions;
  /** Aborted once no program may start any more. If none runs, the reason is the name of a signal. */
  readonly #ending = new AbortController();
  #run: Run | undefined;
  #hasRun = false;
  /** Set during the grace period after SIGINT, in which the program is expected to end. */
  #comeback: { readonly timer: Timer; readonly due: AbortSignal } | undefined;

  constructor(app: ProgramApp, options: SupervisorOptions) {
    this.#app = app;
    this.#options = options;
  }

  get isExpectedToEnd(): boolean {
    return this.#comeback !== undefined;
  }

  /** Lets `direct` start and stop the program, until that ends by itself or by a signal. */
  async run(direct: (signal: AbortSignal) => Promise<void>): Promise<Ending> {
    const [{ registration }, ending] = [this.#options, this.#ending.signal];
    const signal = registration ? AbortSignal.any([ending, registration.lockedOut]) : ending;
    const names = Object.keys(SIGNALS) as SignalName[];
    const stopListening = onSignals(this.#app, names, (name) => this.#signalled(name));
    try {
      await direct(signal);
      await untilAnyAborted(signal);
      throw signal.reason;
    } catch (error) {
      if (ending.aborted) return await this.#untilEnd();
      const job = signal.aborted ? "is no longer registered" : "would get no more changes";
      if (this.#run) this.#app.notice(`stopping the program, because it ${job}`);
      throw signal.aborted ? signal.reason : error;
    } finally {
      this.#ending.abort();
      this.#comeback?.timer.cancel();
      await Promise.all([registration?.end(), this.#run && this.#stopProcesses(this.#run)]);
      stopListening();
    }
  }

  /** Starts the program. If it fails `check` or ends during it, returns that, and nothing runs. */
  async start(variables: Variables, check?: Check): Promise<string | undefined> {
    const run = await this.#spawn(variables);
    if (check) {
      const exited = new AbortController();
      void run.exit.then((code) => exited.abort(`it ended with ${code}`));
      const over = AbortSignal.any([exited.signal, this.#ending.signal]);
      const found = await check(over);
      // A program that is shutting down after Ctrl-C proves nothing about its variables.
      if (this.#comeback) await untilAnyAborted(over, this.#comeback.due);
      if (exited.signal.aborted && run.isInterrupted) this.#ending.abort();
      this.#ending.signal.throwIfAborted();
      const failure: string | undefined = exited.signal.reason ?? found;
      if (failure) return await this.stop().then(() => failure);
    }
    void run.exit.then(() => run.isStopping || this.#ending.abort());
    return undefined;
  }

  async stop(): Promise<void> {
    this.#ending.signal.throwIfAborted();
    const run = this.#run as Run;
    run.isStopping = true;
    await this.#stopProcesses(run);
    const survivors = await run.program.signal("SIGKILL");
    if (survivors.length > 0) {
      this.#app.warn(`cannot stop pid ${survivors.join(", ")} of another user; waiting`);
    }
    await run.exit;
    // A change must not bring back a program that was ending after Ctrl-C.
    if (this.#comeback) this.#ending.abort();
    this.#ending.signal.throwIfAborted();
    this.#run = undefined;
  }

  #stopProcesses(run: Run): Promise<void> {
    return run.stopped ??= run.program.stop().then(() => {
      const { killed = [] } = run.program;
      if (killed.length === 0) return;
      this.#app.warn(
        `killed ${killed.join(", ")}, because the program had not shut down within the ` +
          `${this.#options.graceMs / 1000} s of --grace; raise that if it needs longer`,
      );
    });
  }

  async #spawn(variables: Variables): Promise<Run> {
    const { command, graceMs } = this.#options;
    // Under `nohup`, only a session of its own keeps the hang-up from the program.
    const asIfAlone = {
      sharesTerminal: !this.#app.ignoresHangUp,
      restartsUntil: this.#ending.signal,
      onLateSignal: (name: string) =>
        this.#app.warn(
          `sending SIGTERM to ${name}, which still runs; raise --grace if it was shutting down, ` +
            "or else start it with exec, so that it gets the signal at once",
        ),
    };
    const prepared = await this.#app.prepareProgram({ command, graceMs, asIfAlone });
    if (!prepared.ok) throw cannotRunError(command, { isMissing: false, reason: prepared.error });
    const program = prepared.value;
    try {
      this.#ending.signal.throwIfAborted();
      program.setDeadline(limits.ttlMsMax);
      const started = program.start({
        ...Object.fromEntries(variables),
        ...this.#app.variables,
      });
      if (!started.ok) throw cannotRunError(command, started.error);
      this.#hasRun = true;
      return this.#run = { program, exit: started.value };
    } catch (error) {
      await program.stop();
      throw error;
    }
  }

  async #untilEnd(): Promise<Ending> {
    if (this.#run) return { exitCode: await this.#run.exit, signal: this.#run.program.endedBy };
    const signal: SignalName = this.#ending.signal.reason;
    return { exitCode: exitCodeAfter(signal), signal };
  }

  #signalled(name: SignalName): void {
    if (name === "SIGHUP" && this.#app.ignoresHangUp) return;
    const run = this.#run;
    // Without a terminal it asks for a reload, which the restart does anyway.
    const isRestarting = this.#hasRun && (run === undefined || run.isStopping);
    if (name === "SIGHUP" && isRestarting && !this.#app.isInteractive) return;
    // A service manager that kills this process now has waited already, and may start a successor.
    if (["SIGTERM", "SIGINT", "SIGQUIT"].includes(name)) run?.program.endWithParent?.();
    if (!(name === "SIGTERM" && run?.isStopping)) run?.program.passOn(name);
    if (name !== "SIGTERM" && !ENDING_SIGNALS.includes(name)) return;
    if (name === "SIGTERM" || run === undefined || run.isStopping) {
      this.#ending.abort(name);
      return void this.#options.registration?.end();
    }
    // A running program may handle the other signals and go on, as it does in a shell.
    run.isInterrupted = true;
    if (name === "SIGINT") this.#expectEnd();
  }

  /** Takes the registration away, and gives it back if the program outlasts the grace period. */
  #expectEnd(): void {
    const [{ registration, graceMs }, { signal }] = [this.#options, this.#ending];
    if (this.#comeback || signal.aborted) return;
    const wasHeld = registration?.isHeld;
    void registration?.end();
    const due = new AbortController();
    const timer = this.#app.ports.clock.after(graceMs, () => {
      this.#comeback = undefined;
      if (wasHeld) void registration?.resume(signal);
      due.abort();
    });
    this.#comeback = { timer, due: due.signal };
  }
}

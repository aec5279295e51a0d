/** The ports for running programs of the user: with a deadline, or with an input. */

import type { Result } from "./result.ts";

/** The signals that commands handle or pass on, with their numbers on Linux. */
export const SIGNALS = {
  SIGHUP: 1,
  SIGINT: 2,
  SIGQUIT: 3,
  SIGUSR1: 10,
  SIGUSR2: 12,
  SIGTERM: 15,
  SIGWINCH: 28,
} as const;

export type SignalName = keyof typeof SIGNALS;

export type ProgramFailure = { readonly isMissing: boolean; readonly reason: string };

/** Every signal goes to the program and to the processes that it has started. */
export type GuardedProgram = {
  /**
   * Starts it with the standard streams of this process, and with these further variables. The
   * promise has its exit code, or 128 plus the number of the signal that ended it.
   */
  start(variables: Readonly<Record<string, string>>): Result<Promise<number>, ProgramFailure>;
  /**
   * It gets SIGKILL after this time and SIGTERM `graceMs` before, even if this process is frozen.
   * If this process is killed, it is stopped at once. Call this before `start`.
   */
  setDeadline(afterMs: number): void;
  /** Returns the ids of the running processes that refuse signals, because they belong to another user. */
  signal(name: SignalName | "SIGKILL"): Promise<readonly number[]>;
  /**
   * Sends SIGTERM, then SIGKILL after `graceMs` or at the deadline. Resolves when nothing runs but
   * processes that refuse signals.
   */
  stop(): Promise<void>;
};

/** The result must be stopped, even if it was never started. */
export type PrepareProgram = (
  options: { readonly command: readonly string[]; readonly graceMs: number },
) => Promise<Result<GuardedProgram, string>>;

export type ProgramRun = {
  /** In addition to those of this process. */
  readonly variables: Readonly<Record<string, string>>;
  /** Its standard input, which it need not read. Its outputs are those of this process. */
  readonly input: Uint8Array;
  /** Sends it and its children SIGTERM, and SIGKILL after `graceMs`. */
  readonly signal: AbortSignal;
  readonly graceMs: number;
};

/** Returns the exit code, or 128 plus the number of the signal that ended the program. */
export type RunProgram = (run: ProgramRun) => Promise<Result<number, ProgramFailure>>;

/** Undefined if there is no such program. */
export type FindProgram = (command: readonly string[]) => RunProgram | undefined;

/** Interfaces for running a user's program: with a deadline, with given input, or as an editor. */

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

/** A program with a deadline. Signals reach it and all processes that it has started. */
export type GuardedProgram = {
  /**
   * Starts the program with the standard streams of this process, and with these further variables.
   * The promise has its exit code, or 128 plus the number of the signal that ended it.
   */
  start(variables: Readonly<Record<string, string>>): Result<Promise<number>, ProgramFailure>;
  /**
   * Sets when the program gets SIGKILL; SIGTERM comes `graceMs` earlier. This holds even if this
   * process freezes. If this process is killed, the program is stopped at once. Call this before
   * `start`.
   */
  setDeadline(afterMs: number): void;
  /** Sends a signal. Returns the ids of other users' processes, which refuse it. */
  signal(name: SignalName | "SIGKILL"): Promise<readonly number[]>;
  /** Passes a signal on to the main process, unless a shared terminal sends it to both. */
  passOn(name: SignalName): void;
  /** From now on, the program gets SIGKILL without a grace period if this process is killed. */
  endWithParent?(): void;
  /** The signal that has ended the program, if any. */
  readonly endedBy?: string | undefined;
  /** The processes that `stop` had to kill, each as "node (pid 7)". */
  readonly killed?: readonly string[];
  /**
   * Sends SIGTERM, then SIGKILL after `graceMs` or at the deadline. Resolves when nothing runs but
   * processes that refuse signals.
   */
  stop(): Promise<void>;
};

/**
 * The program stops its own children: they get SIGTERM only after its end, or `graceMs` after its
 * SIGTERM. So `stop` may take twice as long, and does not keep the deadline.
 */
export type AsIfAlone = {
  /**
   * The program stays in the session of this process if that has a terminal. Only Linux then finds
   * its processes whose parent has ended.
   */
  readonly sharesTerminal: boolean;
  /** Called for each process that gets SIGTERM only after `graceMs`, as "node (pid 7)". */
  readonly onLateSignal: (name: string) => void;
  /** Until this aborts, the program may be prepared again, even if Keva's files are replaced. */
  readonly restartsUntil: AbortSignal;
};

/** Prepares a program. The caller must call `stop` even if it never starts the program. */
export type PrepareProgram = (
  options: {
    readonly command: readonly string[];
    readonly graceMs: number;
    readonly asIfAlone?: AsIfAlone;
  },
) => Promise<Result<GuardedProgram, string>>;

export type ProgramRunOptions = {
  /** Environment variables in addition to those of this process. */
  readonly variables: Readonly<Record<string, string>>;
  /** The program's standard input, which it need not read. Stdout and stderr are inherited. */
  readonly input: Uint8Array;
  /** An abort sends SIGTERM to the program and its children, and SIGKILL after `graceMs`. */
  readonly signal: AbortSignal;
  readonly graceMs: number;
};

/** Returns the exit code, or 128 plus the number of the signal that ended the program. */
export type RunProgram = (run: ProgramRunOptions) => Promise<Result<number, ProgramFailure>>;

/** Returns a function that runs `command`, or undefined if the program does not exist. */
export type FindProgram = (command: readonly string[]) => RunProgram | undefined;

/** Lets the user edit a file. Fails with a phrase that says how the editor has ended. */
export type RunEditor = (path: string) => Promise<Result<void, string>>;

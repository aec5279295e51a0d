/**
 * Runs a program that must not outlive a deadline, even if this process is killed or frozen. So it
 * first starts a guard: a copy of itself in another session, to which it sends every new deadline.
 * The guard stops the program when the deadline comes near, or when the guard's own input ends.
 */

import {
  type AsIfAlone,
  err,
  type GuardedProgram,
  ok,
  type PrepareProgram,
  type ProgramFailure,
  type Result,
  type SignalName,
  SIGNALS,
  utf8,
} from "../../../base/mod.ts";
import { tryOrUndefined } from "../calls.ts";
import { ignoreSignal } from "../workarounds/signals.ts";
import { commandToSpawnSelf, envBeforeLauncher } from "./launcher.ts";
import { eachLine } from "./process.ts";
import {
  Descendants,
  MARK_VARIABLE,
  newMark,
  pause,
  ProcessTree,
  sharesForeground,
} from "./process_family.ts";
import { ProgramChildren } from "./program_children.ts";
import { programFailureOf, reasonOf } from "./program_failure.ts";

const GUARD_ARGUMENT = "_guard";
/** Timers stand still while the machine is suspended, so the guard also looks at the clock. */
const GUARD_POLL_MS = 200;
const SEARCH_MS = 500;
/**
 * The guard delays its SIGTERM by this share of the grace period, so that the parent can send it
 * first and the program does not get two.
 */
const GUARD_DELAY_SHARE = 0.2;

/** A terminal sends these to all processes in its foreground. */
const TERMINAL_SIGNALS: readonly SignalName[] = ["SIGINT", "SIGQUIT", "SIGWINCH"];

/** How long the children of a program that has succeeded may go on before they get SIGTERM. */
const FINISH_MS = 2_000;

type Variables = Readonly<Record<string, string>>;

/**
 * A message to the guard, as a line of JSON; null withdraws the last one. It uses wall time, which
 * both processes share.
 */
type Order = {
  readonly pid: number;
  readonly killAtWallMs: number;
  readonly graceMs: number;
  /** The program has got SIGTERM already. */
  readonly isStopping: boolean;
  readonly mark: string | undefined;
};

/** Returns a function that prepares programs. They get the environment as it is at this call. */
export function createDeadlineProgramRunner(): PrepareProgram {
  const env = envBeforeLauncher();
  let [lastGuard, directory]: [Guard?, string?] = [];
  return async ({ command, graceMs, asIfAlone }) => {
    if (Deno.build.os === "windows") return err("Windows has no process groups");
    directory = enterAgainIfDeleted(directory);
    const guard = lastGuard?.take() ? ok(lastGuard) : await startGuard(asIfAlone?.restartsUntil);
    if (!guard.ok) return guard;
    lastGuard = guard.value;
    const mark = asIfAlone?.sharesTerminal && hasTerminal() ? newMark() : undefined;
    return ok(new Program(guard.value, { command, graceMs, mark, env, asIfAlone }));
  };
}

/**
 * Returns the current directory. No program starts in a deleted one, and a deployment may have made
 * the `former` one anew.
 */
function enterAgainIfDeleted(former: string | undefined): string | undefined {
  const current = tryOrUndefined(() => Deno.cwd());
  if (current === undefined && former !== undefined) tryOrUndefined(() => Deno.chdir(former));
  return current ?? former;
}

/** A process in a pipeline has a terminal too, although none of its streams may be one. */
function hasTerminal(): boolean {
  using terminal = tryOrUndefined(() => Deno.openSync("/dev/tty"));
  return terminal !== undefined;
}

async function startGuard(keptUntil: AbortSignal | undefined): Promise<Result<Guard, string>> {
  try {
    const streams = { stdin: "piped", stdout: "piped", stderr: "null" } as const;
    const guard = commandToSpawnSelf([GUARD_ARGUMENT], { ...streams, detached: true }).spawn();
    for await (const _ready of guard.stdout) return ok(new Guard(guard, keptUntil));
    return err(`the process that guards it ended with ${(await guard.status).code}`);
  } catch (error) {
    return err(`the process that guards it does not start: ${reasonOf(error)}`);
  }
}

/**
 * The guard as its parent sees it. Until `keptUntil` aborts, it is kept for the next start of the
 * program, because an upgrade of Keva may have deleted the files from which a new one would start.
 */
class Guard {
  readonly #process: Deno.ChildProcess;
  readonly #orders: WritableStreamDefaultWriter<Uint8Array>;
  readonly #keptUntil: AbortSignal | undefined;
  #state: "inUse" | "idle" | "ended" = "inUse";

  constructor(process: Deno.ChildProcess, keptUntil: AbortSignal | undefined) {
    this.#process = process;
    this.#orders = process.stdin.getWriter();
    this.#keptUntil = keptUntil;
    void process.status.then(() => this.#state = "ended");
    keptUntil?.addEventListener("abort", () => this.take() && void this.#end());
  }

  /** Reserves an idle guard. False if it is in use or has ended. */
  take(): boolean {
    if (this.#state !== "idle") return false;
    this.#state = "inUse";
    return true;
  }

  /** A failed write is ignored: without the guard, this process still stops the program. */
  tell(order: Order | null): Promise<void> {
    return this.#orders.write(utf8(`${JSON.stringify(order)}\n`)).catch(() => {});
  }

  /** Makes the guard forget its program, whose pid may soon be that of another process. */
  async release(): Promise<void> {
    const isWanted = () => this.#state === "inUse" && this.#keptUntil?.aborted === false;
    if (isWanted()) await this.tell(null);
    if (isWanted()) this.#state = "idle";
    else await this.#end();
  }

  async #end(): Promise<void> {
    tryOrUndefined(() => this.#process.kill("SIGKILL"));
    await Promise.all([this.#process.status, this.#orders.abort().catch(() => {})]);
  }
}

type ProgramOptions = {
  readonly command: readonly string[];
  readonly graceMs: number;
  /** Set if the program has no session of its own, by which its processes could be found. */
  readonly mark: string | undefined;
  readonly env: Variables;
  readonly asIfAlone: AsIfAlone | undefined;
};

class Program implements GuardedProgram {
  killed: readonly string[] = [];
  readonly #options: ProgramOptions;
  readonly #guard: Guard;
  #pid: number | undefined;
  #child: Deno.ChildProcess | undefined;
  #processes: ProcessTree | undefined;
  #searching: ReturnType<typeof setInterval> | undefined;
  #deadline = new Countdown(0);
  #stopped: Promise<void> | undefined;
  #status: Deno.CommandStatus | undefined;
  /** Set once a program that runs as if alone has got SIGTERM, or has ended. */
  #children: ProgramChildren | undefined;
  #endsWithParent = false;
  #isGuarded = true;
  /** Whether all its processes have got SIGTERM. */
  #isTerminated = false;

  constructor(guard: Guard, options: ProgramOptions) {
    this.#options = options;
    this.#guard = guard;
  }

  start(variables: Variables): Result<Promise<number>, ProgramFailure> {
    const { command: [name = "", ...args], env, mark } = this.#options;
    try {
      const options = {
        args,
        clearEnv: true,
        env: { ...env, ...variables, ...mark && { [MARK_VARIABLE]: mark } },
        detached: mark === undefined,
      };
      const child = this.#child = new Deno.Command(name, { ...options, stdin: "inherit" }).spawn();
      this.#pid = child.pid;
      const processes = this.#processes = processesOf(child.pid, this.#options);
      // A process that overwrites its variables can be found only while its parent runs.
      if (mark) this.#searching = setInterval(() => void processes.signal(0), SEARCH_MS);
      this.#tellGuard(false);
      return ok(child.status.then((status) => (this.#status = status).code));
    } catch (error) {
      return err(programFailureOf(error, name, { ...env, ...variables }["PATH"]));
    }
  }

  setDeadline(afterMs: number): void {
    if (this.#stopped !== undefined) return;
    this.#deadline = new Countdown(afterMs);
    this.#tellGuard(false);
  }

  async signal(name: SignalName | "SIGKILL"): Promise<readonly number[]> {
    if (name === "SIGTERM") this.#isTerminated = true;
    return (await this.#processes?.signal(name))?.refusedBy ?? [];
  }

  get endedBy(): string | undefined {
    return this.#status?.signal ?? undefined;
  }

  passOn(name: SignalName): void {
    const [pid, tree] = [this.#pid as number, this.#processes as ProcessTree];
    const { mark, graceMs, asIfAlone } = this.#options;
    // Many programs take a second signal as the order to end at once. A signal does not show who has
    // sent it, so one that may have come from the terminal counts as delivered.
    if (mark !== undefined && TERMINAL_SIGNALS.includes(name) && sharesForeground(pid)) return;
    if (name === "SIGTERM" && asIfAlone) {
      this.#children ??= new ProgramChildren(pid, { ...asIfAlone, tree, graceMs });
    }
    tryOrUndefined(() => this.#child?.kill(name)); // it may have ended, or belong to another user
  }

  endWithParent(): void {
    this.#endsWithParent = true;
    this.#tellGuard(true);
  }

  stop(): Promise<void> {
    return this.#stopped ??= this.#stop();
  }

  async #stop(): Promise<void> {
    clearInterval(this.#searching);
    if (this.#processes !== undefined) {
      if (this.#status?.success && !this.#children) await this.#letChildrenFinish();
      const { asIfAlone, graceMs } = this.#options;
      this.killed =
        await (asIfAlone
          ? this.#stopInOrder(this.#processes, graceMs)
          : this.#stopAtOnce(this.#processes, graceMs));
    }
    this.#isGuarded = false;
    await this.#guard.release();
  }

  /** A shell does not wait for a filter such as `tee >(gzip > FILE)`, which is still writing. */
  async #letChildrenFinish(): Promise<void> {
    const waiting = new Countdown(Math.min(this.#deadline.leftMs, FINISH_MS));
    while (waiting.leftMs > 0 && (await this.#processes?.signal(0))?.receivedBy.length) {
      await pause();
    }
  }

  #stopAtOnce(processes: ProcessTree, graceMs: number): Promise<string[]> {
    this.#deadline = new Countdown(Math.min(this.#deadline.leftMs, graceMs));
    this.#tellGuard(true);
    const leftMs = () => this.#deadline.leftMs;
    return this.#isTerminated ? processes.endWithin(leftMs) : processes.terminate(leftMs);
  }

  async #stopInOrder(processes: ProcessTree, graceMs: number): Promise<string[]> {
    // The stop may take two grace periods, and the guard steps in one before its deadline.
    this.#deadline = new Countdown(3 * graceMs);
    this.#tellGuard(true);
    // The search finds the latest children while their parent still runs.
    await processes.signal(0);
    if (!this.#children) this.passOn("SIGTERM");
    await this.#children?.untilEndedOrOverdue();
    return await processes.endWithin(() => 0);
  }

  #tellGuard(isStopping: boolean): void {
    if (this.#pid === undefined || !this.#isGuarded) return;
    const { graceMs, mark } = this.#options;
    void this.#guard.tell({
      pid: this.#pid,
      killAtWallMs: Date.now() + this.#deadline.leftMs,
      graceMs: this.#endsWithParent ? 0 : graceMs,
      isStopping: isStopping || this.#endsWithParent,
      mark,
    });
  }
}

function processesOf(pid: number, { mark }: Pick<Order, "mark">): ProcessTree {
  return mark === undefined ? new ProcessTree(pid) : new Descendants(pid, mark);
}

/** If this process was started as a guard, stops the guarded program at its deadline, and exits. */
export async function runGuardProcessIfRequested(): Promise<void> {
  if (Deno.args.length !== 1 || Deno.args[0] !== GUARD_ARGUMENT) return;
  // The guard ignores these signals, which a service manager sends to all processes of a service.
  for (const name of Object.keys(SIGNALS) as SignalName[]) ignoreSignal(name);
  let last: (Order & { readonly deadline: Countdown }) | undefined;
  let isAlone = false;
  let wake = () => {};
  void eachLine(Deno.stdin.readable, (line) => {
    const order = JSON.parse(line) as Order | null;
    last = order
      ? { ...order, deadline: new Countdown(order.killAtWallMs - Date.now()) }
      : undefined;
    wake();
  }).catch(() => {}).then(() => {
    isAlone = true;
    wake();
  });
  Deno.stdout.writeSync(utf8("ready\n"));
  const dueInMs = () =>
    last ? last.deadline.leftMs - last.graceMs * (1 - GUARD_DELAY_SHARE) : Infinity;
  while (!isAlone && dueInMs() > 0) {
    await new Promise<void>((resolve) =>
      setTimeout(wake = resolve, Math.min(dueInMs(), GUARD_POLL_MS))
    );
  }
  if (last !== undefined) {
    const deadline = new Countdown(Math.min(last.deadline.leftMs, last.graceMs));
    const family = processesOf(last.pid, last);
    const leftMs = () => deadline.leftMs;
    await (last.isStopping ? family.endWithin(leftMs) : family.terminate(leftMs));
  }
  Deno.exit(0);
}

/** Counts down by both clocks, as monotonic time stops in suspend and wall time can go back. */
class Countdown {
  readonly #endsAtMs: number;
  readonly #endsAtWallMs: number;

  constructor(afterMs: number) {
    this.#endsAtMs = performance.now() + afterMs;
    this.#endsAtWallMs = Date.now() + afterMs;
  }

  get leftMs(): number {
    return Math.max(
      0,
      Math.min(this.#endsAtMs - performance.now(), this.#endsAtWallMs - Date.now()),
    );
  }
}

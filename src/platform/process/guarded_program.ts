/**
 * Runs a program that must not outlive a deadline, even if this process is killed or frozen. So it
 * first starts a guard: a copy of itself in another session, to which it sends every new deadline.
 * The guard stops the program when the deadline comes near, or when the guard's own input ends.
 */

import {
  err,
  type GuardedProgram,
  ok,
  type PrepareProgram,
  type ProgramFailure,
  type Result,
  type SignalName,
  SIGNALS,
  utf8,
} from "../../base/mod.ts";
import { tryOrUndefined } from "../calls.ts";
import { ignoreSignal } from "../workarounds/signals.ts";
import { commandToSpawnSelf, envBeforeLauncher } from "./launcher.ts";
import { eachLine } from "./process.ts";
import {
  Descendants,
  hasLeftGroup,
  MARK_VARIABLE,
  newMark,
  ProcessTree,
} from "./process_family.ts";
import { kindOf, type ProcessKind, runsShell } from "./shell_scripts.ts";
import { SignalWitness } from "./signal_witness.ts";
import { ProgramChildren } from "./program_children.ts";

const GUARD_ARGUMENT = "_guard";
const POLL_MS = 20;
/** Timers stand still while the machine is suspended, so the guard also looks at the clock. */
const GUARD_POLL_MS = 200;
const SEARCH_MS = 500;
const LOOK_MS_MAX = 2_000;
/**
 * The guard delays its SIGTERM by this share of the grace period, so that the parent can send it
 * first and the program does not get two.
 */
const GUARD_DELAY_SHARE = 0.2;

/** A terminal sends these to a whole process group. */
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
    const [witness, groupWitness] = await Promise.all([
      asIfAlone && SignalWitness.start(mark === undefined),
      asIfAlone && mark === undefined ? SignalWitness.start(false) : undefined,
    ]);
    const [stopsChildren, onLateSignal] = [asIfAlone !== undefined, asIfAlone?.onLateSignal];
    return ok(
      new Program(guard.value, {
        command,
        graceMs,
        mark,
        env,
        witness,
        groupWitness,
        stopsChildren,
        onLateSignal,
      }),
    );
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
  /** Gets the signals that the program gets from others. */
  readonly witness: SignalWitness | undefined;
  /** Gets the signals to the group of this process, if the program is not in that group. */
  readonly groupWitness: SignalWitness | undefined;
  readonly stopsChildren: boolean;
  readonly onLateSignal: ((name: string) => void) | undefined;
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
  #children: ProgramChildren | undefined;
  #passing: Promise<unknown> | undefined;
  /** What the main process was when it was last seen, as that cannot be asked after its end. */
  #kind: ProcessKind = "script";
  #looking: ReturnType<typeof setTimeout> | undefined;
  /** When all its processes last got a signal that asks them to end. */
  #interruptedAt = -Infinity;
  #endsWithParent = false;
  #isGuarded = true;
  readonly #passedOn = new Set<SignalName>();
  /** Which of its processes have got SIGTERM. */
  #terminated: "main" | "all" | undefined;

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
      if (this.#options.stopsChildren) this.#lookAtMain(POLL_MS);
      this.#tellGuard(false);
      return ok(child.status.then((status) => (this.#status = status).code));
    } catch (error) {
      return err(programFailureOf(error));
    }
  }

  /** A script may set its trap at any time, or replace itself by a program. */
  #lookAtMain(afterMs: number): void {
    this.#looking = setTimeout(() => {
      const kind = kindOf(this.#pid as number, { endsByItself: true });
      if (kind === undefined) return;
      this.#kind = kind;
      if (kind !== "program") this.#lookAtMain(Math.min(2 * afterMs, LOOK_MS_MAX));
    }, afterMs);
  }

  setDeadline(afterMs: number): void {
    if (this.#stopped !== undefined) return;
    this.#deadline = new Countdown(afterMs);
    this.#tellGuard(false);
  }

  async signal(name: SignalName | "SIGKILL"): Promise<readonly number[]> {
    if (name === "SIGTERM") this.#terminated = "all";
    return (await this.#processes?.signal(name))?.refusedBy ?? [];
  }

  get endedBy(): string | undefined {
    return this.#status?.signal ?? undefined;
  }

  passOn(name: SignalName): void {
    this.#passing = this.#passOn(name);
  }

  endWithParent(): void {
    this.#endsWithParent = true;
    this.#tellGuard(true);
  }

  hasSent(name: SignalName): Promise<boolean> | false {
    const { witness, mark } = this.#options;
    if (mark === undefined || witness === undefined || this.#kind !== "stoppingScript") {
      return false;
    }
    return this.#passing = witness.sees(name);
  }

  /** Gives a signal to the processes that would have got it if the program ran alone. */
  async #passOn(name: SignalName): Promise<void> {
    this.#passedOn.add(name);
    const due = await this.#whoLacks(name);
    if (due !== "main" && (name === "SIGINT" || name === "SIGQUIT")) {
      this.#interruptedAt = performance.now();
    }
    if (name === "SIGTERM") this.#terminated ??= due === "nobody" ? "all" : "main";
    if (due === "nobody") return;
    const children = name === "SIGTERM" ? this.#beginGrace() : undefined;
    if (due === "main") return void this.#signalMain(name);
    const signalled = await this.#processes?.signalGroup(name);
    children?.noteSignalled(signalled ?? []);
  }

  async #whoLacks(name: SignalName): Promise<"nobody" | "main" | "group"> {
    const { witness, groupWitness, mark } = this.#options;
    const sharesGroup = mark !== undefined && !hasLeftGroup(this.#pid as number);
    if (witness === undefined) {
      if (!TERMINAL_SIGNALS.includes(name)) return "main";
      return sharesGroup ? "nobody" : "group";
    }
    const [hasGotIt, isForGroup] = mark !== undefined && !sharesGroup
      ? [false, await witness.seesAnew(name)]
      : await Promise.all([witness.sees(name), groupWitness?.seesAnew(name)]);
    if (hasGotIt) return "nobody";
    // A shell would wait for its command without passing the signal on, and so never stop.
    const isForScript = TERMINAL_SIGNALS.includes(name) && runsShell(this.#pid as number);
    return isForGroup || isForScript ? "group" : "main";
  }

  /** Call this before the main process gets SIGTERM. It has a grace period to stop its commands. */
  #beginGrace(): ProgramChildren {
    if (this.#children !== undefined) return this.#children;
    const [tree, { graceMs }] = [this.#processes as ProcessTree, this.#options];
    const kind = kindOf(this.#pid as number);
    this.#kind = kind ?? this.#kind;
    const children = new ProgramChildren(this.#pid as number, {
      tree,
      graceMs,
      wasInterrupted: performance.now() < this.#interruptedAt + graceMs,
      hasScriptEnded: kind === undefined && this.#kind === "stoppingScript",
      onLateSignal: this.#options.onLateSignal,
    });
    clearInterval(this.#searching);
    if (!this.#stopped) this.#searching = setInterval(() => void children.advance(), SEARCH_MS);
    return this.#children = children;
  }

  /** False if the process has ended, or refuses the signal. */
  #signalMain(name: SignalName): boolean {
    return tryOrUndefined(() => (this.#child?.kill(name), true)) ?? false;
  }

  stop(): Promise<void> {
    return this.#stopped ??= this.#stop();
  }

  async #stop(): Promise<void> {
    clearInterval(this.#searching);
    clearTimeout(this.#looking);
    if (this.#processes !== undefined) {
      if (this.#status?.success && !this.#options.stopsChildren) await this.#letChildrenFinish();
      this.#deadline = new Countdown(Math.min(this.#deadline.leftMs, this.#options.graceMs));
      this.#tellGuard(true);
      if (this.#options.stopsChildren) await this.#stopInOrder();
      const leftMs = () => this.#deadline.leftMs;
      if (this.#terminated === "all") this.killed = await this.#processes.endWithin(leftMs);
      else this.killed = await this.#processes.terminate(leftMs);
    }
    await this.#passing;
    await Promise.all([this.#options.witness?.close(), this.#options.groupWitness?.close()]);
    this.#isGuarded = false;
    await this.#guard.release();
  }

  /** A shell does not wait for a filter such as `tee >(gzip > FILE)`, which is still writing. */
  async #letChildrenFinish(): Promise<void> {
    const waiting = new Countdown(Math.min(this.#deadline.leftMs, FINISH_MS));
    while (waiting.leftMs > 0 && (await this.#processes?.signal(0))?.receivedBy.length) {
      await new Promise((resolve) => setTimeout(resolve, POLL_MS));
    }
  }

  /** Sends SIGTERM to the main process, and then to the others as they become due. */
  async #stopInOrder(): Promise<void> {
    // The search finds the latest children while their parent still runs.
    await this.#processes?.signal(0);
    // The signal that has ended the program may not have been handled here yet.
    const ending = (["SIGTERM", "SIGINT"] as const).find((name) => name === this.endedBy);
    if (ending && !this.#passedOn.has(ending)) this.passOn(ending);
    await this.#passing;
    if (this.#terminated === "all") return;
    const children = this.#beginGrace();
    if (this.#terminated === undefined) this.#signalMain("SIGTERM");
    this.#terminated = "all";
    // The margin lets the grace period of the children end first, despite the coarse wall clock.
    let neededMs = this.#options.graceMs + POLL_MS;
    while (true) {
      if (neededMs > this.#deadline.leftMs) {
        this.#deadline = new Countdown(neededMs);
        this.#tellGuard(true);
      }
      // This is noted first, so that processes which become due at the deadline get their signal.
      const isOver = this.#deadline.leftMs === 0;
      const step = await children.advance();
      neededMs = step.neededMs;
      if (!step.isRunning || (isOver && neededMs === 0)) return;
      await new Promise((resolve) => setTimeout(resolve, POLL_MS));
    }
  }

  #tellGuard(isStopping: boolean): void {
    if (this.#pid === undefined || !this.#isGuarded) return;
    const { stopsChildren, graceMs, mark } = this.#options;
    // The commands of a script may need a second grace period.
    const extraMs = stopsChildren ? graceMs : 0;
    void this.#guard.tell({
      pid: this.#pid,
      killAtWallMs: Date.now() + this.#deadline.leftMs + extraMs,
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

export function programFailureOf(error: unknown): ProgramFailure {
  const isMissing = error instanceof Deno.errors.NotFound && !isDirectoryDeleted();
  return { isMissing, reason: reasonOf(error) };
}

function isDirectoryDeleted(): boolean {
  return tryOrUndefined(() => Deno.cwd()) === undefined;
}

function reasonOf(error: unknown): string {
  if (isDirectoryDeleted()) return "the current directory was deleted";
  // The runtime enters the current directory again for each child, which fails after `sudo -u`.
  const isShutOut = error instanceof Deno.errors.PermissionDenied &&
    tryOrUndefined(() => Deno.statSync(`${Deno.cwd()}/.`)) === undefined;
  if (isShutOut) return "this user may not enter the current directory; change to another";
  const message = error instanceof Error ? error.message : String(error);
  return message.replace(/^Failed to spawn '.*': /s, "").replace(/ \(os error \d+\)$/, "");
}

/** Decides when the program of `keva run` restarts: at once, or in turn with other instances. */

import { CommandError, sleep, unlessAborted } from "../../base/mod.ts";
import { KevaError } from "../../client/mod.ts";
import type { Context } from "../context.ts";
import { printNotice, warn } from "../io/messages.ts";
import type { KeyEnvironment, Reading } from "./key_environment.ts";
import { changedNames, namesText } from "./key_variables.ts";
import { persist } from "./persistence.ts";
import type { Readiness } from "./readiness.ts";
import type { Registration } from "./registration.ts";
import type { Change, RestartGroup } from "./restart_group.ts";
import type { Supervisor } from "./supervisor.ts";

const HALTED_POLL_MS = 2_000;
/**
 * A failure may have another cause than the variables, such as a database that is away. That is
 * usual after a reboot, so until the program has been ready once, the pause begins short and doubles.
 */
const RETRY_SECONDS = { first: 2, max: 30 };

type Options = {
  readonly supervisor: Supervisor;
  readonly environment: KeyEnvironment;
  readonly first: Reading;
  readonly signal: AbortSignal;
};

export async function restartAtOnce(
  context: Context,
  { supervisor, environment, first, signal }: Options,
): Promise<never> {
  for (let good = first;;) {
    environment.accept(good);
    await supervisor.start(good.variables);
    const next = await environment.changedFrom(good, signal);
    printRestart(context, { good, next });
    await supervisor.stop();
    // A wrong value may have been corrected while the program shut down.
    good = await environment.refreshed(next, signal);
  }
}

type TurnOptions = Options & {
  readonly group: RestartGroup;
  readonly registration: Registration | undefined;
  readonly check: Readiness;
};

/** Only an instance that serves waits for its turn. One that is down starts whenever it can. */
export class RestartsInTurn {
  readonly #context: Context;
  readonly #options: TurnOptions;
  /** The variables of the last start, and those of the last one that became ready. */
  #tried: Reading;
  #good: Reading | undefined;
  /** The variables from before a halt. With them, this instance stands in for the failed one. */
  #fallback: Reading | undefined;
  #objection: string | undefined;
  #retrySeconds = RETRY_SECONDS.first;

  constructor(context: Context, options: TurnOptions) {
    this.#context = context;
    this.#options = options;
    this.#tried = options.first;
  }

  async run(): Promise<never> {
    await Promise.all([this.#noteUnprovenChange(), this.#try(this.#tried)]);
    while (true) {
      if (this.#good === undefined) await this.#fallBack();
      if (this.#tried !== this.#good) await this.#recover();
      else await (this.#objection ? this.#waitOutHalt() : this.#followChange());
    }
  }

  async #try(reading: Reading): Promise<void> {
    const { supervisor, group, registration, check, signal } = this.#options;
    const { variables } = this.#tried = reading;
    // A deployment stops the next instance as soon as this one answers, so callers must know of it.
    let registering: Promise<void> | undefined;
    const register = () => registering ??= registration?.resume(signal);
    const unregister = () => registering?.then(() => registration?.end());
    const failure = await supervisor.start(variables, async (ended) => {
      const found = await check(variables, ended, () => supervisor.isExpectedToEnd || register());
      // Stopping what the program has left behind may take long, so the key goes meanwhile.
      if (ended.aborted) void unregister();
      return found;
    });
    if (failure) {
      warn(
        this.#context,
        `the program has failed, so no other instance restarts: ${failure}`,
      );
      await unregister();
      return await this.#persist(() => group.reportFailure(failure, signal));
    }
    [this.#good, this.#retrySeconds] = [reading, RETRY_SECONDS.max];
    this.#options.environment.accept(reading);
    await register();
    await this.#persist(() => group.reportReady(reading, signal));
    printNotice(this.#context, "the program is ready");
  }

  /** A program that hangs with a wrong value would otherwise be down without a word. */
  async #noteUnprovenChange(): Promise<void> {
    const { group, signal } = this.#options;
    if (await group.goodRevision(signal).catch(() => undefined) === undefined) return;
    printNotice(
      this.#context,
      "no instance is ready with the newest variables yet; " +
        "if the program ends or exceeds --ready-within, it gets the former ones",
    );
  }

  /** Without this, each reboot during a halt would cost a further instance. */
  async #fallBack(): Promise<void> {
    const { group, environment, signal } = this.#options;
    const revision = await this.#persist(() => group.goodRevision(signal));
    if (revision === undefined) return;
    try {
      this.#fallback = await environment.readAt(revision, signal);
    } catch (error) {
      if (!(error instanceof KevaError || error instanceof CommandError)) throw error;
      return warn(this.#context, `the former variables cannot be read: ${error.message}`);
    }
    printNotice(this.#context, `starting with the former variables, of revision ${revision}`);
    const newest = this.#tried;
    await this.#try(this.#fallback);
    // Otherwise the newest variables would count as a change, and be tried again at once.
    if (this.#good === undefined) this.#tried = newest;
  }

  async #recover(): Promise<void> {
    const [{ environment, group, signal }, good] = [this.#options, this.#good];
    const seconds = this.#retrySeconds;
    this.#retrySeconds = Math.min(2 * seconds, RETRY_SECONDS.max);
    printNotice(this.#context, `the program starts again at the next change, or in ${seconds} s`);
    const due = new AbortController();
    const timer = this.#context.ports.clock.after(seconds * 1000, () => due.abort());
    const next = await environment.changedFrom(this.#tried, AbortSignal.any([signal, due.signal]))
      .catch((error) => due.signal.aborted ? this.#tried : Promise.reject(error))
      .finally(() => timer.cancel());
    if (next !== this.#tried) {
      printRestart(this.#context, { good: this.#tried, next });
      if (good) await this.#persist(() => group.announce({ good, next }, signal));
    }
    await this.#try(next);
  }

  async #followChange(): Promise<void> {
    const [{ environment, group, signal }, good] = [this.#options, this.#tried];
    await environment.changedFrom(good, signal);
    let restart: Promise<void> | undefined;
    const takeTurn = async (held: AbortSignal) => {
      const change = { good, next: await environment.read(held) };
      if (changedNames(good.variables, change.next.variables).length === 0) return;
      const why = this.#objection = await this.#objectionTo(change);
      // During a halt, instances that start need to find the revision of the working variables.
      if (!why || await group.goodRevision(held) === undefined) await group.announce(change, held);
      if (why) return warn(this.#context, `not restarting, because ${why}`);
      held.throwIfAborted();
      await (restart = this.#restart(change));
    };
    // A restart goes on if the lock is lost, because its announcement keeps the others waiting.
    await this.#persist(() =>
      group.withTurn(signal, takeTurn).catch((error) => restart ? undefined : Promise.reject(error))
    );
    await restart;
  }

  /** This only reads, because a halt can last for days, and taking the lock writes. */
  async #waitOutHalt(): Promise<void> {
    const [{ environment, group, signal }, good] = [this.#options, this.#tried];
    await unlessAborted(sleep(this.#context.ports.clock, HALTED_POLL_MS), signal);
    const next = await this.#persist(() => environment.read(signal));
    if (changedNames(good.variables, next.variables).length === 0) {
      // The change was taken back, and the program is known to work with these variables.
      good.revision = next.revision;
      await this.#persist(() => group.reportReady(next, signal));
    } else if (await this.#persist(() => this.#objectionTo({ good, next })) === this.#objection) {
      return;
    }
    this.#objection = undefined;
  }

  async #restart(change: Change): Promise<void> {
    printRestart(this.#context, change);
    await this.#options.registration?.end();
    await this.#options.supervisor.stop();
    await this.#try(change.next);
  }

  #objectionTo(change: Change): Promise<string | undefined> {
    const { group, signal } = this.#options;
    return group.objection(change, { isDaring: change.good === this.#fallback, signal });
  }

  #persist<T>(step: () => Promise<T>): Promise<T> {
    const { signal } = this.#options;
    return persist(this.#context, { meanwhile: "restarts have to wait", signal }, step);
  }
}

function printRestart(context: Context, { good, next }: Change): void {
  printNotice(context, `restarting for ${namesText(changedNames(good.variables, next.variables))}`);
}

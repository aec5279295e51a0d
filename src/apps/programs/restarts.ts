/** Decides when the program of `keva run` restarts: at once, or in turn with other instances. */

import { CommandError, sleep, unlessAborted } from "../../base/mod.ts";
import { KevaError } from "../../client/mod.ts";
import type { KeyEnvironment, Reading } from "./key_environment.ts";
import { changedNames } from "./key_variables.ts";
import { persist } from "./persistence.ts";
import type { Readiness } from "./readiness.ts";
import type { Registration } from "./registration.ts";
import type { Change, RestartGroup } from "./restart_group.ts";
import type { Supervisor } from "./supervisor.ts";
import { type App, namesText } from "../common/mod.ts";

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
  app: App,
  { supervisor, environment, first, signal }: Options,
): Promise<never> {
  for (let good = first;;) {
    await supervisor.start(good.variables);
    const next = await environment.changedFrom(good, signal);
    printRestart(app, { good, next });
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

/** A change for which this instance has to wait, and the reason. */
type Halt = Change & { readonly why: string };

/** Only an instance that serves waits for its turn. One that is down starts whenever it can. */
export class RestartsInTurn {
  readonly #app: App;
  readonly #options: TurnOptions;
  /** The variables of the last start, and those of the last one that became ready. */
  #tried: Reading;
  #good: Reading | undefined;
  /** The variables from before a halt. With them, this instance stands in for the failed one. */
  #fallback: Reading | undefined;
  /** Aborted if the variables of the last start were corrected before the program was ready. */
  #corrected = new AbortController();
  #retrySeconds = RETRY_SECONDS.first;

  constructor(app: App, options: TurnOptions) {
    this.#app = app;
    this.#options = options;
    this.#tried = options.first;
  }

  async run(): Promise<never> {
    await this.#reportIfUnproven(this.#tried);
    await this.#try(this.#tried);
    while (true) {
      if (this.#good === undefined && !this.#corrected.signal.aborted) await this.#fallBack();
      await (this.#tried === this.#good ? this.#followChange() : this.#recover());
    }
  }

  /** `newest` differs from `reading` during a fallback. */
  async #try(reading: Reading, newest = reading): Promise<void> {
    const { supervisor, group, registration, check, signal } = this.#options;
    const { variables } = this.#tried = reading;
    // A deployment stops the next instance as soon as this one answers, so callers must know of it.
    let registering: Promise<void> | undefined;
    const register = () => registering ??= registration?.resume(signal);
    const unregister = () => registering?.then(() => registration?.end());
    const corrected = this.#corrected = new AbortController();
    const failure = await supervisor.start(variables, async (ended) => {
      const checked = new AbortController();
      const watching = this.#watchForCorrection(newest, checked.signal);
      const onAnswer = () => supervisor.isExpectedToEnd || register();
      const found = await check(variables, ended, onAnswer, corrected.signal).finally(() =>
        checked.abort()
      );
      // Stopping what the program has left behind may take long, so the key goes meanwhile.
      if (ended.aborted) void unregister();
      // A report that the instance is down must not arrive after the report that it is ready.
      await watching;
      return found;
    });
    if (failure) {
      this.#app.warn(`the program has failed, so no other instance restarts: ${failure}`);
      await unregister();
      return await this.#persist(() => group.reportDown(`has failed: ${failure}`, signal));
    }
    [this.#good, this.#retrySeconds] = [reading, RETRY_SECONDS.max];
    await register();
    await this.#persist(() => group.reportReady(reading, signal));
    this.#app.notice("the program is ready");
  }

  /**
   * Aborts `#corrected` when an unproven value of `newest` changes again. Other changes do not count,
   * or they could keep a slow program from ever starting. A failure only ends this watch.
   */
  async #watchForCorrection(newest: Reading, signal: AbortSignal): Promise<void> {
    const good = this.#good;
    const suspects = new Set(changedNames((good ?? newest).variables, newest.variables));
    let last = newest;
    const compare = () => {
      const changed = changedNames(newest.variables, last.variables);
      if (changed.some((name) => suspects.has(name))) this.#corrected.abort();
    };
    const followChanges = async () => {
      for (;; compare()) last = await this.#options.environment.changedFrom(last, signal);
    };
    // An instance that has never been ready learns from the others which of its values are new.
    const learnSuspects = async () => {
      while (good === undefined) {
        for (const name of await this.#reportIfUnproven(newest)) suspects.add(name);
        compare();
        await unlessAborted(sleep(this.#app.ports.clock, HALTED_POLL_MS), signal);
      }
    };
    await Promise.allSettled([followChanges(), learnSuspects()]);
  }

  /** A program that hangs with a wrong value would otherwise be down unknown to the others. */
  async #reportIfUnproven(reading: Reading): Promise<string[]> {
    const { group, signal } = this.#options;
    const suspects = await group.suspectsIn(reading, signal).catch(() => []);
    if (suspects.length === 0 || group.isDown) return suspects;
    await group.reportDown("is not ready yet", signal).catch(() => {});
    this.#app.notice(
      "no instance is ready with the newest variables yet; " +
        "if the program ends or exceeds --ready-within, it gets the former ones",
    );
    return suspects;
  }

  /** Without this, each reboot during a halt would cost a further instance. */
  async #fallBack(): Promise<void> {
    const { group, environment, signal } = this.#options;
    const newest = this.#tried;
    const rollback = await this.#persist(() => group.rollbackFor(newest, signal));
    if (rollback === undefined) return;
    try {
      this.#fallback = await environment.rolledBack(newest, rollback, signal);
    } catch (error) {
      if (!(error instanceof KevaError || error instanceof CommandError)) throw error;
      return this.#app.warn(`the former variables cannot be read: ${error.message}`);
    }
    this.#app.notice(`starting with the former variables, of revision ${rollback.revision}`);
    await this.#try(this.#fallback, newest);
    // Otherwise the newest variables would count as a change, and be tried again at once.
    if (this.#good === undefined) this.#tried = newest;
  }

  async #recover(): Promise<void> {
    const [{ environment, group, signal }, good] = [this.#options, this.#good];
    const seconds = this.#retrySeconds;
    this.#retrySeconds = Math.min(2 * seconds, RETRY_SECONDS.max);
    if (!this.#corrected.signal.aborted) {
      this.#app.notice(`the program starts again at the next change, or in ${seconds} s`);
    }
    const due = new AbortController();
    const timer = this.#app.ports.clock.after(seconds * 1000, () => due.abort());
    const next = await environment.changedFrom(this.#tried, AbortSignal.any([signal, due.signal]))
      .catch((error) => due.signal.aborted ? this.#tried : Promise.reject(error))
      .finally(() => timer.cancel());
    if (next !== this.#tried) printRestart(this.#app, { good: this.#tried, next });
    // This also restores a record that was deleted, without which no instance could fall back.
    if (good && changedNames(good.variables, next.variables).length > 0) {
      await this.#persist(() => group.announce({ good, next }, signal));
    }
    await this.#try(next);
  }

  async #followChange(): Promise<void> {
    const [{ environment, group, signal }, good] = [this.#options, this.#tried];
    await environment.changedFrom(good, signal);
    let restart: Promise<void> | undefined;
    let halt: Halt | undefined;
    const takeTurn = async (held: AbortSignal) => {
      const change = { good, next: await environment.readAfterPause(held) };
      if (changedNames(good.variables, change.next.variables).length === 0) return;
      const why = await this.#objectionTo(change, held);
      if (why) {
        await group.postpone(change, held);
        halt = { ...change, why };
        return this.#app.warn(`not restarting, because ${why}`);
      }
      await group.announce(change, held);
      held.throwIfAborted();
      await (restart = this.#restart(change));
    };
    // A restart goes on if the lock is lost, because its announcement keeps the others waiting.
    await this.#persist(() =>
      group.withTurn(signal, takeTurn).catch((error) => restart ? undefined : Promise.reject(error))
    );
    await (restart ?? (halt && this.#waitOut(halt)));
  }

  /** Waits for other variables or another reason. It takes no lock, because a halt can last days. */
  async #waitOut(halt: Halt): Promise<void> {
    const [{ environment, group }, over] = [this.#options, new AbortController()];
    const signal = AbortSignal.any([this.#options.signal, over.signal]);
    const untilOtherReason = async () => {
      do await unlessAborted(sleep(this.#app.ports.clock, HALTED_POLL_MS), signal); while (
        await this.#persist(() => this.#objectionTo(halt, signal), signal) === halt.why
      );
    };
    // A failure ends the wait too, and the next turn reports it.
    void untilOtherReason().catch(() => {}).then(() => over.abort());
    const next = await environment.changedFrom(halt.next, signal)
      .catch((error) => over.signal.aborted ? undefined : Promise.reject(error))
      .finally(() => over.abort());
    if (!next || changedNames(halt.good.variables, next.variables).length > 0) return;
    // The change was taken back, and the program is known to work with these variables.
    await this.#persist(() => group.reportReady(next, this.#options.signal));
  }

  async #restart(change: Change): Promise<void> {
    printRestart(this.#app, change);
    await this.#options.registration?.end();
    await this.#options.supervisor.stop();
    await this.#try(change.next);
  }

  #objectionTo(change: Change, signal: AbortSignal): Promise<string | undefined> {
    const isDaring = change.good === this.#fallback;
    return this.#options.group.objection(change, { isDaring, signal });
  }

  #persist<T>(step: () => Promise<T>, signal = this.#options.signal): Promise<T> {
    return persist(this.#app, { meanwhile: "restarts have to wait", signal }, step);
  }
}

function printRestart(app: App, { good, next }: Change): void {
  app.notice(`restarting for ${namesText(changedNames(good.variables, next.variables))}`);
}

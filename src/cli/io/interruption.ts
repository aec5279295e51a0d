/**
 * Lets a command that is interrupted remove what it has begun. It ends after a few seconds even if
 * it waits for a pipe or a disk, and at once on the second signal.
 */

import type { Timer } from "../../base/mod.ts";
import { KevaError } from "../../client/mod.ts";
import type { Context } from "../context.ts";
import { CommandError, EXIT_FAILED } from "../error.ts";

/** A failure after which the command could not remove all that it had written. */
export class LeftBehindError extends CommandError {
  /** `left` names what is left; `message` contains it. */
  constructor(message: string, readonly left: string) {
    super(message);
  }
}

/** Less than the ten seconds after which Docker kills a container. */
const TIMEOUT_MS = 8_000;

export class Interruption {
  readonly #controller = new AbortController();
  readonly #stops: readonly (() => void)[];
  #timer: Timer | undefined;

  constructor(context: Context) {
    const interrupted = (): void => {
      if (this.signal.aborted) context.exit(EXIT_FAILED);
      this.#controller.abort();
      this.#timer = context.ports.clock.after(TIMEOUT_MS, () => {
        context.stderr.write("keva: interrupted while waiting; unfinished files may be left\n");
        context.exit(EXIT_FAILED);
      });
    };
    this.#stops = (["SIGINT", "SIGTERM", "SIGHUP"] as const).map((name) =>
      context.onSignal(name, interrupted)
    );
  }

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  /** Runs `work`. If a signal made it fail, `left` says what is left, unless its error does. */
  async during<T>(left: string, work: () => Promise<T>): Promise<T> {
    try {
      return await work();
    } catch (error) {
      if (!this.signal.aborted) throw error;
      throw new CommandError(
        `interrupted; ${error instanceof LeftBehindError ? error.left : left}`,
      );
    } finally {
      this.#timer?.cancel();
      for (const stop of this.#stops) stop();
    }
  }
}

/** For a command that runs until Ctrl-C, which is then no failure. */
export async function untilSignal(
  context: Context,
  work: (signal: AbortSignal) => Promise<void>,
): Promise<void> {
  const ending = new AbortController();
  const end = (): void => ending.abort();
  const handlers = [context.onSignal("SIGINT", end), context.onSignal("SIGTERM", end)];
  try {
    await work(ending.signal);
  } catch (error) {
    if (!(ending.signal.aborted && error instanceof KevaError)) throw error;
  } finally {
    for (const remove of handlers) remove();
  }
}

export function anyAborted(...signals: AbortSignal[]): Promise<void> {
  return new Promise((resolve) => {
    for (const signal of signals) {
      if (signal.aborted) resolve();
      else signal.addEventListener("abort", () => resolve(), { once: true });
    }
  });
}

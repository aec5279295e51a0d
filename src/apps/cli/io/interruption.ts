/**
 * Lets a command that is interrupted remove what it has begun. It ends after a few seconds even if
 * it waits for a pipe or a disk, and at once on the second signal.
 */

import {
  CommandError,
  EXIT_FAILED,
  MemoryGuard,
  type Timer,
  unlessAborted,
} from "../../../base/mod.ts";
import { KevaError } from "../../../client/mod.ts";
import type { Context } from "../context.ts";
import { printNotice } from "./messages.ts";
import { IncompleteCleanupError, onSignals } from "../../common/mod.ts";

/** The time to clean up after a signal: less than the 10 s after which Docker kills a container. */
const TIMEOUT_MS = 8_000;
/** Garbage is collected above this share of the memory. A command may be slow, but must not be killed. */
const MARK_SHARE = 0.6;

/**
 * Runs long `work` within the memory limit, and aborts it on SIGINT, SIGTERM or SIGHUP. It then fails with "interrupted; LEFT",
 * where `left` (or an {@link IncompleteCleanupError}) describes what remains on disk.
 */
export async function runInterruptibly<T>(
  context: Context,
  left: string,
  work: (signal: AbortSignal) => Promise<T>,
  { beforeExit }: { readonly beforeExit?: () => void } = {},
): Promise<T> {
  const exit = () => {
    beforeExit?.();
    context.exit(EXIT_FAILED);
  };
  const { ports } = context;
  using _guard = new MemoryGuard(
    ports,
    MARK_SHARE * (ports.process.memoryLimitBytes?.() ?? Infinity),
  );
  const controller = new AbortController();
  let timer: Timer | undefined;
  const stopListening = onSignals(context, ["SIGINT", "SIGTERM", "SIGHUP"], (name) => {
    if (name === "SIGHUP" && context.ignoresHangUp) return;
    if (controller.signal.aborted) exit();
    controller.abort();
    timer = ports.clock.after(TIMEOUT_MS, () => {
      printNotice(context, "interrupted while waiting; unfinished files may be left");
      exit();
    });
  });
  try {
    return await work(controller.signal);
  } catch (error) {
    if (!controller.signal.aborted) throw error;
    throw new CommandError(
      `interrupted; ${error instanceof IncompleteCleanupError ? error.left : left}`,
    );
  } finally {
    timer?.cancel();
    stopListening();
  }
}

/** Throws as soon as `signal` is aborted, because the next chunk of a pipe may never come. */
export async function* abortableChunks(
  chunks: AsyncIterable<Uint8Array>,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array, void, void> {
  const iterator = chunks[Symbol.asyncIterator]();
  try {
    for (let next; !(next = await unlessAborted(iterator.next(), signal)).done;) yield next.value;
  } finally {
    if (!signal.aborted) await iterator.return?.();
  }
}

/** Runs `work` until SIGINT or SIGTERM, which counts as a normal end. */
export async function runUntilSignal(
  context: Context,
  work: (signal: AbortSignal) => Promise<void>,
): Promise<void> {
  const ending = new AbortController();
  const stopListening = onSignals(context, ["SIGINT", "SIGTERM"], () => ending.abort());
  try {
    await work(ending.signal);
  } catch (error) {
    if (!(ending.signal.aborted && error instanceof KevaError)) throw error;
  } finally {
    stopListening();
  }
}

/**
 * Loads the data for `keva recover`. If the best directory has lost values, it looks for another
 * one that has all of its own. That is used if its log ends at the same entry, and otherwise named.
 */

import { printableText, shellPath } from "../../base/mod.ts";
import { openRecovery, type RecoveredState, type Recovery } from "../../node/mod.ts";
import type { Context } from "../context.ts";
import { CommandError } from "../error.ts";

export type RecoveredData = {
  /** The caller must close it. */
  readonly recovery: Recovery;
  readonly loaded: RecoveredState;
  /** Sentences about the other directories that were tried. */
  readonly notes: readonly string[];
};

type Request = {
  readonly paths: readonly string[];
  readonly maySalvage: boolean | undefined;
  readonly signal: AbortSignal;
};

export async function loadRecoveredData(
  context: Context,
  request: Request,
): Promise<RecoveredData> {
  const best = await attempt(context, request);
  const { recovery: { found: [used, ...others], rivals }, loaded } = best;
  const fault = loaded.ok ? loaded.value.lostValues?.fault : loaded.error.valueFault;
  const notes: string[] = [];
  // The locks are released, because each attempt opens all directories.
  const candidates = fault === undefined || rivals.length > 0
    ? []
    : others.filter(({ isDoubtful, last }) => !isDoubtful && last.index > 0);
  if (candidates.length > 0) best.recovery.close();
  for (const { path, last } of candidates) {
    const passedOver = request.paths.filter((other) => other !== path);
    const other = await attempt(context, request, passedOver);
    const { loaded } = other;
    const isWhole = loaded.ok && loaded.value.lostValues === undefined;
    if (isWhole && last.index === used.last.index && last.term === used.last.term) {
      const note = `In ${used.path}, ${fault}. ${path} has the same writes, and is used instead.`;
      return { recovery: other.recovery, loaded: loaded.value, notes: [note] };
    }
    other.recovery.close();
    if (!isWhole) continue;
    notes.push(
      `${path} has all of its values, but only the writes up to revision ${last.index}; to use ` +
        `it, run "keva recover ${shellPath(path)}" without ${used.path}.`,
    );
    break;
  }
  const chosen = loaded.ok && candidates.length > 0 ? await attempt(context, request) : best;
  if (chosen.loaded.ok) return { recovery: chosen.recovery, loaded: chosen.loaded.value, notes };
  if (chosen !== best || candidates.length === 0) chosen.recovery.close();
  throw new CommandError(
    [chosen.loaded.error.reason, ...notes].map((one) => printableText(one)).join("\n"),
  );
}

async function attempt(
  { ports }: Context,
  { paths, maySalvage, signal }: Request,
  passedOver: readonly string[] = [],
) {
  const opened = openRecovery({ ports, paths, maySalvage }, passedOver);
  if (!opened.ok) throw new CommandError(printableText(opened.error.reason));
  const recovery = opened.value;
  try {
    const loaded = await recovery.load(async () => {
      await ports.clock.yield();
      signal.throwIfAborted();
    });
    return { recovery, loaded };
  } catch (error) {
    recovery.close();
    throw error;
  }
}

/**
 * One run of the explorer: a phase with faults, then one without. The seed determines everything.
 */

import { runCalm } from "./calm.ts";
import { chaosEnd, startChaos } from "./chaos.ts";
import { Dice } from "./dice.ts";
import { drawOptions, withLimits } from "./options.ts";
import { checkTimeoutsVary } from "./timeouts.ts";
import { type Trace, World } from "./world.ts";

export type Outcome = {
  readonly seed: number;
  readonly steps: number;
  readonly committed: number;
  /** The violated invariant, with the end of the trace; null when there was none. */
  readonly failure: string | null;
};

const TRACE_LINES_MAX = 120;

/** Runs `seed`. A failing one is repeated to get its trace. */
export function explore(seed: number, traceLines = TRACE_LINES_MAX): Outcome {
  const outcome = run(seed, null);
  if (outcome.failure === null) return outcome;
  const lines: string[] = [];
  const { failure } = run(seed, (line) => {
    lines.push(line);
    if (lines.length > traceLines) lines.shift();
  });
  return { ...outcome, failure: `seed ${seed}: ${failure}\n${lines.join("\n")}\n` };
}

function run(seed: number, trace: Trace): Outcome {
  const dice = new Dice(seed);
  const options = drawOptions(dice);
  trace?.(JSON.stringify(options));
  return withLimits(options.limits, () => {
    let world: World | null = null;
    let failure: string | null = null;
    try {
      world = new World(options, dice, trace);
      startChaos(world, chaosEnd(world));
      world.agenda.runTo(chaosEnd(world));
      runCalm(world);
      checkTimeoutsVary(options, seed);
    } catch (error) {
      // This includes assertions of the core, because none of them may fail.
      failure = error instanceof Error ? `${error}\n${stackOf(error)}` : String(error);
    }
    const committed = world?.oracle.commit ?? 0;
    return { seed, steps: world?.steps ?? 0, committed, failure };
  });
}

/** The stack frames in the core. */
function stackOf(error: Error): string {
  const frames = (error.stack ?? "").split("\n").filter((line) => line.includes("at "));
  return frames.slice(0, 8).map((line) => line.replace(/\(file:.*\/(?=[^/]+$)/, "(")).join("\n");
}

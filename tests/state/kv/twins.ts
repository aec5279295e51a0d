/** A state machine and the model, which get the same entries and must agree after each. */

import assert from "node:assert/strict";
import { concat } from "../../../src/base/mod.ts";
import {
  type Command,
  encodeCommand,
  KvState,
  type Outcome,
  raiseLevelCommand,
  setCommandTimestamp,
  SnapshotLoader,
} from "../../../src/state/kv/mod.ts";
import { nativeHash } from "../../../src/server/platform/mod.ts";
import { fc } from "../../support/property.ts";
import { SeededRandom } from "../../support/seeded_random.ts";
import { applyTo, imageOf } from "../../support/state.ts";
import { valueOf } from "../../support/value_of.ts";
import { RandomActions } from "./random_actions.ts";
import { assertSame, expectedOf, RevisionModel } from "./revision_model.ts";

export class Twins {
  state = new KvState(nativeHash());
  readonly model = new RevisionModel();
  readonly random: SeededRandom;
  readonly actions: RandomActions;
  /** All entries so far. */
  readonly log: Uint8Array[] = [];

  constructor(seed = 1) {
    this.random = new SeededRandom(seed);
    this.actions = new RandomActions(this);
  }

  raise(level = 3): this {
    this.apply(raiseLevelCommand(this.state.records("setting"), level));
    return this;
  }

  /** By default a few milliseconds have passed, or the leader's clock is behind. */
  apply(command: Command, timeMs = this.model.timeMs + this.random.between(0, 4) - 1): Outcome {
    const bytes = encodeCommand(command);
    setCommandTimestamp(bytes, Math.max(0, timeMs));
    const outcome = applyTo(this.state, this.log.push(bytes), bytes);
    assert.deepEqual(expectedOf(outcome), this.model.apply(command, timeMs));
    assertSame(this.state, this.model, this.actions.all);
    return outcome;
  }

  /** Applies random commands. */
  run(count: number): void {
    for (let done = 0; done < count; done++) this.apply(this.actions.command());
  }
}

/** The blocks of an image of `state`, now or when it was frozen. */
export function blocksOf(state: KvState, frozen = state.freeze()): Uint8Array[] {
  const blocks = [...imageOf(state, frozen).map((pieces) => concat(pieces).slice())];
  frozen.close();
  return blocks;
}

/** The state of a node that has loaded an image of `state`. */
export function reloaded(state: KvState): KvState {
  const loader = new SnapshotLoader(nativeHash());
  for (const block of blocksOf(state)) valueOf(loader.block(block));
  return valueOf(loader.finish(state.digest()));
}

/** Runs `test` with new twins of `numRuns` seeds. */
export async function forTwins(
  numRuns: number,
  test: (twins: Twins) => void | Promise<void>,
): Promise<void> {
  const seeds = fc.noBias(fc.noShrink(fc.nat()));
  await fc.assert(fc.property(seeds, async (seed) => await test(new Twins(seed))), {
    numRuns,
  });
}

/** The part that checks, repairs, cleans and erases files, and gives memory back. */

import { MemoryGuard } from "../../base/mod.ts";
import { Cleaner } from "./cleaner.ts";
import type { MemoryReleaseScheduler } from "../core/memory_return.ts";
import type { StateDigestComparer } from "../integrity/digests.ts";
import { Eraser } from "./eraser.ts";
import { HaltedRollouts } from "./halted_rollouts.ts";
import { ValueRepair } from "./repair.ts";
import { ReplacedValues } from "./replaced_values.ts";
import { Scrubber } from "./scrubber.ts";

type Context =
  & ConstructorParameters<typeof Eraser>[0]
  & ConstructorParameters<typeof ReplacedValues>[0]
  & {
    readonly digests: StateDigestComparer;
    readonly memory: MemoryReleaseScheduler;
    readonly historyLimits: { readonly deletedBytes: number };
    /** Called when a lost value keeps this node from applying entries. */
    readonly onStuck: () => void;
  };

export class MaintenancePart {
  readonly scrubber: Scrubber;
  readonly repair: ValueRepair;
  readonly eraser: Eraser;
  readonly replacedValues: ReplacedValues;
  readonly cleaner: Cleaner;
  readonly rollouts: HaltedRollouts;
  readonly #context: Context;
  readonly #guard: MemoryGuard;

  constructor(context: Context) {
    this.#context = context;
    this.#guard = new MemoryGuard(context.node.ports, context.budget.markBytes);
    const scrubber = this.scrubber = new Scrubber(context);
    this.repair = new ValueRepair({ ...context, scrubber });
    const eraser = this.eraser = new Eraser(context);
    const replacedValues = this.replacedValues = new ReplacedValues(context);
    this.cleaner = new Cleaner({ ...context, eraser, replacedValues });
    this.rollouts = new HaltedRollouts(context);
  }

  get isIdle(): boolean {
    return !this.cleaner.isRunning;
  }

  tick(): void {
    const { budget, memory, raft, state } = this.#context;
    const { replacedValues, scrubber, cleaner, eraser, rollouts } = this;
    for (const one of [replacedValues, scrubber, cleaner, eraser, rollouts]) one.tick();
    memory.tick(state(), raft.status.snapshot.index);
    if (budget.shares.state === Infinity) return;
    // Values that a full disk cannot take get the memory that the keys leave of their share.
    state().values.fullDiskBytesMax = budget.shares.state - state().sizeBytes - state().tableBytes;
  }

  close(): Promise<unknown> {
    this.repair.close();
    this.#context.memory.close();
    this.#guard[Symbol.dispose]();
    return Promise.all([this.scrubber.close(), this.eraser.close()]);
  }
}

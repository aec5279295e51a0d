/**
 * Raises the cluster's format level. Data of a level below `LEVELS.min` is converted in this way
 * without an operator, and reads, writes and snapshots wait for that. So no other part of a node
 * needs to know such a level.
 *
 * The conversion is a command in the log, because it changes the replicated state. Stopped nodes
 * have logs of different lengths, so they would diverge if each converted its own directory.
 */

import { err, limits, ok, type Result, sleep } from "../../base/mod.ts";
import { LEVELS } from "../../model/mod.ts";
import { type Outcome, raiseLevelCommand, type Write } from "../../state/kv/mod.ts";
import { isBootstrapping } from "../../consensus/raft/mod.ts";
import type { LoopControl, NodeContext } from "./context.ts";
import { failures } from "./failures.ts";
import type { Failure } from "./types.ts";

type Context = NodeContext & {
  /** Like `execute`, but does not wait for the conversion. */
  readonly submit: LoopControl["execute"];
};

const POLL_MS = 10;

export class LevelConversion {
  readonly #context: Context;
  #isBusy = false;

  constructor(context: Context) {
    this.#context = context;
  }

  /** It fails if the level is not the one in this node's state. `upgrade` is written with it. */
  raise(level: number, deadlineAt: number, upgrade?: Write): Promise<Result<Outcome, Failure>> {
    const { state, submit } = this.#context;
    return submit(raiseLevelCommand(state().records("setting"), level, upgrade), deadlineAt);
  }

  /** Waits until this node is up to date, and has a level at which it runs. */
  async untilDone(deadlineAt: number): Promise<Result<void, Failure>> {
    const { catchUp, clock, isStopped, raft, state } = this.#context;
    while (!isStopped()) {
      const current = await catchUp(deadlineAt);
      if (!current.ok) return current;
      if (!state().needsConversion) return ok();
      if (clock.now() + POLL_MS >= deadlineAt) return err(failures.unconverted(raft.leader));
      await sleep(clock, POLL_MS);
    }
    return err(failures.stopping(raft.leader));
  }

  /** Any node may ask, as the leader may be of the last release. A founding raises the level itself. */
  tick(): void {
    const { raft, state } = this.#context;
    if (this.#isBusy || !state().needsConversion) return;
    if (raft.leader === null || isBootstrapping(raft.membership)) return;
    this.#isBusy = true;
    void this.#convert().then(() => this.#isBusy = false);
  }

  async #convert(): Promise<void> {
    const { catchUp, clock, state } = this.#context;
    const deadlineAt = clock.now() + limits.requestTimeoutMs;
    // This node may only be behind.
    const current = await catchUp(deadlineAt);
    if (current.ok && state().needsConversion) await this.raise(LEVELS.min, deadlineAt);
  }
}

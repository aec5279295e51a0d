/**
 * Brings cluster time back to the clocks of the machines.
 *
 * A difference alone does not tell which of the two is wrong, so as a rule an operator must ask for it.
 * The exception is a start of all nodes at a time that, by the clocks of a majority, has not come yet.
 * The clocks before that start and those after it then agree, and the leader undoes it by itself.
 */

import { type Clock, err, limits, type Log, ok, type Result } from "../base/mod.ts";
import {
  type Command,
  correctTimeCommand,
  type KvState,
  noteJumpCommand,
  type Outcome,
  type TimeJump,
} from "../kv/mod.ts";
import type { NodeId, Raft } from "../raft/mod.ts";
import type { NodeStatus } from "../wire/mod.ts";
import { agreedMs, CLOCK_SKEW_MS, CLOCKS_WAIT_MS, type ClusterTime } from "./cluster_time.ts";
import type { Failure } from "./types.ts";

export type TimeCorrectionOptions = {
  readonly clock: Clock;
  readonly log: Log;
  readonly self: NodeId;
  readonly raft: Raft;
  readonly time: ClusterTime;
  readonly state: () => KvState;
  readonly ask: (member: NodeId, timeoutMs: number) => Promise<NodeStatus | undefined>;
  readonly execute: (command: Command, deadlineAt: number) => Promise<Result<Outcome, Failure>>;
};

/** How often the leader compares the clocks while a jump may turn out wrong, and while it seems so. */
const REVIEW_MS = 5_000;
const SUSPECT_REVIEW_MS = 500;
/**
 * A start that finds lifetimes which are over for so long may have a wrong clock. So their items stay
 * for the time that a machine usually needs to synchronise its clock.
 */
const OVERDUE_MS = 600_000;
const HOLD_MS = 20_000;

const DISAGREED =
  "No majority of the voters has answered with clocks that agree; synchronise them.";
const BUSY = "Another change of cluster time is under way; try again.";

export class TimeCorrection {
  readonly #options: TimeCorrectionOptions;
  #isBusy = false;
  #reviewed = { term: 0, at: -Infinity };

  constructor(options: TimeCorrectionOptions) {
    this.#options = options;
  }

  /** Whether something that has expired at `expiresMs` must stay, because the time may be wrong. */
  holds(expiresMs: number): boolean {
    const { raft, time, state } = this.#options;
    if (this.#isSuspect && this.#reviewed.term !== raft.term) return true;
    return [...state().timeSetting.jumps, ...time.jump ? [time.jump] : []].some((
      { fromMs, toMs },
    ) => time.nowMs() < toMs + HOLD_MS && Math.max(fromMs, expiresMs) <= toMs - OVERDUE_MS);
  }

  tick(): void {
    const { clock, raft, time, state } = this.#options;
    if (raft.role !== "leader" || !time.isKnown || this.#isBusy) return;
    if (time.jump !== null) return void this.#alone(this.#note(time.jump));
    const nowMs = time.nowMs();
    if (!state().timeSetting.jumps.some(({ fromMs, toMs }) => nowMs - toMs < toMs - fromMs)) {
      this.#reviewed.term = raft.term;
      return;
    }
    const pauseMs = this.#isSuspect ? SUSPECT_REVIEW_MS : REVIEW_MS;
    if (clock.now() >= this.#reviewed.at + pauseMs) void this.#alone(this.#review());
  }

  /**
   * Sets cluster time to the clocks, unless they are close to it. This node must be up to date. With
   * `onlyUndoes`, it does so only if they show that a jump was wrong.
   */
  async correct(deadlineAt: number, onlyUndoes = false): Promise<Result<number, string | Failure>> {
    const { log, time, state, execute } = this.#options;
    const correctionMs = await this.#correctionByClocks();
    if (correctionMs === null) return err(DISAGREED);
    const { jumps, move, correctionMs: presentMs } = state().timeSetting;
    const byMs = correctionMs - presentMs;
    if (Math.abs(byMs) < CLOCK_SKEW_MS) return ok(0);
    if (move !== null) return err(BUSY);
    const undone = jumps.findLast(({ fromMs, toMs }) =>
      byMs < 0 && toMs - fromMs + CLOCK_SKEW_MS >= -byMs
    );
    if (onlyUndoes && time.estimateMs + byMs >= (undone?.toMs ?? 0)) return ok(0);
    const outcome = await execute(correctTimeCommand(state(), byMs, undone), deadlineAt);
    if (!outcome.ok) return outcome;
    if (outcome.value.kind !== "applied") return err(BUSY);
    log.warn("cluster time set to the clocks", { byMs });
    return ok(byMs);
  }

  /** Whether this machine's clock says that the end of a jump has not come yet. */
  get #isSuspect(): boolean {
    const { clock, state } = this.#options;
    return state().timeSetting.jumps.some(({ toMs }) => clock.wallTime() + CLOCK_SKEW_MS < toMs);
  }

  async #alone(work: Promise<void>): Promise<void> {
    this.#isBusy = true;
    await work;
    this.#isBusy = false;
  }

  async #note(jump: TimeJump): Promise<void> {
    const { clock, time, state, execute } = this.#options;
    // It is outdated when an earlier attempt has succeeded, or another leader has changed the setting.
    const isOutdated = (state().record("setting", "time")?.revision ?? 0) > jump.revision;
    const deadlineAt = clock.now() + limits.requestTimeoutMs;
    if (isOutdated || (await execute(noteJumpCommand(state(), jump), deadlineAt)).ok) {
      time.jump = null;
    }
  }

  async #review(): Promise<void> {
    const { clock, raft: { term } } = this.#options;
    await this.correct(clock.now() + limits.requestTimeoutMs, true);
    this.#reviewed = { term, at: clock.now() };
  }

  /** What must be added to steady time to get the time on which a majority of the clocks agree. */
  async #correctionByClocks(): Promise<number | null> {
    const { self, raft: { membership: { voters } }, time, ask } = this.#options;
    const answers = await Promise.all(
      voters.map(({ id }) => id === self ? time.status : ask(id, CLOCKS_WAIT_MS)),
    );
    const corrections = answers.flatMap((status) => {
      const { wallTimeMs, clusterTimeMs, timeCorrectionMs = 0 } = status ?? {};
      if (wallTimeMs === undefined || clusterTimeMs === undefined) return [];
      return Math.round(wallTimeMs - clusterTimeMs + timeCorrectionMs);
    });
    return agreedMs(corrections, voters.length);
  }
}

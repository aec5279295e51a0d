/**
 * Brings cluster time back in line with the wall clocks of the machines.
 *
 * If the two differ, either may be wrong, so normally an operator must ask for a correction. The
 * exception is a suspicious jump. Suppose that cluster time jumped to 15:00 at a restart, but most
 * wall clocks now show 14:00. The leader then sets cluster time back by itself. If the wall clocks
 * later jump ahead again, the leader follows them, by at most the amount that it went back.
 *
 * After what seems a stop of ten minutes or more, expired items stay for 20 seconds (`age.ts`). They
 * are kept if the wall clocks are corrected by then.
 *
 * No correction shortens the time that an item has left, not even across a restart
 * (`cluster_time.ts`). So wrong corrections can only make lifetimes longer.
 */

import { err, limits, ok, pollUntil, type Result, sleep } from "../../base/mod.ts";
import { correctTimeCommand, recentClockJumpsTotalMs } from "../../state/kv/mod.ts";
import type { ClusterView } from "../core/cluster_view.ts";
import type { NodeContext } from "../core/context.ts";
import type { Failure } from "../core/types.ts";
import { CLOCK_SYNC_MS, isExpiryDoubtful } from "./age.ts";
import {
  CLOCK_SKEW_MS,
  type ClusterTime,
  majorityTimeMs,
  PEER_CLOCKS_TIMEOUT_MS,
} from "./cluster_time.ts";

type Context = NodeContext & { readonly time: ClusterTime; readonly cluster: ClusterView };

/**
 * How often the leader compares cluster time with the voters' wall clocks, after cluster time has
 * jumped forward or was set back. The shorter interval applies while the leader's own wall clock
 * suggests that a correction is due.
 */
const REVIEW_MS = 5_000;
const SUSPECT_REVIEW_MS = 500;
const POLL_MS = 50;

/** Why a correction was not made, with the message for the operator. */
const OBSTACLES = {
  disagreed: "No majority of the voters has answered with clocks that agree; synchronise them.",
  busy: "Another change of cluster time is under way; try again.",
};

export class TimeCorrection {
  readonly #context: Context;
  #isBusy = false;
  /** How many corrections are running. Expiry waits for them, as each can take several steps. */
  #correcting = 0;
  #reviewed = { term: 0, at: -Infinity };

  constructor(context: Context) {
    this.#context = context;
  }

  /**
   * Whether to delay the removal of an item or lease that expired at `expiresMs`, because cluster
   * time may be wrong.
   */
  holds(expiresMs: number): boolean {
    const { raft, time, state } = this.#context;
    if (this.#correcting > 0 || (this.#isSuspect && this.#reviewed.term !== raft.term)) return true;
    const jumps = [...state().timeSetting.jumps, ...time.jump ? [time.jump] : []];
    return jumps.length > 0 && isExpiryDoubtful({ nowMs: time.nowMs(), jumps }, expiresMs);
  }

  tick(): void {
    const { clock, raft, time, state } = this.#context;
    if (raft.role !== "leader" || !time.isKnown || this.#isBusy) return;
    const deadlineAt = clock.now() + limits.requestTimeoutMs;
    if (time.jump !== null) return void this.#alone(this.#noteJump(deadlineAt));
    const { timeSetting } = state();
    if (
      timeSetting.setBackMs < CLOCK_SKEW_MS &&
      recentClockJumpsTotalMs(timeSetting, time.nowMs()) === 0
    ) {
      this.#reviewed.term = raft.term;
      return;
    }
    const mayFollow = this.#nextStepMs(clock.wallTime() - time.nowMs(), true) > 0;
    const pauseMs = this.#isSuspect || mayFollow ? SUSPECT_REVIEW_MS : REVIEW_MS;
    if (clock.now() >= this.#reviewed.at + pauseMs) void this.#alone(this.#review(deadlineAt));
  }

  /**
   * Sets cluster time to the voters' wall clocks, and returns how many ms it has moved. A small
   * difference is left alone. This node must have caught up with the leader before the call.
   */
  async correct(deadlineAt: number): Promise<Result<number, string | Failure>> {
    const done = await this.#correct(deadlineAt, false);
    return done.ok || typeof done.error !== "string" ? done : err(OBSTACLES[done.error]);
  }

  /**
   * Moves cluster time to the voters' wall clocks in steps, and returns the total ms moved.
   * `isUnasked` marks an automatic correction, as opposed to an operator's. An automatic one may
   * only undo a wrong forward jump, or undo an earlier backward correction.
   */
  async #correct(
    deadlineAt: number,
    isUnasked: boolean,
  ): Promise<Result<number, keyof typeof OBSTACLES | Failure>> {
    const { clock, log, time, state, execute } = this.#context;
    const wantedMs = await this.#correctionByClocks();
    if (wantedMs === null) return err("disagreed");
    let doneMs = 0;
    this.#correcting++;
    try {
      for (;;) {
        const byMs = this.#nextStepMs(wantedMs - state().timeSetting.correctionMs, isUnasked);
        if (byMs === 0) return ok(doneMs);
        if (clock.now() >= deadlineAt) return err("busy");
        if (state().timeSetting.move !== null) {
          await sleep(clock, POLL_MS);
          continue;
        }
        const command = correctTimeCommand(state(), time.estimateMs, byMs);
        const outcome = await execute(command, deadlineAt);
        if (!outcome.ok) return outcome;
        if (outcome.value.kind !== "writeApplied") return err("busy");
        log.warn("cluster time set to the clocks", { byMs });
        doneMs += byMs;
        // The next step is computed from the local state, so this waits until the command is
        // applied here. A follower can get the outcome from the leader before that.
        const { revision } = outcome.value;
        await pollUntil(clock, () => state().applied >= revision, { pollMs: POLL_MS, deadlineAt });
      }
    } finally {
      this.#correcting--;
    }
  }

  /**
   * Returns by how much to move cluster time next, or 0 to leave it. `offMs` is the voters' wall
   * time minus cluster time. `isUnasked` means that no operator has requested the correction.
   *
   * Cluster time may have jumped forward at several restarts. The jumps are undone one per step,
   * the latest first, because each step must shift the expiry times of a different set of items:
   * those written after that jump.
   */
  #nextStepMs(offMs: number, isUnasked: boolean): number {
    const { time, state } = this.#context;
    const { timeSetting } = state();
    const forwardMs = isUnasked ? Math.min(offMs, timeSetting.setBackMs) : offMs;
    if (forwardMs >= CLOCK_SKEW_MS) return forwardMs;
    if (offMs > -CLOCK_SKEW_MS) return 0;
    const last = timeSetting.jumps.at(-1);
    if (last === undefined) return isUnasked ? 0 : offMs;
    const nowMs = time.estimateMs;
    const isJustAfter = nowMs < last.toMs + CLOCK_SYNC_MS;
    const isExplained = nowMs + offMs < last.toMs &&
      (isJustAfter || -offMs <= recentClockJumpsTotalMs(timeSetting, nowMs) + CLOCK_SKEW_MS);
    if (isUnasked && !isExplained) return 0;
    const undoMs = last.fromMs - last.toMs;
    if (offMs <= undoMs - CLOCK_SKEW_MS) return undoMs;
    // This step may go back too far on purpose, so that items do not expire early. When a jump at a
    // restart (`revision` is not 0) is partly undone, the rest of it ages the items. But up to
    // `setBackMs` of that rest only made up for earlier backward corrections, and must be undone
    // too.
    //
    // Example: cluster time was set back 10 min. After 30 min of downtime it jumps 60 min, and is
    // 20 min ahead. Going back 20 would leave the items aged by 40. So this step goes back 30, and
    // the next goes forward 10. A forward step ages nothing, because it moves expiry times too.
    const furtherMs = last.revision === 0 ? 0 : Math.min(offMs - undoMs, timeSetting.setBackMs);
    return furtherMs < CLOCK_SKEW_MS ? offMs : offMs - furtherMs;
  }

  /**
   * Whether a recorded forward jump of cluster time looks like a mistake: it went to a time that is
   * still in the future by this machine's wall clock.
   */
  get #isSuspect(): boolean {
    const { clock, state } = this.#context;
    return state().timeSetting.jumps.some(({ toMs }) => clock.wallTime() + CLOCK_SKEW_MS < toMs);
  }

  async #alone(work: Promise<void>): Promise<void> {
    this.#isBusy = true;
    await work;
    this.#isBusy = false;
  }

  /**
   * Records in the log that cluster time jumped forward after a restart. An empty command triggers
   * this: before the leader appends any command, it first appends the one that records the jump
   * (`ClusterTime.firstCommand`).
   */
  async #noteJump(deadlineAt: number): Promise<void> {
    const { time, execute } = this.#context;
    if ((await execute({ checks: [], mutations: [] }, deadlineAt)).ok) time.forgetJump();
  }

  async #review(deadlineAt: number): Promise<void> {
    const { clock, raft: { term } } = this.#context;
    const corrected = await this.#correct(deadlineAt, true);
    if (!corrected.ok && corrected.error === "busy") return;
    this.#reviewed = { term, at: clock.now() };
  }

  /**
   * Returns the total correction that would make cluster time match the voters' wall clocks. The
   * total includes earlier corrections. Returns null unless the clocks of a majority agree.
   */
  async #correctionByClocks(): Promise<number | null> {
    const { self, raft: { membership: { voters } }, time, cluster } = this.#context;
    const answers = await Promise.all(
      voters.map(({ id }) => id === self ? time.report : cluster.ask(id, PEER_CLOCKS_TIMEOUT_MS)),
    );
    const corrections = answers.flatMap((report) => {
      const { wallTimeMs, clusterTimeMs, timeCorrectionMs = 0 } = report ?? {};
      if (wallTimeMs === undefined || clusterTimeMs === undefined) return [];
      return Math.round(wallTimeMs - clusterTimeMs + timeCorrectionMs);
    });
    return majorityTimeMs(corrections, voters.length);
  }
}

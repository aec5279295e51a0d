/**
 * The time of the cluster, by which items expire. The leader writes it into every command.
 *
 * It is based on the monotonic clock, so changing the clock of a machine does not change the
 * lifetime of items. Followers regularly ask the leader for the time, and continue from there if
 * they become leader. After a restart of all nodes, nobody knows it. The leader then takes the
 * median of the clocks of all nodes, so that a single wrong clock does not let items expire.
 *
 * A follower's time is behind the leader's by the delay of a message, so each change of the leader
 * loses that much. A node that has missed such changes still has the time without these losses. If it
 * becomes leader, cluster time jumps ahead by their sum, and items can expire early by as much.
 *
 * What is counted here, and written into commands, is steady time: cluster time without the
 * corrections of `time_correction.ts`.
 *
 * Invariant N8: cluster time is never behind the time of a command that this node has applied.
 */

import { assert } from "../../base/mod.ts";
import { recordTimeJumpCommand, type TimeJump, type Write } from "../../state/kv/mod.ts";
import type { ClockReport } from "../../consensus/peers/mod.ts";
import { majority, type NodeId } from "../../consensus/raft/mod.ts";
import type { NodeStatus } from "../../model/wire/mod.ts";
import type { ClusterView } from "../core/cluster_view.ts";
import type { NodeContext } from "../core/context.ts";
import { certainAgeMs } from "./age.ts";

type Context = NodeContext & { readonly cluster: ClusterView };

export type ClockStatus = Pick<
  NodeStatus,
  "clusterTimeMs" | "timeCorrectionMs" | "wallTimeMs" | "clockSet"
>;

/** How often a follower asks the leader for the time. In between, clocks drift less than 1 ms. */
const ASK_INTERVAL_MS = 10_000;
const ASK_RETRY_MS = 500;
/** How long a node waits for other nodes to report the time of their wall clocks. */
export const PEER_CLOCKS_TIMEOUT_MS = 2_000;
/** How often the node checks whether somebody has set this machine's wall clock. */
const LOOK_INTERVAL_MS = 1_000;
/** Two times that differ by less than this count as equal when clocks are compared. */
export const CLOCK_SKEW_MS = 2_000;
/**
 * When all nodes restart, cluster time jumps forward to the wall clocks. A jump of at least this
 * size is recorded in the log, so that it can be undone if the clocks were wrong.
 */
const JUMP_MS_MIN = 60_000;

export class ClusterTime {
  readonly #context: Context;
  #jump: TimeJump | null = null;
  /**
   * The offset from this node's monotonic clock to steady time. Steady time is cluster time without
   * the corrections made to it. Null until this node has learned the cluster time.
   */
  #aheadMs: number | null = null;
  /** Wall time minus monotonic time of this machine, at the last check. */
  #wallAheadMs: number;
  /** Each peer's wall clock minus our monotonic time. */
  readonly #othersAheadMs = new Map<NodeId, number>();
  /** When this node, as leader, began to wait for the wall clocks of the other voters. */
  #waitingSince: number | null = null;
  #askAt = 0;
  #asked: NodeId | null = null;
  #lookAt = 0;
  #set: { readonly byMs: number; readonly at: number } | null = null;
  #timesSet = 0;
  /**
   * `timeMs` is the cluster time of the last applied command. `at` is the monotonic time of the
   * first tick that saw this value.
   */
  #applied = { timeMs: NaN, at: 0 };

  constructor(context: Context) {
    this.#context = context;
    this.#wallAheadMs = this.#readWall();
  }

  /** How many times this machine's wall clock has been set since the node started. */
  get timesSet(): number {
    return this.#timesSet;
  }

  get report(): ClockReport {
    const { clock, state } = this.#context;
    const { correctionMs } = state().timeSetting;
    const { jump } = this;
    return {
      wallTimeMs: clock.wallTime(),
      ...this.#aheadMs !== null && { clusterTimeMs: this.nowMs() },
      ...jump !== null && { unrecordedTimeJump: jump },
      ...correctionMs !== 0 && { timeCorrectionMs: correctionMs },
    };
  }

  get status(): ClockStatus {
    const { unrecordedTimeJump: _, ...clocks } = this.report;
    return {
      ...clocks,
      ...this.#set !== null && {
        clockSet: { byMs: this.#set.byMs, agoMs: Math.round(this.#monotonicMs() - this.#set.at) },
      },
    };
  }

  /**
   * The forward jump of cluster time that still has to be recorded in the log, or null. Such a jump
   * happens after a restart of all nodes, when the leader takes the time from the wall clocks.
   */
  get jump(): TimeJump | null {
    if (this.#jump === null) return null;
    const revision = this.#context.state().record("setting", "time")?.revision ?? 0;
    return revision > this.#jump.revision ? null : this.#jump;
  }

  /**
   * The command that writes `jump` to the log, or null if there is no jump to record. The leader
   * appends it before any other command.
   */
  get firstCommand(): Write | null {
    const { jump } = this;
    return jump && recordTimeJumpCommand(this.#context.state(), jump);
  }

  /** Clears `jump`. Call it once `firstCommand`, which records it in the log, has been applied. */
  forgetJump(): void {
    this.#jump = null;
  }

  /** Whether this node knows the cluster time. Until it does, it appends no command as leader. */
  get isKnown(): boolean {
    return this.#aheadMs !== null;
  }

  /** The present cluster time. Must be called only if `isKnown` is true. */
  nowMs(): number {
    return this.steadyNowMs() + this.#context.state().timeSetting.correctionMs;
  }

  steadyNowMs(): number {
    assert(this.#aheadMs !== null, "the time is known");
    const { timeMs, timeSetting: { correctionMs } } = this.#context.state();
    const [appliedMs, monotonicMs] = [timeMs - correctionMs, this.#monotonicMs()];
    this.#aheadMs = Math.max(this.#aheadMs, appliedMs - monotonicMs);
    return Math.max(appliedMs, Math.floor(monotonicMs + this.#aheadMs));
  }

  /** Cluster time, or while that is unknown, the time that this node would choose as leader. */
  get estimateMs(): number {
    if (this.#aheadMs !== null) return this.nowMs();
    const { timeMs } = this.#context.state();
    return Math.max(timeMs, Math.floor(this.#monotonicMs() + medianOf(this.#clocksAheadMs)));
  }

  /** How much time has certainly passed since the cluster time `sinceMs`; see `age.ts`. */
  readonly certainAgeMs = (sinceMs: number): number => {
    const { timeMs, timeSetting: { jumps } } = this.#context.state();
    // Forward jumps of cluster time must not count as age. A follower can learn a new time from the
    // leader before it applies the entry that records the jump. So this uses the time of the last
    // applied command, plus the monotonic time since then.
    const waitedMs = timeMs === this.#applied.timeMs ? this.#monotonicMs() - this.#applied.at : 0;
    return certainAgeMs({ nowMs: timeMs + waitedMs, jumps }, sinceMs);
  };

  tick(): void {
    const { timeMs } = this.#context.state();
    if (timeMs !== this.#applied.timeMs) this.#applied = { timeMs, at: this.#monotonicMs() };
    const { clock, raft: { leader, membership }, self } = this.#context;
    const now = clock.now();
    if (now >= this.#lookAt) {
      this.#lookAt = now + LOOK_INTERVAL_MS;
      this.#lookAtWall();
    }
    if (leader !== self) this.#waitingSince = null;
    if (leader === null || (leader === self && this.#settle())) return;
    if (leader === this.#asked && now < this.#askAt) return;
    this.#asked = leader;
    this.#askAt = now + ASK_RETRY_MS;
    if (leader !== self) return void this.#ask(leader);
    for (const { id } of membership.voters) if (id !== self) void this.#ask(id);
  }

  /**
   * Lets a leader that does not know the cluster time take it from the voters' wall clocks, once
   * its state is up to date and enough voters have answered. Returns whether the time is known.
   */
  #settle(): boolean {
    if (this.#aheadMs !== null) return true;
    const { clock, raft, state, self } = this.#context;
    const { voters } = raft.membership;
    this.#waitingSince ??= clock.now();
    const hasClocks = majorityTimeMs(this.#clocksAheadMs, voters.length) !== null ||
      voters.every(({ id }) => id === self || this.#othersAheadMs.has(id)) ||
      clock.now() >= this.#waitingSince + PEER_CLOCKS_TIMEOUT_MS;
    if (hasClocks && raft.termAt(state().applied) === raft.term) this.#takeFromClocks();
    return this.isKnown;
  }

  /** Called when `member` connects. Asks it for the cluster time, unless that is already known. */
  connected(member: NodeId): void {
    if (this.#aheadMs === null) void this.#ask(member);
  }

  async #ask(member: NodeId): Promise<void> {
    const { clock, cluster, raft } = this.#context;
    // Use a longer timeout while this node does not know the cluster time yet.
    const report = await cluster.ask(member, this.isKnown ? undefined : PEER_CLOCKS_TIMEOUT_MS);
    if (report === undefined) return;
    const { wallTimeMs, clusterTimeMs, timeCorrectionMs = 0 } = report;
    const monotonicMs = this.#monotonicMs();
    this.#othersAheadMs.set(member, wallTimeMs - monotonicMs);
    const isLeader = member === raft.leader;
    if (isLeader) this.#askAt = clock.now() + (clusterTimeMs === undefined ? 0 : ASK_INTERVAL_MS);
    if (clusterTimeMs === undefined || !(isLeader || this.#aheadMs === null)) return;
    // Network delay is not added, so this node's time is behind the sender's, never ahead.
    this.#aheadMs = clusterTimeMs - timeCorrectionMs - monotonicMs;
    // This node may lead before the jump is in the log, and must then record it.
    this.#jump = report.unrecordedTimeJump ?? null;
  }

  #takeFromClocks(): void {
    const { log, state } = this.#context;
    const { applied: revision, timeMs: fromMs, timeSetting } = state();
    const clocks = this.#clocksAheadMs;
    const clocksMs = Math.floor(this.#monotonicMs() + medianOf(clocks));
    // Advance cluster time by the downtime: the gap between the last applied command and the wall
    // clocks. Subtract `setBackMs`, the amount by which cluster time was set back earlier. If that
    // correction was a mistake, it widened the gap, and items would expire too soon. For example,
    // after a correction of -60 min, a gap of 70 min counts as 10 min of downtime.
    const gapMs = clocksMs - fromMs;
    const withheldMs = gapMs < CLOCK_SKEW_MS ? 0 : Math.min(gapMs, timeSetting.setBackMs);
    const toMs = clocksMs - withheldMs;
    this.#aheadMs = medianOf(clocks) - withheldMs - timeSetting.correctionMs;
    log.info("cluster time taken from clocks", { clocks: clocks.length });
    if (fromMs - toMs > CLOCK_SKEW_MS) {
      log.warn("clocks are behind the cluster's time, which goes on from where it was", {
        behindMs: fromMs - toMs,
      });
    }
    if (fromMs > 0 && toMs - fromMs >= JUMP_MS_MIN) this.#jump = { revision, fromMs, toMs };
  }

  get #clocksAheadMs(): number[] {
    return [this.#readWall(), ...this.#othersAheadMs.values()];
  }

  /** Checks whether this machine's wall clock has jumped. If so, counts and logs the jump. */
  #lookAtWall(): void {
    const aheadMs = this.#readWall();
    const byMs = Math.round(aheadMs - this.#wallAheadMs);
    this.#wallAheadMs = aheadMs;
    if (Math.abs(byMs) < CLOCK_SKEW_MS) return;
    this.#timesSet++;
    this.#set = { byMs, at: this.#monotonicMs() };
    this.#context.log.warn("the clock of this machine was set; the cluster's time goes on", {
      byMs,
    });
  }

  #readWall(): number {
    return this.#context.clock.wallTime() - this.#monotonicMs();
  }

  /** Monotonic time plus the time that the machine was suspended, during which items age too. */
  #monotonicMs(): number {
    const { clock } = this.#context;
    return clock.now() + (clock.sleptMs?.() ?? 0);
  }
}

/** The median of `times` if a majority of the voters is close to it, or else null. */
export function majorityTimeMs(times: readonly number[], voters: number): number | null {
  const median = medianOf(times);
  const close = times.filter((ms) => Math.abs(ms - median) < CLOCK_SKEW_MS);
  return close.length >= majority(voters) ? median : null;
}

/** The median. Of two middle times it takes the earlier, so that nothing expires too soon. */
function medianOf(times: readonly number[]): number {
  return times.toSorted((a, b) => a - b)[Math.floor((times.length - 1) / 2)] ?? NaN;
}

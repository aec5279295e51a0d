/**
 * Gets the history that this node lacks, because it has joined, was caught up by a snapshot, or has
 * lost a part to damage or a full disk. It goes backwards until one of its own limits is reached.
 *
 * A snapshot replaces the state with its history. That former history is kept as a source, so only
 * the changes that the node has missed must come from a peer. Otherwise a quick rolling reboot would
 * discard the last whole history before the first node had fetched it.
 */

import { rareBranch } from "../../base/mod.ts";
import { ERASURE, historySource, type KvState } from "../../state/kv/mod.ts";
import { memberIds, type NodeId } from "../../consensus/raft/mod.ts";
import type { NodeContext } from "../core/context.ts";
import { pauseWhenBusy } from "../core/pace.ts";
import type { Eraser } from "../maintenance/eraser.ts";
import type { LogRetention } from "../snapshots/retention.ts";
import type { Snapshots } from "../snapshots/snapshots.ts";
import type { ClusterTime } from "../time/cluster_time.ts";
import { HistoryExchange } from "./exchange.ts";
import type { FormerHistories } from "./formers.ts";
import type { HistoryLimits } from "./limits.ts";

type Context = NodeContext & {
  readonly historyLimits: HistoryLimits;
  readonly formers: FormerHistories;
  readonly eraser: Eraser;
  readonly retention: LogRetention;
  readonly snapshots: Snapshots;
  readonly time: ClusterTime;
};

/** The pause after all peers were asked doubles from `min` to `max` while none has more. */
const RETRY_MS = { min: 500, max: 30_000 };
/**
 * After so many rounds without a result, the status stops saying that the node is fetching. One
 * round is not enough, because a peer may only be lagging.
 */
const ROUNDS_MAX = 3;
/**
 * Former histories take much disk space. They are dropped if no peer supplies the changes that
 * this node has missed within `idleMs`.
 */
const FORMER = { countMax: 3, idleMs: 3_600_000 };
const FETCHED = {
  peer: rareBranch("history: fetched from a peer"),
  former: rareBranch("history: taken from the former state"),
};

export class HistoryFetcher {
  readonly exchange: HistoryExchange;
  readonly #context: Context;
  readonly #closed = new AbortController();
  readonly #formers: FormerHistories;
  #progressAt: number;
  #roundsInVain = 0;
  #dueAt = 0;
  #isRunning = false;
  /** Whether fetched changes are in no checkpoint yet, so that a restart would lose them. */
  #isUnsaved = false;
  /** The index of that checkpoint. It counts once the log refers to it. */
  #savedAt = 0;

  constructor(context: Context) {
    this.#context = context;
    this.#formers = context.formers;
    this.#progressAt = context.clock.now();
    this.exchange = new HistoryExchange(context);
  }

  get isFetching(): boolean {
    return this.#isSaving || (this.#wantsMore && this.#roundsInVain < ROUNDS_MAX);
  }

  /** Called just before a snapshot replaces `state`. */
  replacing(state: KvState): void {
    const { clock, replica } = this.#context;
    [this.#progressAt, this.#roundsInVain, this.#dueAt] = [clock.now(), 0, 0];
    // The history of a wrong state may be wrong too.
    if (replica.needsRepair) return this.#formers.drop(() => true);
    if (state.history.sizeBytes === 0 || this.#formers.all.length === FORMER.countMax) return;
    if (!state.needsConversion) this.#formers.add(state.keepHistory());
  }

  /** Called when a peer has connected, which may have what the others lack. */
  connected(): void {
    this.#dueAt = 0;
  }

  close(): void {
    this.#closed.abort();
    this.exchange.close();
  }

  tick(): void {
    const { clock, state, replica } = this.#context;
    const wantsMore = this.#wantsMore;
    const isOver = !this.#mayKeepMore || clock.now() > this.#progressAt + FORMER.idleMs;
    this.#formers.drop(({ history }) =>
      isOver || (!this.#isSaving && (!wantsMore || history.floor >= state().history.floor))
    );
    if (this.#isRunning || clock.now() < this.#dueAt || !replica.isCurrent) return;
    if ((!wantsMore && !this.#isUnsaved) || !state().history.isMeasured) return;
    this.#isRunning = true;
    void this.#round(state()).then(() => this.#isRunning = false);
  }

  get #isSaving(): boolean {
    return this.#isUnsaved || this.#context.retention.newestIndex < this.#savedAt;
  }

  get #mayKeepMore(): boolean {
    const { eraser, historyLimits } = this.#context;
    return eraser.status?.step === undefined && historyLimits.hasRoomToFetch;
  }

  get #wantsMore(): boolean {
    const { time } = this.#context;
    const state = this.#context.state();
    const { floor, floorCause, floorTimeMs, ageMsMax } = state.history;
    return floor > 0 && floorCause !== "age" && floorCause !== "size" && !state.isClosed &&
      !state.needsConversion && floor > ERASURE.revision(state) &&
      this.#mayKeepMore &&
      time.certainAgeMs(floorTimeMs) <= ageMsMax;
  }

  async #round(state: KvState): Promise<void> {
    const { clock, log, snapshots, isStopped } = this.#context;
    const { floor } = state.history;
    this.#dueAt = Infinity;
    await this.#fetch(state);
    if (isStopped() || state.isClosed) return;
    if (state.history.floor < floor) log.info("history fetched", { oldest: state.history.floor });
    const { applied } = state;
    if (this.#isUnsaved && await snapshots.renew(applied)) {
      [this.#isUnsaved, this.#savedAt] = [false, applied];
    }
    const pauseMs = Math.min(RETRY_MS.max, RETRY_MS.min * 2 ** this.#roundsInVain++);
    this.#dueAt = Math.min(this.#dueAt, clock.now() + pauseMs);
  }

  async #fetch(state: KvState): Promise<void> {
    const { clock, time, replica, isStopped } = this.#context;
    const [{ history, values }, erasedUntil] = [state, ERASURE.revision(state)];
    const { signal } = this.#closed;
    const rest = pauseWhenBusy(this.#context, { hasTinySteps: true, signal });
    const pause = async () => {
      await rest();
      return (await values.room({ waitsForSpace: false })).ok && !isStopped() && !state.isClosed &&
        !replica.needsRepair && ERASURE.revision(state) === erasedUntil && this.#wantsMore;
    };
    const isExpired = (timeMs: number) => time.certainAgeMs(timeMs) > history.ageMsMax;
    const backfill = state.backfill({ erasedUntil, isExpired, pause });
    const peers = this.#peers();
    while (await pause()) {
      const former = this.#formers.all.find(({ applied, history: { floor } }) =>
        floor < history.floor && history.floor <= applied
      );
      const source = former ? historySource(former) : peers[0] && this.exchange.sourceAt(peers[0]);
      if (!source) break;
      if (await backfill.extend(source)) {
        FETCHED[former ? "former" : "peer"]();
        [this.#isUnsaved, this.#roundsInVain, this.#progressAt] = [true, 0, clock.now()];
      } else if (!former) peers.shift();
      else if (await pause()) this.#formers.drop((one) => one === former);
    }
    backfill.close();
  }

  /** The leader is asked last, because it has the most to do. */
  #peers(): NodeId[] {
    const { raft, links, self } = this.#context;
    return memberIds(raft.membership).filter((id) => id !== self && links.isConnected(id))
      .sort((a, b) => Number(a === raft.leader) - Number(b === raft.leader));
  }
}

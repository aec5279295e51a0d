/** Turns times and ages into revisions, and explains why a moment is out of reach. */

import { type Clock, err, ok, pollUntil, sleep } from "../../../base/mod.ts";
import { type Moment, timeText } from "../../../model/mod.ts";
import {
  ERASURE,
  lastRevisionOfItem,
  type Revision,
  revisionAtTime,
  type TimeJump,
} from "../../../state/kv/mod.ts";
import type { Replica } from "../../../node/mod.ts";
import type { ClusterView, HistoryStatus } from "../../../model/wire/mod.ts";
import type { Caller } from "../access.ts";
import type { Commands } from "../commands.ts";
import {
  type Answer,
  refusal,
  REFUSALS,
  type ServiceError,
  UNREADABLE_HISTORY,
} from "../errors.ts";
import { linearize } from "../linearize.ts";

export type MomentsOptions = {
  readonly replica: Replica;
  readonly clock: Clock;
  readonly commands: Commands;
  readonly clusterView: () => Promise<ClusterView>;
};

type Reach = Pick<HistoryStatus, "oldestRevision" | "sinceMs">;

/** A client's clock may be ahead by this much, so a time so near in the future is waited for. */
const AHEAD_MS_MAX = 2_000;
const POLL_MS = 5;

export class Moments {
  readonly #options: MomentsOptions;

  constructor(options: MomentsOptions) {
    this.#options = options;
  }

  /**
   * The oldest revision that may be read. During an erasure this is above the floor of the
   * history, which keeps the erased changes for a moment so that running watches can read them.
   */
  get oldest(): Revision {
    const { replica } = this.#options;
    const [{ floor }, erased] = [replica.state.history, ERASURE.revision(replica.state)];
    return floor < erased && replica.status().erasure?.step !== undefined ? erased : floor;
  }

  /** The revision at `moment`. The state must be as current as the request needs it. */
  async resolve(moment: Moment): Answer<Revision> {
    const { replica } = this.#options;
    if (typeof moment === "number") {
      if (moment > replica.state.applied) return err(REFUSALS.futureRevision);
      return moment < this.oldest ? err(await this.#tooOld()) : ok(moment);
    }
    const nowMs = replica.clusterTimeMs;
    const isAge = "ageMs" in moment;
    const timeMs = isAge ? Math.max(0, nowMs - moment.ageMs) : moment.timeMs;
    if (timeMs > nowMs + AHEAD_MS_MAX) {
      const detail = `${timeText(timeMs)} is in the future; the cluster's time is ${
        timeText(nowMs)
      }.`;
      return err(refusal("revisionFuture", detail));
    }
    const failed = await this.#awaitWritesUntil(timeMs);
    if (failed !== null) return err(failed);
    const found = await revisionAtTime(replica.state, { timeMs, isAge });
    if (found.ok) return await this.resolve(found.value);
    if (found.error === "forgotten") return err(await this.#tooOld());
    return err(found.error === "unreadable" ? UNREADABLE_HISTORY : ambiguous(found.error));
  }

  /**
   * Like `resolve`, for reading one key. A revision from before the history is accepted too, if the
   * key kept its item until the history began. The result is then a later revision with that item.
   */
  async resolveForKey(
    moment: Moment,
    { caller, key }: { readonly caller: Caller; readonly key: Uint8Array },
  ): Answer<Revision> {
    const { commands, replica: { state } } = this.#options;
    if (typeof moment !== "number" || moment >= this.oldest) {
      return await this.resolve(moment);
    }
    const { pause } = commands.turnsOf(caller);
    return await this.resolve(
      await lastRevisionOfItem(state, { key, revision: moment, pause }) ?? moment,
    );
  }

  /** Adds to the error for a revision that is too old how far the nodes reach back. */
  async explain(error: ServiceError): Promise<ServiceError> {
    return error.code === "revisionCompacted" ? await this.#tooOld() : error;
  }

  /**
   * A write gets its time before it is committed. So unless a later one is applied already, the
   * writes up to `timeMs` may still be on their way, or this node may have missed them.
   */
  async #awaitWritesUntil(timeMs: number): Promise<ServiceError | null> {
    const { replica, clock, commands } = this.#options;
    const hasLater = () => replica.state.timeMs > timeMs;
    if (hasLater()) return null;
    if (timeMs >= replica.clusterTimeMs) await sleep(clock, timeMs + 1 - replica.clusterTimeMs);
    const deadlineAt = commands.deadline();
    const failed = await linearize(replica, deadlineAt);
    if (failed !== null) return failed;
    const { lastIndex } = replica.status();
    const isApplied = () => hasLater() || replica.state.applied >= lastIndex;
    return await pollUntil(clock, isApplied, { pollMs: POLL_MS, deadlineAt })
      ? null
      : refusal("timeout", "The writes of that time have not been applied yet.");
  }

  async #tooOld(): Promise<ServiceError> {
    const { replica, clusterView } = this.#options;
    if (replica.state.isClosed) return REFUSALS.compacted;
    const [floor, { floorTimeMs }] = [this.oldest, replica.state.history];
    if (floor === 0) {
      return refusal(
        "parameterInvalid",
        `The cluster did not exist before ${timeText(floorTimeMs)}.`,
      );
    }
    const own: Reach = { oldestRevision: floor, ...floorTimeMs > 0 && { sinceMs: floorTimeMs } };
    let [longest, other, hint] = [own, "", ""];
    for (const { id, clientAddress, status } of (await clusterView()).members) {
      if (id === replica.id && status?.history?.isFetching) {
        hint = " It is still fetching more, so try again soon.";
      }
      if (floor === ERASURE.revision(replica.state)) break;
      if (
        status?.history === undefined || status.history.oldestRevision >= longest.oldestRevision
      ) {
        continue;
      }
      longest = status.history;
      other = `, and that of ${id} at ${clientAddress} to ${reachText(longest)}`;
    }
    const detail = `The history of ${replica.id} reaches back to ${reachText(own)}${other}.${hint}`;
    return refusal("revisionCompacted", detail);
  }
}

function reachText({ oldestRevision, sinceMs }: Reach): string {
  return `revision ${oldestRevision}${sinceMs === undefined ? "" : ` (${timeText(sinceMs)})`}`;
}

function ambiguous({ revision, fromMs, toMs }: TimeJump): ServiceError {
  return refusal(
    "parameterInvalid",
    `The cluster's time was set back from ${timeText(fromMs)} to ${timeText(toMs)} at revision ` +
      `${revision}, so this time does not name one moment; give a revision.`,
  );
}

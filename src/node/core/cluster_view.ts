/** Asks members for their report or their status over the links, with a time limit. */

import { jsonObjectOf, limits, sleep } from "../../base/mod.ts";
import { healthProblemOf, type MemberWithHealthReport } from "../../model/mod.ts";
import type { PeerReport } from "../../consensus/peers/mod.ts";
import type { Index, NodeId } from "../../consensus/raft/mod.ts";
import type { NodeStatus } from "../../model/wire/mod.ts";
import type { NodeContext } from "./context.ts";
import { Questions } from "./questions.ts";

type Context = NodeContext & {
  /** Returns this node's own report, as another member would get it. */
  readonly onOwnRequest: () => PeerReport;
};

/** `isDiskUnproven`: the time was over before the member's disk had answered. */
export type CheckedReport = PeerReport & { readonly isDiskUnproven?: true };

/** The timeout of a request. The election timeout is used instead if it is shorter. */
const ANSWER_MS_MAX = 500;
/** `check` polls a member's report with exponential backoff between these two pauses. */
const PAUSE_MS_MIN = 2;
const PAUSE_MS_MAX = 100;
/** How long `check` polls: long enough for a member with a hung disk to report the stall. */
const CHECK_MS_MAX = limits.diskStallMs + 2 * PAUSE_MS_MAX;

export class ClusterView {
  readonly #context: Context;
  readonly #reports: Questions<PeerReport>;
  readonly #statuses: Questions<NodeStatus>;
  readonly #timeoutMs: number;

  constructor(context: Context) {
    this.#context = context;
    this.#reports = new Questions(context);
    this.#statuses = new Questions(context);
    this.#timeoutMs = Math.min(ANSWER_MS_MAX, context.node.timing.electionTimeoutMs);
  }

  /**
   * Gets the report of a member, which may be this node, with evidence of whether its disk works.
   * Polls until the report shows a recent sync or a stalled disk. If time runs out first, the
   * result has `isDiskUnproven`. Returns undefined if the member does not answer.
   */
  async check(member: NodeId, deadlineAt = Infinity): Promise<CheckedReport | undefined> {
    const { clock, self, onOwnRequest } = this.#context;
    const askedAt = clock.now();
    const giveUpAt = Math.min(deadlineAt, askedAt + CHECK_MS_MAX);
    for (let pauseMs = PAUSE_MS_MIN;; pauseMs = Math.min(2 * pauseMs, PAUSE_MS_MAX)) {
      const report = member === self ? onOwnRequest() : await this.ask(member);
      if (report?.syncedAgoMs === undefined || report.diskStalledMs !== undefined) return report;
      if (clock.now() - report.syncedAgoMs > askedAt - limits.diskProofMs) return report;
      if (clock.now() >= giveUpAt) return { ...report, isDiskUnproven: true };
      await sleep(clock, pauseMs);
    }
  }

  /** The report of another member, or undefined if it did not answer in time. Never rejects. */
  ask(member: NodeId, timeoutMs = this.#timeoutMs): Promise<PeerReport | undefined> {
    return this.#reports.ask(member, (id) => ({ kind: "reportRequest", id }), timeoutMs);
  }

  /** Like `ask`, for the status that operators see. */
  askStatus(member: NodeId): Promise<NodeStatus | undefined> {
    return this.#statuses.ask(member, (id) => ({ kind: "statusRequest", id }), this.#timeoutMs);
  }

  onReport(from: NodeId, id: number, report: PeerReport): void {
    this.#reports.answered(from, id, report);
  }

  /** Other versions may send more or fewer fields. */
  onStatus(from: NodeId, id: number, json: Uint8Array): void {
    const status = jsonObjectOf(json);
    this.#statuses.answered(from, id, "id" in status ? status as NodeStatus : undefined);
  }

  close(): void {
    this.#reports.giveUp();
    this.#statuses.giveUp();
  }
}

/**
 * Returns null if a member is healthy and has applied the log up to `commit`, or else its problem.
 * `report` is the member's answer to {@link ClusterView.check}. `leader` holds the leader's report,
 * which can reveal a broken link that the member has not noticed yet.
 */
export function checkReadiness(
  report: CheckedReport | undefined,
  commit: Index,
  leader?: MemberWithHealthReport,
): string | null {
  // A drained node is about to be stopped, so it is not ready, however healthy it is.
  if (report?.drained === true) return "is drained";
  const followed = report?.leader ? { id: report.leader } : undefined;
  const problem = healthProblemOf({ id: report?.id ?? "", status: report }, leader ?? followed);
  if (report === undefined || problem !== null) return problem?.text ?? null;
  if (report.leader === null) return "knows no leader";
  if (report.isDiskUnproven === true) return "has a disk that has not answered yet";
  const missing = commit - report.applied;
  return missing > 0 ? `is ${missing} entries behind` : null;
}

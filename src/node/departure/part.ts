/** The part that gives up leadership and clients: for a better leader, for a drain, and for a stop. */

import { sleep, untilDeadline } from "../../base/mod.ts";
import type { Backups } from "../backups/backups.ts";
import { failures } from "../core/failures.ts";
import type { Scrubber } from "../maintenance/scrubber.ts";
import type { SnapshotPart } from "../snapshots/part.ts";
import type { RequestPart } from "../writes/part.ts";
import { Drain } from "./drain.ts";
import { LeaderPriority } from "./leader_priority.ts";
import { finishRequests, needsBalancerNotice } from "./shutdown.ts";

type Context =
  & Omit<ConstructorParameters<typeof Drain>[0], "priority">
  & Pick<SnapshotPart, "largeDeletes" | "retention" | "snapshots">
  & {
    readonly backups: Backups | undefined;
    readonly requests: RequestPart;
    readonly scrubber: Scrubber;
  };

export class DeparturePart {
  readonly priority: LeaderPriority;
  readonly drain: Drain;
  readonly #context: Context;

  constructor(context: Context) {
    this.#context = context;
    const priority = this.priority = new LeaderPriority(context);
    this.drain = new Drain({ ...context, priority });
  }

  tick(): void {
    this.#handOverIfUnfit();
    this.priority.tick();
  }

  /**
   * Hands leadership over, and finishes open requests for at most `timeoutMs`.
   *
   * With `dismissClients`, new requests are still served during two initial steps. First, load
   * balancers, if any, get half of `timeoutMs` to notice the shutdown. Then `dismissClients` gets
   * half of the remaining time to send the clients away.
   */
  async finish(timeoutMs: number, dismissClients?: () => Promise<void>): Promise<void> {
    const { backups, clock, raft, requests, retention, scrubber, serving, snapshots } =
      this.#context;
    backups?.beginStop();
    const deadlineAt = clock.now() + timeoutMs;
    const finish = (ms: number) =>
      finishRequests(this.#context, () => this.priority.resign() || raft.transfer(), ms);
    if (dismissClients !== undefined) {
      serving.report({ stopping: failures.stopping(null) });
      const noticeMs = needsBalancerNotice(this.#context) ? timeoutMs / 2 : 0;
      const servingMs = noticeMs + (timeoutMs - noticeMs) / 2;
      const closing = noticeMs > 0 ? sleep(clock, noticeMs).then(dismissClients) : dismissClients();
      const dismissed = untilDeadline(clock, closing, clock.now() + servingMs);
      await Promise.all([dismissed, finish(servingMs)]);
    }
    requests.refuseWrites();
    await finish(deadlineAt - clock.now());
    await backups?.continuous?.saveLast();
    // A damaged log segment is deleted in the background once a snapshot covers it. That deletion
    // must finish before the node stops, or the next start would fail on the damage.
    if (scrubber.hasUnrepaired) await retention.finishDrop(deadlineAt);
    await snapshots.takeBeforeStop(deadlineAt);
  }

  #handOverIfUnfit(): void {
    const { directory, largeDeletes, node, raft, serving } = this.#context;
    if (raft.role !== "leader") return;
    if (serving.beginsHandover()) this.drain.handOver();
    // A leader whose disk has stalled transfers leadership, because its unsynced log cannot help to
    // commit entries. The check is skipped just after a large delete: such a delete blocks the
    // event loop, so that even a healthy disk's sync looks slow.
    const stalledMs = largeDeletes.isRecent ? 0 : directory.wal.status().pendingSyncMs;
    if (stalledMs > node.timing.electionTimeoutMs && raft.transfer()) {
      const reason = `a sync of its disk has taken ${Math.round(stalledMs)} ms so far`;
      node.ports.log.warn("handing leadership over", { reason });
    }
  }
}

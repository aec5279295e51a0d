/**
 * Avoids elections during the delete of a large range, which can block each node for seconds. If
 * the nodes applied it one after another, each newly elected leader would block and be replaced in
 * turn. So the leader announces the commit before it applies the entry, and all nodes block at the
 * same time. Nodes that finish first then wait longer than usual for the others.
 *
 * A large delete also restarts a snapshot that is being written, because the snapshot's frozen view
 * of the state would keep all the deleted items in memory.
 */

import { limits } from "../../base/mod.ts";
import type { Entry, Index } from "../../consensus/raft/mod.ts";
import type { NodeContext } from "../core/context.ts";
import type { Snapshots } from "./snapshots.ts";

/**
 * How long the leader waits before applying a large delete, so that the new commit index is sent to
 * the followers before the delete blocks the leader.
 */
const SEND_MS = 5;
const LOGGED_MS_MIN = 500;
/** A running snapshot is restarted only if a delete may remove more than this share of items. */
const KEPT_SHARE_MAX = 1 / 4;

type Context = Pick<NodeContext, "self" | "clock" | "log" | "raft" | "state" | "input"> & {
  readonly snapshots: Snapshots;
};

export class LargeDeletes {
  readonly #context: Context;
  #announcedCommit: Index = 0;
  #isSending = false;
  #lastTick = { at: 0, items: 0 };
  #recentUntil = -Infinity;

  constructor(context: Context) {
    this.#context = context;
  }

  /** Whether this node has just applied a large delete. Other nodes may still be blocked by it. */
  get isRecent(): boolean {
    return this.#context.clock.now() < this.#recentUntil;
  }

  /**
   * Called before `entry` is applied. Returns true if the entry must wait, because this leader is
   * still telling the followers that a large delete is committed.
   *
   * Just before a large delete is applied, this also restarts a running snapshot if possible. That
   * snapshot would keep the deleted items in memory.
   */
  holdsBack(entry: Entry): boolean {
    if (this.#announces(entry)) return true;
    const { snapshots, state } = this.#context;
    const mayRestart = entry.kind === "command" && snapshots.canRestart;
    if (mayRestart && state().mayTakeLong(entry.payload, KEPT_SHARE_MAX)) snapshots.restart();
    return false;
  }

  /**
   * On the leader, sends the commit index to the followers before a large delete is applied.
   * Returns true while the delete must wait for those messages to go out.
   */
  #announces({ index, kind, payload }: Entry): boolean {
    const { clock, raft, state, input } = this.#context;
    if (this.#isSending) return true;
    if (raft.role !== "leader" || index <= this.#announcedCommit) return false;
    if (kind !== "command" || !state().mayTakeLong(payload)) return false;
    input(() => raft.announceCommit());
    [this.#announcedCommit, this.#isSending] = [Math.max(index, raft.commit), true];
    clock.after(SEND_MS, () => input(() => this.#isSending = false));
    return true;
  }

  /**
   * Detects a large delete by the drop in the item count. The same delete probably blocks the other
   * voters, so their silence is tolerated for a while. For example, if this node was blocked for 2
   * s, Raft treats the other voters as alive for the next 2 s.
   */
  tick(): void {
    const { self, clock, log, raft, state } = this.#context;
    const [last, at, items] = [this.#lastTick, clock.now(), state().size];
    this.#lastTick = { at, items };
    if (last.items - items > limits.transactionItemsMax) {
      this.#recentUntil = at + Math.min(at - last.at, limits.linkSilenceMsMax);
      const fields = { items: last.items - items, ms: Math.round(at - last.at) };
      if (fields.ms >= LOGGED_MS_MIN) log.warn("a large delete has paused this node", fields);
    }
    if (!this.isRecent) return;
    for (const { id } of raft.membership.voters) if (id !== self) raft.transferring(id, "from");
  }
}

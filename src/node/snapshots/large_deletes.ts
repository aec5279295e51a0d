/**
 * Avoids elections while a large range is deleted, which can block each node for seconds. If nodes
 * blocked one after another, each new leader would time out in turn. So the leader announces the
 * commit before it applies the entry, and nodes that finish first wait longer for the others.
 *
 * A snapshot that is being written would keep all the deleted items in memory, so it begins anew.
 */

import { limits } from "../../base/mod.ts";
import type { Entry, Index } from "../../raft/mod.ts";
import type { NodeContext } from "../core/context.ts";
import type { Snapshots } from "./snapshots.ts";

/** How long the leader delays the delete, so that its commit announcement is sent first. */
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

  /** Whether this node has just deleted a large range, which others may still be doing. */
  get isRecent(): boolean {
    return this.#context.clock.now() < this.#recentUntil;
  }

  /** Prepares for `entry` to be applied, or returns true if it has to wait. */
  holdsBack(entry: Entry): boolean {
    if (this.#announces(entry)) return true;
    const { snapshots, state } = this.#context;
    const mayRestart = entry.kind === "command" && snapshots.canRestart;
    if (mayRestart && state().mayTakeLong(entry.payload, KEPT_SHARE_MAX)) snapshots.restart();
    return false;
  }

  /** Announces the commit of a large delete, and returns true until the leader may apply it. */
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
   * After a large delete, the other voters are probably blocked by it too. So Raft is told to treat
   * them as alive, for as long again as the delete has blocked this node.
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

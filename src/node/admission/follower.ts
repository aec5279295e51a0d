/** Decides which of the leader's entries a follower stores when its disk is short of space. */

import { decodeCommand, writesValues } from "../../state/kv/mod.ts";
import type { Append, Entry } from "../../consensus/raft/mod.ts";
import type { NodeContext } from "../core/context.ts";
import type { Cleaner } from "../maintenance/cleaner.ts";
import type { ReplacedValues } from "../maintenance/replaced_values.ts";
import type { LogRetention } from "../snapshots/retention.ts";
import { COPIES } from "../space/budget.ts";
import type { DiskSpace } from "../space/space.ts";

type Context = NodeContext & {
  readonly space: DiskSpace;
  readonly cleaner: Cleaner;
  readonly retention: LogRetention;
  readonly replacedValues: ReplacedValues;
};

const DEFER_MS_MAX = 4_000;

export class FollowerAdmission {
  readonly #context: Context;
  /**
   * Set when this follower starts dropping entries while it frees disk space. The timeout
   * `DEFER_MS_MAX` counts from `since`, and restarts with each cleaned file and each checkpoint.
   */
  #deferring: { readonly since: number; readonly progress: number } | null = null;
  /**
   * Whether the next entries to append write values. This is remembered from the last message that
   * contained them, because the follower may have dropped that message.
   */
  #hasNextValues = false;

  constructor(context: Context) {
    this.#context = context;
  }

  /**
   * Returns the part of `message` to pass to Raft, or null. While this follower cannot store
   * commands, the message is cut off before the first new command. The leader resends the rest.
   */
  admit(message: Append): Append | null {
    const { replacedValues, replica, space, state } = this.#context;
    if (space.isFull) replica.takeUnstored(message, state().applied);
    else if (!replacedValues.isIncomplete && !this.#defers(message)) return message;
    return replica.storablePart(message);
  }

  /**
   * Whether to drop `entries` for now. The leader will resend them. A follower without room drops
   * entries while it frees disk space, to protect its reserve. The leader does not protect it,
   * because the leader accepts writes whenever a majority has room.
   *
   * The follower accepts entries again if it has made no progress for `DEFER_MS_MAX`. This avoids a
   * deadlock: freeing space needs a checkpoint, which may be waiting for more entries to commit.
   */
  #defers({ previous, entries }: Append): boolean {
    const { cleaner, clock, raft, retention, space } = this.#context;
    const bytes = entries.reduce((sum, one) => sum + one.payload.length, 0);
    if (space.admit(COPIES * bytes) || !(cleaner.isRunning || retention.isFreeing)) {
      this.#deferring = null;
      return false;
    }
    // If earlier entries were dropped, this message may start beyond the end of the log. Keep
    // dropping such messages until the earlier entries can be stored. Otherwise Raft would reject
    // the message, and the leader would at once resend entries that still do not fit.
    const isAfterGap = this.#deferring !== null && previous.index > raft.status.last.index;
    if (!isAfterGap) this.#hasNextValues = entries.some(hasValues);
    if (!retention.canFreeLog && !this.#hasNextValues) return false;
    const progress = cleaner.cleanedFiles + retention.newestIndex;
    if (this.#deferring?.progress !== progress) {
      this.#deferring = { since: clock.now(), progress };
    }
    return clock.now() - this.#deferring.since < DEFER_MS_MAX;
  }
}

export function hasValues({ kind, payload }: Pick<Entry, "kind" | "payload">): boolean {
  if (kind !== "command") return false;
  const decoded = decodeCommand(payload);
  return !decoded.ok || writesValues(decoded.value);
}

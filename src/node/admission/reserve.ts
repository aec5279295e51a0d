/**
 * When the disks have only their reserve left, a leader accepts only commands that write no values,
 * such as deletes. Even those enlarge the log, and some enlarge the next checkpoint. This file
 * limits them, so that the next checkpoint still fits.
 */

import {
  actionKindOf,
  decodeCommand,
  deletesAtLeast,
  recordsChangedBy,
} from "../../state/kv/mod.ts";
import type { NodeContext } from "../core/context.ts";
import { failures } from "../core/failures.ts";
import type { Failure } from "../core/types.ts";
import type { LogRetention } from "../snapshots/retention.ts";
import type { Snapshots } from "../snapshots/snapshots.ts";
import { REMEMBERED_COPIES } from "../space/budget.ts";
import type { DiskSpace } from "../space/space.ts";

type Context = NodeContext & {
  readonly space: DiskSpace;
  readonly snapshots: Snapshots;
  readonly retention: LogRetention;
};

/**
 * A command of at most `bytesMax` bytes, such as a lease renewal, counts as short. Short commands
 * have their own allowance of `ownBytes` in the reserve, so long commands cannot starve them.
 */
const SHORT = { bytesMax: 4 * 1024, ownBytes: 512 * 1024 };
/** How much the idempotency results, leases and records may grow while there is no room. */
const GROWTH_BYTES_MAX = 256 * 1024;
/**
 * A delete with an idempotency key has its result stored in the checkpoint. This is the size of
 * that result, without the idempotency key.
 */
const REQUEST_BYTES = 32;

export class ReserveAdmission {
  readonly #context: Context;
  /**
   * The bytes of the commands admitted into the reserve. `shortBytes` counts only short commands.
   * Both add up while the node waits for a log compaction to free space. At any other time, each
   * tick resets them.
   */
  #used = { bytes: 0, shortBytes: 0 };
  /** The size of the idempotency results, leases and records when the room ran out. */
  #growthBaseBytes = Infinity;

  constructor(context: Context) {
    this.#context = context;
  }

  tick(): void {
    const { raft, retention, space } = this.#context;
    if (raft.role !== "leader" && !space.isLow) this.sawRoom();
    if (this.#used.bytes > 0 && !retention.isFreeing) this.#used = { bytes: 0, shortBytes: 0 };
  }

  sawRoom(): void {
    this.#growthBaseBytes = Infinity;
  }

  admit(command: Uint8Array): Failure | null {
    const { raft, snapshots, space, state } = this.#context;
    const { uncountedBytes } = state();
    this.#growthBaseBytes = Math.min(this.#growthBaseBytes, uncountedBytes);
    if (uncountedBytes > this.#growthBaseBytes + GROWTH_BYTES_MAX && this.#onlyGrows(command)) {
      const reason = "the disks are too full for more leases and idempotency keys, " +
        "but deletes of whole prefixes or of large items still work, and free space";
      return failures.diskFull(reason, raft.leader);
    }
    const [used, isShort] = [this.#used, command.length <= SHORT.bytesMax];
    const fits = used.bytes + command.length <= space.deleteBytesMax ||
      (isShort && used.shortBytes < SHORT.ownBytes) ||
      (used.bytes === 0 && command.length <= space.cleanableBytes);
    // While checkpoints fail, a command is admitted even beyond these limits, because only more
    // deletes can make the next checkpoint small enough to fit.
    if (!fits && snapshots.failure === undefined) {
      return failures.overloaded("deletes on a full disk", raft.leader);
    }
    used.bytes += command.length;
    if (isShort) used.shortBytes += command.length;
    return null;
  }

  /**
   * Whether the command may use more disk space than it frees. True for a lease grant. Also true if
   * storing the command's idempotency key takes more bytes than the command deletes. Changes of
   * records are exempt, so that the cluster can still be administered.
   */
  #onlyGrows(encoded: Uint8Array): boolean {
    const decoded = decodeCommand(encoded);
    if (!decoded.ok) return false;
    const command = decoded.value;
    const action = actionKindOf(command);
    if (action !== undefined) return action === "grant";
    const isOfRecords = recordsChangedBy(command).length > 0;
    if (command.named === undefined || isOfRecords) return false;
    const bytes = REMEMBERED_COPIES * (command.named.name.length + REQUEST_BYTES);
    return !deletesAtLeast(command, bytes, this.#context.state());
  }
}

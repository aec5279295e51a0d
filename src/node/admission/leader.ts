/**
 * Decides whether the cluster has enough disk space for the leader to accept a command. If the
 * leader or too many voters lack room, only commands that write no values, such as deletes, are
 * accepted.
 */

import {
  decodeCommand,
  isEncodedTransaction,
  type ValueUse,
  valueUseOf,
} from "../../state/kv/mod.ts";
import type { Index } from "../../consensus/raft/mod.ts";
import type { NodeContext } from "../core/context.ts";
import { failures } from "../core/failures.ts";
import type { Failure } from "../core/types.ts";
import type { LogRetention } from "../snapshots/retention.ts";
import type { Snapshots } from "../snapshots/snapshots.ts";
import { COPIES, REMEMBERED_COPIES, REPORTED_ROOM_BYTES_MAX } from "../space/budget.ts";
import { type ClusterRoom, disksOf } from "../space/cluster_room.ts";
import type { BytesInFlight } from "../space/in_flight.ts";
import type { DiskSpace } from "../space/space.ts";
import { hasValues } from "./follower.ts";
import { PendingLengths } from "./pending_lengths.ts";
import { ReserveAdmission } from "./reserve.ts";

type Context = NodeContext & {
  readonly room: ClusterRoom;
  readonly space: DiskSpace;
  readonly inFlight: BytesInFlight;
  readonly snapshots: Snapshots;
  readonly retention: LogRetention;
};

const NO_USE: ValueUse = { rewritten: 0, returned: 0, added: new Map() };

export class LeaderAdmission {
  readonly #context: Context;
  readonly #pending = new PendingLengths();
  readonly #reserve: ReserveAdmission;

  constructor(context: Context) {
    this.#context = context;
    this.#reserve = new ReserveAdmission(context);
  }

  tick(): void {
    const { raft, state } = this.#context;
    this.#pending.dropUntil(raft.role === "leader" ? state().applied : Infinity);
    this.#reserve.tick();
  }

  /**
   * Subtracts the disk space that `command` needs from the room. Returns a failure if the command
   * is refused, and otherwise null. `index` is the log index that the command will get.
   */
  admit(command: Uint8Array, index: Index): Failure | null {
    const { raft, room, space } = this.#context;
    if (raft.role !== "leader" || room.refusal !== null) return null;
    const { rewritten, returned: remembered, added } = this.#valueUseOf(command);
    const extraBytes = rewritten + REMEMBERED_COPIES * remembered;
    const bytes = COPIES * command.length + extraBytes;
    // The result of a command with an idempotency key is stored for retries, and deleting keys does
    // not free that space. So stored results may fill only about half of the available space. For
    // example, if they take 10 MiB already, a new result must leave 10 MiB of room.
    const neededBytes = bytes + (remembered > 0 ? this.#rememberedBytes : 0);
    const fits = (!room.hasReports || room.lacking(neededBytes) === null) &&
      (remembered === 0 || !space.lacks(neededBytes));
    if (fits && space.admit(bytes)) {
      room.take(bytes);
      this.#reserve.sawRoom();
      this.#pending.add(index, added);
      if (extraBytes > 0) this.#context.inFlight.addExtra(index, extraBytes);
      return null;
    }
    return remembered > 0 || hasValues({ kind: "command", payload: command })
      ? this.#refusal(bytes, neededBytes)
      : this.#reserve.admit(command);
  }

  /**
   * Estimates the disk space that deleting keys cannot free. `uncountedBytes` is the size of
   * idempotency results, leases and records. `extraAfter` adds what pending commands will store.
   */
  get #rememberedBytes(): number {
    const { applied, uncountedBytes } = this.#context.state();
    return REMEMBERED_COPIES * uncountedBytes + this.#context.inFlight.extraAfter(applied);
  }

  #refusal(bytes: number, neededBytes: number): Failure {
    const { raft, room, space } = this.#context;
    const disks = space.lacks(neededBytes)
      ? "the leader's disk is"
      : disksOf(room.lacking(neededBytes) ?? []);
    const full = space.isLow || room.lacking(0) !== null
      ? "full"
      : space.lacks(bytes) || room.lacking(bytes) !== null
      ? "too full for a write of this size"
      : "too full to remember the values that this request returns";
    const reason = `${disks} ${full}, but deletes still work, and free space`;
    return failures.diskFull(reason, raft.leader);
  }

  /**
   * Estimates the bytes that a command writes beyond its own size: values that it rewrites, as an
   * append does, and values that it returns, if its result is stored for retries.
   *
   * While all disks have ample room, only transactions are decoded for this. Other commands add
   * comparatively little, and count as 0.
   */
  #valueUseOf(encoded: Uint8Array): ValueUse {
    const { room, space, state } = this.#context;
    const isAmple = !room.hasReports && space.roomBytes >= REPORTED_ROOM_BYTES_MAX;
    if (!space.hasReserve || (isAmple && !isEncodedTransaction(encoded))) return NO_USE;
    const decoded = decodeCommand(encoded);
    if (!decoded.ok) return NO_USE;
    this.#pending.dropUntil(state().applied);
    const use = valueUseOf(decoded.value, state(), this.#pending.byKey);
    return decoded.value.named ? use : { ...use, returned: 0 };
  }
}

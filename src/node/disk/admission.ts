/**
 * Decides whether the leader accepts a command, by the disk space that it will take. Without a
 * majority that has room, only commands that write no values are accepted, so that deletes work.
 */

import {
  decodeCommand,
  deletesAtLeast,
  isEncodedTransaction,
  type ValueUse,
  valueUseOf,
} from "../../kv/mod.ts";
import type { Index } from "../../raft/mod.ts";
import type { NodeContext } from "../context.ts";
import type { Failure } from "../types.ts";
import { failures } from "../writes/submission.ts";
import { type ClusterRoom, disksOf } from "./cluster_room.ts";
import { hasValues, REPORTED_ROOM_BYTES_MAX } from "./full_disk.ts";
import { PendingLengths } from "./pending_lengths.ts";
import { COPIES, type DiskSpace, REMEMBERED_COPIES } from "./space.ts";

type Context = NodeContext & {
  readonly room: ClusterRoom;
  readonly space: DiskSpace;
  readonly snapshots: { readonly isFreeing: boolean; readonly isFailing: boolean };
};

const NO_USE: ValueUse = { rewritten: 0, returned: 0, added: new Map() };
/** After this time, every node that keeps up has applied a command, or it was never appended. */
const HIDDEN_KEPT_MS = 10_000;
/** Commands within this time share a record, so that the list stays short. */
const HIDDEN_MERGED_MS = 10;
/** Short commands, such as renewals of leases, have a part of the reserve that long ones cannot take. */
const SHORT = { bytesMax: 4 * 1024, ownBytes: 512 * 1024 };
/** How much the remembered requests and leases may grow while there is no room. */
const GROWTH_BYTES_MAX = 256 * 1024;
/** What a remembered delete takes in a checkpoint, besides its name. */
const REQUEST_BYTES = 32;

export class DiskAdmission {
  readonly #context: Context;
  /** The latest admitted commands that write more than their size tells, oldest first. */
  #hidden: { index: Index; bytes: number; readonly at: number }[] = [];
  readonly #pending = new PendingLengths();
  /** The size of the commands that were admitted without room since the log was last short. */
  #reserveUsed = { bytes: 0, shortBytes: 0 };
  /** The size of the remembered requests and leases when the room ran out. */
  #growthBaseBytes = Infinity;

  constructor(context: Context) {
    this.#context = context;
  }

  tick(): void {
    const { clock, raft, snapshots, space, state } = this.#context;
    this.#pending.dropUntil(raft.role === "leader" ? state().applied : Infinity);
    if (raft.role !== "leader" && !space.isLow) this.#growthBaseBytes = Infinity;
    if (this.#reserveUsed.bytes > 0 && !snapshots.isFreeing) {
      this.#reserveUsed = { bytes: 0, shortBytes: 0 };
    }
    this.#hidden = this.#hidden.filter(({ at }) => clock.now() < at + HIDDEN_KEPT_MS);
  }

  /** What the admitted commands after `index` will write beyond their own size. */
  hiddenBytesAfter(index: Index): number {
    return this.#hidden.reduce((sum, one) => one.index > index ? sum + one.bytes : sum, 0);
  }

  /** Takes room for `command`, which gets the log index `index`, or says why it must be refused. */
  admit(command: Uint8Array, index: Index): Failure | null {
    const { raft, room, space } = this.#context;
    if (raft.role !== "leader" || room.refusal !== null) return null;
    const { rewritten, returned: remembered, added } = this.#valueUseOf(command);
    const hiddenBytes = rewritten + REMEMBERED_COPIES * remembered;
    const bytes = COPIES * command.length + hiddenBytes;
    // Deletes do not free remembered results, so these must leave as much room as they take.
    const neededBytes = bytes + (remembered > 0 ? this.#rememberedBytes : 0);
    const fits = (!room.hasReports || room.lacking(neededBytes) === null) &&
      (remembered === 0 || !space.lacks(neededBytes));
    if (fits && space.admit(bytes)) {
      room.take(bytes);
      this.#growthBaseBytes = Infinity;
      this.#pending.add(index, added);
      if (hiddenBytes > 0) this.#addHidden(index, hiddenBytes);
      return null;
    }
    return remembered > 0 || hasValues({ kind: "command", payload: command })
      ? this.#refusal(bytes, neededBytes)
      : this.#admitToReserve(command);
  }

  /** The disk space of the remembered results, with what is still to be applied. */
  get #rememberedBytes(): number {
    const { applied, uncountedBytes } = this.#context.state();
    return REMEMBERED_COPIES * uncountedBytes + this.hiddenBytesAfter(applied);
  }

  /**
   * Admits a command without values although there is no room. The next checkpoint must still fit,
   * so this limits how much that checkpoint and the log grow.
   */
  #admitToReserve(command: Uint8Array): Failure | null {
    const { raft, snapshots, space, state } = this.#context;
    const { uncountedBytes } = state();
    this.#growthBaseBytes = Math.min(this.#growthBaseBytes, uncountedBytes);
    if (uncountedBytes > this.#growthBaseBytes + GROWTH_BYTES_MAX && this.#onlyGrows(command)) {
      const reason = "the disks are too full for more leases and idempotency keys, " +
        "but deletes of whole prefixes or of large items still work, and free space";
      return failures.diskFull(reason, raft.leader);
    }
    const [used, isShort] = [this.#reserveUsed, command.length <= SHORT.bytesMax];
    const fits = used.bytes + command.length <= space.deleteBytesMax ||
      (isShort && used.shortBytes < SHORT.ownBytes) ||
      (used.bytes === 0 && command.length <= space.cleanableBytes);
    // If checkpoints fail anyway, only deletes can still make them small enough.
    if (!fits && !snapshots.isFailing) {
      return failures.overloaded("deletes on a full disk", raft.leader);
    }
    used.bytes += command.length;
    if (isShort) used.shortBytes += command.length;
    return null;
  }

  /** Whether the command adds to a checkpoint, and may free less. Administration is exempt. */
  #onlyGrows(encoded: Uint8Array): boolean {
    const decoded = decodeCommand(encoded);
    if (!decoded.ok) return false;
    const command = decoded.value;
    if ("action" in command) return command.action.kind === "grant";
    const isOfRecords = "mutations" in command &&
      command.mutations.some(({ kind }) => kind === "setRecord" || kind === "deleteRecord");
    if (command.named === undefined || isOfRecords) return false;
    const bytes = REMEMBERED_COPIES * (command.named.name.length + REQUEST_BYTES);
    return !deletesAtLeast(command, bytes, this.#context.state());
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

  #addHidden(index: Index, bytes: number): void {
    const [last, now] = [this.#hidden.at(-1), this.#context.clock.now()];
    if (last === undefined || now >= last.at + HIDDEN_MERGED_MS) {
      return void this.#hidden.push({ index, bytes, at: now });
    }
    last.index = Math.max(last.index, index);
    last.bytes += bytes;
  }

  /**
   * Returned values count only if they are remembered. Other commands than transactions are decoded
   * only while some node has little room.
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

/**
 * Decides whether the leader accepts a command, by the disk space that it will take. Without a
 * majority that has room, only commands that write no values are accepted, so that deletes work.
 */

import { decodeCommand, isEncodedTransaction, type ValueUse, valueUseOf } from "../../kv/mod.ts";
import type { Index } from "../../raft/mod.ts";
import type { NodeContext } from "../core/context.ts";
import { failures } from "../core/failures.ts";
import type { Failure } from "../core/types.ts";
import { type ClusterRoom, disksOf } from "./cluster_room.ts";
import { hasValues, REPORTED_ROOM_BYTES_MAX } from "./full_disk.ts";
import { PendingLengths } from "./pending_lengths.ts";
import { ReserveAdmission } from "./reserve_admission.ts";
import { COPIES, type DiskSpace, REMEMBERED_COPIES } from "./space.ts";

type Context = NodeContext & {
  readonly room: ClusterRoom;
  readonly space: DiskSpace;
  readonly snapshots: { readonly failure: unknown };
  readonly retention: { readonly isFreeing: boolean };
};

const NO_USE: ValueUse = { rewritten: 0, returned: 0, added: new Map() };
/** After this time, every node that keeps up has applied a command, or it was never appended. */
const HIDDEN_KEPT_MS = 10_000;
/** Commands within this time share a record, so that the list stays short. */
const HIDDEN_MERGED_MS = 10;

export class DiskAdmission {
  readonly #context: Context;
  /** The latest admitted commands that write more than their size tells, oldest first. */
  #hidden: { index: Index; bytes: number; readonly at: number }[] = [];
  readonly #pending = new PendingLengths();
  readonly #reserve: ReserveAdmission;

  constructor(context: Context) {
    this.#context = context;
    this.#reserve = new ReserveAdmission(context);
  }

  tick(): void {
    const { clock, raft, state } = this.#context;
    this.#pending.dropUntil(raft.role === "leader" ? state().applied : Infinity);
    this.#reserve.tick();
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
      this.#reserve.sawRoom();
      this.#pending.add(index, added);
      if (hiddenBytes > 0) this.#addHidden(index, hiddenBytes);
      return null;
    }
    return remembered > 0 || hasValues({ kind: "command", payload: command })
      ? this.#refusal(bytes, neededBytes)
      : this.#reserve.admit(command);
  }

  /** The disk space of the remembered results, with what is still to be applied. */
  get #rememberedBytes(): number {
    const { applied, uncountedBytes } = this.#context.state();
    return REMEMBERED_COPIES * uncountedBytes + this.hiddenBytesAfter(applied);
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

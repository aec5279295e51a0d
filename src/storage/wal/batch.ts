/**
 * Encodes queued writes as frames. A frame contains as many whole writes as fit. A write that is
 * too large for one frame is split between entries. This is safe: all records before the entries
 * are in the first part, so the log is valid after each part, and the write is reported only when
 * the last part is durable.
 */

import { assert, invariant, limits } from "../../base/mod.ts";
import type { Index, LogWrite } from "../../consensus/raft/mod.ts";
import type { FrameWriter } from "../format/frame.ts";
import type { LogMetadata } from "../format/log_shape.ts";
import {
  hasNoRecords,
  type LogRecord,
  logWriteToRecords,
  recordBytes,
  writeRecord,
} from "../format/records.ts";

/** The contents of one frame (a checksummed, synced unit) of the write-ahead log. */
export type WalFrameBatch = {
  /** The writes whose last record is in this frame. */
  readonly writes: readonly LogWrite[];
  readonly entryCount: number;
  /** The largest index among the entries of the frame, or 0 if it has none. */
  readonly indexMax: Index;
  /** The size of the largest record, for which a full disk must have space before a retry. */
  readonly recordBytesMax: number;
};

/**
 * The writes that wait for the disk. The queue has no limit of its own, because every write of Raft
 * must be stored. A leader's limit on proposals, and on appends in flight, keeps it small.
 */
export class WriteQueue {
  #writes: LogWrite[] = [];
  /** The records of the first write that are not in a frame yet. Undefined if it is not split. */
  #rest: LogRecord[] | undefined;

  get length(): number {
    return this.#writes.length;
  }

  /** Whether a queued write contains commands, whose size depends on clients. */
  get hasCommands(): boolean {
    return this.#writes.some(({ entries }) => entries.some(({ kind }) => kind === "command"));
  }

  clear(): void {
    this.#writes = [];
    this.#rest = undefined;
  }

  push(write: LogWrite): void {
    const last = this.#writes.at(-1);
    assert(last === undefined || write.id > last.id, `write ${write.id} after ${last?.id}`);
    this.#writes.push(write);
  }

  /**
   * Removes and returns the writes at the front that contain no records. They only wait for the
   * writes before them. Call this only when the earlier writes are durable.
   */
  takeEmpty(): readonly LogWrite[] {
    if (this.#rest !== undefined) return [];
    const first = this.#writes.findIndex((write) => !hasNoRecords(write));
    return this.#writes.splice(0, first === -1 ? this.#writes.length : first);
  }

  /** Encodes queued writes as the next frame's payload, checking each record against `shape`. */
  take(frame: FrameWriter, shape: LogMetadata): WalFrameBatch {
    assert(this.#writes.length > 0, "there is something to write");
    const writer = frame.begin();
    let complete = 0;
    let entryCount = 0;
    let indexMax = 0;
    let recordBytesMax = 0;
    let full = false;
    while (!full && complete < this.#writes.length) {
      const write = this.#writes[complete] as LogWrite;
      const records = this.#rest ?? logWriteToRecords(write);
      let taken = 0;
      for (const record of records) {
        const isHead = record.kind !== "entry";
        const needed = !isHead ? recordBytes(record) : taken === 0 ? headBytes(records) : 0;
        full = frame.lengthBytes > 0 && frame.lengthBytes + needed > limits.walFrameBytesMax;
        if (full) break;
        const applied = shape.apply(record);
        invariant("W8", applied.ok, () => `write ${write.id}: ${applied.ok || applied.error}`);
        writeRecord(writer, record);
        recordBytesMax = Math.max(recordBytesMax, recordBytes(record));
        if (record.kind === "entry") {
          entryCount++;
          indexMax = Math.max(indexMax, record.entry.index);
        }
        taken++;
      }
      this.#rest = full ? records.slice(taken) : undefined;
      if (!full) complete++;
    }
    return { writes: this.#writes.splice(0, complete), entryCount, indexMax, recordBytesMax };
  }
}

/**
 * The size of a write's records other than entries. They must share one frame, because a commit
 * index must not be stored without the snapshot reference that follows it.
 */
function headBytes(records: readonly LogRecord[]): number {
  return records.reduce((sum, one) => one.kind === "entry" ? sum : sum + recordBytes(one), 0);
}

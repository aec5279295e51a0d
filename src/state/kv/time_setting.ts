/**
 * Corrections of cluster time, the replicated clock by which items expire. They are stored in the
 * setting `time` (format level 4). Leaders write uncorrected ("steady") time into commands, so
 * commands under way cannot undo a correction. Cluster time is steady time plus all corrections.
 *
 * ```
 * setting  sum of corrections i64 (ms), set back u64 (ms), count u16, then jumps, is moving u8,
 *          then a move; if time was ever set back, count u16, then those steps as jumps
 * jump     revision u64, from u64 (ms), to u64 (ms)
 * move     by i64 (ms), after revision u64, since u64 (ms), until revision u64, reached u64 (ms)
 * ```
 */

import type { ByteReader, ByteWriter } from "../../base/mod.ts";
import type { ReplicatedData } from "./data.ts";
import { readList, writeBoolean, writeList } from "./items/item_codec.ts";
import { SettingRecord } from "./record_table.ts";
import type { RecordSource, Revision, TimeJump, Write } from "./types.ts";

/**
 * The progress of shifting expiry times by `byMs` after a correction, so that lifetimes keep their
 * length. If the correction undoes a forward jump of time, items older than that jump are not
 * shifted: they get their original lifetime back.
 */
type Move = {
  readonly byMs: number;
  readonly afterRevision: Revision;
  readonly sinceMs: number;
  /** The revision of the correction. It is 0 in the command, and is set when that is applied. */
  readonly untilRevision: Revision;
  /** The expiry time up to which the shift has got. Items are shifted in order of expiry. */
  readonly reachedMs: number;
};

export type TimeCorrectionState = {
  readonly correctionMs: number;
  /** How far corrections have set the clock back: the highest `correctionMs` minus the present. */
  readonly setBackMs: number;
  /** The steps by which the replicated clock has skipped ahead, unless undone; oldest first. */
  readonly jumps: readonly TimeJump[];
  /** The shift of expiry times that is under way, or null. No item expires until it is complete. */
  readonly move: Move | null;
  /** The steps back. The times between the ends of one have occurred twice. */
  readonly reversals?: readonly TimeJump[] | undefined;
};

const TIME = new SettingRecord<TimeCorrectionState>({
  name: "time",
  read: readSetting,
  write: writeSetting,
  ignoresMalformed: true,
});

const JUMPS_MAX = 16;
/** How many expiry times a time correction shifts at once. `expire` commands shift the rest. */
const FIRST_BATCH_ITEMS = 1_000;
const NEVER_SET: TimeCorrectionState = { correctionMs: 0, setBackMs: 0, jumps: [], move: null };

export function storedTimeCorrectionState(state: RecordSource): TimeCorrectionState {
  return TIME.get(state) ?? NEVER_SET;
}

export function recordTimeJumpCommand(state: RecordSource, jump: TimeJump): Write {
  const old = storedTimeCorrectionState(state);
  return TIME.update(state, { ...old, jumps: [...old.jumps, jump].slice(-JUMPS_MAX) });
}

/**
 * A command that moves cluster time from `nowMs` by `byMs`. Moving forward records a new jump.
 * Moving back undoes all or part of the last jump, if there is one, and must not go much further.
 * The previous correction must be complete.
 */
export function correctTimeCommand(state: RecordSource, nowMs: number, byMs: number): Write {
  const old = storedTimeCorrectionState(state);
  const undone = byMs < 0 ? old.jumps.at(-1) : undefined;
  const afterRevision = undone?.revision ?? 0;
  const sinceMs = undone?.revision ? undone.toMs : 0;
  const others = old.jumps.slice(0, undone && -1);
  const last = undone ?? { revision: 0, fromMs: nowMs, toMs: nowMs };
  // If this correction shifts all expiry times, the earlier jumps' times are shifted with them.
  const shifted = (timeMs: number) => afterRevision === 0 ? movedBy(byMs, timeMs) : timeMs;
  const jumps = [
    ...others.map((one) => ({ ...one, fromMs: shifted(one.fromMs), toMs: shifted(one.toMs) })),
    { ...last, toMs: last.toMs + byMs },
  ].filter(({ fromMs, toMs }) => toMs > fromMs).slice(-JUMPS_MAX);
  const reachedMs = byMs < 0 ? sinceMs : Number.MAX_SAFE_INTEGER;
  return TIME.update(state, {
    correctionMs: old.correctionMs + byMs,
    setBackMs: Math.max(0, old.setBackMs - byMs),
    jumps,
    reversals: old.reversals,
    move: { byMs, afterRevision, sinceMs, untilRevision: 0, reachedMs },
  });
}

/** How far the replicated clock has recently jumped forward; the leader may still undo that. */
export function recentClockJumpsTotalMs(
  { jumps }: Pick<TimeCorrectionState, "jumps">,
  nowMs: number,
): number {
  let sumMs = 0;
  let doubtedMs = 0;
  for (let at = jumps.length - 1; at >= 0; at--) {
    const { fromMs, toMs } = jumps[at] as TimeJump;
    sumMs += toMs - fromMs;
    if (nowMs - sumMs < toMs) doubtedMs = sumMs;
  }
  return doubtedMs;
}

/** Applies a newly stored clock correction, if any, to the clock, leases and expiry times. */
export function applyTimeCorrection(
  data: ReplicatedData,
  setting: TimeCorrectionState,
): TimeCorrectionState {
  if (setting.move?.untilRevision !== 0) return setting;
  const { byMs, sinceMs } = setting.move;
  const moved = (timeMs: number) => timeMs < sinceMs ? timeMs : movedBy(byMs, timeMs);
  const step = { revision: data.applied, fromMs: data.timeMs, toMs: movedBy(byMs, data.timeMs) };
  const reversals = byMs < 0 ? withReversal(setting.reversals ?? [], step) : setting.reversals;
  data.timeMs = step.toMs;
  data.requests.moveTimes(moved);
  for (const lease of data.leases.frozen()) {
    if (lease.expiresMs - lease.ttlMs < sinceMs) continue;
    data.leases.set({ ...lease, expiresMs: moved(lease.expiresMs) });
  }
  const move = { ...setting.move, untilRevision: data.applied };
  return shiftItemExpiryTimes(data, { ...setting, move, reversals }, FIRST_BATCH_ITEMS);
}

/** If there are too many, the oldest two become one that covers the times of both. */
function withReversal(reversals: readonly TimeJump[], step: TimeJump): TimeJump[] {
  const [first, second, ...rest] = reversals;
  if (!first || !second || reversals.length < JUMPS_MAX) return [...reversals, step];
  const [fromMs, toMs] = [Math.max(first.fromMs, second.fromMs), Math.min(first.toMs, second.toMs)];
  return [{ revision: second.revision, fromMs, toMs }, ...rest, step];
}

/** Shifts the expiry times of about `count` more items, and returns the updated setting. */
export function shiftItemExpiryTimes(
  data: ReplicatedData,
  setting: TimeCorrectionState,
  count: number,
): TimeCorrectionState {
  if (setting.move === null) return setting;
  const { byMs, afterRevision, untilRevision } = setting.move;
  let { reachedMs } = setting.move;
  let isDone = true;
  const keys: Uint8Array[] = [];
  // The scan runs against the direction of the shift, so it never meets a shifted item again.
  for (const { key, created, revision, expiresMs } of data.expiringBeyond(reachedMs, byMs < 0)) {
    isDone = count-- > 0 || expiresMs === reachedMs;
    if (!isDone) break;
    reachedMs = expiresMs;
    // Items written before the correction are shifted. A rewritten item may have kept its old
    // expiry time, so in doubt it gets the later of the two possible times.
    const isMoved = byMs < 0
      ? created > afterRevision && revision < untilRevision
      : created < untilRevision;
    if (isMoved) keys.push(key);
  }
  for (const key of keys) data.moveExpiry(key, (expiresMs) => movedBy(byMs, expiresMs));
  const next = { ...setting, move: isDone ? null : { ...setting.move, reachedMs } };
  data.records.set(TIME.toRecord(next, data.applied));
  return next;
}

function movedBy(byMs: number, timeMs: number): number {
  return Math.min(Math.max(1, timeMs + byMs), Number.MAX_SAFE_INTEGER);
}

function writeSetting(writer: ByteWriter, setting: TimeCorrectionState): void {
  const { correctionMs, setBackMs, jumps, move, reversals } = setting;
  writeJumps(writer.i64(BigInt(correctionMs)).u64(setBackMs), jumps);
  writeBoolean(writer, move !== null);
  if (move !== null) {
    writer.i64(BigInt(move.byMs)).u64(move.afterRevision).u64(move.sinceMs);
    writer.u64(move.untilRevision).u64(move.reachedMs);
  }
  if (reversals !== undefined) writeJumps(writer, reversals);
}

function readSetting(reader: ByteReader): TimeCorrectionState {
  const correctionMs = Number(reader.i64());
  const setBackMs = reader.u64();
  const jumps = readJumps(reader);
  const move = !reader.flag() ? null : {
    byMs: Number(reader.i64()),
    afterRevision: reader.u64(),
    sinceMs: reader.u64(),
    untilRevision: reader.u64(),
    reachedMs: reader.u64(),
  };
  const reversals = reader.rest.length > 0 && { reversals: readJumps(reader) };
  return { correctionMs, setBackMs, jumps, move, ...reversals };
}

function writeJumps(writer: ByteWriter, jumps: readonly TimeJump[]): void {
  writeList(writer, jumps, (_, { revision, fromMs, toMs }) => {
    writer.u64(revision).u64(fromMs).u64(toMs);
  });
}

function readJumps(reader: ByteReader): TimeJump[] {
  return readList(
    reader,
    () => ({ revision: reader.u64(), fromMs: reader.u64(), toMs: reader.u64() }),
  );
}

/**
 * Reads one segment from its head up to the first frame that is not valid, and looks up in
 * `format/decision.ts` what to do about it. Recovery and `keva inspect` share this code, so they
 * report the same.
 */

import type { Hash, Result } from "../../base/mod.ts";
import {
  findDecisionRow,
  FRAME_RECOVERY_RULES,
  type FrameConditions,
  type RecoveryVerdict,
  SEGMENT_RECOVERY_RULES,
  type SegmentConditions,
} from "../format/decision.ts";
import {
  allZero,
  type Frame,
  FRAME_KINDS,
  frameBytes,
  HEADER_BYTES,
  headerSectorMissing,
  type ParsedFrame,
  parseFrame,
  parseHeader,
  zeroSectors,
} from "../format/frame.ts";
import {
  compareOwner,
  type DataFileOwner,
  HEAD_CHECKSUM_SEED,
  readSegmentHead,
  recordsChecksumSeed,
  type SegmentHead,
} from "../format/segment.ts";

/** The sequence number and checksum of the last valid frame, which the next one must continue. */
export type LastValidFrame = { readonly sequence: number; readonly check: number };

export type SegmentInput = {
  readonly bytes: Uint8Array;
  readonly hash: Hash;
  /** The sequence number in the name of the segment's file. */
  readonly named: number;
  /** The expected owner. Undefined accepts any, as `keva inspect` does. */
  readonly owner: DataFileOwner | undefined;
  /** The last frame of the previous segment. Undefined for the oldest segment. */
  readonly after: LastValidFrame | undefined;
  /** Whether the directory contains newer segments. */
  readonly newerSegments: boolean;
};

export type SegmentVisitor = {
  head(head: SegmentHead, frame: Frame): Result<void, string>;
  records(frame: Frame, offset: number): Result<void, string>;
};

/** Where and why reading stopped. `row.action` is `accept` only if the whole segment is valid. */
export type SegmentWalkResult = {
  readonly row: RecoveryVerdict<"accept" | "cut" | "refuse">;
  /** The offset at which the valid frames end. */
  readonly offset: number;
  /** Details that complete `row.reason`, if there are any. */
  readonly detail: string | undefined;
  /** The last valid frame. Undefined if even the segment's first frame is not valid. */
  readonly end: LastValidFrame | undefined;
  readonly lastFrameOffset: number;
};

export function walkSegment(input: SegmentInput, visitor: SegmentVisitor): SegmentWalkResult {
  const { bytes, hash } = input;
  const parsed = parseFrame(bytes, 0, { hash, seed: HEAD_CHECKSUM_SEED });
  if (parsed.state !== "valid") {
    const state = parsed.state === "newer" ? "newer" : "damaged";
    return headless(
      findDecisionRow(SEGMENT_RECOVERY_RULES, { head: state, ...NO_HEAD }),
      undefined,
    );
  }
  const { frame } = parsed;
  const head = readSegmentHead(frame.payload);
  if (frame.header.kind !== "segment" || !head.ok) {
    const detail = head.ok ? `it is a frame of kind ${frame.header.kind}` : head.error;
    return headless(
      findDecisionRow(SEGMENT_RECOVERY_RULES, { head: "damaged", ...NO_HEAD }),
      detail,
    );
  }
  const place = placeOf(frame, input);
  const owner = input.owner === undefined ? "same" : compareOwner(head.value, input.owner);
  const row = findDecisionRow(SEGMENT_RECOVERY_RULES, { head: "valid", owner, place });
  if (row.action === "refuse") return headless(row, describePlace(frame, input, place));
  const taken = visitor.head(head.value, frame);
  if (!taken.ok) {
    const conditions: SegmentConditions = { head: "valid", owner, place: "contradicts" };
    return headless(findDecisionRow(SEGMENT_RECOVERY_RULES, conditions), taken.error);
  }
  return walkFrames(input, visitor, {
    frame,
    seed: recordsChecksumSeed(hash, head.value.directory),
  });
}

/** Placeholders for the conditions that are unknown if the head of a segment cannot be read. */
const NO_HEAD = { owner: "same", place: "oldest" } as const;

function headless(row: SegmentWalkResult["row"], detail: string | undefined): SegmentWalkResult {
  return { row, offset: 0, detail, end: undefined, lastFrameOffset: 0 };
}

function placeOf(frame: Frame, input: SegmentInput): SegmentConditions["place"] {
  const { sequence, previous } = frame.header;
  if (sequence !== input.named) return "misnamed";
  if (input.after === undefined) return "oldest";
  if (sequence !== input.after.sequence + 1) return "gap";
  return previous === input.after.check ? "follows" : "unchained";
}

function describePlace(frame: Frame, input: SegmentInput, place: string): string | undefined {
  if (place !== "gap" || input.after === undefined) return undefined;
  return `frame ${input.after.sequence + 1} is missing, ` +
    `this segment starts with frame ${frame.header.sequence}`;
}

function walkFrames(
  input: SegmentInput,
  visitor: SegmentVisitor,
  start: { frame: Frame; seed: number },
): SegmentWalkResult {
  const { bytes, hash } = input;
  const { seed } = start;
  let { frame } = start;
  let offset = frame.endOffset;
  let lastFrameOffset = 0;
  for (;;) {
    const end = { sequence: frame.header.sequence, check: frame.header.check };
    const walk = { offset, end, lastFrameOffset };
    if (offset === bytes.length) return { ...walk, row: VALID, detail: undefined };
    if (allZero(bytes, offset, bytes.length)) return { ...walk, row: BLANK, detail: undefined };
    const parsed = parseFrame(bytes, offset, { hash, seed });
    const judged = judgeFrame(input, parsed, { offset, end, seed });
    if (judged.action !== "accept" || parsed.state !== "valid") {
      return { ...walk, row: judged, detail: describeDamage(parsed, end) };
    }
    const taken = visitor.records(parsed.frame, offset);
    if (!taken.ok) return { ...walk, row: UNREADABLE, detail: taken.error };
    frame = parsed.frame;
    lastFrameOffset = offset;
    offset = frame.endOffset;
  }
}

const UNHARMED = { missingSector: false, followed: false } as const;
const VALID = findDecisionRow(FRAME_RECOVERY_RULES, { frame: "valid", ...UNHARMED });
const BLANK = findDecisionRow(FRAME_RECOVERY_RULES, { frame: "blank", ...UNHARMED });
const UNREADABLE = findDecisionRow(FRAME_RECOVERY_RULES, { frame: "unreadable", ...UNHARMED });

function judgeFrame(
  input: SegmentInput,
  parsed: ParsedFrame,
  place: { offset: number; end: LastValidFrame; seed: number },
): RecoveryVerdict<"accept" | "cut" | "refuse"> {
  const { offset, end } = place;
  const frame = frameCondition(parsed, end);
  if (frame === "valid") return VALID;
  const harmed = frame === "damaged" || frame === "cut";
  return findDecisionRow(FRAME_RECOVERY_RULES, {
    frame,
    missingSector: harmed && sectorMissing(input.bytes, offset, parsed),
    followed: harmed && (input.newerSegments || findValidFrameAfter(input, place) !== undefined),
  });
}

function frameCondition(parsed: ParsedFrame, end: LastValidFrame): FrameConditions["frame"] {
  switch (parsed.state) {
    case "cut":
      return "cut";
    case "newer":
      return "newer";
    case "header":
    case "payload":
      return "damaged";
    case "valid": {
      const { kind, sequence, previous } = parsed.frame.header;
      const chained = sequence === end.sequence + 1 && previous === end.check;
      return chained && kind === "records" ? "valid" : "unchained";
    }
  }
}

function sectorMissing(bytes: Uint8Array, offset: number, parsed: ParsedFrame): boolean {
  if (parsed.state === "header") return headerSectorMissing(bytes, offset);
  if (parsed.state !== "payload" || parsed.header === undefined) return false;
  const { zeros, lengthBytes } = parsed.header;
  const frame = bytes.subarray(offset, offset + frameBytes(lengthBytes));
  return zeroSectors([frame], offset) > zeros;
}

/** Searches for a valid later frame behind the damaged one at `offset`, and returns its offset. */
export function findValidFrameAfter(
  input: { bytes: Uint8Array; hash: Hash },
  place: { offset: number; end: LastValidFrame; seed: number },
): number | undefined {
  const { bytes, hash } = input;
  const options = { hash, seed: place.seed };
  for (let at = place.offset + 8; at + HEADER_BYTES <= bytes.length; at += 8) {
    if (bytes[at + 4] !== FRAME_KINDS.records) continue; // saves most checksums
    const header = parseHeader(bytes, at, options);
    if (header === undefined || header.sequence <= place.end.sequence + 1) continue;
    if (parseFrame(bytes, at, options).state === "valid") return at;
  }
  return undefined;
}

function describeDamage(parsed: ParsedFrame, end: LastValidFrame): string | undefined {
  const expected = `frame ${end.sequence + 1}`;
  switch (parsed.state) {
    case "cut":
      return `${expected} is cut short`;
    case "header":
      return `the header of ${expected} does not match its check`;
    case "payload":
      return `the payload of ${expected} does not match its check`;
    case "newer":
      return `${expected} has version ${parsed.header?.version}`;
    case "valid":
      return `${expected} was expected, frame ${parsed.frame.header.sequence} found`;
  }
}

/** Appends `detail`, if there is one, to the reason for an error. */
export function appendErrorDetail(reason: string, detail: string | undefined): string {
  return detail === undefined ? reason : `${reason} (${detail})`;
}

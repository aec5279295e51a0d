/**
 * Encodes and decodes frames, the unit of WAL segments, snapshot files and the identity. Each frame
 * has its own checksums, and contains the checksum of the frame before it.
 *
 * ```
 *   0        4     5     6        8        12         16         24        28        32
 *   | "KEVA" | kind| ver.| zeros  | length | previous | sequence | payload | header  | payload …
 *   |  u32   | u8  | u8  | u16    | u32    | u32      | u64      | check   | check   | padded to 8
 * ```
 *
 * Checks are CRC-32 with a seed. `zeros` is the number of 512-byte sectors that contain only zeros
 * as written. If more sectors read as zeros, some never reached the device.
 */

import { assert, ByteWriter, concat, crc32Of, type Hash, limits } from "../../base/mod.ts";
import { FIRST_LEVEL, LEVELS } from "../../model/mod.ts";

export const HEADER_BYTES = 32;
const SECTOR_BYTES = 512;
/** Frames start at file offsets that are multiples of this number. */
export const ALIGNMENT = 8;
/** The letters "KEVA" as a little-endian number. */
const MAGIC = 0x4156454b;
/** The size limit of a frame. Its header counts the disk sectors that are all zeros in 16 bits. */
export const FRAME_BYTES_MAX = 0xffff * SECTOR_BYTES;

export const FRAME_KINDS = {
  segment: 1,
  records: 2,
  snapshot: 3,
  block: 4,
  trailer: 5,
  identity: 6,
  checkpoint: 7,
} as const;
export type FrameKind = keyof typeof FRAME_KINDS;
const KIND_NAMES = Object.keys(FRAME_KINDS) as FrameKind[];

export type FrameHeader = {
  readonly kind: FrameKind | number;
  readonly version: number;
  readonly zeros: number;
  readonly lengthBytes: number;
  readonly previous: number;
  readonly sequence: number;
  readonly payloadCheck: number;
  /**
   * The checksum of the header. It covers the payload's checksum, and so the whole frame. The next
   * frame repeats it as `previous`.
   */
  readonly check: number;
};

export type Frame = {
  readonly header: FrameHeader;
  /** A view of the input, without the padding. */
  readonly payload: Uint8Array;
  readonly endOffset: number;
};

/** The position of a frame in its chain and its file, which its header and checksums depend on. */
export type FramePosition = {
  readonly kind: FrameKind;
  readonly sequence: number;
  /** The header checksum of the previous frame. */
  readonly previous: number;
  /** The byte offset of the frame in its file. */
  readonly offset: number;
  readonly seed: number;
};

/** An encoded frame, as consecutive pieces of bytes. */
export type FramePieces = {
  readonly pieces: readonly Uint8Array[];
  readonly lengthBytes: number;
  readonly check: number;
};

/**
 * Encodes frames in one reused buffer: first the payload, then the header in front of it. Long
 * values are not copied into the buffer.
 */
export class FrameWriter {
  readonly payload: ByteWriter = new ByteWriter(4096, limits.turnBytesMax);
  /** The format version for the header of the next frames. */
  version: number;
  readonly #hash: Hash;

  constructor(hash: Hash, version: number = FIRST_LEVEL) {
    this.#hash = hash;
    this.version = version;
    this.begin();
  }

  /** Length of the payload so far. */
  get lengthBytes(): number {
    return this.payload.length - HEADER_BYTES;
  }

  begin(): ByteWriter {
    this.payload.reset();
    for (let word = 0; word < HEADER_BYTES / 4; word++) this.payload.u32(0);
    return this.payload;
  }

  /** Adds the header and checksums to the payload. The result is valid until the next `begin`. */
  seal(place: FramePosition): { bytes: Uint8Array; check: number } {
    const { pieces, lengthBytes, check } = this.sealPieces(place);
    return { bytes: joined(pieces, 0, lengthBytes), check };
  }

  /** Completes the frame like `seal`, but does not copy long values. */
  sealPieces({ kind, sequence, previous, offset, seed }: FramePosition): FramePieces {
    const lengthBytes = this.lengthBytes;
    const writer = this.payload.pad(ALIGNMENT);
    const pieces = writer.pieces();
    assert(writer.length <= FRAME_BYTES_MAX, `a frame of ${writer.length} bytes`);
    assert(offset % ALIGNMENT === 0, `frames are aligned, not at ${offset}`);
    const zeros = zeroSectors(pieces, offset);
    writer.patchU32(0, MAGIC);
    writer.patchU32(4, (FRAME_KINDS[kind] | (this.version << 8) | (zeros << 16)) >>> 0);
    writer.patchU32(8, lengthBytes);
    writer.patchU32(12, previous);
    writer.patchU32(16, sequence % 2 ** 32);
    writer.patchU32(20, Math.floor(sequence / 2 ** 32));
    writer.patchU32(24, crc32Of(this.#hash, writer.pieces(HEADER_BYTES), seed));
    const header = (pieces[0] as Uint8Array).subarray(0, HEADER_BYTES - 4);
    const check = this.#hash.crc32(header, seed);
    writer.patchU32(28, check);
    return { pieces, lengthBytes: writer.length, check };
  }
}

/**
 * Splits a frame that starts at byte `offset` of its file into parts, one for each turn of the
 * event loop. The parts end at sector boundaries. If the process ends between two parts, whole
 * sectors are missing, which recovery can tell from damage.
 */
export function* splitFrame(
  { pieces, lengthBytes }: FramePieces,
  offset: number,
): Generator<Uint8Array, void, undefined> {
  const size = Math.ceil(limits.turnBytesMax / SECTOR_BYTES) * SECTOR_BYTES;
  const isLong = lengthBytes > size;
  for (let at = 0; at < lengthBytes;) {
    const border = Math.floor((offset + at) / size + 1) * size - offset;
    const end = isLong ? Math.min(border, lengthBytes) : lengthBytes;
    yield joined(pieces, at, end);
    at = end;
  }
}

/** The bytes from `from` to `to`, copied only if they are in several pieces. */
function joined(pieces: readonly Uint8Array[], from: number, to: number): Uint8Array {
  const parts: Uint8Array[] = [];
  let start = 0;
  for (const piece of pieces) {
    const part = piece.subarray(Math.max(0, from - start), Math.max(0, to - start));
    if (part.length > 0) parts.push(part);
    start += piece.length;
  }
  return parts.length === 1 ? parts[0] as Uint8Array : concat(parts);
}

/**
 * - `cut`: the bytes end inside the header or the payload.
 * - `header`, `payload`: the checksum of this part does not match.
 * - `newer`: the frame is valid, but of an unknown version.
 */
export type FrameDamage = "cut" | "header" | "payload" | "newer";

export type ParsedFrame =
  | { readonly state: "valid"; readonly frame: Frame }
  | { readonly state: FrameDamage; readonly header?: FrameHeader };

/** Parses the frame at `offset`. Any input is safe: no memory is allocated for a claimed length. */
export function parseFrame(
  bytes: Uint8Array,
  offset: number,
  options: { hash: Hash; seed: number },
): ParsedFrame {
  const { hash, seed } = options;
  if (bytes.length - offset < HEADER_BYTES) return { state: "cut" };
  const header = parseHeader(bytes, offset, options);
  if (header === undefined) return { state: "header" };
  const start = offset + HEADER_BYTES;
  const endOffset = start + padded(header.lengthBytes);
  if (endOffset > bytes.length) return { state: "cut", header };
  if (hash.crc32(bytes.subarray(start, endOffset), seed) !== header.payloadCheck) {
    return { state: "payload", header };
  }
  if (header.version > LEVELS.max) return { state: "newer", header };
  const payload = bytes.subarray(start, start + header.lengthBytes);
  return { state: "valid", frame: { header, payload, endOffset } };
}

/** The header at `offset`, or undefined if its checksum does not match. */
export function parseHeader(
  bytes: Uint8Array,
  offset: number,
  options: { hash: Hash; seed: number },
): FrameHeader | undefined {
  if (bytes.length - offset < HEADER_BYTES) return undefined;
  const view = new DataView(bytes.buffer, bytes.byteOffset + offset, HEADER_BYTES);
  if (view.getUint32(0, true) !== MAGIC) return undefined;
  const check = view.getUint32(28, true);
  const covered = bytes.subarray(offset, offset + HEADER_BYTES - 4);
  if (options.hash.crc32(covered, options.seed) !== check) return undefined;
  const kind = view.getUint8(4);
  return {
    kind: KIND_NAMES[kind - 1] ?? kind,
    version: view.getUint8(5),
    zeros: view.getUint16(6, true),
    lengthBytes: view.getUint32(8, true),
    previous: view.getUint32(12, true),
    sequence: view.getUint32(20, true) * 2 ** 32 + view.getUint32(16, true),
    payloadCheck: view.getUint32(24, true),
    check,
  };
}

/** Size in the file of a frame with a payload of `lengthBytes`. */
export function frameBytes(lengthBytes: number): number {
  return HEADER_BYTES + padded(lengthBytes);
}

function padded(lengthBytes: number): number {
  return Math.ceil(lengthBytes / ALIGNMENT) * ALIGNMENT;
}

/**
 * Counts the sectors of a frame at byte `offset` of its file that contain only zeros. Sectors with
 * a part of the header are not counted: if they are missing, its checksum does not match.
 */
export function zeroSectors(pieces: readonly Uint8Array[], offset: number): number {
  let count = 0;
  let end = Math.ceil((offset + HEADER_BYTES) / SECTOR_BYTES) * SECTOR_BYTES;
  /** Whether the sector that ends at `end` has had only zeros so far, and no part of the header. */
  let isZero = false;
  let position = offset;
  for (const piece of pieces) {
    for (let at = 0; at < piece.length;) {
      const to = Math.min(piece.length, at + end - position);
      isZero &&= allZero(piece, at, to);
      position += to - at;
      at = to;
      if (position < end) break;
      if (isZero) count++;
      isZero = true;
      end += SECTOR_BYTES;
    }
  }
  return isZero && position > end - SECTOR_BYTES ? count + 1 : count;
}

/** Whether the header at `offset` has only zeros in one of its sectors, as after a torn write. */
export function headerSectorMissing(bytes: Uint8Array, offset: number): boolean {
  const end = offset + HEADER_BYTES;
  const border = Math.ceil((offset + 1) / SECTOR_BYTES) * SECTOR_BYTES;
  if (border >= end) return allZero(bytes, offset, end);
  return allZero(bytes, offset, border) || allZero(bytes, border, end);
}

export function allZero(bytes: Uint8Array, from: number, to: number): boolean {
  for (let at = from; at < to; at++) if (bytes[at] !== 0) return false;
  return true;
}

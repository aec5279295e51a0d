/** Finds the sound frames of a damaged file. */

import { type Disk, type DiskFile, EMPTY, type Hash } from "../base/mod.ts";
import { attempt } from "./errors.ts";
import { allZero, type Frame, frameBytes, HEADER_BYTES, parseFrame, parseHeader } from "./frame.ts";

const READ_BYTES = 1024 * 1024;
/** A device fails to read whole pages of this size. */
const PAGE_BYTES = 4096;
const ALIGNMENT = 8;

/**
 * Yields null in place of what cannot be read. Frames stay valid. `seed` is that of the frames after
 * the first one, whose seed is 0.
 */
export function* soundFrames(
  { disk, hash }: { readonly disk: Disk; readonly hash: Hash },
  path: string,
  seed = 0,
): Generator<Frame | null, void, undefined> {
  const opened = attempt(() => disk.open(path, "read"));
  if (!opened.ok) return yield null;
  const file = opened.value;
  try {
    const size = attempt(() => file.size());
    if (!size.ok || size.value === 0) return yield null;
    let [start, bytes] = [0, EMPTY];
    const read = (offset: number, lengthBytes: number): Uint8Array => {
      if (Math.min(offset + lengthBytes, size.value) > start + bytes.length) {
        const length = Math.min(Math.max(lengthBytes, READ_BYTES), size.value - offset);
        [start, bytes] = [offset, readAround(file, offset, length)];
      }
      return bytes.subarray(offset - start, offset - start + lengthBytes);
    };
    for (let offset = 0; offset < size.value;) {
      const checks = { hash, seed: offset === 0 ? 0 : seed };
      const beginning = read(offset, HEADER_BYTES);
      const header = parseHeader(beginning, 0, checks);
      const lengthBytes = header === undefined ? ALIGNMENT : frameBytes(header.lengthBytes);
      const parsed = header && parseFrame(read(offset, lengthBytes), 0, checks);
      if (parsed?.state === "sound") yield parsed.frame;
      else if (!allZero(beginning, 0, beginning.length)) yield null;
      offset += lengthBytes;
    }
  } finally {
    attempt(() => file.close());
  }
}

/** Pages that the device cannot read are filled with ones, because zeros would look like unused room. */
function readAround(file: DiskFile, offset: number, lengthBytes: number): Uint8Array {
  const bytes = new Uint8Array(lengthBytes);
  if (attempt(() => file.readAt(offset, bytes)).ok) return bytes;
  for (let at = 0; at < lengthBytes;) {
    const page = bytes.subarray(at, at + PAGE_BYTES - (offset + at) % PAGE_BYTES);
    if (!attempt(() => file.readAt(offset + at, page)).ok) page.fill(0xff);
    at += page.length;
  }
  return bytes;
}

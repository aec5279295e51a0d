/**
 * The reserve: a file of zeros next to the segments. On a full disk it becomes the next segment, so
 * no other process can take its space. The node can then still store votes and the first entry of a
 * term, so that it starts without free space, and elections and reads continue.
 */

import { type Disk, DiskError, limits } from "../../base/mod.ts";
import type { FrameWriter } from "../format/frame.ts";
import {
  type CreateSegmentOptions,
  type NewSegment,
  sealSegmentHead,
  segmentName,
  writeAndClose,
} from "../format/segment.ts";

export function spaceReservePath(walPath: string): string {
  return `${walPath}/reserve`;
}

/**
 * Creates the reserve, a file of zeros that holds space for votes on a full disk. An existing one
 * is filled with zeros again, because an earlier use may have been interrupted. Returns false if
 * there is no space. Throws DiskError for other reasons.
 */
export async function createSpaceReserve(disk: Disk, walPath: string): Promise<boolean> {
  const path = spaceReservePath(walPath);
  try {
    const isNew = !disk.exists(path);
    const file = disk.open(path, isNew ? "create" : "write");
    await writeAndClose(file, new Uint8Array(limits.walReserveBytes));
    if (isNew) await disk.syncDirectory(walPath);
    return true;
  } catch (error) {
    if (!(error instanceof DiskError && error.code === "full")) throw error;
    disk.remove(path); // an incomplete reserve is useless
    return false;
  }
}

/**
 * On a full disk, turns the file that holds reserved space into the next segment. Its first frame
 * is durable before the file is renamed (invariant W7).
 */
export async function createSegmentFromReserve(
  disk: Disk,
  frame: FrameWriter,
  { walPath, sequence, previous, head }: CreateSegmentOptions,
): Promise<NewSegment> {
  const sealed = sealSegmentHead(frame, { sequence, previous, head });
  await writeAndClose(disk.open(spaceReservePath(walPath), "write"), sealed.bytes);
  const path = `${walPath}/${segmentName(sequence)}`;
  disk.rename(spaceReservePath(walPath), path);
  await disk.syncDirectory(walPath);
  const file = disk.open(path, "write");
  return { file, sizeBytes: sealed.bytes.length, fileBytes: file.size(), check: sealed.check };
}

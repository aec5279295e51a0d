/**
 * The side file `synced`: how far the log is known to have been durable. Without it, a log that has
 * lost its end looks like one whose last write was interrupted.
 *
 * The file has a lower bound for the sequence number of the last frame. These numbers only grow,
 * even when Raft truncates entries, and when an older version, which leaves this file alone,
 * continues the log.
 */

import { bytesEqual, ByteWriter, decode, ok, type Result } from "../../base/mod.ts";
import type { Index } from "../../consensus/raft/mod.ts";
import type { DirectoryRefWithHash } from "../files/directory_ref.ts";
import { type StorageError, tryDiskAsync } from "../format/errors.ts";
import { type DataFileOwner, ID_BYTES, rewriteSmallFile } from "../format/segment.ts";
import { prependChecksum, readSideFile } from "../files/side_files.ts";
import type { OpenOptions } from "../types.ts";

/** How far the log is durable: the sequence number of a frame, and the last log index after it. */
export type DurableLogEnd = { readonly sequence: number; readonly lastIndex: Index };

const UNKNOWN: DurableLogEnd = { sequence: 0, lastIndex: 0 };
const RECORD_EVERY_MS = 60_000;

/** Reads how far the log was durable. Returns zeros if that file is missing, damaged or foreign. */
export function readDurableLogEnd(
  place: DirectoryRefWithHash,
  owner: DataFileOwner,
): DurableLogEnd {
  const file = readSideFile(place, "synced");
  if (!file.ok || file.value === undefined) return UNKNOWN;
  const read = decode(file.value, (reader) => {
    const isOurs = bytesEqual(reader.raw(ID_BYTES), owner.directory);
    const end = { sequence: reader.u64(), lastIndex: reader.u64() };
    return isOurs ? end : UNKNOWN;
  });
  return read.ok ? read.value : UNKNOWN;
}

/**
 * Records in the file `synced` how far the log is durable. Failures after the start are ignored,
 * because an outdated or missing file is harmless.
 */
export class DurableLogEndWriter {
  readonly #options: DirectoryRefWithHash & Pick<OpenOptions, "clock">;
  readonly #owner: DataFileOwner;
  #seen: { readonly end: DurableLogEnd; readonly at: number } | undefined;
  #written = 0;
  #writing: Promise<unknown> | undefined;
  #isClosed = false;

  constructor(options: DirectoryRefWithHash & Pick<OpenOptions, "clock">, owner: DataFileOwner) {
    this.#options = options;
    this.#owner = owner;
  }

  /** Creates the file while there is space for it. On a full disk it can only be overwritten. */
  async open(end: DurableLogEnd): Promise<Result<void, StorageError>> {
    this.#seen = { end, at: this.#options.clock.now() };
    const written = await this.#write(end);
    return written.ok || written.error.code === "full" ? ok() : written;
  }

  /**
   * Records where the log ended a minute ago, not where it ends now. A copy of a running node's
   * directory may contain an older log than this file, and would otherwise be refused as
   * incomplete.
   */
  follow(end: DurableLogEnd): void {
    const [seen, at] = [this.#seen, this.#options.clock.now()];
    if (seen === undefined || at - seen.at < RECORD_EVERY_MS) return;
    if (this.#isClosed || this.#writing !== undefined) return;
    this.#seen = { end, at };
    if (seen.end.sequence === this.#written) return;
    this.#writing = this.#write(seen.end).finally(() => this.#writing = undefined);
  }

  /** Records the final end of the log, if it is given, and stops writing. */
  async close(end: DurableLogEnd | undefined): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    await this.#writing;
    if (end !== undefined && end.sequence !== this.#written) await this.#write(end);
  }

  async #write({ sequence, lastIndex }: DurableLogEnd): Promise<Result<void, StorageError>> {
    const { disk, hash, path } = this.#options;
    const content = new ByteWriter().raw(this.#owner.directory).u64(sequence).u64(lastIndex);
    const bytes = prependChecksum(hash, content.finish());
    const written = await tryDiskAsync(() => rewriteSmallFile(disk, `${path}/synced`, bytes));
    if (written.ok) this.#written = sequence;
    return written;
  }
}

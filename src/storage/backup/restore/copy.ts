/** Copies the data of a backup for a new cluster. No item is kept in memory. */

import { err, type Hash, ok, type Result } from "../../../base/mod.ts";
import { type RecordChanges, type RecordSource, SnapshotDataCopy } from "../../../state/kv/mod.ts";
import {
  type BackupReader,
  type BackupSource,
  PADDING_BYTES_MAX,
  readTrailerDigest,
  TRAILER_BYTES,
  withoutPadding,
} from "../../mod.ts";
import {
  type BackupFault,
  catchStoreErrors,
  type CheckedBackup,
  checkHeadRevisionMatchesData,
  type LoadOptions,
  toBackupFault,
} from "../format/file.ts";
import type { StoredFile } from "../store.ts";

export type RestorableBackup = BackupSource & {
  /** The hash of the state in the backup, which a restore needs before it reads the data. */
  readonly digest: string;
  /** Set if the backup has been read already. */
  readonly content?: Pick<CheckedBackup, "head" | "records">;
};

export type BackupTrailerInfo = {
  /** The hash of the state according to the file's last frame. Undefined if that is not valid. */
  readonly digest: string | undefined;
  /** Whether the file may be a pipe, which can be read only once. */
  readonly mayBePipe: boolean;
};

export async function readBackupTrailer(
  file: StoredFile,
  hash: Hash,
): Promise<Result<BackupTrailerInfo, BackupFault>> {
  return await catchStoreErrors(async () => {
    const last = await file.end(TRAILER_BYTES + PADDING_BYTES_MAX);
    const end = withoutPadding(last).slice(-TRAILER_BYTES);
    return ok({ digest: readTrailerDigest(end, hash), mayBePipe: end.length === 0 });
  });
}

export type BackupConversionOptions = LoadOptions & {
  readonly backup: RestorableBackup;
  /** The revision after which the new cluster continues. */
  readonly revision: number;
  readonly changes?: RecordChanges | undefined;
};

/** Converts a backup into the snapshot blocks of a new cluster, and checks each block. */
export class BackupToSnapshotConverter {
  /** The number of items. Like `digest` and `records`, it is set after the last block. */
  size = 0;
  digest = "";
  records: RecordSource | undefined;
  readonly #reader: BackupReader;
  readonly #options: BackupConversionOptions;
  readonly #snapshotData: SnapshotDataCopy;
  /** The blocks that follow those of the backup. Set when that has ended. */
  #last: Uint8Array[] | undefined;

  constructor(reader: BackupReader, options: BackupConversionOptions) {
    this.#reader = reader;
    this.#options = options;
    this.#snapshotData = new SnapshotDataCopy(options.hash, options.revision, options.changes);
  }

  /**
   * Returns the next block, which is valid until the next call. Returns undefined at the end, after
   * the data was compared with the hash that the backup records.
   */
  async next(): Promise<Result<Uint8Array | undefined, BackupFault>> {
    const { backup: { path }, pause } = this.#options;
    if (this.#last !== undefined) return ok(this.#last.shift());
    const read = await this.#reader.next();
    if (!read.ok) return err(toBackupFault(path, read.error));
    if (read.value === undefined) {
      const fault = this.#finish();
      return fault === undefined ? await this.next() : err(toBackupFault(path, fault));
    }
    const block = this.#snapshotData.block(read.value);
    if (!block.ok) return err(toBackupFault(path, block.error));
    await pause(block.value.length);
    return block;
  }

  #finish(): string | undefined {
    const copied = this.#snapshotData.finish(this.#options.backup.digest);
    if (!copied.ok) return copied.error;
    this.#last = copied.value.lastBlocks;
    this.size = copied.value.size;
    this.digest = copied.value.digest;
    this.records = copied.value.records;
    return checkHeadRevisionMatchesData(this.#reader, copied.value);
  }
}

/** Copies the data of a backup for a new cluster. No item is kept in memory. */

import { err, type Hash, ok, type Result } from "../../base/mod.ts";
import { type RecordSource, SnapshotDataCopy } from "../../kv/mod.ts";
import {
  type BackupReader,
  type BackupSource,
  PADDING_BYTES_MAX,
  readTrailerDigest,
  TRAILER_BYTES,
  withoutPadding,
} from "../../storage/mod.ts";
import {
  type BackupFault,
  catchStoreErrors,
  checkHeadRevisionMatchesData,
  type LoadOptions,
  toBackupFault,
} from "../format/file.ts";
import type { StoredFile } from "../store.ts";

export type RestorableBackup = BackupSource & {
  /** The hash of the state in the backup, which a restore needs before it reads the data. */
  readonly digest: string;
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

  constructor(reader: BackupReader, options: BackupConversionOptions) {
    this.#reader = reader;
    this.#options = options;
    this.#snapshotData = new SnapshotDataCopy(options.hash, options.revision);
  }

  /**
   * Returns the next block, which is valid until the next call. Returns undefined at the end, after
   * the data was compared with the hash that the backup records.
   */
  async next(): Promise<Result<Uint8Array | undefined, BackupFault>> {
    const { backup: { path }, pause } = this.#options;
    const read = await this.#reader.next();
    if (!read.ok) return err(toBackupFault(path, read.error));
    if (read.value === undefined) {
      const fault = this.#finish();
      return fault === undefined ? ok(undefined) : err(toBackupFault(path, fault));
    }
    const block = this.#snapshotData.block(read.value);
    if (!block.ok) return err(toBackupFault(path, block.error));
    await pause(block.value.length);
    return block;
  }

  #finish(): string | undefined {
    const copied = this.#snapshotData.finish(this.#options.backup.digest);
    if (!copied.ok) return copied.error;
    this.size = copied.value.size;
    this.digest = copied.value.digest;
    this.records = copied.value.records;
    return checkHeadRevisionMatchesData(this.#reader, copied.value);
  }
}

/** What working with backups needs of the app. */

import type { BackupLocation } from "../../model/mod.ts";
import type { BackupConfig } from "../../server/config/mod.ts";
import type { Age, BackupStore, Gunzip } from "../../storage/backup/mod.ts";
import type { App, Progress } from "../common/mod.ts";

export type BackupApp = App & {
  readonly age: Age;
  readonly gunzip: Gunzip;
  /** The directory for large temporary files. */
  readonly temporaryDirectory: string;
  timeZone(): string | undefined;
  /** Opens a directory or an S3 store. Without `config`, the app finds the settings for S3. */
  openStore(location: BackupLocation, config?: BackupConfig): Promise<BackupStore>;
  /** The backup that the argument "-" means. */
  piped(): AsyncIterable<Uint8Array>;
  /** Begins to show how much has been read. */
  progress(): Progress;
  /** Runs `work` until the user interrupts it. The error then says that `left` remains. */
  runInterruptibly<T>(left: string, work: (signal: AbortSignal) => Promise<T>): Promise<T>;
};

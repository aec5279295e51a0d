/** Loads a whole backup into memory, so that tests can look at its state. */

import {
  type BackupFault,
  checkHeadRevisionMatchesData,
  type LoadOptions,
  readBackup,
} from "../../src/storage/backup/format/file.ts";
import { err, ok, type Result } from "../../src/base/mod.ts";
import { type KvState, loadSnapshotData } from "../../src/state/kv/mod.ts";
import type { BackupReader, BackupSource } from "../../src/storage/mod.ts";

export type LoadedBackup = {
  readonly head: BackupReader["head"];
  readonly sizeBytes: number;
  readonly state: KvState;
};

export async function loadBackup(
  source: BackupSource,
  options: LoadOptions,
): Promise<Result<LoadedBackup, BackupFault>> {
  return await readBackup(source, async (reader) => {
    const state = await loadSnapshotData(reader, options);
    if (!state.ok) return state;
    const { head, sizeBytes } = reader;
    const fault = checkHeadRevisionMatchesData(reader, state.value);
    return fault === undefined ? ok({ head, sizeBytes, state: state.value }) : err(fault);
  }, options.hash);
}

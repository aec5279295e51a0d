/**
 * The format level (format version) of the cluster (`model/levels.ts`). It is a record of the kind
 * `setting`, whose body is the level as u8. Level 1 has no settings.
 */

import { FIRST_LEVEL } from "../../model/mod.ts";
import { decodeCommand, WRITE_COMMAND_TAG } from "./commands/command.ts";
import { recordsChangedBy } from "./commands/footprint.ts";
import { SettingRecord } from "./record_table.ts";
import type { RecordSource, Revision, StateRecord, Write } from "./types.ts";

const LEVEL = new SettingRecord<number>({
  name: "level",
  read: (reader) => reader.u8(),
  write: (writer, level) => writer.u8(level),
});
/** Where the kind of the first check is in an encoded command without an idempotency key. */
const FIRST_CHECK_OFFSET = 11;
const RECORD_CHECK = 32;

export function storedFormatLevel(
  records: { get(of: "setting", name: string): StateRecord | undefined },
): number {
  return readLevel(records.get("setting", LEVEL.name)?.body);
}

/** The revision at which the cluster got its format level. */
export function formatLevelRevision(state: RecordSource): Revision {
  return LEVEL.revision(state);
}

/** A command that raises the format level. It fails if the level has changed since `settings`. */
export function raiseLevelCommand(
  settings: readonly StateRecord[],
  level: number,
  { checks, mutations }: Write = { checks: [], mutations: [] },
): Write {
  const revision = settings.find(({ name }) => name === LEVEL.name)?.revision ?? 0;
  return { checks: [LEVEL.isAt(revision), ...checks], mutations: [LEVEL.set(level), ...mutations] };
}

/** The record that stores the format level, as {@link raiseLevelCommand} would write it. */
export function levelRecord(level: number, revision: number): StateRecord {
  return LEVEL.toRecord(level, revision);
}

/** The format level that an encoded command raises the cluster to, or 0 for any other command. */
export function formatLevelSetByCommand(command: Uint8Array): number {
  // Decoding is slow, so first skip commands that are not writes beginning with a record check.
  if (command[0] !== WRITE_COMMAND_TAG || command[FIRST_CHECK_OFFSET] !== RECORD_CHECK) return 0;
  const decoded = decodeCommand(command);
  if (!decoded.ok) return 0;
  for (const mutation of recordsChangedBy(decoded.value)) {
    if (mutation.kind !== "setRecord" || mutation.of !== "setting") continue;
    if (mutation.name === LEVEL.name) return readLevel(mutation.body);
  }
  return 0;
}

/** Why a node that supports format levels up to `levelMax` cannot apply `command`, or null. */
export function checkCommandSupported(command: Uint8Array, levelMax: number): string | null {
  const decoded = decodeCommand(command);
  if (!decoded.ok) return decoded.error;
  const level = formatLevelSetByCommand(command);
  return level > levelMax ? `it is of format version ${level}` : null;
}

function readLevel(body: Uint8Array | undefined): number {
  return body?.[0] ?? FIRST_LEVEL;
}

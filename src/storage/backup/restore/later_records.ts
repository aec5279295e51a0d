/**
 * Finds the newest records that a location has of a cluster, without loading its items. A command
 * that changes records checks nothing but records, so they can be replayed alone.
 */

import { err, ok, type Result } from "../../../base/mod.ts";
import {
  type Command,
  decodeCommand,
  type RecordKind,
  type RecordSource,
  type StateRecord,
  visitFootprint,
} from "../../../state/kv/mod.ts";
import type { BackupSource } from "../../mod.ts";
import type { ChangeFile, FullFile } from "../format/chain.ts";
import { readChanges } from "../format/change_file.ts";
import {
  type BackupFault,
  checkBackup,
  type CheckedBackup,
  type LoadOptions,
  sourceInStore,
} from "../format/file.ts";
import { CHANGES_FOLDER } from "../format/name.ts";
import type { BackupStore } from "../store.ts";
import { readAhead } from "./read_ahead.ts";

/** A copy of a state's records that can be changed. */
export class RecordSet implements RecordSource {
  readonly #kinds: Record<RecordKind, Map<string, StateRecord>>;

  constructor(source: RecordSource) {
    const of = (kind: RecordKind) => new Map(source.records(kind).map((one) => [one.name, one]));
    this.#kinds = {
      token: of("token"),
      policy: of("policy"),
      setting: of("setting"),
      member: of("member"),
      invitation: of("invitation"),
      login: of("login"),
    };
  }

  get all(): StateRecord[] {
    return Object.keys(this.#kinds).flatMap((kind) => this.records(kind as RecordKind));
  }

  record(kind: RecordKind, name: string): StateRecord | undefined {
    return this.#kinds[kind].get(name);
  }

  records(kind: RecordKind): StateRecord[] {
    return [...this.#kinds[kind].values()].sort((a, b) => a.name < b.name ? -1 : 1);
  }

  set(record: StateRecord): void {
    this.#kinds[record.kind].set(record.name, record);
  }

  delete({ kind, name }: Pick<StateRecord, "kind" | "name">): void {
    this.#kinds[kind].delete(name);
  }
}

export type RecordsAt = {
  readonly records: RecordSet;
  /** No change up to this revision is missing. Later ones are included if their files are there. */
  readonly revision: number;
};

export type LaterOptions = LoadOptions & {
  readonly store: BackupStore;
  readonly unpack: (source: BackupSource) => BackupSource;
  /** In the order of their revisions. */
  readonly full: readonly Pick<FullFile, "file" | "revision">[];
  readonly changes: readonly ChangeFile[];
  /** Whether a full backup is of the wanted cluster, which its name does not always tell. */
  readonly isWanted: (backup: CheckedBackup) => boolean;
  /** Called for each damaged full backup that is passed over. */
  readonly onDamaged?: (fault: BackupFault & { readonly file: string }) => void;
};

/**
 * The newest records, or undefined if there is neither `start` nor a wanted full backup. Damaged
 * files are passed over, because nobody can learn more from them. Any other fault is returned.
 */
export async function newestRecords(
  start: RecordsAt | undefined,
  options: LaterOptions,
): Promise<Result<RecordsAt | undefined, BackupFault>> {
  const { store, unpack, full, isWanted } = options;
  for (const { file, revision } of full.toReversed()) {
    if (revision <= (start?.revision ?? -1)) break;
    const source = unpack(sourceInStore(store, file));
    const read = await checkBackup(source, options);
    if (!read.ok && !read.error.isDamaged) return read;
    if (!read.ok) options.onDamaged?.({ ...read.error, file });
    if (!read.ok || !isWanted(read.value)) continue;
    const { records, head } = read.value;
    return await withChanges({ records, revision: head.ref.position.index }, options);
  }
  return start === undefined ? ok(undefined) : await withChanges(start, options);
}

async function withChanges(
  start: { readonly records: RecordSource; readonly revision: number },
  { store, unpack, changes, hash, pause }: LaterOptions,
): Promise<Result<RecordsAt, BackupFault>> {
  const records = new RecordSet(start.records);
  let [applied, complete] = [start.revision, start.revision];
  const folder = store.folder(CHANGES_FOLDER);
  const open = ({ file }: ChangeFile) => unpack(sourceInStore(folder, file));
  const files = changes.filter(({ last }) => last > applied);
  /** Files overlap, so another one may make up for a file that cannot be read. */
  const unread: { readonly last: number; readonly fault: BackupFault }[] = [];
  for await (const [file, source] of readAhead(files, { open, atOnce: folder.filesAtOnce })) {
    if (file.last <= applied) continue;
    const read = await readChanges(source, file, {
      hash,
      onEntries: async (entries, blockBytes) => {
        for (const { index, command } of entries) {
          if (index <= applied) continue;
          if (index === complete + 1) complete = index;
          applied = index;
          const decoded = command.length > 0 ? decodeCommand(command) : undefined;
          if (decoded?.ok) apply(records, decoded.value, { index, isAfterGap: complete < index });
        }
        await pause(blockBytes);
      },
    });
    if (!read.ok && !read.error.isDamaged) unread.push({ last: file.last, fault: read.error });
  }
  const lacking = unread.find(({ last }) => last > complete);
  return lacking ? err(lacking.fault) : ok({ records, revision: complete });
}

/** After a gap, a check may fail for lack of a write. The command counts, or a revocation is lost. */
function apply(
  records: RecordSet,
  command: Command,
  { index, isAfterGap }: { readonly index: number; readonly isAfterGap: boolean },
): void {
  let holds = true;
  visitFootprint(command, {
    compareRecord({ of, name, revision }): void {
      holds &&= (records.record(of, name)?.revision ?? 0) === revision;
    },
    record(one): void {
      if (!holds && !isAfterGap) return;
      if (one.kind === "deleteRecord") records.delete({ kind: one.of, name: one.name });
      else records.set({ kind: one.of, name: one.name, body: one.body.slice(), revision: index });
    },
  });
}

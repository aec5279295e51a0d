/**
 * Tracks which valid full backup is the cluster's latest. Its path, time and revision are stored as
 * JSON in a replicated `setting` record, so that every node knows them after a restart. Until then,
 * nodes learn them from each other and from the backup store.
 */

import {
  ENCRYPTED_SUFFIX,
  LAST_BACKUP_RECORD,
  lastBackupFields,
  type ScheduledBackupManager,
} from "../../storage/backup/mod.ts";
import { limits, utf8 } from "../../base/mod.ts";
import type { LastBackup } from "../../model/wire/mod.ts";
import type { NodeContext } from "../core/context.ts";
import { backupIdOf } from "./backup_id.ts";

export class KnownBackup {
  readonly #context: NodeContext;
  readonly #keeper: ScheduledBackupManager;
  /** Derived from the cluster's name, so two clusters with the same name have the same id. */
  readonly #clusterId: string;
  /** The newest backup that nodes have reported, or that was found in the backup store. */
  #learned: LastBackup | undefined;
  #isSearched = false;
  #hasSeenShared = false;

  constructor(context: NodeContext, keeper: ScheduledBackupManager) {
    this.#context = context;
    this.#keeper = keeper;
    this.#clusterId = context.directory.identity.cluster.toHex();
  }

  get last(): LastBackup | undefined {
    return this.#unrecorded ?? this.#recorded;
  }

  /**
   * Whether the nodes are known to have shared one backup directory, such as an NFS mount. The
   * proof is that a leader has once found another node's backup in its own backup directory.
   */
  get wasShared(): boolean {
    return this.#hasSeenShared || this.#isRecordedAsShared;
  }

  /** Whether the path of the last backup is under `location`. */
  isLastIn(location: string): boolean {
    return this.last?.path.startsWith(location.replace(/\/*$/, "/")) === true;
  }

  noteShared(): void {
    if (this.wasShared) return;
    this.#hasSeenShared = true;
    void this.record();
  }

  /**
   * Remembers a reported backup if it is the newest so far. `report` is validated, because it may
   * come from a node of another version.
   */
  learn(report: unknown): void {
    const last = this.#ifOwn(readLastBackup(report));
    if (isNewer(last, this.#ifOwn(this.#learned))) this.#learned = last;
  }

  /**
   * If this node knows of no backup, as can happen after a restart, looks for the newest one in the
   * backup store. The store is searched at most once.
   */
  async search(): Promise<void> {
    if (this.#isSearched || this.last !== undefined) return;
    const newest = await this.#keeper.newest();
    this.#isSearched = true;
    if (!newest.ok) return this.#context.log.warn("backups not found", { reason: newest.error });
    // The file name shows whether the backup is encrypted, but not with which keys. They need not
    // be this node's, because an operator may have saved the backup manually.
    const keys = newest.value?.path.endsWith(ENCRYPTED_SUFFIX) && { keysId: "unknown" };
    this.learn({ ...newest.value, by: "", ...keys });
  }

  /** Records in the replicated state which backup is the latest. */
  async record(): Promise<void> {
    const { clock, execute } = this.#context;
    const { last, wasShared } = this;
    const isNew = this.#unrecorded !== undefined || wasShared !== this.#isRecordedAsShared;
    if (last === undefined || !isNew) return;
    const body = utf8(
      JSON.stringify({ cluster: this.#clusterId, ...last, ...wasShared && { wasShared } }),
    );
    const mutations = [{ kind: "setRecord", ...LAST_BACKUP_RECORD, body }] as const;
    // A failure is ignored, because the leader's next periodic check tries again.
    await execute({ checks: [], mutations }, clock.now() + limits.requestTimeoutMs);
  }

  get #unrecorded(): LastBackup | undefined {
    const learned = this.#ifOwn(this.#learned);
    return isNewer(learned, this.#recorded) ? learned : undefined;
  }

  get #recorded(): LastBackup | undefined {
    const { cluster, ...last } = this.#record;
    return cluster === this.#clusterId ? this.#ifOwn(readLastBackup(last)) : undefined;
  }

  get #isRecordedAsShared(): boolean {
    return this.#recorded !== undefined && this.#record.wasShared === true;
  }

  get #record(): Record<string, unknown> {
    return lastBackupFields(this.#context.state());
  }

  /**
   * Returns `last` if it is a backup of this cluster, or else undefined. The store may have those of
   * another cluster with the same name.
   */
  #ifOwn(last: LastBackup | undefined): LastBackup | undefined {
    const origin = this.#context.origin();
    if (last === undefined) return undefined;
    if (origin === null) return last.by === "" ? undefined : last;
    const isByMember = last.by !== "" && backupIdOf(this.#context.state(), origin) === origin;
    return isByMember || this.#keeper.hasOwnName(last.path) ? last : undefined;
  }
}

function readLastBackup(given: unknown): LastBackup | undefined {
  const { atMs, revision, path, by, keysId } = (given ?? {}) as Partial<LastBackup>;
  const isValid = Number.isSafeInteger(atMs) && Number.isSafeInteger(revision) &&
    typeof path === "string" && typeof by === "string";
  return isValid
    ? { atMs, revision, path, by, ...typeof keysId === "string" && { keysId } } as LastBackup
    : undefined;
}

/** Compares two backups by revision. Time only breaks ties, because clocks can be set back. */
function isNewer(one: LastBackup | undefined, other: LastBackup | undefined): boolean {
  if (one === undefined || other === undefined) return one !== undefined;
  return one.revision === other.revision ? one.atMs > other.atMs : one.revision > other.revision;
}

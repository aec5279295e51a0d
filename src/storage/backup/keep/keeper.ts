/**
 * Stores the scheduled backups of one cluster, and deletes old ones. Other clusters, even of the
 * same name, may use the same directory or bucket. So only files with this cluster's origin (its
 * unique id) are touched.
 */

import { err, type Hash, type Log, ok, type Result } from "../../../base/mod.ts";
import { type ClusterFiles, fullFilesAmong } from "../format/chain.ts";
import {
  type Age,
  checkEncryptedFile,
  CHECKSUM_SUFFIX,
  type Encryption,
  storedName,
} from "../format/encryption.ts";
import {
  type BackupFault,
  catchStoreErrors,
  checkBackup,
  type CheckedBackup,
  listFiles,
  type LoadOptions,
  pathInStore,
  sourceInStore,
  tryStore,
} from "../format/file.ts";
import {
  type BackupName,
  backupName,
  fileNameOf,
  isEncryptedName,
  namePrefix,
  nameUpTo,
  parseBackupName,
  sanitiseClusterName,
  withoutFurtherSuffixes,
} from "../format/name.ts";
import { type BackupStore, TEMP_SUFFIX } from "../store.ts";
import { ChangeKeeper } from "./change_keeper.ts";
import {
  endsExpiredChanges,
  expiredFiles,
  type RetentionOptions,
  type RetentionPeriods,
} from "./retention.ts";
import { saveBackup } from "./save.ts";

/** What `keva.toml` says about scheduled backups. */
export type ScheduledBackupSettings = {
  readonly store: BackupStore;
  readonly everyMs: number;
  readonly keep: RetentionPeriods;
  /** Whether the changes between the backups are stored too. */
  readonly isContinuous?: boolean;
  /** Without it, nothing can be encrypted. */
  readonly age?: Age;
};

export type BackupManagerOptions = {
  readonly plan: ScheduledBackupSettings;
  /** Asked for each file, because the keys of a cluster can change while its nodes run. */
  readonly encryption: () => Encryption | undefined;
  readonly hash: Hash;
  readonly log: Log;
  readonly cluster: string;
  /** The unique id of the cluster, in hex. */
  readonly origin: () => string;
  /** The id whose first digits are in the names of its backups. Usually it is the origin. */
  readonly backupId: () => string;
  /** Reads the cluster's unique id from a backup. Backups of format level 1 have none. */
  readonly originIn: (backup: CheckedBackup) => string | undefined;
  readonly pause: LoadOptions["pause"];
};

export type StoredBackup = Pick<BackupName, "atMs" | "revision"> & {
  /** The path of the file, including its directory or bucket. */
  readonly path: string;
};

export type OwnFiles = Pick<ClusterFiles, "full" | "changes">;

type PruneOptions = Pick<RetentionOptions, "ageMsOf" | "isStoreFull"> & {
  /** A backup that was read back a moment ago, and need not be read again. */
  readonly justSaved?: StoredBackup | undefined;
};

/** The change files that lead up to a backup may begin so much earlier. */
const CHANGES_LAG_MS_MAX = 300_000;
/** The age at which an unfinished backup counts as left by a killed process, and is deleted. */
const ABANDONED_MS = 24 * 3_600_000;

export class ScheduledBackupManager {
  readonly #options: BackupManagerOptions;
  readonly #changes: ChangeKeeper;
  #hasReportedOthers = false;
  /** The names of the backups that were found damaged, while they exist. */
  readonly #damaged = new Set<string>();

  constructor(options: BackupManagerOptions) {
    this.#options = options;
    this.#changes = new ChangeKeeper({ ...options, store: options.plan.store });
  }

  /** The path of a backup that was found damaged. */
  get damaged(): string | undefined {
    const [name] = this.#damaged;
    return name && pathInStore(this.#options.plan.store, name);
  }

  /** Checks that the store can be listed, and tells what it has under this cluster's name. */
  async inspect(): Promise<Result<Record<"isEmpty" | "hasEncrypted", boolean>, string>> {
    for (const path of this.#damaged) {
      const found = await this.has({ path });
      if (found.ok && !found.value) this.#damaged.delete(path);
    }
    const names = await this.#namesakes();
    if (!names.ok) return names;
    const own = sanitiseClusterName(this.#options.cluster);
    const encrypted = fullFilesAmong(names.value.filter(isEncryptedName));
    return ok({
      isEmpty: names.value.length === 0,
      hasEncrypted: encrypted.some(({ cluster }) => cluster === own),
    });
  }

  /** Makes calls that wait for the store fail soon. */
  interrupt(): void {
    this.#options.plan.store.interrupt?.();
    this.#changes.interrupt();
  }

  /**
   * This cluster's backups, and the change files that lead up to `last` or follow it. A caller that
   * knows after which revision those change files begin gives it as `since`, and gets nothing older.
   */
  async list(
    last: StoredBackup | undefined,
    since?: number,
  ): Promise<Result<OwnFiles, Pick<BackupFault, "reason" | "isPlaceGone">>> {
    const own = { cluster: this.#options.cluster, id: this.#options.backupId() };
    const range = { prefix: namePrefix(own), after: nameUpTo(own, since ?? 0) };
    const names = await catchStoreErrors(async () =>
      ok(await this.#options.plan.store.list(range))
    );
    if (!names.ok) return names;
    const full = fullFilesAmong(names.value).filter(({ file }) => this.hasOwnName(file));
    const earlier = last &&
      full.findLast(({ revision, atMs }) =>
        revision < last.revision && atMs < last.atMs - CHANGES_LAG_MS_MAX
      );
    const changes = await this.#changes.after(since ?? earlier?.revision ?? 0);
    return changes.ok ? ok({ full, changes: changes.value }) : err({ reason: changes.error });
  }

  /** Whether {@link list} has this backup. */
  async has({ path }: Pick<StoredBackup, "path">): Promise<Result<boolean, string>> {
    const names = await listFiles(this.#options.plan.store, { prefix: fileNameOf(path) });
    return names.ok ? ok(this.hasOwnName(path) && names.value.includes(fileNameOf(path))) : names;
  }

  /** Whether the name of the file at `path` contains this cluster's name and unique id. */
  hasOwnName(path: string): boolean {
    const { backupId, cluster } = this.#options;
    const name = parseBackupName(fileNameOf(path));
    return name?.cluster === sanitiseClusterName(cluster) && backupId().startsWith(name.id);
  }

  /** The newest backup of this cluster that can be restored now. */
  async newest(): Promise<Result<StoredBackup | undefined, string>> {
    const { store } = this.#options.plan;
    const names = await this.#namesakes();
    if (!names.ok) return names;
    // A name has the revision before the time, so sorting names sorts the backups by age.
    for (const file of names.value.filter((one) => this.hasOwnName(one)).sort().reverse()) {
      const valid = await this.#isValid(file, names.value);
      if (!valid.ok && !valid.error.isArchived) return err(valid.error.reason);
      if (!valid.ok || !valid.value) continue;
      const { atMs, revision } = parseBackupName(file) as BackupName;
      // The maker of this file may have renamed it, but not synced the directory yet.
      const synced = await tryStore(async () => await store.syncNames?.());
      return synced.ok ? ok({ atMs, revision, path: pathInStore(store, file) }) : synced;
    }
    return ok(undefined);
  }

  /** Stores a new backup, and resolves after it has been read back and compared. */
  async save(
    { revision, atMs, chunks }: {
      readonly revision: number;
      readonly atMs: number;
      readonly chunks: AsyncIterable<Uint8Array>;
    },
  ): Promise<Result<StoredBackup, Pick<BackupFault, "reason" | "isStoreFull">>> {
    const { plan: { store }, cluster, backupId, hash, pause } = this.#options;
    const encryption = this.#options.encryption();
    const name = storedName(backupName({ cluster, id: backupId(), revision, atMs }), encryption);
    const options = { hash, pause, encryption, check: checkBackup };
    const saved = await saveBackup(store, { name, chunks }, options);
    if (!saved.ok) return saved;
    return ok({ revision, atMs, path: pathInStore(store, name) });
  }

  /** Deletes the backups and change files that are not kept any longer, and returns how many. */
  async prune(
    nowMs: number,
    { justSaved, ...given }: PruneOptions = {},
  ): Promise<Result<number, string>> {
    const { store, keep, isContinuous } = this.#options.plan;
    const names = await this.#namesakes();
    if (!names.ok) return names;
    const own = this.#ownAmong(names.value);
    const isValid = this.#judgeOf(names.value, justSaved);
    const rules = { ...given, keep, nowMs, isValid, isContinuous };
    const changes = await this.#changes.all((file) => endsExpiredChanges(file, rules));
    if (!changes.ok) return changes;
    const expired = await expiredFiles({ full: own, changes: changes.value }, rules);
    if (!expired.ok) return expired;
    const abandoned = names.value.filter((name) => this.#isAbandoned(name, names.value, nowMs));
    const all = [...expired.value.full, ...abandoned];
    const removed = await tryStore(async () => {
      for (const name of all) {
        await store.remove(name);
        this.#damaged.delete(name);
        if (isEncryptedName(name)) await store.remove(name + CHECKSUM_SUFFIX);
      }
    });
    const done = removed.ok ? await this.#changes.remove(expired.value.changes) : removed;
    return done.ok ? ok(all.length + expired.value.changes.length) : done;
  }

  /**
   * Tells retention which backups are sound. An archived one cannot be read again, so it keeps its
   * last verdict while a later backup is sound. Otherwise it is an error, and nothing is deleted.
   */
  #judgeOf(
    listed: readonly string[],
    justSaved: StoredBackup | undefined,
  ): RetentionOptions["isValid"] {
    let newest: Result<StoredBackup | undefined, string> | undefined = justSaved && ok(justSaved);
    return async (name) => {
      if (pathInStore(this.#options.plan.store, name) === justSaved?.path) return ok(true);
      const valid = await this.#isValid(name, listed);
      if (valid.ok) return valid;
      if (!valid.error.isArchived) return err(valid.error.reason);
      newest ??= await this.newest();
      if (!newest.ok) return newest;
      const isFollowed = newest.value !== undefined && fileNameOf(newest.value.path) > name;
      return isFollowed ? ok(!this.#damaged.has(name)) : err(valid.error.reason);
    };
  }

  /** The files of all clusters with the name of this one. */
  #namesakes(): Promise<Result<string[], string>> {
    const { plan: { store }, cluster } = this.#options;
    return listFiles(store, { prefix: `${sanitiseClusterName(cluster)}-` });
  }

  #ownAmong(names: readonly string[]): string[] {
    const cluster = sanitiseClusterName(this.#options.cluster);
    const { own = [], others = [] } = Object.groupBy(
      names.filter((file) => parseBackupName(file)?.cluster === cluster),
      (file) => this.hasOwnName(file) ? "own" : "others",
    );
    this.#reportOthers(others);
    return own;
  }

  #reportOthers(files: readonly string[]): void {
    const { plan: { store }, log } = this.#options;
    if (files.length === 0 || this.#hasReportedOthers) return;
    this.#hasReportedOthers = true;
    log.warn(
      "backups of another or an unknown owner are kept; delete them when nobody needs them",
      { count: files.length, example: pathInStore(store, files[0] as string) },
    );
  }

  /** Whether a backup is intact and this cluster's. It is read each time, to notice new damage. */
  async #isValid(name: string, listed: readonly string[]): Promise<Result<boolean, BackupFault>> {
    const { plan: { store, age }, hash, origin, originIn, pause } = this.#options;
    if (isEncryptedName(name)) {
      if (age === undefined || !listed.includes(name + CHECKSUM_SUFFIX)) return ok(false);
      const checked = await checkEncryptedFile(store, name, { age, pause });
      return checked.ok ? ok(true) : this.#noteDamage(name, checked.error);
    }
    const checked = await checkBackup(sourceInStore(store, name), { hash, pause });
    if (!checked.ok) return this.#noteDamage(name, checked.error);
    const own = origin();
    return ok((originIn(checked.value) ?? own) === own);
  }

  /** Logs damage, and returns any other fault as an error. */
  #noteDamage(name: string, fault: BackupFault): Result<false, BackupFault> {
    if (!fault.isDamaged) return err(fault);
    if (this.hasOwnName(name)) this.#damaged.add(name);
    this.#options.log.warn("damaged backup found", { reason: fault.reason });
    return ok(false);
  }

  /** Whether a killed process has left `name`: an unfinished file, or a checksum without its file. */
  #isAbandoned(name: string, listed: readonly string[], nowMs: number): boolean {
    const file = withoutFurtherSuffixes(name);
    const isLeft = name.endsWith(TEMP_SUFFIX) || !listed.includes(file);
    if (!isLeft || !this.hasOwnName(file)) return false;
    return nowMs - (parseBackupName(file) as BackupName).atMs > ABANDONED_MS;
  }
}

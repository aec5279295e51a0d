/** Stores, finds and deletes the change files of one cluster. */

import { type Hash, ok, type Result } from "../../../base/mod.ts";
import { type ChangeFile, changeFilesAmong } from "../format/chain.ts";
import { encodeChanges, type NewChanges, readChanges } from "../format/change_file.ts";
import { checkEncryptedFile, type Encryption, keysIdOf, storedName } from "../format/encryption.ts";
import { listFiles, type LoadOptions, sourceInStore, tryStore } from "../format/file.ts";
import {
  type ChangeFileName,
  changeFileName,
  CHANGES_FOLDER,
  isEncryptedName,
  namePrefix,
  nameUpTo,
  parseChangeFileName,
  withoutFurtherSuffixes,
} from "../format/name.ts";
import { saveFile } from "./save.ts";
import type { BackupStore, ListRange } from "../store.ts";

export type ChangeKeeperOptions = {
  /** The place of the full backups. */
  readonly store: BackupStore;
  readonly encryption: () => Encryption | undefined;
  readonly hash: Hash;
  readonly cluster: string;
  /** The id in the names of this cluster's files. */
  readonly backupId: () => string;
  readonly pause: LoadOptions["pause"];
};

export class ChangeKeeper {
  readonly #options: ChangeKeeperOptions;
  readonly #folder: BackupStore;

  constructor(options: ChangeKeeperOptions) {
    this.#options = options;
    this.#folder = options.store.folder(CHANGES_FOLDER);
  }

  /** Stands for the public keys of new files. */
  get keysId(): string | undefined {
    return keysIdOf(this.#options.encryption(), this.#options.hash);
  }

  /** Resolves after the file has been read back and compared. */
  save(
    changes: Omit<NewChanges, "id">,
    about: Pick<ChangeFileName, "atMs" | "termMark" | "writer" | "isStart">,
  ): Promise<Result<void, string>> {
    const { hash, pause, cluster } = this.#options;
    const encryption = this.#options.encryption();
    const [id, first, last] = [this.#options.backupId(), changes.first, changes.last.index];
    const marks = { keysId: this.keysId, setBackAt: changes.reversals.at(-1)?.revision, ...about };
    const name = changeFileName({ cluster, id, first, last, ...marks });
    const chunks = encodeChanges(hash, { ...changes, id });
    const file = { name: storedName(name, encryption), chunks, isNameUnique: true };
    return tryStore(() => saveFile(this.#folder, file, { hash, pause, encryption }));
  }

  /** The files that begin after `revision`. */
  async after(revision: number): Promise<Result<ChangeFile[], string>> {
    const names = await this.#names(revision + 1);
    return names.ok ? ok(changeFilesAmong(names.value)) : names;
  }

  /** False also if the file cannot be read at the moment. */
  async isSound(file: ChangeFile): Promise<boolean> {
    const { hash, pause } = this.#options;
    const encryption = this.#options.encryption();
    const [folder, name] = [this.#folder, file.file];
    if (isEncryptedName(name)) {
      return encryption !== undefined && file.hasChecksum &&
        (await checkEncryptedFile(folder, name, { age: encryption.age, pause })).ok;
    }
    const source = sourceInStore(folder, name);
    return (await readChanges(source, file, { hash, onEntries: (_, bytes) => pause(bytes) })).ok;
  }

  /** All files, also checksum files and unfinished ones. The list may end once `isEnough` holds. */
  async all(
    isEnough?: (file: ChangeFileName) => boolean,
  ): Promise<Result<(ChangeFileName & { name: string })[], string>> {
    const parse = (name: string) => parseChangeFileName(withoutFurtherSuffixes(name));
    const names = await this.#names(0, {
      isEnough: (name) => {
        const file = parse(name);
        return file !== null && isEnough?.(file) === true;
      },
    });
    if (!names.ok) return names;
    return ok(
      names.value.sort().flatMap((name) => {
        const parsed = parse(name);
        return parsed === null ? [] : [{ ...parsed, name }];
      }),
    );
  }

  remove(names: readonly string[]): Promise<Result<void, string>> {
    return tryStore(async () => {
      for (const name of names) {
        await this.#folder.remove(name);
        await this.#options.pause(0);
      }
    });
  }

  interrupt(): void {
    this.#folder.interrupt?.();
  }

  #names(first: number, range: ListRange = {}): Promise<Result<string[], string>> {
    const own = { cluster: this.#options.cluster, id: this.#options.backupId() };
    return listFiles(this.#folder, {
      ...range,
      prefix: namePrefix(own),
      after: nameUpTo(own, first),
    });
  }
}

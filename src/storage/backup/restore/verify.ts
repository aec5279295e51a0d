/** Checks all files of one cluster in a place, and finds out which revisions they restore. */

import { inOrder, printableText, type Result } from "../../../base/mod.ts";
import {
  type Chain,
  chainFrom,
  chainsOf,
  type ChangeFile,
  type ClusterFiles,
  type FullFile,
  listClusters,
  missingRanges,
  traceText,
} from "../format/chain.ts";
import { readChanges } from "../format/change_file.ts";
import { type Age, checkEncryptedFile } from "../format/encryption.ts";
import {
  type BackupFault,
  checkBackup,
  listFiles,
  pathInStore,
  sourceInStore,
  withoutDamageAdvice,
} from "../format/file.ts";
import { CHANGES_FOLDER, isEncryptedName } from "../format/name.ts";
import { type ReplayOptions, replayTo } from "./replay.ts";
import type { Scratch } from "./scratch.ts";
import type { BackupStore } from "../store.ts";

export type VerifyOptions = Omit<ReplayOptions, "scratch"> & {
  readonly age: Age;
  /** Without a private key, encrypted files are only compared with their checksum files. */
  readonly hasKey: boolean;
  /** Runs `use` with scratch space for one replay. */
  withScratch<T>(use: (scratch: Scratch) => Promise<T>): Promise<T>;
};

export type Verification = {
  readonly chains: readonly Chain[];
  readonly faults: readonly string[];
  /** The encrypted files that were not checked, because they have no checksum file. */
  readonly unchecked: readonly string[];
  /** The archived files that a later, sound backup makes up for. Any other one is a fault. */
  readonly archived: readonly string[];
  /** Whether some files were only compared with their checksums. */
  readonly isByChecksum: boolean;
};

type File = FullFile | ChangeFile;

/** Fewer than change files, because each is large, and is itself read in several parts at once. */
const FULL_FILES_AT_ONCE = 2;

export async function verifyCluster(options: VerifyOptions): Promise<Verification> {
  const { store, files: { cluster, id, full, changes, trace } } = options;
  const found = await new Verifier(options).run();
  // A running cluster may have deleted old files meanwhile, or have finished a new one.
  const listed = found.faults.length > 0 ? await listClusters(store) : undefined;
  const files = listed?.ok && listed.value.find((one) => one.cluster === cluster && one.id === id);
  if (!files) return found;
  const names = new Set([...files.full, ...files.changes].map(({ file }) => file));
  const isOutdated = files.trace !== trace ||
    [...full, ...changes].some(({ file }) => !names.has(file));
  return isOutdated ? await new Verifier({ ...options, files }).run() : found;
}

function isBefore(file: File, { revision }: FullFile): boolean {
  return ("first" in file ? file.last : file.revision) <= revision;
}

class Verifier {
  readonly #options: VerifyOptions;
  readonly #faults: string[] = [];
  readonly #unchecked: string[] = [];
  readonly #archived: string[] = [];
  /** Whether each file that has been read is sound. */
  readonly #verdicts = new Map<File, boolean>();

  constructor(options: VerifyOptions) {
    this.#options = options;
  }

  async run(): Promise<Verification> {
    const [{ store, files }, faults] = [this.#options, this.#faults];
    const full = await this.#soundAmong(files.full, {
      store,
      atOnce: Math.min(store.filesAtOnce, FULL_FILES_AT_ONCE),
    });
    // A replay also checks the files that it reads. It comes first, so that they are read only once.
    const replayed = await this.#replay({ ...files, full });
    const changes = await this.#soundAmong(files.changes, {
      store: store.folder(CHANGES_FOLDER),
      atOnce: store.filesAtOnce,
    });
    for (const { first, last } of missingRanges(files.changes)) {
      faults.push(`the change files of the revisions ${first} to ${last} are missing`);
    }
    if (files.trace !== undefined) faults.push(traceText(files.trace));
    const areAllSound = changes.length === files.changes.length;
    faults.push(...areAllSound ? replayed : await this.#replay({ ...files, full, changes }));
    const chains = chainsOf({ full, changes });
    const reached = chains.at(-1)?.last;
    if (reached === undefined) faults.push("no full backup is known to be sound");
    else if (changes.some(({ last }) => last > reached)) {
      faults.push(`the changes after revision ${reached} continue no sound full backup`);
    }
    const isByChecksum = [...full, ...changes].some(this.#isOpaque);
    return { chains, faults, unchecked: this.#unchecked, archived: this.#archived, isByChecksum };
  }

  /** Replays all chains of these files, and returns the faults. */
  async #replay(files: ClusterFiles): Promise<string[]> {
    const { full, changes } = files;
    if ([...full, ...changes].some(this.#isOpaque)) return [];
    const [chains, faults] = [chainsOf(files), [] as string[]];
    // A restore of the newest state begins with the newest backup, so that must fit the changes too.
    const newest = full.slice(-1).filter((base) => chains.at(-1)?.base !== base)
      .map((base) => chainFrom(base, changes));
    for (const { base, last } of [...chains, ...newest]) {
      const replayed = await this.#options.withScratch((scratch) =>
        replayTo(last, {
          ...this.#options,
          files: { ...files, full: [base] },
          scratch,
          copies: 0,
          onProgress: undefined,
          onSound: (file) => this.#note(file, true),
        })
      );
      if (!replayed.ok) faults.push(replayed.error);
    }
    return faults;
  }

  async #soundAmong<T extends File>(
    files: readonly T[],
    { store, atOnce }: { readonly store: BackupStore; readonly atOnce: number },
  ): Promise<T[]> {
    const unread = files.filter((one) => !this.#verdicts.has(one));
    const run = async (one: T) => [one, await this.#check(store, one)] as const;
    const failed: (BackupFault & { readonly one: T })[] = [];
    for await (const [one, checked] of inOrder(unread, { atOnce, run })) {
      this.#note(one, checked?.ok === true);
      if (checked === undefined) this.#unchecked.push(printableText(pathInStore(store, one.file)));
      else if (!checked.ok) failed.push({ ...checked.error, one });
    }
    // A running cluster may have deleted files meanwhile.
    const names = failed.every(({ isDamaged }) => isDamaged) ? undefined : await listFiles(store);
    const present = names?.ok ? new Set(names.value) : undefined;
    const newest = this.#options.files.full.findLast((one) => this.#verdicts.get(one));
    for (const { one, ...fault } of failed) {
      if (fault.isArchived && newest !== undefined && isBefore(one, newest)) {
        this.#archived.push(printableText(pathInStore(store, one.file)));
      } else if (fault.isDamaged || present?.has(one.file) !== false) {
        this.#faults.push(withoutDamageAdvice(fault));
      }
    }
    return files.filter((one) => this.#verdicts.get(one));
  }

  /** Undefined if there is no way to check the file. */
  #check(store: BackupStore, one: File): Promise<Result<unknown, BackupFault>> | undefined {
    const { hash, pause, unpack, age } = this.#options;
    if (this.#isOpaque(one)) {
      return one.hasChecksum ? checkEncryptedFile(store, one.file, { age, pause }) : undefined;
    }
    const source = unpack(sourceInStore(store, one.file));
    return "first" in one
      ? readChanges(source, one, { hash, onEntries: (_, bytes) => pause(bytes) })
      : checkBackup(source, { hash, pause });
  }

  #note(file: File, isSound: boolean): void {
    const { files: { full, changes }, onProgress } = this.#options;
    this.#verdicts.set(file, isSound);
    onProgress?.(this.#verdicts.size, full.length + changes.length);
  }

  readonly #isOpaque = ({ file }: File): boolean => isEncryptedName(file) && !this.#options.hasKey;
}

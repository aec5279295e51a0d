/** Checks all files of one cluster in a place, and finds out which revisions they restore. */

import { printableText, type Result } from "../../base/mod.ts";
import {
  type Chain,
  chainFrom,
  chainsOf,
  type ChangeFile,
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
  /** Whether some files were only compared with their checksums. */
  readonly isByChecksum: boolean;
};

type Check = () => Promise<Result<unknown, BackupFault>>;

export async function verifyCluster(options: VerifyOptions): Promise<Verification> {
  const { store, files: { cluster, id, full, changes, trace } } = options;
  const found = await verifyListed(options);
  // A running cluster may have deleted old files meanwhile, or have finished a new one.
  const listed = found.faults.length > 0 ? await listClusters(store) : undefined;
  const files = listed?.ok && listed.value.find((one) => one.cluster === cluster && one.id === id);
  if (!files) return found;
  const names = new Set([...files.full, ...files.changes].map(({ file }) => file));
  const isOutdated = files.trace !== trace ||
    [...full, ...changes].some(({ file }) => !names.has(file));
  return isOutdated ? await verifyListed({ ...options, files }) : found;
}

async function verifyListed(options: VerifyOptions): Promise<Verification> {
  const { store, files, hash, pause, unpack, age, hasKey } = options;
  const folder = store.folder(CHANGES_FOLDER);
  const [faults, unchecked] = [[], []] as [string[], string[]];
  const isOpaque = ({ file }: FullFile | ChangeFile) => isEncryptedName(file) && !hasKey;
  const sourceOf = (place: BackupStore, file: string) =>
    unpack({ path: pathInStore(place, file), chunks: place.read(file) });
  const isSound = async (place: BackupStore, one: FullFile | ChangeFile, check: Check) => {
    if (isOpaque(one) && !one.hasChecksum) {
      unchecked.push(printableText(pathInStore(place, one.file)));
      return false;
    }
    const checked =
      await (isOpaque(one) ? checkEncryptedFile(place, one.file, { age, pause }) : check());
    if (checked.ok) return true;
    // A running cluster may have deleted the file meanwhile.
    const names = checked.error.isDamaged ? undefined : await listFiles(place);
    if (!names?.ok || names.value.includes(one.file)) {
      faults.push(withoutDamageAdvice(checked.error));
    }
    return false;
  };
  const [full, changes] = [[], []] as [FullFile[], ChangeFile[]];
  for (const one of files.full) {
    const check = () => checkBackup(sourceOf(store, one.file), { hash, pause });
    if (await isSound(store, one, check)) full.push(one);
  }
  for (const one of files.changes) {
    const onEntries = (_: unknown, bytes: number) => pause(bytes);
    const check = () => readChanges(sourceOf(folder, one.file), one, { hash, onEntries });
    if (await isSound(folder, one, check)) changes.push(one);
  }
  for (const { first, last } of missingRanges(files.changes)) {
    faults.push(`the change files of the revisions ${first} to ${last} are missing`);
  }
  if (files.trace !== undefined) faults.push(traceText(files.trace));
  const chains = chainsOf({ full, changes });
  const isByChecksum = [...full, ...changes].some(isOpaque);
  // A restore of the newest state begins with the newest backup, so that must fit the changes too.
  const newest = full.slice(-1).filter((base) => chains.at(-1)?.base !== base)
    .map((base) => chainFrom(base, changes));
  for (const { base, last } of isByChecksum ? [] : [...chains, ...newest]) {
    const chain = { ...files, full: [base], changes };
    const replayed = await options.withScratch((scratch) =>
      replayTo(last, { ...options, files: chain, scratch, copies: 0 })
    );
    if (!replayed.ok) faults.push(replayed.error);
  }
  const reached = chains.at(-1)?.last;
  if (reached === undefined) faults.push("no full backup is known to be sound");
  else if (changes.some(({ last }) => last > reached)) {
    faults.push(`the changes after revision ${reached} continue no sound full backup`);
  }
  return { chains, faults, unchecked, isByChecksum };
}

/**
 * Tells from the names of files which revisions can be restored. A chain is a full backup and the
 * change files that follow it without a gap. Change files may overlap.
 */

import { ok, printableText, type Result } from "../../../base/mod.ts";
import { CHECKSUM_SUFFIX } from "./encryption.ts";
import { listFiles } from "./file.ts";
import {
  type BackupName,
  type ChangeFileName,
  CHANGES_FOLDER,
  parseBackupName,
  parseChangeFileName,
} from "./name.ts";
import { type BackupStore, TEMP_SUFFIX } from "../store.ts";

type Listed = { readonly file: string; readonly hasChecksum: boolean };
export type FullFile = BackupName & Listed;
export type ChangeFile = ChangeFileName & Listed;

/** The files of one cluster, each list in the order of revisions. */
export type ClusterFiles = {
  readonly cluster: string;
  readonly id: string;
  readonly full: readonly FullFile[];
  readonly changes: readonly ChangeFile[];
  /** A file that shows that there was a later change file, such as its checksum file. */
  readonly trace?: string | undefined;
};

export type Chain = {
  readonly base: FullFile;
  /** The last revision that it restores, and when that was saved. */
  readonly last: number;
  readonly atMs: number;
};

/** The clusters that have a full backup in `store`. */
export async function listClusters(store: BackupStore): Promise<Result<ClusterFiles[], string>> {
  const names = await listFiles(store);
  if (!names.ok) return names;
  const full = fullFilesAmong(names.value);
  if (full.length === 0) return ok([]);
  const changeNames = await listFiles(store.folder(CHANGES_FOLDER));
  if (!changeNames.ok) return changeNames;
  const changes = changeFilesAmong(changeNames.value);
  // A checksum file comes first in a directory, so it says nothing beside an unfinished file.
  const isWriting = changeNames.value.some((name) => name.endsWith(TEMP_SUFFIX));
  const others = [...names.value, ...isWriting ? [] : changeNames.value];
  const groups = Map.groupBy(full, ({ cluster, id }) => `${cluster}-${id}`);
  return ok(Array.from(groups.values(), (full) => {
    const { cluster, id } = full[0] as FullFile;
    const isOwn = (one: ChangeFileName) => one.cluster === cluster && one.id === id;
    const files = { cluster, id, full, changes: changes.filter(isOwn) };
    const newest = newestRevision(files);
    const trace = others.find((name) => {
      const lost = parseChangeFileName(name.replace(/(\.changes).*/, "$1"));
      return lost !== null && isOwn(lost) && lost.last > newest;
    });
    return { ...files, trace };
  }));
}

export function traceText(trace: string): string {
  return `${printableText(trace)} shows later changes, but their file is not in the folder changes`;
}

export function newestRevision({ full, changes }: Pick<ClusterFiles, "full" | "changes">): number {
  return changes.reduce((max, { last }) => Math.max(max, last), full.at(-1)?.revision ?? 0);
}

export function fullFilesAmong(names: readonly string[]): FullFile[] {
  return parsed(names, parseBackupName).sort((a, b) => a.revision - b.revision || a.atMs - b.atMs);
}

export function changeFilesAmong(names: readonly string[]): ChangeFile[] {
  return parsed(names, parseChangeFileName).sort((a, b) => a.first - b.first || a.last - b.last);
}

function parsed<T>(names: readonly string[], parse: (name: string) => T | null): (T & Listed)[] {
  const all = new Set(names);
  return names.flatMap((file) => {
    const name = parse(file);
    return name === null ? [] : [{ ...name, file, hasChecksum: all.has(file + CHECKSUM_SUFFIX) }];
  });
}

export function chainFrom(base: FullFile, changes: readonly ChangeFile[]): Chain {
  let end = { last: base.revision, atMs: base.atMs };
  for (const file of changes) {
    if (file.first > end.last + 1) break;
    if (file.last > end.last) end = file;
  }
  return { base, last: end.last, atMs: end.atMs };
}

/** The longest chains, oldest first. No revision is in two of them. */
export function chainsOf({ full, changes }: Pick<ClusterFiles, "full" | "changes">): Chain[] {
  const chains: Chain[] = [];
  for (const base of full) {
    if (base.revision > (chains.at(-1)?.last ?? -1)) chains.push(chainFrom(base, changes));
  }
  return chains;
}

/** The revisions between two change files for which a file was written, but is not there. */
export function missingRanges(changes: readonly ChangeFile[]): { first: number; last: number }[] {
  const missing = [];
  let reached = Infinity;
  for (const { first, last, isStart } of changes) {
    if (first > reached + 1 && !isStart) missing.push({ first: reached + 1, last: first - 1 });
    reached = reached === Infinity ? last : Math.max(reached, last);
  }
  return missing;
}

/** The revision after which the change files up to `revision` follow each other without a gap. */
export function unbrokenSince(changes: readonly ChangeFile[], revision: number): number {
  for (const { first, last } of changes.toReversed()) {
    if (last >= revision) revision = Math.min(revision, first - 1);
  }
  return revision;
}

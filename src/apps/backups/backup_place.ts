/** Reads a directory or bucket with backups, where a command also takes a single file. */

import {
  type BackupStore,
  chainsOf,
  CHANGES_FOLDER,
  type ClusterFiles,
  listClusters,
  listFiles,
  parseChangeFileName,
  pathInStore,
  replayTo,
  type RestoreTarget,
  Scratch,
  StoreError,
  traceText,
  type Verification,
  verifyCluster,
  withoutDamageAdvice,
} from "../../storage/backup/mod.ts";
import {
  CommandError,
  ignoreDiskError,
  orThrow,
  printableText,
  usageError,
} from "../../base/mod.ts";
import { type BackupLocation, type Moment, timeText } from "../../model/mod.ts";
import { readIdentities } from "./age_keys.ts";
import { checkNoNewerFile } from "./later_backups.ts";
import { readOwnNamesOfPlace } from "./own_names.ts";
import {
  backupLocation,
  type BackupReadOptions,
  encodeImageAsBackup,
  interruptBy,
  type Reading,
  readingIn,
  type StoreAccess,
} from "./stored_backup.ts";
import type { BackupApp } from "./backup_app.ts";

const FILES_SHOWN_MAX = 10;

export type PlaceFlags = {
  readonly at?: Moment | undefined;
  readonly clusterId?: string | undefined;
  readonly ageIdentity?: readonly string[] | undefined;
};

export type BackupRequest = PlaceFlags & Pick<BackupReadOptions, "argument" | "config"> & {
  readonly signal: AbortSignal;
  /** What messages call `at`. */
  readonly atName?: string;
  /** The caller compares `clusterId` with the content, so a single file may have it too. */
  readonly checksClusterId?: boolean;
};

export type StoreListing = {
  readonly store: BackupStore;
  readonly all: readonly ClusterFiles[];
  /** Those that `--cluster-id` leaves. */
  readonly clusters: readonly ClusterFiles[];
};

/** The place that the argument names, or undefined if it names a file. */
export async function findPlace(
  app: BackupApp,
  { argument, config, signal, at, atName = "--at", clusterId, checksClusterId }: BackupRequest,
): Promise<StoreListing | undefined> {
  const shown = printableText(argument);
  const name = argument.slice(argument.lastIndexOf("/") + 1);
  if (parseChangeFileName(name) !== null) {
    throw usageError(`${shown} has only changes; name the location of the full backups instead`);
  }
  const location = argument === "-" ? undefined : backupLocation(argument);
  const isDirectory = location?.kind === "path" && isDirectoryAt(app, location.path);
  const mayBePrefix = location?.kind === "s3" && !/\.snap(\.\w+)*$/.test(name);
  if (location !== undefined && (isDirectory || mayBePrefix)) {
    const store = await app.openStore(location, config);
    interruptBy(signal, store);
    const listed = await listClusters(store);
    if (listed.ok && listed.value.length > 0) {
      return { store, all: listed.value, clusters: selected(listed.value, clusterId, shown) };
    }
    // An object with an unusual name may be a backup, also if it is not allowed to list.
    if (isDirectory || !name.includes(".")) {
      orThrow(listed);
      const isPlace = isDirectory || name === "" || at !== undefined ||
        await isPrefix(store, location);
      if (isPlace) return { store, all: [], clusters: [] };
    }
  }
  if (at === undefined && (clusterId === undefined || checksClusterId)) return undefined;
  const flag = at === undefined ? "--cluster-id" : atName;
  throw usageError(`${flag} needs the directory or bucket of the backups, and ${shown} is none`);
}

async function isPrefix(store: BackupStore, location: BackupLocation): Promise<boolean> {
  if (location.kind === "s3" && location.key === "") return true;
  const lists = await Promise.all(
    [store, store.folder(CHANGES_FOLDER)].map((one) => listFiles(one)),
  );
  return lists.some((names) => names.ok && names.value.length > 0);
}

function isDirectoryAt({ ports: { disk } }: BackupApp, path: string): boolean {
  return ignoreDiskError(() =>
    disk.resolve ? disk.resolve(path).kind === "directory" : disk.list(path).length > 0
  ) ?? false;
}

/** The refusal of a place in which Keva has named no file. It lists what the user can name instead. */
async function noNamedBackups(app: BackupApp, reading: Reading): Promise<CommandError> {
  const { store } = reading;
  const { clusters, failed } = await readOwnNamesOfPlace(app, reading);
  const pathOf = (file: string) => printableText(pathInStore(store, file));
  const lines = [
    ...clusters.flatMap(({ full }) => full).sort((a, b) => b.revision - a.revision)
      .map(({ file, revision }) => `  ${pathOf(file)} has revision ${revision}`),
    ...failed.map((fault) => `  ${withoutDamageAdvice(fault)}`),
  ];
  if (lines.length === 0) return noBackups(store);
  const more = lines.length - FILES_SHOWN_MAX;
  return new CommandError(
    [
      `${printableText(store.location)} has only backups with names of your choice; name one file:`,
      ...lines.slice(0, FILES_SHOWN_MAX),
      ...more > 0 ? [`  and ${more} more`] : [],
    ].join("\n"),
  );
}

export function noBackups({ location }: BackupStore): CommandError {
  return new CommandError(
    `${printableText(location)} has no full backup; name a file, or another location`,
  );
}

function selected(
  clusters: readonly ClusterFiles[],
  id: string | undefined,
  place: string,
): readonly ClusterFiles[] {
  const chosen = clusters.filter((one) => id?.toLowerCase().startsWith(one.id) ?? true);
  if (chosen.length > 0) return chosen;
  throw new CommandError(`${place} has no backups of that cluster, but of:\n${listOf(clusters)}`);
}

function listOf(clusters: readonly ClusterFiles[]): string {
  return clusters.map((files) => {
    const { from, to } = extentOf(files);
    return `  --cluster-id ${files.id}  ${
      printableText(files.cluster)
    }, revisions ${from.revision} (${timeText(from.atMs)}) to ${to.last} (${timeText(to.atMs)})`;
  }).join("\n");
}

function extentOf(files: ClusterFiles) {
  const chains = chainsOf(files);
  type Chain = typeof chains[number];
  return { from: (chains[0] as Chain).base, to: chains.at(-1) as Chain };
}

/** None is guessed, because an empty new cluster or a neighbour may have the newest backups. */
function onlyCluster({ store, clusters }: StoreListing): ClusterFiles {
  if (clusters.length === 1) return clusters[0] as ClusterFiles;
  const place = printableText(store.location);
  throw new CommandError(
    `${place} has backups of several clusters; choose one:\n${listOf(clusters)}`,
  );
}

/** Warns if the backup with the highest revision is not the one that was made last. */
export function warnOfLaterBackup(app: BackupApp, { full }: ClusterFiles): void {
  const newest = full.at(-1);
  const later = full.find(({ revision, atMs }) =>
    revision < newest!.revision && atMs > newest!.atMs + 60_000
  );
  if (later !== undefined) {
    app.warn(`${later.file} is dated later than ${newest?.file}, whose revision is higher`);
  }
}

const CLOCKS_APART_MS_MAX = 5_000;

function targetOf(
  { ports: { clock } }: BackupApp,
  at: Moment | undefined,
  { full, changes }: ClusterFiles,
): RestoreTarget | undefined {
  if (typeof at !== "object" || !("ageMs" in at)) return at;
  const [nowMs, lastMs] = [clock.wallTime(), (changes.at(-1) ?? full.at(-1))?.atMs ?? 0];
  if (lastMs > nowMs + CLOCKS_APART_MS_MAX) {
    throw new CommandError(
      `the backups reach until ${timeText(lastMs)}, which is in the future of this machine, so ` +
        "an age would mean another moment; give a time or a revision",
    );
  }
  return { timeMs: Math.max(0, nowMs - at.ageMs), isAge: true };
}

type Use = {
  /** Names a folder for values that do not fit in memory. By default it is a temporary one. */
  readonly scratchPath?: () => string;
  /** May refuse the cluster that is taken from a place. */
  readonly checkChoice?: (chosen: ClusterFiles, all: readonly ClusterFiles[]) => void;
  /** How often the backup will be read. */
  readonly copies: number;
};

/** Calls `use` with the file that the argument names, or with a state rebuilt from a place. */
export async function withBackup<T>(
  app: BackupApp,
  request: BackupRequest & Use,
  use: (stored: BackupReadOptions) => Promise<T>,
): Promise<T> {
  const { argument, config, signal, at, atName = "--at", copies, scratchPath } = request;
  const identities = await readIdentities(app, request.ageIdentity);
  const stored = { argument, config, signal, identities };
  const place = await findPlace(app, request);
  if (place === undefined) return await use(stored);
  const { store } = place;
  if (place.all.length === 0) {
    throw await readingIn(app, { ...stored, store }, (reading) => noNamedBackups(app, reading));
  }
  const files = onlyCluster(place);
  const target = targetOf(app, at, files);
  request.checkChoice?.(files, place.all);
  if (target === undefined) {
    if (files.trace !== undefined) {
      const rest = `put it back, or do without it by ${atName} ${extentOf(files).to.last}`;
      throw new CommandError(`${traceText(files.trace)}; ${rest}`);
    }
    warnOfLaterBackup(app, files);
  }
  return await withScratch(app, scratchPath?.(), async (scratch) => {
    const replayed = await readingIn(app, { ...stored, store }, async (reading) => {
      const onSkipped = (reason: string) => app.warn(reason);
      const options = { ...reading, files, scratch, copies, onSkipped, targetName: atName };
      const state = await replayTo(target, options);
      if (state.ok && target === undefined) {
        const isChosen = request.clusterId !== undefined;
        await checkNoNewerFile(app, state.value, { ...reading, atName, id: files.id, isChosen });
      }
      return state;
    });
    const isFuture = typeof target === "object" && target.timeMs > app.ports.clock.wallTime();
    if (!replayed.ok && isFuture) {
      throw new CommandError(`that time is in the future\n${replayed.error}`);
    }
    const { head, timeMs, records, copies: images } = orThrow(replayed);
    const open = () => {
      const image = images.pop() as typeof images[number];
      const backup = encodeImageAsBackup(app, { head, image, values: scratch.values });
      return { ...backup, content: { head, records } };
    };
    const [revision, isNewest] = [head.ref.position.index, target === undefined];
    const moment = { revision, timeMs, clusterId: files.id, isNewest, open };
    return await use({ ...stored, moment });
  });
}

export function verifyFiles(
  app: BackupApp,
  files: ClusterFiles,
  access: StoreAccess,
): Promise<Verification> {
  return readingIn(app, access, (reading) =>
    verifyCluster({
      ...reading,
      files,
      age: app.age,
      hasKey: Boolean(access.identities?.length),
      withScratch: (use) => withScratch(app, undefined, use),
    }));
}

export async function withScratch<T>(
  { ports, temporaryDirectory }: BackupApp,
  given: string | undefined,
  use: (scratch: Scratch) => Promise<T>,
): Promise<T> {
  const memoryBytes = ports.process.memoryLimitBytes?.();
  try {
    const path = given ?? `${temporaryDirectory}/keva-replay-${ports.random.bytes(8).toHex()}`;
    const scratch = new Scratch({ ports, path, memoryBytes });
    return await use(scratch).finally(() => scratch.close());
  } catch (error) {
    throw error instanceof StoreError ? new CommandError(error.message) : error;
  }
}

/** Says which moment was taken from a place. */
export function momentText(
  app: BackupApp,
  { revision, timeMs }: { readonly revision: number; readonly timeMs: number },
): string {
  return `revision ${revision}, whose last write was at ${timeText(timeMs, app.timeZone())}`;
}

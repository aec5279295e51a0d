/**
 * The state of a cluster that has lost its majority, from the data directories that are left. They
 * are only read.
 *
 * The most advanced log is the one that the other nodes would have elected (Raft paper, §5.4.1):
 * the highest last term, then the highest last index. All of its entries count, as they do for a
 * new leader. It has every acknowledged write if every majority includes one of the directories.
 * Terms mean nothing between logs that contradict each other. There a side that has changed its
 * members goes first, because the other one comes from an older copy.
 */

import { bytesEqual, err, ok, type Result } from "../../../base/mod.ts";
import {
  describeUnreadable,
  type KvState,
  SnapshotLoader,
  type Unreadable,
} from "../../../state/kv/mod.ts";
import {
  decodeRegistry,
  deriveUniqueClusterId,
  hasChangedMembers,
  storedRegistry,
} from "../../../consensus/members/mod.ts";
import {
  clusterId,
  decodePeerBootRecords,
  latestMembership,
  loadSnapshot,
  type Ports,
  type SnapshotLoadOptions,
  type StartError,
} from "../../../node/mod.ts";
import type { PeerBootRecord } from "../../../consensus/peers/mod.ts";
import { majority, type NodeId, type Position } from "../../../consensus/raft/mod.ts";
import {
  type BackupReader,
  deriveClusterId,
  describeWithoutRemedy,
  isDataDamage,
  openStoppedDirectory,
  readSideFile,
  readStoppedDirectory,
  type StoppedDirectory,
  type StorageError,
} from "../../../storage/mod.ts";
import {
  findLogForkIndex,
  firstUnsharedIndex,
  onlyFirstLogChangedMembers,
  type RaftLogSummary,
  summarizeRaftLog,
} from "./histories.ts";
import { type LostValues, repairFrom, ValueSalvage } from "./lost_values.ts";

export type RecoveryOptions = {
  readonly ports: Pick<Ports, "clock" | "disk" | "hash">;
  /** The data directories that are left. */
  readonly paths: readonly string[];
  /** If true, damaged directories are read as far as they are valid. Otherwise they are refused. */
  readonly maySalvage?: boolean | undefined;
};

export type RecoveredState = {
  readonly state: KvState;
  /** The header for a backup file of this state. */
  readonly head: BackupReader["head"];
  /** Set only if the state was made from the valid parts of a damaged snapshot. */
  readonly itemsLost?: number;
  /**
   * True if the damaged snapshot has lost the settings, and so probably the tokens and the policy
   * too.
   */
  readonly areRecordsLost?: boolean;
  /** Set if items were left out, because their values cannot be read. */
  readonly lostValues?: LostValues;
};

export type SurvivingDataDirectory = {
  readonly path: string;
  readonly id: NodeId;
  /** The last entry of the node's log. */
  readonly last: Position;
  /** The node has halted permanently. Its log may lack acknowledged writes, or have forked. */
  readonly isHalted: boolean;
  /** The node's state differed from the majority's, so its snapshot may have wrong data. */
  readonly isDiverged: boolean;
  /** The directory is an old copy: another node has seen a later start of it. */
  readonly isOldCopy: boolean;
  /** Set only if the directory is damaged. `last` is then the end of the valid part. */
  readonly damage?: {
    readonly fault: string;
    /** The highest index that the damaged files show to have existed. */
    readonly knownThrough: number;
    /** Whether the end of the log is missing, so that entries after `knownThrough` may be lost. */
    readonly isEndLost: boolean;
  };
  /** Whether it is halted, diverged, an old copy or damaged, and so may lack writes. */
  readonly isDoubtful: boolean;
};

/** A directory whose log contradicts that of `other`, usually the one chosen for recovery. */
export type ForkedDirectory = {
  readonly node: SurvivingDataDirectory;
  readonly other: SurvivingDataDirectory;
  /** The first index at which the two logs differ. */
  readonly index: number;
  readonly commit: number;
};

export type Recovery = {
  /** The directories that were read: first the one whose data is used, then by log length. */
  readonly found: readonly [SurvivingDataDirectory, ...SurvivingDataDirectory[]];
  readonly rivals: readonly ForkedDirectory[];
  /** One sentence for each damaged directory of which nothing can be used. */
  readonly unusable: readonly string[];
  /** How many voters the cluster had. */
  readonly voters: number;
  readonly voterIds: readonly NodeId[];
  /** The voters whose data directory is not among those found. */
  readonly absent: readonly NodeId[];
  /** The absent voters, and those whose data directory is doubtful. */
  readonly missing: readonly NodeId[];
  /**
   * Whether `state` has every acknowledged write, which is so if every majority includes one of the
   * logs found. Exactly half of the logs are enough only if the members never changed, because a
   * majority of one voter more or less may avoid them all. Contradicting logs are never enough.
   */
  isComplete(state: KvState): boolean;
  /** Whether the cluster had this name. True if no identity file is left to tell. */
  isNamed(name: string): boolean;
  /**
   * Loads the state from the chosen directory, and its damaged values from the others. `pause` is
   * called often, and may throw to abort.
   */
  load(pause: () => Promise<void>): Promise<Result<RecoveredState, StartError>>;
  /** Releases the locks of the directories, so that nodes can start on them again. */
  close(): void;
};

type ReadDirectory = Omit<StoppedDirectory, "release">;

type Opened = {
  readonly node: SurvivingDataDirectory;
  readonly cluster: Uint8Array;
  /** Tells a restored cluster from its predecessor. Undefined if the identity file is lost. */
  readonly epoch: Uint8Array | undefined;
  /** The cluster's unique id. Undefined if the directory has no member registry. */
  readonly origin: string | undefined;
  /** The unique id of a cluster that the voters in its log would have founded. */
  readonly originOfVoters: string | null;
  /** The id of the data directory, and those of the voters in its log, in hexadecimal. */
  readonly id: string;
  readonly voters: readonly string[];
  readonly log: RaftLogSummary;
  readonly entriesBefore: StoppedDirectory["entriesBefore"];
  readonly release: () => void;
};

/** Opens the directories and chooses the best one, but none of `passedOver`. */
export function openRecovery(
  options: RecoveryOptions,
  passedOver: readonly string[] = [],
): Result<Recovery, StartError> {
  const { ports, paths, maySalvage } = options;
  const opened: Opened[] = [];
  const unusable: string[] = [];
  const close = () => opened.forEach(({ release }) => release());
  const refuse = (reason: string) => {
    close();
    return err({ reason });
  };
  const seen = paths.flatMap((path) =>
    decodePeerBootRecords(readSideFile({ ...ports, path }, "peers"))
  )
    .map(([, start]) => start);
  // Only the logs of the best candidates stay in memory, because each log may be large.
  let [best, bestTrusted]: (Candidate | undefined)[] = [];
  for (const path of new Set(paths)) {
    const one = openStoppedDirectory({ ...ports, path }, maySalvage);
    if (!one.ok) {
      if (!maySalvage || !isDataDamage(one.error)) {
        return refuse(unreadable(path, one.error, paths));
      }
      unusable.push(describeWithoutRemedy(one.error));
      continue;
    }
    const next = describe(one.value, { place: { ...ports, path }, seen });
    const stranger = opened.find((other) => !isSameCluster(other, next));
    opened.push(next);
    if (stranger !== undefined) {
      return refuse(`${path} and ${stranger.node.path} have the data of different clusters`);
    }
    if (passedOver.includes(path)) continue;
    const candidate = { node: next.node, directory: one.value };
    if (isBetter(candidate, best)) best = candidate;
    if (!next.node.isDoubtful && isBetter(candidate, bestTrusted)) bestTrusted = candidate;
  }
  if (best === undefined) return refuse(`${unusable.join("; ")}; restore a backup`);
  if (best.node.last.index === 0) return refuse(`${paths.join(" and ")} has no data`);
  const trusted = opened.filter(({ node }) => !node.isDoubtful);
  // A log is trusted unless it is damaged, halted, diverged or an old copy. If trusted logs are a
  // majority, they have every acknowledged write, so the best of them is preferred.
  const hasMajority = ({ directory }: Candidate) =>
    2 * missingIn(trusted, directory).length < latestMembership(directory).voters.length;
  // A log without known faults is still an old copy if it lacks entries committed in another.
  const openedOf = (node: SurvivingDataDirectory) =>
    opened.find((one) => one.node === node) as Opened;
  const logOf = ({ node }: Pick<Candidate, "node">) => openedOf(node).log;
  const isBehind = (one: Candidate, other: Candidate) =>
    logOf(other).commit > one.node.last.index &&
    findLogForkIndex(logOf(one), logOf(other)) === undefined;
  const { node: used, directory } = bestTrusted && hasMajority(bestTrusted) &&
      (best.node.isDiverged || !isBehind(bestTrusted, best))
    ? bestTrusted
    : best;
  const outdated = opened.filter((one) => opened.some((other) => isOutdated(one, other)))
    .map(({ node }) => node.path);
  const hasChoice = opened.some(({ node }) => node.last.index > 0 && !outdated.includes(node.path));
  if (passedOver.length === 0 && hasChoice && outdated.includes(used.path)) {
    close();
    return openRecovery(options, outdated);
  }
  const rivals = rivalsIn(opened, used);
  const voters = latestMembership(directory).voters.map(({ id }) => id);
  const others = opened.map(({ node }) => node).filter((node) => node !== used)
    .sort(({ last: a }, { last: b }) => Number(isAhead(b, a)) - Number(isAhead(a, b)));
  const { cluster } = directory.identity;
  return ok({
    found: [used, ...others],
    rivals,
    unusable,
    voters: voters.length,
    voterIds: voters,
    absent: missingIn(opened, directory),
    missing: missingIn(trusted, directory),
    isComplete: (state) => {
      if (used.isDoubtful || rivals.length > 0 || state.applied < used.last.index) return false;
      if (opened.some(({ log }) => log.commit > used.last.index)) return false;
      const lacking = missingIn(trusted, directory).length;
      if (2 * lacking !== voters.length) return lacking < majority(voters.length);
      const registry = storedRegistry(state, cluster.toHex());
      return voters.length > 0 && (registry === null || !hasChangedMembers(registry));
    },
    isNamed: (name) => {
      const epoch = opened.find(({ epoch }) => epoch !== undefined)?.epoch;
      const { hash } = ports;
      return epoch === undefined ||
        bytesEqual(deriveClusterId({ hash, cluster: clusterId(hash, name), epoch }), cluster);
    },
    load: async (pause) => {
      const { hash, clock } = ports;
      const loadFrom = (directory: ReadDirectory, own: SurvivingDataDirectory) => {
        // The others are read again, because their logs were not kept. A repair must not throw.
        const spares = [used, ...others].filter((node) => node !== own).map((node) => ({
          unsharedFrom: firstUnsharedIndex(logOf({ node }), logOf({ node: own })),
          entriesBefore: openedOf(node).entriesBefore,
          load: () =>
            loadSpareState({ ...ports, path: node.path }, { hash, pause: () => clock.yield() }),
        }));
        directory.snapshots.values.repair = repairFrom(directory, spares, ports);
        return load(directory, { hash, pause, maySalvage: maySalvage ?? false });
      };
      let loaded = await loadFrom(directory, used);
      // A later snapshot in another directory may let the log skip the entry that needs a lost value.
      for (const other of rivals.length > 0 ? [] : others.filter(({ isDoubtful }) => !isDoubtful)) {
        const reached = loaded.ok ? loaded.value.state.applied : 0;
        if (reached >= used.last.index) break;
        const read = readStoppedDirectory({ ...ports, path: other.path }, false);
        const combined = read.ok ? withLogOf(directory, read.value) : undefined;
        const next = combined && await loadFrom(combined, other);
        if (next?.ok && next.value.state.applied > reached) loaded = next;
      }
      if (loaded.ok || !directory.isIncomplete) return loaded;
      const cause = `${used.path} has deleted its values to make room for a snapshot`;
      return err({ ...loaded.error, reason: `${cause}: ${loaded.error.reason}` });
    },
    close,
  });
}

/** The snapshot of `other` with the rest of the log of `own`, if that log has its position. */
function withLogOf(own: ReadDirectory, other: ReadDirectory): ReadDirectory | undefined {
  const { snapshot } = other.recovered;
  const { entries } = own.recovered;
  const at = entries.findIndex(({ index }) => index === snapshot.position.index);
  if (entries[at]?.term !== snapshot.position.term) return undefined;
  return { ...other, recovered: { ...own.recovered, snapshot, entries: entries.slice(at + 1) } };
}

function isOutdated(one: Opened, other: Opened): boolean {
  const index = findLogForkIndex(one.log, other.log);
  return index !== undefined && onlyFirstLogChangedMembers(other.log, one.log, index);
}

function rivalsIn(opened: readonly Opened[], used: SurvivingDataDirectory): ForkedDirectory[] {
  const all = opened.flatMap(({ node, log }) =>
    opened.flatMap((other) => {
      const index = node === used ? undefined : findLogForkIndex(log, other.log);
      return index === undefined ? [] : [{ node, other: other.node, index, commit: log.commit }];
    })
  );
  // The chosen log may be too short to show a fork. Then the forks among the others are returned.
  const direct = all.filter(({ other }) => other === used);
  return direct.length > 0 ? direct : all;
}

type Candidate = { readonly node: SurvivingDataDirectory; readonly directory: StoppedDirectory };

/** Whether `one` is better to recover from: an intact snapshot counts first, then a newer log. */
function isBetter(one: Candidate, other: Candidate | undefined): boolean {
  if (other === undefined) return true;
  const [isWhole, isOtherWhole] = [one, other].map(({ node, directory }) =>
    node.last.index > 0 && directory.salvage?.partial === undefined
  );
  if (isWhole !== isOtherWhole && other.node.last.index > 0) return isWhole === true;
  return isAhead(one.node.last, other.node.last) ||
    (!isAhead(other.node.last, one.node.last) && other.node.isDoubtful && !one.node.isDoubtful);
}

/** The voters in the log of `directory` whose own directories are not among `opened`. */
function missingIn(opened: readonly Opened[], directory: StoppedDirectory): NodeId[] {
  return latestMembership(directory).voters.filter(({ id, directory }) =>
    !opened.some((one) => one.node.id === id && (directory === "" || directory === one.id))
  ).map(({ id }) => id);
}

/** Summarises a data directory. It is an old copy if `seen` has a later start of it. */
function describe(
  directory: StoppedDirectory,
  { place, seen }: { place: Parameters<typeof readSideFile>[0]; seen: readonly PeerBootRecord[] },
): Opened {
  const { identity, halted, isDiverged, salvage, entriesBefore, release } = directory;
  const file = readSideFile(place, "members");
  const registry = file.ok && file.value !== undefined ? decodeRegistry(file.value) : undefined;
  const last = lastOf(directory);
  const isHalted = halted !== undefined;
  const hasLoss = salvage !== undefined &&
    (salvage.isEndLost || salvage.knownThrough > last.index || salvage.partial !== undefined);
  const damage = salvage && {
    fault: describeWithoutRemedy(salvage.fault),
    knownThrough: salvage.knownThrough,
    isEndLost: salvage.isEndLost,
  };
  const isOldCopy = salvage?.hasIdentity !== false &&
    seen.some((start) =>
      bytesEqual(start.directory, identity.directory) && start.boot > identity.boot
    );
  const isDoubtful = isHalted || isDiverged || isOldCopy || hasLoss;
  const flags = { isHalted, isDiverged, isOldCopy, isDoubtful };
  return {
    node: { path: place.path, id: identity.node, last, ...flags, ...damage && { damage } },
    cluster: identity.cluster,
    epoch: salvage?.hasIdentity === false ? undefined : identity.epoch,
    origin: registry?.ok ? registry.value.origin : undefined,
    originOfVoters: deriveUniqueClusterId(place.hash, latestMembership(directory)),
    id: identity.directory.toHex(),
    voters: latestMembership(directory).voters.map(({ directory }) => directory).filter(Boolean),
    log: summarizeRaftLog(directory.recovered, {
      hash: place.hash,
      registryRevision: registry?.ok ? registry.value.revision : 0,
    }),
    entriesBefore,
    release,
  };
}

/**
 * Whether two directories belong to one cluster. Clusters of the same name share their cluster id,
 * so the unique id in the member registry decides, or else the voters.
 */
function isSameCluster(one: Opened, other: Opened): boolean {
  if (!bytesEqual(one.cluster, other.cluster)) return false;
  if (one.origin !== undefined && other.origin !== undefined) return one.origin === other.origin;
  // A founder that stopped before there was a registry may share no voter with later members.
  if (one.origin === other.originOfVoters || other.origin === one.originOfVoters) return true;
  if (one.voters.length === 0 || other.voters.length === 0) return true;
  return [one.id, ...one.voters].some((id) => id === other.id || other.voters.includes(id));
}

function lastOf({ recovered }: StoppedDirectory): Position {
  const { index, term } = recovered.entries.at(-1) ?? recovered.snapshot.position;
  return { index, term };
}

function isAhead(one: Position, other: Position): boolean {
  return one.term > other.term || (one.term === other.term && one.index > other.index);
}

async function load(
  directory: ReadDirectory,
  options: SnapshotLoadOptions & { readonly maySalvage: boolean },
): Promise<Result<RecoveredState, StartError>> {
  const start = await loadStart(directory, options);
  if (!start.ok) return err({ reason: start.error });
  const { state } = start.value;
  const salvage = new ValueSalvage(state, options);
  const applied = await salvage.applyAll(directory.recovered.entries, options.pause);
  const checked = applied.ok ? await salvage.checkAll(options.pause) : applied;
  if (!checked.ok) return err(unreadableValue(checked.error));
  const { lost } = salvage;
  const { index, term } =
    directory.recovered.entries.find(({ index }) => index === state.applied) ??
      directory.recovered.snapshot.position;
  const ref = { position: { index, term }, membership: latestMembership(directory) };
  const { cluster } = directory.identity;
  const head = { cluster, ref, level: state.level };
  return ok({ ...start.value, head, ...lost && { lostValues: lost } });
}

/** What is left of the state in a directory whose lock is held, to take single values from it. */
async function loadSpareState(
  place: Parameters<typeof readStoppedDirectory>[0],
  options: SnapshotLoadOptions,
): Promise<KvState | undefined> {
  const directory = readStoppedDirectory(place, true);
  const start = directory.ok ? await loadStart(directory.value, options) : directory;
  if (!directory.ok || !start.ok) return undefined;
  const { state } = start.value;
  state.values.repair = repairFrom(directory.value, [], place);
  const salvage = new ValueSalvage(state, { maySalvage: true });
  await salvage.applyAll(directory.value.recovered.entries, options.pause);
  return state;
}

function unreadableValue(unreadable: Unreadable): StartError {
  const remedy = unreadable.kind === "damaged"
    ? "name the directories of further nodes if there are any, or add --salvage to leave out " +
      "the items whose values are lost"
    : "make that file readable";
  return { reason: `${describeUnreadable(unreadable)}; ${remedy}` };
}

/** Loads the snapshot from which the log starts, or what is valid of it. */
async function loadStart(
  { snapshots, recovered: { snapshot }, salvage }: ReadDirectory,
  options: SnapshotLoadOptions,
): Promise<Result<Omit<RecoveredState, "head">, string>> {
  if (salvage?.partial === undefined) {
    const state = await loadSnapshot(snapshots, snapshot, options);
    return state.ok ? ok({ state: state.value }) : state;
  }
  const saved = await SnapshotLoader.salvage(salvage.partial, {
    ...options,
    values: snapshots.values,
  });
  return saved !== undefined ? ok(saved) : err(
    `${
      describeWithoutRemedy(salvage.fault)
    }; the snapshot has lost its first block, so restore a backup`,
  );
}

function unreadable(path: string, error: StorageError, paths: readonly string[]): string {
  const { code, path: file, reason } = error;
  if (code === "busy") return `${path}: ${reason}; stop it first`;
  if (code === "version") return `${path} was written by a newer version of Keva; use that version`;
  if (code === "denied") return `cannot read ${file}: ${reason}`;
  if (!isDataDamage(error)) return describeWithoutRemedy(error);
  const others = paths.length > 1 ? `, or use the other directories without ${path}` : "";
  const fault = describeWithoutRemedy(error);
  return `${fault}; add --salvage to save what is sound and see what is lost${others}`;
}

/**
 * The state of a cluster that has lost its majority, from the data directories that are left. They
 * are only read.
 *
 * The most advanced log is the one that the other nodes would have elected (§5.4.1): the highest
 * last term, then the highest last index. All of its entries count, as they do for a new leader.
 */

import { bytesEqual, err, type Hash, hex, limits, ok, type Result } from "../../base/mod.ts";
import type { KvState } from "../../kv/mod.ts";
import { decodeBook, hasChangedMembers, storedBook } from "../../members/mod.ts";
import { majority, type NodeId, type Position } from "../../raft/mod.ts";
import {
  type BackupReader,
  clusterOf,
  openStoppedDirectory,
  readSideFile,
  type StoppedDirectory,
  type StorageError,
} from "../../storage/mod.ts";
import { type LoadOptions, loadSnapshot } from "../applier.ts";
import type { Ports } from "../options.ts";
import { clusterId, latestMembership, type StartError } from "./start.ts";

export type RecoveryOptions = {
  readonly ports: Pick<Ports, "clock" | "disk" | "hash">;
  /** The data directories that are left. */
  readonly paths: readonly string[];
};

export type RecoveredState = {
  readonly state: KvState;
  /** Of a backup with this state. */
  readonly head: BackupReader["head"];
};

export type FoundNode = {
  readonly path: string;
  readonly id: NodeId;
  /** The end of its log. */
  readonly last: Position;
  /** The node has stopped for good, so it may lack writes that it has acknowledged. */
  readonly isHalted: boolean;
};

export type Recovery = {
  /** The most advanced one first. Its data is used. */
  readonly found: readonly [FoundNode, ...FoundNode[]];
  /** The number of voters that the cluster had. */
  readonly voters: number;
  /** The voters whose data directory is not among those found, or is halted. */
  readonly missing: readonly NodeId[];
  /**
   * Every acknowledged write is in a majority of the logs, so it is in one of those found. Exactly
   * half of the logs are enough only if `state` shows no change of members, because a majority of
   * one voter more or less may do without all of them.
   */
  isComplete(state: KvState): boolean;
  /** Whether the cluster had this name. */
  isNamed(name: string): boolean;
  /** `pause` is called often, so that it can end a long recovery with an exception. */
  load(pause: () => Promise<void>): Promise<Result<RecoveredState, StartError>>;
  /** Nodes can start on the directories again. */
  close(): void;
};

type Opened = {
  readonly node: FoundNode;
  readonly cluster: Uint8Array;
  /** Undefined: the directory has no address book. */
  readonly origin: string | undefined;
  /** The id of the data directory, and those of the voters in its log, in hexadecimal. */
  readonly id: string;
  readonly voters: readonly string[];
  readonly release: () => void;
};

export function openRecovery({ ports, paths }: RecoveryOptions): Result<Recovery, StartError> {
  const opened: Opened[] = [];
  const close = () => opened.forEach(({ release }) => release());
  const refuse = (reason: string) => {
    close();
    return err({ reason });
  };
  let best: StoppedDirectory | undefined;
  for (const path of new Set(paths)) {
    const one = openStoppedDirectory({ ...ports, path });
    if (!one.ok) return refuse(unreadable(path, one.error));
    const { identity, halted, release } = one.value;
    const file = readSideFile({ ...ports, path }, "members");
    const book = file.ok && file.value !== undefined ? decodeBook(file.value) : undefined;
    const next = {
      node: { path, id: identity.node, last: lastOf(one.value), isHalted: halted !== undefined },
      cluster: identity.cluster,
      origin: book?.ok ? book.value.origin : undefined,
      id: hex(identity.directory),
      voters: latestMembership(one.value).voters.map(({ directory }) => directory).filter(Boolean),
      release,
    };
    const stranger = opened.find((other) => !isSameCluster(other, next));
    opened.push(next);
    if (stranger !== undefined) {
      return refuse(`${path} and ${stranger.node.path} have the data of different clusters`);
    }
    // Only one log is kept, because each may be large.
    if (best === undefined || isAhead(next.node.last, lastOf(best))) best = one.value;
  }
  if (best === undefined || lastOf(best).index === 0) {
    return refuse(`${paths.join(" and ")} has no data`);
  }
  const { voters } = latestMembership(best);
  const missing = voters.filter(({ id, directory }) =>
    !opened.some((one) =>
      one.node.id === id && !one.node.isHalted && (directory === "" || directory === one.id)
    )
  );
  const found = opened.map(({ node }) => node).sort(({ last: a }, { last: b }) =>
    Number(isAhead(b, a)) - Number(isAhead(a, b))
  );
  const directory = best;
  return ok({
    found: found as [FoundNode],
    voters: voters.length,
    missing: missing.map(({ id }) => id),
    isComplete: (state) => {
      if (2 * missing.length !== voters.length) return missing.length < majority(voters.length);
      const book = storedBook(state, hex(directory.identity.cluster));
      return voters.length > 0 && (book === null || !hasChangedMembers(book));
    },
    isNamed: (name) => isNamed(name, directory, ports.hash),
    load: (pause) => load(directory, { hash: ports.hash, pause }),
    close,
  });
}

/** Clusters of one name have the same id. Without address books, their members tell them apart. */
function isSameCluster(one: Opened, other: Opened): boolean {
  if (!bytesEqual(one.cluster, other.cluster)) return false;
  if (one.origin !== undefined && other.origin !== undefined) return one.origin === other.origin;
  if (one.voters.length === 0 || other.voters.length === 0) return true;
  return [one.id, ...one.voters].some((id) => id === other.id || other.voters.includes(id));
}

function isNamed(name: string, { identity }: StoppedDirectory, hash: Hash): boolean {
  const { cluster, era } = identity;
  return bytesEqual(clusterOf({ hash, cluster: clusterId(hash, name), era }), cluster);
}

function lastOf({ recovered }: StoppedDirectory): Position {
  const { index, term } = recovered.entries.at(-1) ?? recovered.snapshot.position;
  return { index, term };
}

function isAhead(one: Position, other: Position): boolean {
  return one.term > other.term || (one.term === other.term && one.index > other.index);
}

async function load(
  directory: StoppedDirectory,
  options: LoadOptions,
): Promise<Result<RecoveredState, StartError>> {
  const { snapshot, entries } = directory.recovered;
  const state = await loadSnapshot(directory.snapshots, snapshot, options);
  if (!state.ok) return err({ reason: state.error });
  for (const [count, { kind, index, payload }] of entries.entries()) {
    if (kind === "command") state.value.apply(index, payload);
    else state.value.applyOther(index);
    if (count % limits.applyEntriesPerTurnMax === 0) await options.pause();
  }
  const ref = { position: lastOf(directory), membership: latestMembership(directory) };
  const { cluster } = directory.identity;
  return ok({ state: state.value, head: { cluster, ref, level: state.value.level } });
}

function unreadable(path: string, { code, path: file, offset, reason }: StorageError): string {
  switch (code) {
    case "busy":
      return `${path}: ${reason}; stop it first`;
    case "version":
      return `${path} was written by a newer version of Keva; use that version`;
    case "denied":
    case "io":
      return `cannot read ${file}: ${reason}`;
    case "foreign":
      return `${file}: ${reason}`;
    default: {
      const where = offset === undefined ? file : `${file} at byte ${offset}`;
      return `${where}: ${reason}; use the other directories without ${path}, or a backup`;
    }
  }
}

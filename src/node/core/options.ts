/** The options of a node. */

import type { Recipients, ScheduledBackupSettings } from "../../storage/backup/mod.ts";
import {
  type Address,
  assert,
  type Clock,
  type Disk,
  type Hash,
  type Log,
  type MemoryBudget,
  memoryBudget,
  type Network,
  type NodeLocation,
  type Process,
  type PublicKeyBytes,
  type Random,
  type SecureEndpoint,
  utf8,
} from "../../base/mod.ts";
import type { KeysByNode } from "../../consensus/peers/mod.ts";
import type { KvState, Write } from "../../state/kv/mod.ts";
import type { NodeId } from "../../consensus/raft/mod.ts";
import type { StartupLoadProgress } from "../../storage/mod.ts";

export type Ports = {
  readonly clock: Clock;
  readonly random: Random;
  readonly hash: Hash;
  readonly disk: Disk;
  readonly network: Network;
  readonly process: Process;
  readonly log: Log;
};

export type NodeMember = { readonly id: NodeId; readonly location: NodeLocation };

/** A DNS name under which members may be found. A host that begins with "_" names SRV records. */
export type Seed = { readonly host: string; readonly port?: number };

export type MemorySettings = {
  /** How large and how old the history of changes may become. Absent: a default. */
  readonly historyBytes?: number | undefined;
  readonly historyMs?: number | undefined;
  /** The size of the value cache. Absent: derived from the memory limit. */
  readonly cacheBytes?: number | undefined;
  /** The memory that the process may use. Absent: the limit that the system reports. */
  readonly memoryBytes?: number | undefined;
  /** How much data this node accepts. Absent: derived from the size of the disk. */
  readonly quotaBytes?: number | undefined;
  /** The limits for clients, which may need larger shares of the memory than their defaults. */
  readonly valueBytesMax?: number | undefined;
  readonly connectionsMax?: number | undefined;
};

/** The memory that the process may use, if a limit is known. */
export function memoryOf(
  settings: MemorySettings,
  process: Pick<Process, "memoryLimitBytes">,
): number | undefined {
  return settings.memoryBytes ?? process.memoryLimitBytes?.();
}

export function budgetOf(
  settings: MemorySettings,
  process: Pick<Process, "memoryLimitBytes">,
): MemoryBudget {
  return memoryBudget({ ...settings, memoryBytes: memoryOf(settings, process) });
}

export type NodeOptions = {
  readonly ports: Ports;
  readonly self: NodeId;
  /** The address to bind for peer connections, if it differs from the advertised address. */
  readonly listen?: Address | undefined;
  readonly version: string;
  /** The highest format level that this node supports. Lower than the default only in tests. */
  readonly levelMax?: number;
  /** What to write together with a raise of the format level, unless the cluster is new. */
  readonly planUpgrade?: (state: KvState, level: number) => Write;
  readonly clusterName: string;
  /** All nodes of the configuration, including this one. They are the voters of a new cluster. */
  readonly members: readonly NodeMember[];
  /** Whether a node with an empty data directory may found a cluster. If false, its start fails. */
  readonly mayFound?: boolean | undefined;
  /** How many of `members` must run to found a new cluster. Absent: all. */
  readonly bootstrap?: "all" | "majority" | undefined;
  /** If true, clients are refused while there is only one voter, as writes would have no copy. */
  readonly needsTwoVoters?: boolean | undefined;
  /**
   * Whether clients may reach this node through a load balancer. If so, the node keeps serving for
   * a while before it stops, so that the balancer has time to notice.
   */
  readonly mayHaveBalancer?: boolean | undefined;
  /** DNS names under which to look for members that are unreachable at their known addresses. */
  readonly seeds?: readonly Seed[] | undefined;
  /** A spare node replaces a voter that has been unreachable for this long. Absent: never. */
  readonly replaceAfterMs?: number | undefined;
  /** The healthy voter with the highest priority leads. Absent: the default. */
  readonly leaderPriority?: number | undefined;
  /** The settings that invitations pass on to new nodes. */
  readonly sharedSettings?: Readonly<Record<string, string>>;
  /** The key of this node, and the keys of the other nodes. Absent: links are not authenticated. */
  readonly keys?: {
    readonly endpoint: SecureEndpoint;
    readonly own: PublicKeyBytes;
    /** Returns this node's private key as text. `members/receipts.ts` derives secrets from it. */
    readonly privateKey: () => string;
    readonly authorised: KeysByNode;
    /** Derives the public key. Here and in `endpointOf`, `secret` is a private key of 32 bytes. */
    readonly publicKeyOf: (secret: Uint8Array) => PublicKeyBytes;
    readonly endpointOf: (secret: Uint8Array) => SecureEndpoint;
  };
  /** The data directory. */
  readonly directory: string;
  readonly timing: { readonly electionTimeoutMs: number; readonly heartbeatIntervalMs: number };
  readonly storage: MemorySettings & {
    readonly segmentBytes: number;
    readonly snapshotBytes: number;
    readonly snapshotEntries: number;
    /** How fast the data directory is reread in the background to find damage. Has a default. */
    readonly scrubBytesPerSecond?: number;
    /** The file descriptors that are left for value files that are read all the time. */
    readonly busyFilesMax?: number;
    /** How much of the log is kept in memory. Only tests set this. */
    readonly logMemoryBytes?: number | undefined;
    /** Whether every read of a value file is made on another thread. Only tests set this. */
    readonly neverBlocks?: boolean | undefined;
  };
  /** Absent: there are no scheduled backups. */
  readonly backup?: ScheduledBackupSettings;
  /** For whom backups are encrypted. Absent: as the cluster's record says. */
  readonly backupRecipients?: Recipients | undefined;
  /** Called with the progress of loading at startup, once the data directory is locked. */
  readonly onLoad?: (part: "log" | "snapshot", step: StartupLoadProgress) => void;
  /**
   * Called when an error or removal from the cluster has stopped the node. The process must end.
   */
  readonly onHalt: (reason: string, permanence?: NodeHaltOptions) => void;
};

/** `isPermanent` means that restarting the node cannot help until an operator has acted. */
export type NodeHaltOptions = { readonly isPermanent?: boolean };

export function ownLocation({ self, members }: NodeOptions): NodeLocation {
  const member = members.find(({ id }) => id === self);
  assert(member !== undefined, "a node is in its own configuration");
  return member.location;
}

/**
 * The default cluster id: a hash of the cluster's name. A restored cluster hashes this again with
 * its epoch (`deriveClusterId`). Nodes compare their cluster ids in handshakes.
 */
export function clusterId(hash: Hash, name: string): Uint8Array {
  return hash.sha256(utf8(name)).slice(0, 16);
}

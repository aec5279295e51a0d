/**
 * Lists the causes for which a node refuses to serve, with the consequences of each. Other parts of
 * the node report the causes, and `serving.ts` carries out the consequences. If several causes
 * apply, clients are told the one that comes first in `TABLE`.
 *
 * A node that serves can still fail single requests, for lack of a leader, time or disk space
 * (`core/failures.ts`).
 */

import type { Departure, FailureCode } from "../core/types.ts";

type Rule = {
  /**
   * - `all`: every read and write fails.
   * - `clients`: client requests fail, but the node continues its own work, such as backups.
   * - `softly`: clients are sent to other nodes, but those that cannot switch are still served.
   */
  readonly refuses: "all" | "clients" | "softly";
  readonly code: FailureCode;
  /**
   * A leader does not transfer leadership for this cause, because the other nodes may have the same
   * problem.
   */
  readonly keepsLeadership?: true;
  /**
   * If the node becomes leader again within this time after a handover, it keeps the leadership for
   * the rest of that time. Otherwise nodes that all have the cause would hand over at every tick.
   */
  readonly handoverPauseMs?: number;
  /** The node halts when the cause has lasted this long. */
  readonly haltsAfterMs?: number;
  /**
   * The node writes the marker file `halted`, which makes later starts fail. It does so when it
   * halts, or at once if the rule has no `haltsAfterMs`.
   */
  readonly forbidsStart?: true;
  /** The outage is intended, so it raises no alert. */
  readonly isPlanned?: true;
};

const WRONG = { refuses: "all", code: "dataWrong" } as const;
const UNREADY = { refuses: "all", code: "joining" } as const;
const GONE = { refuses: "all", code: "stopping", isPlanned: true } as const;
const DEPARTING = { refuses: "softly", code: "stopping", isPlanned: true } as const;

const TABLE = {
  /**
   * The data directory has lost acknowledged entries or is an old copy, or two processes run on
   * copies of it. Raft, the links and `members/foreign_registry.ts` detect this.
   */
  unsafeDirectory: { ...WRONG, haltsAfterMs: 0, forbidsStart: true },
  /**
   * The nodes' logs have forked into conflicting histories, and this node's history cannot
   * continue. The node halts after a delay, so that all peers can learn of the fork.
   */
  forkLost: { ...WRONG, keepsLeadership: true, haltsAfterMs: 3_000, forbidsStart: true },
  /** The log has forked, and an operator must choose a side (`integrity/forks.ts`). */
  forkUndecided: { ...WRONG, keepsLeadership: true },
  /** This node's state differs from the majority's. A snapshot from the leader will repair it. */
  wrongData: WRONG,
  /**
   * Before its restart, the node deleted value files to free a full disk. Its state is incomplete
   * until the leader sends a snapshot.
   */
  incomplete: UNREADY,
  /**
   * The nodes' digests differ, no digest has a majority, and this node's differs from the leader's
   * (`integrity/digests.ts`).
   */
  disputed: { ...WRONG, handoverPauseMs: 10_000 },
  /**
   * This node's cluster seems to have been replaced: the node has no leader, and hears from at
   * least half of the voters of another cluster with the same name.
   */
  superseded: UNREADY,
  /**
   * A cluster restored from a backup has replaced this node's cluster. The node halts at once,
   * because its vote could keep the old cluster serving.
   */
  replaced: { ...GONE, haltsAfterMs: 0 },
  /** The node was removed. It halts after a delay, so that clients can fetch the member list. */
  removed: { ...GONE, haltsAfterMs: 2_000 },
  /** The node is being removed, and the grace period for requests in flight has ended. */
  left: GONE,
  /**
   * The node has founded a second cluster, for example after losing its disk, while its original
   * cluster is still running (`members/other_cluster.ts`).
   */
  secondCluster: { ...UNREADY, keepsLeadership: true, forbidsStart: true },
  /** A new member cannot get its data, for example because the other nodes refuse it. */
  cannotJoin: { ...UNREADY, keepsLeadership: true },
  /** A new member has not received the data yet, so it cannot even check tokens or permissions. */
  joining: { ...UNREADY, keepsLeadership: true, isPlanned: true },
  /**
   * The autopilot (`keva replica`) has found a second cluster among the nodes behind its DNS name,
   * or has not yet checked for one.
   */
  otherReplicas: { ...UNREADY, keepsLeadership: true },
  /** The node has too little memory or disk for the data (`members/quota_approval.ts`). */
  tooSmall: UNREADY,
  /** The node is being removed from the cluster, and is no longer a voter. */
  leaving: DEPARTING,
  /** `keva drain` has prepared the node for a stop. */
  drained: DEPARTING,
  /**
   * The cluster is run by `keva replica` and is still waiting for its second voter. Clients are
   * refused, because their writes would be on only one disk. The node's own writes still work,
   * because it needs them to add the second voter.
   */
  oneVoter: { refuses: "clients", code: "joining" },
  /** The process was told to end. */
  stopping: DEPARTING,
} satisfies Record<string, Rule>;

export type Cause = keyof typeof TABLE;
export const RULES: Readonly<Record<Cause, Rule>> = TABLE;
export const CAUSES = Object.keys(TABLE) as Cause[];

export type ServingVerdict = {
  /** Why all reads and writes fail, also the node's own. */
  readonly inability: Cause | undefined;
  /** Why the node is out of service, and leaves background tasks such as backups to other nodes. */
  readonly outage: Cause | undefined;
  /** Why clients should use another node. */
  readonly forClients: Cause | undefined;
  /** Set if the node is stopping, leaving or drained, but is still able to serve requests. */
  readonly departure: Departure | null;
  readonly handsOver: boolean;
};

export function judgeServing(found: Pick<ReadonlySet<Cause>, "has">): ServingVerdict {
  const causes = CAUSES.filter((cause) => found.has(cause));
  const works = causes.every((cause) => RULES[cause].refuses === "softly");
  // An outage makes the node give up its background tasks and its leadership. "stopping" is not
  // counted as one, because the shutdown finishes those tasks and transfers leadership itself.
  const outage = causes.find((cause) => RULES[cause].refuses !== "clients" && cause !== "stopping");
  const departure = (["stopping", "leaving", "drained"] as const).find((cause) => found.has(cause));
  return {
    inability: causes.find((cause) => RULES[cause].refuses === "all"),
    outage,
    forClients: causes[0],
    departure: works ? departure ?? null : null,
    handsOver: outage !== undefined && !causes.some((cause) => RULES[cause].keepsLeadership),
  };
}

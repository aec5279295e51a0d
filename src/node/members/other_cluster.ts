/**
 * Handles calls between two clusters of the same name, of which only one may serve. The second one
 * arises when a founding member loses its disk or is restored, while the other members go on.
 */

import {
  clusterReplacedNotice,
  entryOf,
  hasMember,
  type MemberRegistry,
  type RegistryEntry,
  REVISIONS_SKIPPED,
  votersOf,
} from "../../consensus/members/mod.ts";
import {
  findMemberById,
  isBootstrapping,
  majority,
  type Member,
  memberIds,
  type NodeId,
} from "../../consensus/raft/mod.ts";
import { clusterId } from "../core/options.ts";
import type { MemberParts } from "./parts.ts";

/**
 * A node of another cluster counts as running for this long after it has called this node. A
 * running node repeats its call at least every 4 s.
 */
const CALLS_MS = 12_000;

export class DuplicateClusterDetector {
  readonly #parts: MemberParts;
  readonly #onGiveWay: () => void;
  /**
   * Until this time, this node counts as new. When two clusters of the same name meet, a new node
   * is likely in the wrong one, so it stops serving on less evidence. A restored node is new for
   * `CALLS_MS`. A node that started without data is new as long as it runs.
   */
  readonly #newUntil: number;
  /** When nodes of another cluster have last called, by their data directories. */
  readonly #calledAt = new Map<string, number>();
  #hasGivenWay = false;

  /** `onGiveWay` is called when this node must stop serving in favour of the other cluster. */
  constructor(parts: MemberParts, onGiveWay: () => void) {
    this.#parts = parts;
    this.#onGiveWay = onGiveWay;
    const { newest, inherited } = parts.registry;
    if (inherited !== null) this.#newUntil = parts.clock.now() + CALLS_MS;
    else this.#newUntil = newest === null ? Infinity : -Infinity;
  }

  /**
   * The cluster ids to try when `peers` do not answer a call with our id. One of them may have
   * founded a second cluster, which would accept one of these ids:
   * - the default id for the cluster's name, if that peer has lost its disk;
   * - the id of the cluster that made the backup, if that peer was restored.
   */
  idsToTry(peers: readonly NodeId[]): Uint8Array[] {
    const { node, registry, raft } = this.#parts;
    if (!peers.some((id) => entryOf(registry.applied, id)?.isFounder)) return [];
    const ids = new Set([clusterId(node.ports.hash, node.clusterName).toHex()]);
    // Try the id of the cluster that this one was restored from, but only while we have a leader.
    // Such a call can make the receiver stop serving. Without a leader, this cluster may be a
    // restore that the operator has abandoned, and must not stop another cluster.
    if (registry.predecessor !== null && raft.leader !== null) {
      ids.add(registry.predecessor.cluster);
    }
    ids.delete(registry.cluster);
    return [...ids].map((id) => Uint8Array.fromHex(id));
  }

  /**
   * Takes this node out of service if it has founded a second cluster by mistake. The evidence is
   * the caller's registry (`theirs`). For example, n1 starts alone, and n2 and n3 join. Then n1
   * loses its disk. Its configuration lists only itself, so it founds a new cluster while n2 and n3
   * continue.
   */
  examine(caller: Member, theirs: MemberRegistry): void {
    const { clock, registry, raft } = this.#parts;
    if (
      registry.hasJoined || theirs.origin === registry.newest?.origin ||
      hasMember(theirs, registry.self)
    ) return;
    if (entryOf(theirs, registry.self.id) === undefined) return;
    // If the caller's cluster was restored, the operator may have abandoned it. So a node that is
    // no longer new stops serving only after a majority of that cluster has called. A revision
    // above `REVISIONS_SKIPPED` shows that a cluster was restored.
    const mayBeLeftOver = clock.now() > this.#newUntil && theirs.revision > REVISIONS_SKIPPED;
    // This also records the call, which `#majorityElsewhere` needs.
    const hasMajorityCalled = this.#hasMajorityCalled(caller, theirs);
    if (mayBeLeftOver && !hasMajorityCalled) return;
    const isAlone = memberIds(raft.membership).length === 1;
    if (isAlone || this.#majorityElsewhere(theirs).length > 0) this.#onGiveWay();
  }

  /**
   * Called on a restored node when a node of the old cluster, or of another restore, calls. Decides
   * which side must stop serving. If the caller must, returns the notice that tells it so. Returns
   * null if this node must stop, or if neither must yet.
   */
  noticeFor(caller: Member, theirs: MemberRegistry | null): MemberRegistry | null {
    const { predecessor } = this.#parts.registry;
    if (theirs === null) return null;
    if (this.#isOtherRestore(theirs) || this.#hasOutgrownBackup(theirs)) {
      // This node stops serving only after a majority of the other cluster's voters has called.
      // That proves that the other cluster is running. Until then, neither side stops.
      if (!this.#hasMajorityCalled(caller, theirs)) return null;
      this.#onGiveWay();
      this.#hasGivenWay = true;
    }
    if (this.#hasGivenWay || theirs.origin !== predecessor?.origin) return null;
    return clusterReplacedNotice(predecessor);
  }

  /** Whether `theirs` is the registry of another restore of this cluster, and lists this node. */
  #isOtherRestore(theirs: MemberRegistry): boolean {
    const { inherited, predecessor, newest, self } = this.#parts.registry;
    return ![inherited, predecessor, newest].some((known) => known?.origin === theirs.origin) &&
      entryOf(theirs, self.id) !== undefined;
  }

  /**
   * Whether the old cluster can keep running without the restored nodes, because voters joined it
   * after the backup. `theirs` is the caller's registry.
   *
   * For example, n1 is restored from a backup that lists only n1. But n2 and n3 joined later, and
   * form a majority without n1. A restored node checks this only for `CALLS_MS` after its start.
   */
  #hasOutgrownBackup(theirs: MemberRegistry): boolean {
    const { clock, registry: { inherited } } = this.#parts;
    if (theirs.origin !== inherited?.origin || clock.now() > this.#newUntil) {
      return false;
    }
    // Members that joined after the backup appear only in a registry newer than the backup's.
    return theirs.revision > inherited.revision &&
      this.#majorityElsewhere(theirs).some((one) => !hasMember(inherited, one));
  }

  /** Records a call. Returns whether a majority of the voters in `theirs` has called recently. */
  #hasMajorityCalled(caller: Member, theirs: MemberRegistry): boolean {
    const now = this.#parts.clock.now();
    for (const [key, at] of this.#calledAt) if (at < now - CALLS_MS) this.#calledAt.delete(key);
    if (hasMember(theirs, caller)) this.#calledAt.set(caller.directory, now);
    const callers = this.#majorityElsewhere(theirs)
      .filter(({ directory }) => this.#calledAt.has(directory));
    return callers.length >= majority(votersOf(theirs).length);
  }

  /**
   * The voters of the other cluster (`theirs`) that are not members of ours. Empty if they are too
   * few to form a majority of that cluster.
   */
  #majorityElsewhere(theirs: MemberRegistry): RegistryEntry[] {
    const { membership } = this.#parts.raft;
    const voters = votersOf(theirs);
    const others = voters.filter(({ id, directory }) => {
      const ours = findMemberById(membership, id);
      // Both clusters may list the same founder. Count it for the other cluster if it missed our
      // bootstrap and has since contacted this node as a member of the other cluster.
      const wasAbsent = ours?.directory === "" && !isBootstrapping(membership);
      return ours === undefined || (wasAbsent && this.#calledAt.has(directory));
    });
    return others.length >= majority(voters.length) ? others : [];
  }
}

/**
 * Handles calls between two clusters of the same name, of which only one may serve. The second one
 * comes about when a founder loses its disk or is restored, while the other members go on.
 */

import { hex } from "../../base/mod.ts";
import {
  entryOf,
  hasMember,
  type MemberRegistry,
  type RegistryEntry,
  REVISIONS_SKIPPED,
  successionNotice,
  votersOf,
} from "../../members/mod.ts";
import { majority, type Member, memberIds, type NodeId } from "../../raft/mod.ts";
import { clusterId } from "../options.ts";
import type { MemberParts } from "./parts.ts";

/** Members call a missing one at least every four seconds, so this is time for three calls. */
const CALLS_MS = 12_000;

export class OtherCluster {
  readonly #parts: MemberParts;
  readonly #onGiveWay: () => void;
  /**
   * Until this time the node counts as new: for seconds after a restore, or its whole run if it
   * began empty.
   */
  readonly #newUntil: number;
  /** When nodes of another cluster have last called, by their data directories. */
  readonly #calledAt = new Map<string, number>();
  #hasGivenWay = false;

  /** `onGiveWay` is called when the other cluster is the one that goes on. */
  constructor(parts: MemberParts, onGiveWay: () => void) {
    this.#parts = parts;
    this.#onGiveWay = onGiveWay;
    const { newest, inherited } = parts.registry;
    if (inherited !== null) this.#newUntil = parts.clock.now() + CALLS_MS;
    else this.#newUntil = newest === null ? Infinity : -Infinity;
  }

  /**
   * The cluster ids with which to call `peers` again if they refuse this one's. A founder that has
   * lost its disk derives its id from the cluster's name, and one that was restored also accepts the
   * id in its backup.
   */
  idsToTry(peers: readonly NodeId[]): Uint8Array[] {
    const { node, registry, raft } = this.#parts;
    if (!peers.some((id) => entryOf(registry.applied, id)?.isFounder)) return [];
    const ids = new Set([hex(clusterId(node.ports.hash, node.clusterName))]);
    // Without a leader, this cluster may be a restore that was given up in favour of its predecessor.
    if (registry.predecessor !== null && raft.leader !== null) {
      ids.add(registry.predecessor.cluster);
    }
    ids.delete(registry.cluster);
    return [...ids].map((id) => Uint8Array.fromHex(id));
  }

  /**
   * Stops this node if the caller's registry shows that it has founded a second cluster. That
   * happens when a founder, alone in its configuration, loses its disk after the cluster has grown.
   */
  examine(caller: Member, theirs: MemberRegistry): void {
    const { clock, registry, raft } = this.#parts;
    if (
      registry.hasJoined || theirs.origin === registry.newest?.origin ||
      hasMember(theirs, registry.self)
    ) return;
    if (entryOf(theirs, registry.self.id) === undefined) return;
    // The caller may be left over from an abandoned restore, so then only a majority is believed.
    const mayBeLeftOver = clock.now() > this.#newUntil && theirs.revision > REVISIONS_SKIPPED;
    if (mayBeLeftOver && !this.#hasMajorityCalled(caller, theirs)) return;
    const isAlone = memberIds(raft.membership).length === 1;
    if (isAlone || this.#majorityElsewhere(theirs).length > 0) this.#onGiveWay();
  }

  /**
   * Handles a caller with the cluster id in the backup from which this node was restored. Returns the
   * registry that tells it to stop, or null if it may go on.
   */
  noticeFor(caller: Member, theirs: MemberRegistry | null): MemberRegistry | null {
    const { predecessor } = this.#parts.registry;
    if (theirs === null) return null;
    if (this.#isOtherRestore(theirs) || this.#hasOutgrownBackup(theirs)) {
      // Only a majority shows that the other cluster runs. Until then, no caller is told to stop.
      if (!this.#hasMajorityCalled(caller, theirs)) return null;
      this.#onGiveWay();
      this.#hasGivenWay = true;
    }
    if (this.#hasGivenWay || theirs.origin !== predecessor?.origin) return null;
    return successionNotice(predecessor);
  }

  /** Whether `theirs` is of another cluster that was restored from the old one, and expects this node. */
  #isOtherRestore(theirs: MemberRegistry): boolean {
    const { inherited, predecessor, newest, self } = this.#parts.registry;
    return ![inherited, predecessor, newest].some((known) => known?.origin === theirs.origin) &&
      entryOf(theirs, self.id) !== undefined;
  }

  /**
   * Whether the old cluster has a majority with voters that joined after the backup, so that this
   * node could not ask them at its start. Only calls soon after the start show that it was running
   * before.
   */
  #hasOutgrownBackup(theirs: MemberRegistry): boolean {
    const { clock, registry: { inherited } } = this.#parts;
    if (theirs.origin !== inherited?.origin || clock.now() > this.#newUntil) {
      return false;
    }
    // A node that was removed before the backup has an older registry, whose members the backup lacks too.
    return theirs.revision > inherited.revision &&
      this.#majorityElsewhere(theirs).some((one) => !hasMember(inherited, one));
  }

  /** Counts this call. Returns whether a majority of `theirs` has called within the last seconds. */
  #hasMajorityCalled(caller: Member, theirs: MemberRegistry): boolean {
    const now = this.#parts.clock.now();
    for (const [key, at] of this.#calledAt) if (at < now - CALLS_MS) this.#calledAt.delete(key);
    if (hasMember(theirs, caller)) this.#calledAt.set(caller.directory, now);
    const callers = this.#majorityElsewhere(theirs)
      .filter(({ directory }) => this.#calledAt.has(directory));
    return callers.length >= majority(votersOf(theirs).length);
  }

  /** The voters of `theirs` that are no members of this cluster, or none if they are no majority. */
  #majorityElsewhere(theirs: MemberRegistry): RegistryEntry[] {
    const ids = memberIds(this.#parts.raft.membership);
    const voters = votersOf(theirs);
    const others = voters.filter(({ id }) => !ids.includes(id));
    return others.length >= majority(voters.length) ? others : [];
  }
}

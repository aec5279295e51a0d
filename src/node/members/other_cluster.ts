/**
 * Handles calls between two clusters of the same name, of which only one may serve. The second one
 * comes about when a founder loses its disk or is restored, while the other members go on.
 */

import { hex } from "../../base/mod.ts";
import {
  type Book,
  type BookEntry,
  entryOf,
  lists,
  successionNotice,
  votersOf,
} from "../../members/mod.ts";
import { majority, type Member, memberIds, type NodeId } from "../../raft/mod.ts";
import { clusterId } from "../options.ts";
import type { MemberParts } from "./parts.ts";

/** Members call a missing one at least every four seconds, so this is time for three calls. */
const FIRST_CALLS_MS = 12_000;

export class OtherCluster {
  readonly #parts: MemberParts;
  readonly #onGiveWay: () => void;
  readonly #firstCallsUntil: number;
  /** The nodes of the other cluster that have called before `#firstCallsUntil`. */
  readonly #earlyCallers = new Set<NodeId>();
  #hasGivenWay = false;

  /** `onGiveWay` is called when the other cluster is the one that goes on. */
  constructor(parts: MemberParts, onGiveWay: () => void) {
    this.#parts = parts;
    this.#onGiveWay = onGiveWay;
    this.#firstCallsUntil = parts.node.ports.clock.now() + FIRST_CALLS_MS;
  }

  /**
   * The cluster ids with which to call `peers` again if they refuse this one's. A founder that has
   * lost its disk derives its id from the cluster's name, and one that was restored also accepts the
   * id in its backup.
   */
  idsToTry(peers: readonly NodeId[]): Uint8Array[] {
    const { node, book } = this.#parts;
    if (!peers.some((id) => entryOf(book.applied, id)?.isFounder)) return [];
    const ids = new Set([hex(clusterId(node.ports.hash, node.clusterName))]);
    if (book.predecessor !== null) ids.add(book.predecessor.cluster);
    ids.delete(book.cluster);
    return [...ids].map((id) => Uint8Array.fromHex(id));
  }

  /**
   * Examines the book of a caller with this cluster's id. The founders of a cluster that has grown may
   * still be alone in their configuration, so with empty disks they bootstrap without the others.
   */
  examine(theirs: Book): void {
    const { book, raft } = this.#parts;
    if (book.hasJoined || theirs.origin === book.newest?.origin || lists(theirs, book.self)) return;
    if (entryOf(theirs, book.self.id) === undefined) return;
    const isAlone = memberIds(raft.membership).length === 1;
    if (isAlone || this.#majorityElsewhere(theirs).length > 0) this.#onGiveWay();
  }

  /**
   * Handles a caller with the cluster id in the backup from which this node was restored. Returns the
   * book that tells it to stop, or null if it may go on.
   */
  noticeFor(caller: Member, theirs: Book | null): Book | null {
    const { predecessor } = this.#parts.book;
    if (theirs !== null && this.#mayHaveRunAtStart(theirs)) {
      // Only a majority shows that the other cluster runs. Until then, no caller is told to stop.
      if (lists(theirs, caller)) this.#earlyCallers.add(caller.id);
      const callers = this.#majorityElsewhere(theirs)
        .filter(({ id }) => this.#earlyCallers.has(id));
      if (callers.length < majority(votersOf(theirs).length)) return null;
      this.#onGiveWay();
      this.#hasGivenWay = true;
    }
    if (this.#hasGivenWay || predecessor === null) return null;
    return theirs?.origin === predecessor.origin ? successionNotice(predecessor) : null;
  }

  /**
   * Whether the cluster of `theirs` calls right after a restore, and this node could not ask it at its
   * start. It has either grown since the backup, or was itself restored and has a new identity.
   */
  #mayHaveRunAtStart(theirs: Book): boolean {
    const { node: { ports: { clock } }, book: { inherited, newest, self } } = this.#parts;
    if (inherited === null || clock.now() > this.#firstCallsUntil) return false;
    if (theirs.origin !== inherited.origin) {
      return theirs.origin !== newest?.origin && entryOf(theirs, self.id) !== undefined;
    }
    // A node that was removed before the backup has an older book, whose members the backup lacks too.
    return theirs.revision > inherited.revision &&
      this.#majorityElsewhere(theirs).some((one) => !lists(inherited, one));
  }

  /** The voters of `theirs` that are no members of this cluster, or none if they are no majority. */
  #majorityElsewhere(theirs: Book): BookEntry[] {
    const ids = memberIds(this.#parts.raft.membership);
    const voters = votersOf(theirs);
    const others = voters.filter(({ id }) => !ids.includes(id));
    return others.length >= majority(voters.length) ? others : [];
  }
}

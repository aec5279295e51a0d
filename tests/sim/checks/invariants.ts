/**
 * The invariants that are checked on all nodes after every event:
 *
 * - Election safety: there is one leader per term (Raft §3.4).
 * - Leader completeness: the log of a new leader contains all entries that leaders of earlier terms
 *   have committed, and it commits none of them before the first entry of its own term (R10).
 * - The term, commit index and applied index of a process never decrease. After a restart, a node
 *   still knows each term in which it led, because it voted for itself.
 * - State machine safety: all nodes that have applied index i have the same state.
 * - Committed entries are kept: the commit index of a node never exceeds its log.
 */

import assert from "node:assert/strict";
import type { Node } from "../../../src/node/mod.ts";
import type { RaftStatus } from "../../../src/consensus/raft/mod.ts";
import type { SimCluster } from "../../support/sim_cluster.ts";
import { isWrong } from "../faults/wrong_data.ts";

type Seen = {
  node: Node;
  term: number;
  ledTerm: number;
  commit: number;
  applied: number;
  last: number;
  /** While it leads: the first index of its term, and its commit index when it was elected. */
  firstOwn: number;
  commitBefore: number;
};

/** Digests are kept for this many of the latest indexes. */
const DIGESTS_MAX = 20_000;

export class Invariants {
  readonly #cluster: SimCluster;
  readonly #leaders = new Map<number, string>();
  /** The commit index of the leader of each term. */
  readonly #committed = new Map<number, number>();
  readonly #seen = new Map<string, Seen>();
  readonly #digests = new Map<number, { readonly digest: string; readonly by: string }>();
  checks = 0;

  constructor(cluster: SimCluster) {
    this.#cluster = cluster;
  }

  check(): void {
    this.checks++;
    for (const id of this.#cluster.running) this.#checkNode(id, this.#cluster.node(id));
  }

  /** Another node may take the name. */
  forget(id: string): void {
    this.#seen.delete(id);
  }

  /** The digest of the state after the entry at `index`; undefined if no node was seen there. */
  digestAt(index: number): string | undefined {
    return this.#digests.get(index)?.digest;
  }

  /** The highest term with a committed entry. */
  get committedTerm(): number {
    return Math.max(0, ...this.#committed.keys());
  }

  #checkNode(id: string, node: Node): void {
    const { role, term, commit, last } = node.consensus;
    const seen = this.#seen.get(id);
    // Most events change nothing on a node, and the messages below are built even if all is well.
    const isSame = seen?.node === node && seen.term === term && seen.commit === commit &&
      seen.last === last.index && (role !== "leader" || seen.ledTerm === term);
    if (isSame) return this.#checkState(id, seen);
    assert.ok(commit <= last.index, `${id} committed ${commit}, its log ends at ${last.index}`);
    if (role === "leader") this.#checkLeader(id, term);
    if (seen === undefined || seen.node !== node) {
      const ledTerm = seen?.ledTerm ?? 0;
      assert.ok(term >= ledTerm, `${id} led term ${ledTerm} and restarted in term ${term}`);
      const fresh = { firstOwn: 0, commitBefore: 0, last: last.index };
      this.#seen.set(id, { node, term, ledTerm, commit, applied: 0, ...fresh });
      return;
    }
    assert.ok(term >= seen.term, `${id}: term ${seen.term}, then ${term}`);
    assert.ok(commit >= seen.commit, `${id}: commit ${seen.commit}, then ${commit}`);
    if (role === "leader") this.#checkLeading(id, seen, node.consensus);
    seen.term = term;
    seen.commit = commit;
    seen.last = last.index;
    this.#checkState(id, seen);
  }

  #checkLeader(id: string, term: number): void {
    const other = this.#leaders.get(term);
    assert.ok(other === undefined || other === id, `${other} and ${id} both lead term ${term}`);
    this.#leaders.set(term, id);
  }

  #checkLeading(id: string, seen: Seen, { term, commit, last }: RaftStatus): void {
    if (seen.ledTerm !== term) {
      seen.ledTerm = term;
      seen.firstOwn = seen.last + 1;
      seen.commitBefore = seen.commit;
      for (const [earlier, committed] of this.#committed) {
        assert.ok(
          earlier >= term || committed <= last.index,
          `${id}@${term} leads with a log up to ${last.index}, term ${earlier} had committed ${committed}`,
        );
      }
    }
    assert.ok(
      commit === seen.commitBefore || commit >= seen.firstOwn,
      `R10: ${id}@${term} commits ${commit}, its own term begins at ${seen.firstOwn}`,
    );
    if (commit >= seen.firstOwn) this.#committed.set(term, commit);
  }

  #checkState(id: string, seen: Seen): void {
    const applied = seen.node.applied;
    if (applied === seen.applied) return;
    assert.ok(applied > seen.applied, `${id}: applied ${seen.applied}, then ${applied}`);
    seen.applied = applied;
    if (isWrong(seen.node.state)) return;
    const digest = seen.node.digest;
    const known = this.#digests.get(applied);
    assert.ok(
      known === undefined || known.digest === digest,
      `at index ${applied} ${id} has the state ${digest}, but ${known?.by} has ${known?.digest}`,
    );
    if (known !== undefined) return;
    this.#digests.set(applied, { digest, by: id });
    if (this.#digests.size > DIGESTS_MAX) {
      this.#digests.delete(this.#digests.keys().next().value as number);
    }
  }
}

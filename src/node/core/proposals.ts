/**
 * Commands that this node has appended to its log as leader, and that await their outcome.
 *
 * Invariant N1: a command gets its outcome only from the entry with the same index and term. It
 * fails with `effect: none` only when it can never commit. For a command at 7@2, that is certain
 * once another entry is applied at its index (7@3), or an earlier entry of a later term (6@3). The
 * second case holds because terms never decrease along the log.
 */

import { err, limits, ok, Renewal } from "../../base/mod.ts";
import type { Outcome } from "../../state/kv/mod.ts";
import type { Entry, Index, NodeId, Position, Term } from "../../consensus/raft/mod.ts";
import { failures } from "./failures.ts";
import type { SubmittedCommand } from "./submission.ts";
import type { Failure } from "./types.ts";

type Proposal = { readonly term: Term; readonly submission: SubmittedCommand };

export class Proposals {
  #proposals = new Map<Index, Proposal>();
  readonly #renewal = new Renewal();
  #bytes = 0;
  #total = 0;
  /** The term of the last applied entry. */
  #appliedTerm: Term = 0;

  get count(): number {
    return this.#proposals.size;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** The number of commands that this node has proposed since its start. */
  get total(): number {
    return this.#total;
  }

  hasRoom(): boolean {
    return this.#proposals.size < limits.proposalsMax && this.#bytes < limits.proposalBytesMax;
  }

  /** Records `submissions`, which were appended to the log from position `first` on. */
  add(first: Position, submissions: readonly SubmittedCommand[]): void {
    this.#total += submissions.length;
    let index = first.index;
    for (const submission of submissions) {
      // If an older proposal still waits at this index, its entry was truncated from this log.
      // Another node may still have that entry and commit it, so its outcome is unknown.
      this.#take(index)?.submission.settle(err(failures.outcomeLost(null)));
      if (this.#renewal.isDue(this.#proposals)) this.#proposals = new Map(this.#proposals);
      this.#proposals.set(index++, { term: first.term, submission });
      this.#bytes += submission.command.length;
    }
  }

  /**
   * Called when `entry` has been applied. A proposal at its index gets `outcome` if the terms
   * match, and fails otherwise. `outcome` is null if the entry is not a command.
   */
  applied(entry: Entry, outcome: Outcome | null, leader: NodeId | null): void {
    if (entry.term > this.#appliedTerm) {
      this.#appliedTerm = entry.term;
      // A new term has begun at this entry. Proposals with a higher index and an older term can
      // never commit, so they fail now instead of timing out.
      this.#failWhere(
        (at, { term }) => at > entry.index && term < entry.term,
        failures.overwritten(leader),
      );
    }
    const proposal = this.#take(entry.index);
    if (proposal === undefined) return;
    const own = proposal.term === entry.term && outcome !== null;
    proposal.submission.settle(own ? ok(outcome) : err(failures.overwritten(leader)));
  }

  /**
   * Called when a snapshot at `index` has replaced the state. Fails the proposals up to `index`:
   * this node will never apply their entries, so it cannot learn their outcomes.
   */
  skippedTo(index: Index, leader: NodeId | null): void {
    this.#failWhere((at) => at <= index, failures.outcomeSkipped(leader));
  }

  expire(nowMs: number, leader: NodeId | null): void {
    this.#failWhere((_, one) => one.submission.deadlineAt <= nowMs, failures.timedOut(leader));
  }

  failAll(failure: Failure): void {
    this.#failWhere(() => true, failure);
  }

  #failWhere(matches: (index: Index, proposal: Proposal) => boolean, failure: Failure): void {
    for (const [index, proposal] of this.#proposals) {
      if (matches(index, proposal)) this.#take(index)?.submission.settle(err(failure));
    }
  }

  #take(index: Index): Proposal | undefined {
    const proposal = this.#proposals.get(index);
    if (proposal !== undefined) {
      this.#proposals.delete(index);
      this.#bytes -= proposal.submission.command.length;
    }
    return proposal;
  }
}

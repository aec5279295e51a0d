/**
 * Commands that this node has appended to its log as leader, and whose outcome is open.
 *
 * Invariant N1: a command gets its outcome only from the entry that contains it, that is, with the
 * same index and term. It ends with "effect none" only when an entry of another term is applied at
 * its index, or one of a later term before it, because terms never decrease along the log.
 */

import { err, limits, ok } from "../../base/mod.ts";
import type { Outcome } from "../../kv/mod.ts";
import type { Entry, Index, NodeId, Position, Term } from "../../raft/mod.ts";
import { failures } from "./failures.ts";
import type { SubmittedCommand } from "./submission.ts";
import type { Failure } from "./types.ts";

type Proposal = { readonly term: Term; readonly submission: SubmittedCommand };

export class Proposals {
  #proposals = new Map<Index, Proposal>();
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
      // An earlier proposal at this index was truncated here, but another node may still commit it,
      // so it fails with an unknown outcome.
      this.#take(index)?.submission.settle(err(failures.outcomeLost(null)));
      this.#proposals.set(index++, { term: first.term, submission });
      this.#bytes += submission.command.length;
    }
  }

  /** Settles the proposal at the applied entry's index. `outcome` is null for a non-command. */
  applied(entry: Entry, outcome: Outcome | null, leader: NodeId | null): void {
    if (entry.term > this.#appliedTerm) {
      this.#appliedTerm = entry.term;
      // Later proposals of older terms can never commit, so they need not wait for their deadlines.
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

  /** A snapshot has replaced the state, so the outcomes of entries up to `index` are unknown. */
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

/**
 * How the state in memory relates to this node's log.
 *
 * In Raft a node applies only entries of its own log. A follower whose disk is full departs from
 * that: it applies entries that it cannot store, so that it can go on answering reads. This is
 * safe:
 *
 * 1. It applies only what a leader has called committed, in order. By leader completeness, every
 *    later log has the same entries, so its state is one that all nodes pass through.
 * 2. Raft sees only the stored part of a message (`storablePart`). So the node's acknowledgements
 *    and votes depend only on its disk, and an entry in its memory never counts towards a commit.
 * 3. Its log lacks a committed entry, so it cannot be elected.
 * 4. A restart loses the unstored entries. The node is then an ordinary lagging follower, and each
 *    linearizable read waits for the leader's commit index as always.
 * 5. It never compacts its log beyond the last stored entry. It may store its state as a
 *    checkpoint, which Raft installs like a snapshot from the leader. By point 1, a snapshot from
 *    the leader at that index would hold the same state.
 *
 * Point 1 fails if the other nodes' disks are rolled back, so that they lose committed entries.
 * Raft cannot detect a conflict with entries outside its log. `contradicts` detects it, and the
 * node halts. That check does not cover a snapshot that was loaded without being stored.
 */

import { limits, Transitions } from "../../base/mod.ts";
import {
  type Append,
  type Entry,
  type Index,
  LOG_START,
  type Position,
  type Raft,
} from "../../consensus/raft/mod.ts";

const NEXT = {
  /** The log has every applied entry. */
  inLog: ["aheadOfLog", "loading", "diverged", "incomplete"],
  /** The disk was full, so committed entries were applied without being stored in the local log. */
  aheadOfLog: ["inLog", "loading", "diverged"],
  /** A newer snapshot is being loaded. Nothing is applied, and reads see the old items. */
  loading: ["inLog", "aheadOfLog", "repairing"],
  /**
   * The state's digest differs from the majority's (`integrity/digests.ts`). Nothing is applied or
   * read until the state is replaced.
   */
  diverged: ["repairing", "inLog", "aheadOfLog"],
  /**
   * The state is unusable until it is replaced, because some of its values were deleted to free
   * disk space (`maintenance/replaced_values.ts`).
   */
  incomplete: ["repairing", "inLog", "aheadOfLog"],
  /** A snapshot is being loaded in place of a diverged or incomplete state. */
  repairing: ["inLog", "aheadOfLog"],
} as const;
type Name = keyof typeof NEXT;
const STATES = new Transitions<Name>("replica", NEXT);

export class ReplicaState {
  readonly #raft: Raft;
  #name = STATES.begin("inLog");
  /** Committed entries that did not fit on the disk, and the position of the latest such entry. */
  #unstored: readonly Entry[] = [];
  #lastUnstored: Position = LOG_START;

  constructor(raft: Raft) {
    this.#raft = raft;
  }

  /** Whether the state is valid and not being replaced. Applying and checkpoints require this. */
  get isCurrent(): boolean {
    return this.#name === "inLog" || this.#name === "aheadOfLog";
  }

  /** Whether the state must not be used, and waits to be replaced by the leader's. */
  get needsRepair(): boolean {
    return !this.isCurrent && this.#name !== "loading";
  }

  get isLoading(): boolean {
    return this.#name === "loading" || this.#name === "repairing";
  }

  /** Called after entries up to `index` were applied. Notes if the state is ahead of the log. */
  applied(index: Index): void {
    if (this.isCurrent) this.replaced(index);
  }

  /** Called when a valid state, applied up to `index`, has replaced the previous state. */
  replaced(index: Index): void {
    this.#enter(index > this.#raft.commit ? "aheadOfLog" : "inLog");
  }

  beginLoad(): void {
    this.#enter(this.needsRepair ? "repairing" : "loading");
  }

  invalidate(why: "diverged" | "incomplete"): void {
    if (!this.needsRepair) this.#enter(this.isLoading ? "repairing" : why);
  }

  /**
   * The part of `message` that a follower with a full disk can accept. Such a follower stores no
   * new commands, so the entries are cut off before the first command that its log lacks. Returns
   * null if the message starts beyond the end of the log.
   */
  storablePart(message: Append): Append | null {
    const [raft, { previous, entries }] = [this.#raft, message];
    if (previous.index > raft.status.last.index) return null;
    const end = entries.findIndex(({ kind, index, term }) =>
      kind === "command" && raft.termAt(index) !== term
    );
    return end === -1 ? message : { ...message, entries: entries.slice(0, end) };
  }

  /**
   * Called when the disk is too full to store an AppendEntries message. Keeps the message's
   * committed entries, to apply them from memory. Does nothing while entries kept earlier are still
   * unapplied. That is safe, because the leader resends unacknowledged entries.
   */
  takeUnstored({ entries, commit }: Append, applied: Index): void {
    if (this.unstoredEnd > applied) return;
    this.#unstored = entries.filter(({ index }) => index > applied && index <= commit);
    const { index, term } = this.#unstored.at(-1) ?? this.#lastUnstored;
    this.#lastUnstored = { index, term };
  }

  /**
   * Whether a leader's entries conflict with entries that this node has applied from memory while
   * its disk was full. Raft cannot check this, because they are not in its log.
   */
  contradicts({ previous, entries }: Append): boolean {
    const last = this.#lastUnstored;
    const differs = ({ index, term }: Position) =>
      index === last.index ? term !== last.term : index < last.index && term > last.term;
    return last.index > 0 && (differs(previous) || entries.some(differs));
  }

  get unstoredEnd(): Index {
    return this.#unstored.at(-1)?.index ?? 0;
  }

  nextUnstored(applied: Index): readonly Entry[] {
    if (this.#unstored.length === 0) return this.#unstored;
    const next = this.#unstored.findIndex(({ index }) => index === applied + 1);
    this.#unstored = next === -1 ? [] : this.#unstored.slice(next);
    return this.#unstored.slice(0, limits.applyEntriesPerTurnMax);
  }

  #enter(name: Name): void {
    this.#name = STATES.step(this.#name, name);
  }
}

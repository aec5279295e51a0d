/**
 * How the state in memory relates to this node's log.
 *
 * In Raft a node applies only entries of its own log. A follower whose disk is full departs from
 * that: it applies entries that it cannot store, so that it can go on answering reads. This is
 * safe:
 *
 * 1. It applies only what a leader has called committed, in order. By leader completeness, every
 *    later log has the same entries, so its state is one that all nodes pass through.
 * 2. Raft sees only the stored part of a message (`storablePart`). So the node acknowledges, and
 *    votes by, only what is on its disk, and a commit never counts on its memory.
 * 3. Its log lacks a committed entry, so it cannot be elected.
 * 4. A restart loses the unstored entries. The node is then an ordinary lagging follower, and each
 *    linearizable read waits for the leader's commit index as always.
 * 5. It compacts no log at a position that the log lacks. It may store its state as a checkpoint,
 *    which Raft installs like a snapshot from the leader. By 1, the two are equal.
 *
 * Point 1 fails if the other nodes are put back to older disks. Raft cannot notice that for entries
 * outside its log, so `contradicts` does, and the node halts. It knows only entries that were
 * applied one by one, not those in a snapshot that was loaded without being stored.
 */

import { limits, Transitions } from "../../base/mod.ts";
import {
  type Append,
  type Entry,
  type Index,
  LOG_START,
  type Position,
  type Raft,
} from "../../raft/mod.ts";

const NEXT = {
  /** The log has every applied entry. */
  inLog: ["aheadOfLog", "loading", "diverged", "incomplete"],
  /** The state is beyond Raft's commit index, so the log may lack some applied entries. */
  aheadOfLog: ["inLog", "loading", "diverged"],
  /** A newer snapshot is being loaded. Nothing is applied, and reads see the old items. */
  loading: ["inLog", "aheadOfLog", "repairing"],
  /**
   * The state is wrong (`integrity/digests.ts`). Nothing is applied or read until it is replaced.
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

  /** Whether entries may be applied to the state, and checkpoints be made of it. */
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

  /** Entries up to `index` have been applied. */
  applied(index: Index): void {
    if (this.isCurrent) this.replaced(index);
  }

  /** A sound state at `index` has taken the place of the old one. */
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
   * Cuts `message` off before the first command that the log lacks, for a follower that has no disk
   * space for commands. Returns null if the message starts beyond the end of the log.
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
   * Keeps the committed entries of a message that does not fit on the full disk, to apply them from
   * memory. Only one message is kept at a time, because the leader sends the rest again.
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

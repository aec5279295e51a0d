/**
 * What a leader knows about the log of one follower, and how much it may send.
 *
 * - `probe`: the leader looks for the last entry that both logs share, with one AppendEntries at a
 *   time.
 * - `replicate`: that entry is known. Entries are sent without waiting for acknowledgements.
 * - `snapshot`: the leader no longer has the entries that the follower needs. No entries are sent
 *   until the snapshot has arrived.
 *
 * Invariant R6: matched < next, and everything up to `matched` is durable on the follower.
 */

import { invariant, limits } from "../../base/mod.ts";
import type { Index } from "./types.ts";

type InFlight = { readonly last: Index; readonly bytes: number };

export class Progress {
  #matched: Index = 0;
  #next: Index;
  #mode: "probe" | "replicate" | "snapshot" = "probe";
  #inFlight: InFlight[] = [];
  #inFlightBytes = 0;
  #probeSent = false;
  #matchedAtHeartbeat: Index = 0;

  /** Ticks since the follower's last message. A new follower counts as just heard. */
  ticksSilent = 0;
  /** The latest round of heartbeats for ReadIndex that the follower has answered. */
  round = 0;
  /** The highest commit index that was sent to the follower. */
  commitSent: Index = 0;

  readonly #inFlightBytesMax: number;

  constructor(next: Index, inFlightBytesMax = Infinity) {
    this.#inFlightBytesMax = Math.min(inFlightBytesMax, limits.inflightAppendBytesMax);
    this.#next = next;
  }

  get matched(): Index {
    return this.#matched;
  }

  get next(): Index {
    return this.#next;
  }

  get mode(): "probe" | "replicate" | "snapshot" {
    return this.#mode;
  }

  /** Whether a message from the follower has arrived within the last `ticks`. */
  isHeard(ticks: number): boolean {
    return this.ticksSilent < ticks;
  }

  /** Whether the follower was sent entries that it has not acknowledged yet. */
  get isPipelining(): boolean {
    return this.#inFlight.length > 0;
  }

  /** Whether more entries may be sent to the follower now. */
  get ready(): boolean {
    if (this.#mode === "snapshot") return false;
    if (this.#mode === "probe") return !this.#probeSent;
    return this.#inFlight.length < limits.inflightAppendsMax &&
      this.#inFlightBytes < this.#inFlightBytesMax;
  }

  /** Records that an AppendEntries with `count` entries from `next` on was sent. */
  sent(count: number, bytes: number): void {
    if (count === 0) return; // an empty append may get no answer
    if (this.#mode === "probe") {
      this.#probeSent = true;
    } else {
      this.#next += count;
      this.#inFlight.push({ last: this.#next - 1, bytes });
      this.#inFlightBytes += bytes;
    }
  }

  /** Records that an empty probe was sent. The next heartbeat allows another probe. */
  probed(): void {
    this.#probeSent = true;
  }

  accepted(matched: Index): void {
    if (this.#mode === "snapshot" && matched < this.#next - 1) return; // sent before the snapshot
    this.#matched = Math.max(this.#matched, matched);
    this.#next = Math.max(this.#next, this.#matched + 1);
    if (this.#mode !== "replicate") this.#enter("replicate", this.#matched + 1);
    while (this.#inFlight.length > 0 && (this.#inFlight[0] as InFlight).last <= matched) {
      this.#inFlightBytes -= (this.#inFlight.shift() as InFlight).bytes;
    }
    this.#check();
  }

  /** Goes back to probing after a rejected append. Returns false if the rejection is outdated. */
  rejected(previous: Index, agreement: Index): boolean {
    const stale = this.#mode === "snapshot" || previous <= this.#matched ||
      (this.#mode === "probe" && previous !== this.#next - 1);
    if (stale) return false;
    this.#enter("probe", Math.max(this.#matched, Math.min(agreement, previous - 1)) + 1);
    this.#check();
    return true;
  }

  /** Makes the next probe begin after `index`, or after `matched` if that is higher. */
  probeAfter(index: Index): void {
    this.#enter("probe", Math.max(this.#matched, index) + 1);
  }

  /** Records that the follower is being sent a snapshot at `index`. */
  installing(index: Index): void {
    this.#enter("snapshot", index + 1);
  }

  /** Goes back to probing the follower's log, because messages to it may have been lost. */
  lost(): void {
    if (this.#mode !== "probe") this.#enter("probe", this.#matched + 1);
    this.#probeSent = true; // wait for the next heartbeat instead of probing a dead peer each turn
  }

  /**
   * Allows another probe at each heartbeat. Returns true if sent entries were not acknowledged
   * since the last heartbeat, so that a message is probably lost.
   */
  heartbeat(last: Index): boolean {
    if (this.#mode === "probe") this.#probeSent = false;
    const stalled = this.#mode === "replicate" && this.#matched < last &&
      this.#matched === this.#matchedAtHeartbeat && this.#next > this.#matched + 1;
    this.#matchedAtHeartbeat = this.#matched;
    return stalled;
  }

  #enter(mode: "probe" | "replicate" | "snapshot", next: Index): void {
    this.#mode = mode;
    this.#next = next;
    this.#inFlight = [];
    this.#inFlightBytes = 0;
    this.#probeSent = false;
  }

  #check(): void {
    invariant("R6", this.#matched < this.#next, () => `matched ${this.#matched}`);
  }
}

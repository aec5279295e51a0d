/**
 * Checks that what nodes confirm is on their disks at that moment: their votes, their
 * acknowledgements to the leader, and the answers to clients.
 *
 * Crashes would also show violations, but only at the right moment. This file checks every vote,
 * and some of the acknowledgements and answers.
 */

import assert from "node:assert/strict";
import { decodeRegistry, hasMember } from "../../../src/consensus/members/mod.ts";
import { latestMembership } from "../../../src/node/startup/start.ts";
import { nativeHash } from "../../../src/server/platform/mod.ts";
import { decodeMessage } from "../../../src/consensus/peers/codec.ts";
import {
  type Accepted,
  majority,
  type Member,
  type Message,
  type RecoveredLog,
  type VoteReply,
} from "../../../src/consensus/raft/mod.ts";
import { identityPath, readIdentity } from "../../../src/storage/files/identity.ts";
import { readSideFile } from "../../../src/storage/mod.ts";
import { recoverLog, recoverState } from "../../../src/storage/repair/recovery.ts";
import { SnapshotFiles } from "../../../src/storage/snapshots/snapshots.ts";
import type { SimCluster } from "../../support/sim_cluster.ts";

/** Time between two checks of the acknowledgements of one node, or of the answers of all. */
const EVERY_MS = 1_000;
/** Large disks are checked less often, because each check reads everything. */
const BYTES_PER_MS = 100;
/** Frames of `src/consensus/peers`: length u32, check u32, kind u8, body. */
const FRAME_HEADER_BYTES = 9;
const VOTE_REQUEST = 10;
const VOTE_REPLY = 11;
const ACCEPTED = 13;
const hash = nativeHash();

export class Audit {
  readonly #cluster: () => SimCluster;
  readonly #isDamaged: (id: string) => boolean;
  readonly #changesMembers: boolean;
  readonly #dueAt = new Map<string, number>();
  /** The last vote of each node. */
  readonly #votes = new Map<string, { readonly term: number; readonly candidate: string }>();
  /** The number of checked disks. */
  looks = 0;

  constructor(
    options: {
      cluster: () => SimCluster;
      isDamaged: (id: string) => boolean;
      changesMembers: boolean;
    },
  ) {
    this.#changesMembers = options.changesMembers;
    this.#cluster = options.cluster;
    this.#isDamaged = options.isDamaged;
  }

  /** The last index in the log on the disk of `id`. */
  lastDurable(id: string): number {
    return lastIndex(this.#durable(id));
  }

  /** A node has passed these bytes to a link. They are complete frames. */
  sent(from: string, to: string, bytes: Uint8Array): void {
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    for (let at = 0; at < bytes.length; at += 4 + view.getUint32(at, true)) {
      const kind = bytes[at + FRAME_HEADER_BYTES - 1] as number;
      if (kind !== VOTE_REQUEST && kind !== VOTE_REPLY && kind !== ACCEPTED) continue;
      const body = bytes.slice(at + FRAME_HEADER_BYTES, at + 4 + view.getUint32(at, true));
      const message = decodeMessage({ kind, body }, { from, to });
      assert.ok(message.ok && message.value.kind === "raft", "a node sent an invalid message");
      this.#promised(from, message.value.message);
    }
  }

  /** A client was told that the entry at `index` is committed. */
  acknowledged(index: number): void {
    const cluster = this.#cluster();
    if (cluster.ids.some(this.#isDamaged) || !this.#isDue("clients")) return;
    const logs = new Map(cluster.ids.map((id) => [id, this.#durable(id)]));
    const holders = cluster.ids.filter((id) => lastIndex(logs.get(id) ?? null) >= index);
    const isSafe = this.#changesMembers
      ? this.#isInEveryMajority(holders, [...logs.values()])
      : 2 * holders.length > cluster.ids.length;
    assert.ok(
      isSafe,
      `a client was told of write ${index} that only the disks of [${holders}] hold`,
    );
  }

  /** The voters may have changed since the commit, but no majority of them may lack the entry. */
  #isInEveryMajority(holders: readonly string[], logs: readonly (RecoveredLog | null)[]): boolean {
    const termOf = (log: RecoveredLog) => (log.entries.at(-1) ?? log.snapshot.position).term;
    const [recovered] = logs.filter((log) => log !== null)
      .sort((a, b) => termOf(b) - termOf(a) || lastIndex(b) - lastIndex(a));
    if (recovered === undefined) return false;
    const { voters } = latestMembership({ recovered });
    // A lost disk may have had it, and cannot vote any more.
    const lacking = voters.filter(({ id }) =>
      !holders.includes(id) && this.#cluster().ids.includes(id)
    );
    return lacking.length < majority(voters.length);
  }

  /** Whether the member registry on the disk of `id` has `member`. */
  knows(id: string, member: Member): boolean {
    const disk = this.#cluster().disk(id).afterCrash("drop");
    const file = readSideFile({ disk, hash, path: "data" }, "members");
    const registry = file.ok && file.value && decodeRegistry(file.value);
    return typeof registry === "object" && registry.ok && hasMember(registry.value, member);
  }

  /** Another node may take the name. */
  forget(id: string): void {
    this.#votes.delete(id);
  }

  #promised(id: string, message: Message): void {
    if (this.#isDamaged(id)) return;
    const { kind, term } = message;
    if (kind === "voteRequest" && !message.pre) this.#voteOnce(id, term, id);
    if (kind === "voteReply" && message.granted && !message.pre) {
      this.#voteOnce(id, term, message.to);
      this.#vote(id, message);
    }
    if (kind === "accepted" && this.#isDue(id)) this.#accepted(id, message);
  }

  /** Checks that a node votes only once per term, also after a restart (R7). */
  #voteOnce(id: string, term: number, candidate: string): void {
    const before = this.#votes.get(id);
    const once = before?.term !== term || before.candidate === candidate;
    assert.ok(once, `${id} votes for ${before?.candidate} and ${candidate} in term ${term}`);
    if (term > (before?.term ?? 0)) this.#votes.set(id, { term, candidate });
  }

  #vote(id: string, { to, term }: VoteReply): void {
    const hard = this.#durable(id)?.hard ?? { term: 0, vote: null };
    const kept = hard.term > term || (hard.term === term && hard.vote === to);
    const found = `${hard.vote} in term ${hard.term}`;
    assert.ok(kept, `${id}@${term} votes for ${to}, but its disk says ${found}`);
  }

  #accepted(id: string, { term, matched }: Accepted): void {
    const durable = this.#durable(id);
    const last = lastIndex(durable);
    const kept = last >= matched || (durable !== null && durable.hard.term > term);
    assert.ok(kept, `${id}@${term} accepts up to ${matched}, but its disk ends at ${last}`);
  }

  #isDue(who: string): boolean {
    const cluster = this.#cluster();
    const now = cluster.clock.now();
    if (now < (this.#dueAt.get(who) ?? 0)) return false;
    const sizeBytes = cluster.ids.reduce((sum, id) => sum + cluster.disk(id).usedBytes, 0);
    this.#dueAt.set(who, now + EVERY_MS + sizeBytes / BYTES_PER_MS);
    return true;
  }

  /** The state that recovery finds after a loss of all unsynced data. Null: a new directory. */
  #durable(id: string): RecoveredLog | null {
    this.looks++;
    const cluster = this.#cluster();
    const disk = cluster.disk(id).afterCrash("drop");
    const identity = readIdentity(disk, hash, identityPath("data"));
    assert.ok(identity.ok, `${id}: ${identity.ok || identity.error.reason}`);
    if (identity.value === undefined) return null;
    const owner = identity.value;
    const log = recoverLog({ disk, hash, walPath: "data/wal", owner });
    assert.ok(log.ok, `${id}: ${log.ok || log.error.reason}`);
    const path = "data/snapshots";
    const files = { disk, hash, clock: cluster.clock, cluster: owner.cluster };
    const snapshots = new SnapshotFiles({ ...files, path, incomingPath: "data/incoming" });
    const state = recoverState(log.value, snapshots, { path });
    assert.ok(state.ok, `${id}: ${state.ok || state.error.reason}`);
    return state.value.recovered;
  }
}

function lastIndex(durable: RecoveredLog | null): number {
  return durable?.entries.at(-1)?.index ?? durable?.snapshot.position.index ?? 0;
}

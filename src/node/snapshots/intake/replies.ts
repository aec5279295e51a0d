/** Answers the leader during a snapshot transfer, and passes the finished snapshot to Raft. */

import type { SnapshotAck, SnapshotChunk } from "../../../consensus/peers/mod.ts";
import type { NodeId } from "../../../consensus/raft/mod.ts";
import { describeWithoutRemedy, type StorageError } from "../../../storage/mod.ts";
import type { Applier } from "../../core/applier.ts";
import type { NodeContext } from "../../core/context.ts";
import type { FullDiskHandler } from "../../space/full_disk.ts";
import type { DiskSpace } from "../../space/space.ts";
import type { Snapshots } from "../snapshots.ts";
import type { IntakeStage } from "./stage.ts";

export type IntakeContext = NodeContext & {
  readonly applier: Applier;
  readonly fullDisk: FullDiskHandler;
  readonly space: DiskSpace;
  readonly snapshots: Snapshots;
  readonly stage: IntakeStage;
  readonly onLevelRaised: () => void;
};

/** Identifies a transfer: the term determines the leader, and each leader numbers its attempts. */
type Attempt = Pick<SnapshotChunk, "term" | "attempt">;

export class Replies {
  readonly #context: IntakeContext;
  #refused: Attempt | undefined;
  #received = 0;
  #last: { readonly to: NodeId; readonly ack: SnapshotAck } | undefined;

  constructor(context: IntakeContext) {
    this.#context = context;
  }

  /** The number of snapshots received since this node started. */
  get receivedCount(): number {
    return this.#received;
  }

  /**
   * Whether `chunk` belongs to the transfer that was refused last. Such chunks may still be in
   * flight, and must not start the transfer again.
   */
  isRefused(chunk: SnapshotChunk): boolean {
    return isOf(chunk, this.#refused);
  }

  /**
   * Repeats the last answer. The leader's link can be up before this node's, as after a restart, and
   * the leader would wait for the lost answers until the transfer times out.
   */
  connected(peer: NodeId): void {
    const { links, raft } = this.#context;
    if (this.#last?.to === peer && this.#last.ack.term >= raft.term) {
      links.send(peer, this.#last.ack);
    }
  }

  /** Asks for the bytes from `offset` on. */
  wants(from: NodeId, chunk: SnapshotChunk, offset: number): void {
    this.#ack(from, chunk, { done: false, offset });
  }

  done(from: NodeId, chunk: SnapshotChunk): void {
    this.#ack(from, chunk, { done: true, offset: chunk.sizeBytes });
  }

  /**
   * Counts and logs the receipt of a complete snapshot. It also raises this node's format level to
   * the snapshot's, to prevent a downgrade to a version that cannot read the snapshot.
   */
  received(from: NodeId, { snapshot }: SnapshotChunk, formatLevel: number): void {
    const { level, log, onLevelRaised } = this.#context;
    if (level.raise(formatLevel)) onLevelRaised();
    this.#received++;
    log.info("snapshot received", { from, index: snapshot.position.index });
  }

  /**
   * Tells Raft to install the snapshot. Raft ignores a snapshot whose entries are already
   * committed. To repair a wrong state with such a snapshot, set `replacesState`: the snapshot is
   * then loaded anyway, and the log is compacted up to its index.
   */
  deliver(from: NodeId, { term, snapshot }: SnapshotChunk, { replacesState = false } = {}): void {
    const { self, raft, applier, input } = this.#context;
    input(() => {
      raft.step({ kind: "install", from, to: self, term, snapshot });
      if (replacesState) raft.compact(snapshot);
    });
    if (replacesState) applier.restore(snapshot);
  }

  failed(from: NodeId, chunk: SnapshotChunk, error: StorageError): void {
    const { directory, fullDisk } = this.#context;
    this.refuse(from, chunk, describeWithoutRemedy(error));
    if (error.code !== "full") return;
    // The partly received file is deleted. It could otherwise keep the disk too full even for a
    // much smaller snapshot.
    directory.snapshots.discardIncoming();
    fullDisk.becameFull(error, { index: chunk.snapshot.position.index, bytes: chunk.sizeBytes });
  }

  refuse(from: NodeId, chunk: SnapshotChunk, reason: string): void {
    this.#context.log.warn("snapshot not received", { from, reason });
    this.end(from, chunk, reason);
  }

  /** Tells the leader to abort the transfer. The leader then checks again what this node needs. */
  end(from: NodeId, chunk: SnapshotChunk, reason: string): void {
    this.#context.stage.suspend();
    this.#refused = { term: chunk.term, attempt: chunk.attempt };
    this.#ack(from, chunk, { done: false, offset: 0, refused: reason });
  }

  #ack(
    to: NodeId,
    { term, snapshot: { position }, attempt }: SnapshotChunk,
    answer: { done: boolean; offset: number; refused?: string },
  ): void {
    this.#last = { to, ack: { kind: "snapshotAck", term, position, attempt, ...answer } };
    this.#context.links.send(to, this.#last.ack);
  }
}

export function isOf({ term, attempt }: SnapshotChunk, transfer: Attempt | undefined): boolean {
  return term === transfer?.term && attempt === transfer.attempt;
}

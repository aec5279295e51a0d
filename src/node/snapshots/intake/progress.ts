/** Tracks how far the transfer of a snapshot to this node is. */

import type { SnapshotChunk } from "../../../consensus/peers/mod.ts";
import type { IncomingSnapshot } from "../../../model/wire/mod.ts";
import type { IntakeContext } from "./replies.ts";

/** A transfer no longer counts as running if nothing of it has arrived for this long. */
const SILENT_MS_MAX = 5_000;

type Transfer = Pick<SnapshotChunk, "term" | "snapshot" | "sizeBytes"> & {
  readonly receivedBytes: number;
  heardAt: number;
};

export class IntakeProgress {
  readonly #context: IntakeContext;
  #transfer: Transfer | undefined;

  constructor(context: IntakeContext) {
    this.#context = context;
  }

  onChunk({ term, snapshot, sizeBytes, offset, bytes }: SnapshotChunk): void {
    const [receivedBytes, heardAt] = [offset + bytes.length, this.#context.clock.now()];
    this.#transfer = { term, snapshot, sizeBytes, receivedBytes, heardAt };
  }

  /** Called while a long message of the leader is arriving, because that may be the next chunk. */
  onPartOfMessage(): void {
    const transfer = this.#running;
    if (transfer !== undefined) transfer.heardAt = this.#context.clock.now();
  }

  /** Undefined unless this node is receiving, verifying or loading a snapshot that it needs. */
  get status(): IncomingSnapshot | undefined {
    const transfer = this.#running;
    return transfer && { receivedBytes: transfer.receivedBytes, sizeBytes: transfer.sizeBytes };
  }

  get #running(): Transfer | undefined {
    const { applier, clock, raft, replica, stage } = this.#context;
    const transfer = this.#transfer;
    if (transfer === undefined || applier.applied >= transfer.snapshot.position.index) {
      return undefined;
    }
    const isArriving = (stage.is("storing") || stage.is("loading")) &&
      transfer.term === raft.term && clock.now() < transfer.heardAt + SILENT_MS_MAX;
    return isArriving || stage.is("verifying") || replica.isLoading ? transfer : undefined;
  }
}

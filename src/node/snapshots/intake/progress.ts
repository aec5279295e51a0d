/** Measures how far the transfer of a snapshot to this node is, and how long the rest will take. */

import type { SnapshotChunk } from "../../../peers/mod.ts";
import type { IncomingSnapshot } from "../../../wire/mod.ts";
import { type IntakeContext, isOf } from "./replies.ts";

/** The rate of a transfer is not trusted before it has run this long. */
const MEASURED_MS_MIN = 1_000;
/** A transfer no longer counts as running if nothing of it has arrived for this long. */
const SILENT_MS_MAX = 5_000;

type Transfer = Pick<SnapshotChunk, "term" | "attempt" | "snapshot" | "sizeBytes"> & {
  readonly startedAt: number;
  heardAt: number;
  receivedBytes: number;
};

export class IntakeProgress {
  readonly #context: IntakeContext;
  #transfer: Transfer | undefined;

  constructor(context: IntakeContext) {
    this.#context = context;
  }

  onChunk(chunk: SnapshotChunk): void {
    const { term, attempt, snapshot, sizeBytes, offset, bytes } = chunk;
    const now = this.#context.clock.now();
    const startedAt = this.#transfer && isOf(chunk, this.#transfer)
      ? this.#transfer.startedAt
      : now;
    const receivedBytes = offset + bytes.length;
    this.#transfer = { term, attempt, snapshot, sizeBytes, startedAt, heardAt: now, receivedBytes };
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

  /**
   * How long the transfer will at least go on. This is half of what the rate so far suggests,
   * because the transfer may become quicker.
   */
  get leftMsMin(): number {
    const transfer = this.#running;
    if (transfer === undefined) return 0;
    const { startedAt, heardAt, receivedBytes, sizeBytes } = transfer;
    if (heardAt - startedAt < MEASURED_MS_MIN) return 0;
    return (heardAt - startedAt) * (sizeBytes - receivedBytes) / receivedBytes / 2;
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

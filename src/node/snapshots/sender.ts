/**
 * Sends snapshots to followers, in chunks. The follower acknowledges each chunk with the offset
 * that it wants next.
 */

import {
  andThen,
  type Clock,
  type Hash,
  limits,
  type Log,
  type Result,
  type Timer,
} from "../../base/mod.ts";
import type { InstallSnapshotMessage, NodeId } from "../../consensus/raft/mod.ts";
import type { SnapshotAck, SnapshotChunk } from "../../consensus/peers/mod.ts";
import {
  describeWithoutRemedy,
  type SnapshotReader,
  type SnapshotStore,
} from "../../storage/mod.ts";
import { type Image, openImage } from "./images.ts";

type Transfer = {
  readonly attempt: number;
  readonly install: InstallSnapshotMessage;
  readonly reader: SnapshotReader;
  /** Null while the image is being opened, and after reading it has failed repeatedly. */
  image: Image | null;
  /** Whether this node is reading the image from disk. The transfer does not time out meanwhile. */
  isReading: boolean;
  /** Bytes that the follower has. */
  acknowledged: number;
  /** Bytes that were sent. */
  sent: number;
  heardAt: number;
  readonly isPaced: boolean;
  /** The timer between two chunks of a transfer whose rate is limited. */
  pause: Timer | null;
};

export type SnapshotSenderOptions = {
  readonly clock: Clock;
  readonly hash: Hash;
  readonly log: Log;
  readonly store: SnapshotStore;
  readonly send: (to: NodeId, chunk: SnapshotChunk) => boolean;
  /** Called when a transfer has failed, so that Raft checks again what the follower needs. */
  readonly onFailure: (to: NodeId) => void;
  /** Called when the snapshot file may be damaged. */
  readonly onSuspect: () => void;
  readonly isVoter: (id: NodeId) => boolean;
  /** A transfer fails if nothing is acknowledged for this long. */
  readonly timeoutMs: number;
};

/** Bytes that may be sent before the first of them is acknowledged. */
const WINDOW_BYTES = 4 * limits.snapshotChunkBytes;

/**
 * The pause between chunks for a learner, which limits the transfer to 32 MiB/s. No write waits for
 * a learner, so there is no hurry. But a learner that needs another snapshot within `SOON_MS` has
 * failed to catch up, and gets that one at full speed.
 */
const LEARNER_PAUSE_MS = 8;
const SOON_MS = 60_000;

export class SnapshotSender {
  readonly #options: SnapshotSenderOptions;
  readonly #transfers = new Map<NodeId, Transfer>();
  readonly #deliveredAt = new Map<NodeId, number>();
  #attempt = 0;
  /** The index of the last snapshot that could not be read. */
  #unreadable = 0;

  constructor(options: SnapshotSenderOptions) {
    this.#options = options;
  }

  /** Starts sending the snapshot of `install`, and cancels an earlier transfer to that node. */
  start(install: InstallSnapshotMessage): void {
    const { clock, log, store, onFailure, onSuspect } = this.#options;
    const { to, snapshot: { position } } = install;
    this.cancel(to);
    // A snapshot known to be damaged is not sent. This node will replace it, and Raft will retry.
    if (store.isDamaged(position)) return onFailure(to);
    const reader = store.open(position);
    if (!reader.ok) {
      log.warn("snapshot cannot be sent", { to, reason: describeWithoutRemedy(reader.error) });
      onSuspect();
      return onFailure(to);
    }
    const now = clock.now();
    const isRepeated = now < (this.#deliveredAt.get(to) ?? -Infinity) + SOON_MS;
    const transfer: Transfer = {
      attempt: ++this.#attempt,
      install,
      reader: reader.value,
      image: null,
      isReading: true,
      acknowledged: 0,
      sent: 0,
      heardAt: now,
      isPaced: !this.#options.isVoter(to) && !isRepeated,
      pause: null,
    };
    this.#transfers.set(to, transfer);
    const ports = { ...this.#options, values: store.values };
    andThen(openImage(reader.value, ports), (image) => {
      if (!this.#goesOn(to, transfer, image)) return;
      transfer.image = image.value;
      log.info("snapshot transfer started", {
        to,
        index: position.index,
        bytes: image.value.sizeBytes,
      });
      this.#pump(to, transfer);
    });
  }

  isSending(to: NodeId): boolean {
    return this.#transfers.has(to);
  }

  acknowledged(from: NodeId, ack: SnapshotAck): void {
    const transfer = this.#transfers.get(from);
    if (transfer === undefined || transfer.attempt !== ack.attempt) return;
    transfer.heardAt = this.#options.clock.now();
    if (ack.refused !== undefined) {
      this.#options.log.warn("snapshot refused", { by: from, reason: ack.refused });
      // The follower verifies the snapshot after the last chunk. A refusal at that point may mean
      // that this node's snapshot file is damaged.
      if (transfer.sent === transfer.image?.sizeBytes) this.#options.onSuspect();
      return this.#fail(from);
    }
    if (ack.done) {
      const { index } = transfer.install.snapshot.position;
      this.#options.log.info("snapshot delivered", { to: from, index });
      this.#deliveredAt.set(from, transfer.heardAt);
      return this.cancel(from);
    }
    // The follower may ask for an offset outside the bytes in flight: a later one to resume an
    // earlier transfer, or an earlier one to start over. Sending continues from there.
    if (ack.offset > transfer.sent || ack.offset < transfer.acknowledged) {
      transfer.sent = ack.offset;
    }
    transfer.acknowledged = ack.offset;
    this.#pump(from, transfer);
  }

  cancel(to: NodeId): void {
    const transfer = this.#transfers.get(to);
    transfer?.pause?.cancel();
    transfer?.reader.close();
    this.#transfers.delete(to);
  }

  cancelAll(): void {
    for (const to of [...this.#transfers.keys()]) this.cancel(to);
  }

  /**
   * Fails transfers that have timed out. Followers in `reading` are still receiving a chunk, and
   * get more time.
   */
  tick(reading: readonly NodeId[]): void {
    const { clock, timeoutMs } = this.#options;
    for (const [to, transfer] of this.#transfers) {
      if (transfer.isReading || reading.includes(to)) transfer.heardAt = clock.now();
      if (clock.now() - transfer.heardAt >= timeoutMs) this.#fail(to);
    }
  }

  #fail(to: NodeId): void {
    this.cancel(to);
    this.#options.onFailure(to);
  }

  /**
   * Called when opening or reading the image has finished. Returns false if that has failed, or if
   * the transfer was cancelled meanwhile.
   */
  #goesOn<T>(
    to: NodeId,
    transfer: Transfer,
    read: Result<T, string>,
  ): read is Extract<Result<T, string>, { ok: true }> {
    const { log, onSuspect } = this.#options;
    transfer.isReading = false;
    if (this.#transfers.get(to) !== transfer) return false;
    if (read.ok) return true;
    log.warn("snapshot cannot be sent", { to, reason: read.error });
    onSuspect();
    // If reading the same snapshot fails twice, one of its values is probably lost. Failing the
    // transfer would make Raft retry at once, so the transfer is left to time out instead.
    const { index } = transfer.install.snapshot.position;
    if (index === this.#unreadable) transfer.image = null;
    else this.#fail(to);
    this.#unreadable = index;
    return false;
  }

  #pump(to: NodeId, transfer: Transfer): void {
    const { image, install: { term, snapshot }, attempt, sent: offset } = transfer;
    if (image === null || transfer.isReading || transfer.pause !== null) return;
    const { sizeBytes } = image;
    if (offset >= sizeBytes || offset - transfer.acknowledged >= WINDOW_BYTES) return;
    transfer.isReading = true;
    andThen(image.read(offset), (read) => {
      if (!this.#goesOn(to, transfer, read)) return;
      // The follower may have asked for another offset during the read.
      if (transfer.sent !== offset) return this.#pump(to, transfer);
      const bytes = read.value;
      const chunk = {
        kind: "snapshotChunk",
        term,
        snapshot,
        sizeBytes,
        offset,
        bytes,
        attempt,
      } as const;
      // Sending fails if the link is congested or down. The next acknowledgement triggers a retry.
      // If none arrives, the transfer times out.
      if (!this.#options.send(to, chunk)) return;
      transfer.sent += bytes.length;
      if (!transfer.isPaced) return this.#pump(to, transfer);
      const pauseMs = LEARNER_PAUSE_MS * bytes.length / limits.snapshotChunkBytes;
      transfer.pause = this.#options.clock.after(Math.min(pauseMs, LEARNER_PAUSE_MS), () => {
        transfer.pause = null;
        this.#pump(to, transfer);
      });
    });
  }
}

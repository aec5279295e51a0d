/**
 * Sends snapshots to followers that need removed log entries. A snapshot is sent in chunks, which
 * the follower acknowledges. Each acknowledgement also says where to continue.
 */

import { type Clock, limits, type Log, type Timer } from "../../base/mod.ts";
import type { InstallSnapshotMessage, NodeId } from "../../raft/mod.ts";
import type { SnapshotAck, SnapshotChunk } from "../../peers/mod.ts";
import {
  describeWithoutRemedy,
  type SnapshotReader,
  type SnapshotStore,
} from "../../storage/mod.ts";

type Transfer = {
  readonly attempt: number;
  readonly install: InstallSnapshotMessage;
  readonly reader: SnapshotReader;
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
  readonly log: Log;
  readonly store: SnapshotStore;
  readonly send: (to: NodeId, chunk: SnapshotChunk) => boolean;
  /** Called when the follower did not get the snapshot. Raft must find out again what it needs. */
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
 * The pause between chunks for a learner. It limits the transfer to 32 MiB/s, since no write waits
 * for a learner. There is no limit if the learner needs another snapshot within `SOON_MS`.
 */
const LEARNER_PAUSE_MS = 8;
const SOON_MS = 60_000;

export class SnapshotSender {
  readonly #options: SnapshotSenderOptions;
  readonly #transfers = new Map<NodeId, Transfer>();
  readonly #deliveredAt = new Map<NodeId, number>();
  #attempt = 0;

  constructor(options: SnapshotSenderOptions) {
    this.#options = options;
  }

  /** Starts sending the snapshot of `install`, and cancels an earlier transfer to that node. */
  start(install: InstallSnapshotMessage): void {
    const { clock, log, store, onFailure, onSuspect } = this.#options;
    const { to, snapshot: { position } } = install;
    this.cancel(to);
    // A damaged snapshot is being replaced, and Raft will ask again for the new one.
    if (store.isDamaged(position)) return onFailure(to);
    const reader = store.open(position);
    if (!reader.ok) {
      log.warn("snapshot cannot be sent", { to, reason: describeWithoutRemedy(reader.error) });
      onSuspect();
      return onFailure(to);
    }
    const bytes = reader.value.sizeBytes;
    log.info("snapshot transfer started", { to, index: position.index, bytes });
    const now = clock.now();
    const isRepeated = now < (this.#deliveredAt.get(to) ?? -Infinity) + SOON_MS;
    const transfer: Transfer = {
      attempt: ++this.#attempt,
      install,
      reader: reader.value,
      acknowledged: 0,
      sent: 0,
      heardAt: now,
      isPaced: !this.#options.isVoter(to) && !isRepeated,
      pause: null,
    };
    this.#transfers.set(to, transfer);
    this.#pump(to, transfer);
  }

  acknowledged(from: NodeId, ack: SnapshotAck): void {
    const transfer = this.#transfers.get(from);
    if (transfer === undefined || transfer.attempt !== ack.attempt) return;
    transfer.heardAt = this.#options.clock.now();
    if (ack.refused !== undefined) {
      this.#options.log.warn("snapshot refused", { by: from, reason: ack.refused });
      // A refusal after the last chunk may mean that our file is damaged, so it is checked.
      if (transfer.sent === transfer.reader.sizeBytes) this.#options.onSuspect();
      return this.#fail(from);
    }
    if (ack.done) {
      const { index } = transfer.install.snapshot.position;
      this.#options.log.info("snapshot delivered", { to: from, index });
      this.#deliveredAt.set(from, transfer.heardAt);
      return this.cancel(from);
    }
    // The follower decides where to continue, even if that is before or after the expected offset.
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
      if (reading.includes(to)) transfer.heardAt = clock.now();
      if (clock.now() - transfer.heardAt >= timeoutMs) this.#fail(to);
    }
  }

  #fail(to: NodeId): void {
    this.cancel(to);
    this.#options.onFailure(to);
  }

  #pump(to: NodeId, transfer: Transfer): void {
    const { reader, install, attempt } = transfer;
    while (
      transfer.pause === null && transfer.sent < reader.sizeBytes &&
      transfer.sent - transfer.acknowledged < WINDOW_BYTES
    ) {
      const bytes = reader.readRaw(transfer.sent, limits.snapshotChunkBytes);
      if (!bytes.ok || bytes.value.length === 0) {
        this.#options.onSuspect();
        return this.#fail(to);
      }
      const left = this.#options.send(to, {
        kind: "snapshotChunk",
        term: install.term,
        snapshot: install.snapshot,
        sizeBytes: reader.sizeBytes,
        offset: transfer.sent,
        bytes: bytes.value,
        attempt,
      });
      if (!left) return; // the link is full or down; the next acknowledgement or timeout continues
      transfer.sent += bytes.value.length;
      if (!transfer.isPaced) continue;
      transfer.pause = this.#options.clock.after(LEARNER_PAUSE_MS, () => {
        transfer.pause = null;
        this.#pump(to, transfer);
      });
    }
  }
}

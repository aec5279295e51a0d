/**
 * Makes a scheduled backup on this node: a copy of a new snapshot file. So a slow store costs no memory,
 * and old versions of items are not kept for it.
 */

import { type BackupKeeper, type StoredBackup, StoreError } from "../../backup/mod.ts";
import { err, type Hash, limits, type Result } from "../../base/mod.ts";
import { describeStorageError, type SnapshotReader, SnapshotStream } from "../../storage/mod.ts";
import type { NodeContext } from "../context.ts";
import type { Snapshots } from "../snapshots/snapshots.ts";

export type MakerContext = NodeContext & { readonly snapshots: Snapshots };

type BackupMakerOptions = {
  readonly keeper: BackupKeeper;
  /** Returns cluster time. */
  readonly nowMs: () => number;
  readonly pause: () => Promise<void>;
};

export class BackupMaker {
  readonly #context: MakerContext;
  readonly #options: BackupMakerOptions;

  constructor(context: MakerContext, options: BackupMakerOptions) {
    this.#context = context;
    this.#options = options;
  }

  /** The backup has all writes that were acknowledged before the call. */
  async make(): Promise<Result<StoredBackup, string>> {
    const { clock, log } = this.#context;
    const startedAt = clock.now();
    const saved = await this.#save();
    if (saved.ok) {
      const ms = Math.round(clock.now() - startedAt);
      log.info("backup made", { path: saved.value.path, revision: saved.value.revision, ms });
    } else log.error("backup failed", { reason: saved.error });
    return saved;
  }

  /** Deletes old backups. This is also done after a failure, because a full disk may be the reason. */
  async prune(doubtfulSince: (atMs: number) => number): Promise<void> {
    const { log } = this.#context;
    const { keeper, nowMs } = this.#options;
    const pruned = await keeper.prune(nowMs(), doubtfulSince);
    if (!pruned.ok) log.warn("old backups not deleted", { reason: pruned.error });
    else if (pruned.value > 0) log.info("old backups deleted", { count: pruned.value });
  }

  async #save(): Promise<Result<StoredBackup, string>> {
    const { clock, linearize, snapshots } = this.#context;
    const { keeper, nowMs } = this.#options;
    const atMs = nowMs();
    const current = await linearize(clock.now() + limits.requestTimeoutMs);
    if (!current.ok) return err(current.error.reason);
    const snapshot = await snapshots.upToDate();
    if (!snapshot.ok) return snapshot;
    const reader = snapshot.value;
    try {
      const revision = reader.ref.position.index;
      return await keeper.save({ revision, atMs, chunks: this.#bytesOf(reader) });
    } finally {
      reader.close();
    }
  }

  async *#bytesOf(reader: SnapshotReader): AsyncGenerator<Uint8Array, void, void> {
    for (const chunk of chunksOf(reader, this.#context.node.ports.hash)) {
      yield chunk.slice(); // the stream reuses its buffer
      await this.#options.pause();
    }
  }
}

function* chunksOf(reader: SnapshotReader, hash: Hash): Generator<Uint8Array, void, undefined> {
  const file = new SnapshotStream(hash);
  yield* file.head(reader.head);
  while (true) {
    const block = reader.next();
    if (!block.ok) throw new StoreError(describeStorageError(block.error));
    if (block.value === undefined) return yield* file.trailer(reader.digest as string);
    yield* file.blocks([[block.value]]);
  }
}

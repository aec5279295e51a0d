/**
 * Builds a state from a snapshot while its chunks arrive. This is for a disk without room for both
 * the image file and the value files that are filled from it. The resulting state is not durable
 * until the node has written a checkpoint of it.
 */

import {
  bytesEqual,
  type Clock,
  EMPTY,
  err,
  type Hash,
  ok,
  type Result,
} from "../../../base/mod.ts";
import { type KvState, loadSnapshotData } from "../../../state/kv/mod.ts";
import type { Position } from "../../../consensus/raft/mod.ts";
import {
  BackupReader,
  fromDiskError,
  type StorageError,
  storageError,
} from "../../../storage/mod.ts";
import type { ValueStore } from "../../../state/values/mod.ts";

export type StateReceiverOptions = {
  readonly clock: Clock;
  readonly hash: Hash;
  readonly values: ValueStore;
  readonly cluster: Uint8Array;
  readonly position: Position;
  readonly sizeBytes: number;
  /** Called when the load has consumed the bytes up to `offset`, so the leader may send more. */
  readonly onUsed: (offset: number) => void;
};

const PATH = "the leader's snapshot";

export class StateReceiver {
  /**
   * Resolves to the loaded state. The caller owns that state, and must close it if it is unused.
   */
  readonly loaded: Promise<Result<KvState, StorageError>>;
  /** The number of bytes received so far. */
  offset = 0;
  readonly #options: StateReceiverOptions;
  readonly #waiting: Uint8Array[] = [];
  #arrived: PromiseWithResolvers<void> | undefined;
  #isAborted = false;

  constructor(options: StateReceiverOptions) {
    this.#options = options;
    this.loaded = this.#load();
  }

  add(bytes: Uint8Array): void {
    this.#waiting.push(bytes.slice());
    this.offset += bytes.length;
    this.#arrived?.resolve();
  }

  /**
   * Aborts the load. `loaded` then resolves to an error, unless the last chunk was already read.
   */
  abort(): void {
    this.#isAborted = true;
    this.#arrived?.resolve();
  }

  async #load(): Promise<Result<KvState, StorageError>> {
    const { clock, hash, values, cluster, position } = this.#options;
    const opened = await BackupReader.open({ path: PATH, chunks: this.#chunks() }, hash);
    if (!opened.ok) return opened;
    const reader = opened.value;
    const { index, term } = reader.head.ref.position;
    const isAnnounced = index === position.index && term === position.term;
    if (!isAnnounced || !bytesEqual(reader.head.cluster, cluster)) {
      return err(storageError("foreign", PATH, "it is not the one that was announced"));
    }
    const source = {
      next: async () => {
        const room = await values.room({ waitsForSpace: false });
        return room.ok ? await reader.next() : err(fromDiskError(room.error));
      },
      get digest() {
        return reader.digest;
      },
    };
    const pause = () => clock.yield();
    const state = await loadSnapshotData(source, { hash, pause, values, isCheckpoint: false });
    if (state.ok && state.value.applied === index) return ok(state.value);
    if (state.ok) state.value.close();
    const error = state.ok ? `it holds the state at ${state.value.applied}` : state.error;
    return err(typeof error === "string" ? storageError("corrupt", PATH, error) : error);
  }

  /**
   * Yields the chunks as they arrive. After `abort` it ends, so its reader sees a truncated file.
   */
  async *#chunks(): AsyncGenerator<Uint8Array, void> {
    const { sizeBytes, onUsed } = this.#options;
    for (let usedBytes = 0; usedBytes < sizeBytes;) {
      if (this.#waiting.length === 0 && !this.#isAborted) {
        await (this.#arrived = Promise.withResolvers()).promise;
      }
      if (this.#isAborted) return;
      const bytes = this.#waiting.shift() ?? EMPTY;
      usedBytes += bytes.length;
      if (usedBytes < sizeBytes) onUsed(usedBytes);
      yield bytes;
    }
  }
}

/** A state on a data directory, which is started, saved and replaced by the code that a node uses. */

import assert from "node:assert/strict";
import { type Disk, err, ok, type Result } from "../../src/base/mod.ts";
import { formatLevelSetByCommand, type KvState, type Outcome } from "../../src/state/kv/mod.ts";
import { loadSnapshot } from "../../src/node/core/load_snapshot.ts";
import type { NodeOptions } from "../../src/node/core/options.ts";
import { writeIncrement } from "../../src/node/snapshots/increments.ts";
import { Snapshotter } from "../../src/node/snapshots/snapshotter.ts";
import { StateLoader } from "../../src/node/startup/state_loader.ts";
import type { LogWrite, SnapshotRef } from "../../src/consensus/raft/mod.ts";
import {
  type DataDirectory,
  describeStorageError,
  openDataDirectory,
} from "../../src/storage/mod.ts";
import type { ValueSettings } from "../../src/state/values/mod.ts";
import { MemoryLog } from "../support/memory_log.ts";
import { VirtualClock } from "../support/virtual_clock.ts";
import {
  entry,
  Events,
  hardState,
  hash,
  optionsFor,
  snapshotAt,
  until,
  value,
  write,
} from "./support.ts";

const TERM = 1;

export type StoredStateOptions = { readonly segmentBytes?: number; readonly values: ValueSettings };

export class StoredState {
  readonly directory: DataDirectory;
  readonly events: Events;
  state: KvState;
  #lastId = 0;
  /** The index of the snapshot at which the log starts. */
  #newest: number;

  private constructor(
    directory: DataDirectory,
    { state, events }: { state: KvState; events: Events },
  ) {
    [this.directory, this.state, this.events] = [directory, state, events];
    this.#newest = directory.recovered.snapshot.position.index;
  }

  /** Opens the directory and loads its snapshot. `replay` applies the log. */
  static async open(
    disk: Disk,
    { segmentBytes = 1024 * 1024, values }: StoredStateOptions,
  ): Promise<Result<StoredState, string>> {
    const events = new Events();
    const options = { ...optionsFor(disk, { events }), settings: { segmentBytes, values } };
    const loader = new StateLoader({ ports: options as unknown as NodeOptions["ports"] });
    const opened = await openDataDirectory({ ...options, loader });
    if (!opened.ok) return err(describeStorageError(opened.error));
    const directory = opened.value;
    const state = await loader.take(directory.snapshots, directory.recovered.snapshot);
    if (!state.ok) await directory.release();
    return state.ok ? ok(new StoredState(directory, { state: state.value.kv, events })) : state;
  }

  /** Applies the entries after the snapshot, and returns their outcomes. */
  async replay(): Promise<Outcome[]> {
    const outcomes: Outcome[] = [];
    const { wal, recovered: { snapshot, entries, evicted: { terms = [] } = {} } } = this.directory;
    while (this.state.applied < snapshot.position.index + terms.length) {
      const [committed] = value(wal.read(this.state.applied + 1, [TERM], "apply"));
      outcomes.push(await this.#apply(committed!.payload));
    }
    for (const { index, payload } of entries) {
      if (index > this.state.applied) outcomes.push(await this.#apply(payload));
    }
    return outcomes;
  }

  /** Stores a command in the log and applies it. Null if the disk has failed. */
  async append(payload: Uint8Array): Promise<Outcome | null> {
    this.directory.raiseLevel(formatLevelSetByCommand(payload));
    const entries = [entry(this.state.applied + 1, TERM, payload)];
    return await this.#store({ entries }) ? await this.#apply(payload) : null;
  }

  /**
   * Takes a snapshot of the state at the time of the call. Then it deletes all older ones, or with
   * `keepsPrevious` all but one. Returns false if the disk has failed.
   */
  async save({ keepsPrevious = true } = {}): Promise<boolean> {
    const ref = snapshotAt(this.state.applied, TERM);
    const snapshotter = new Snapshotter({
      clock: hurriedClock(),
      log: new MemoryLog(),
      store: this.directory.snapshots,
    });
    return await snapshotter.take(ref, this.state.freeze()) && this.#startAt(ref, keepsPrevious);
  }

  /** Commits all entries, and writes an increment. Returns false if the disk has failed. */
  async saveIncrement(): Promise<boolean> {
    const { applied } = this.state;
    if (!await this.#store({ hard: { ...hardState(TERM), commit: applied } })) return false;
    const options = {
      clock: hurriedClock(),
      store: this.directory.snapshots,
      isStopped: () => false,
    };
    return await writeIncrement(this.state, snapshotAt(applied, TERM), options);
  }

  /** Replaces the state by an image from a leader. Returns false if the disk has failed. */
  async install(leader: KvState, image: readonly Uint8Array[]): Promise<boolean> {
    const { snapshots } = this.directory;
    const ref = snapshotAt(leader.applied, TERM);
    this.directory.raiseLevel(leader.level);
    const writer = snapshots.create(ref, leader.level);
    if (!writer.ok) return false;
    for (const block of image) if (!(await writer.value.append(block)).ok) return false;
    if (!(await writer.value.finish(leader.digest())).ok) return false;
    if (!await this.#startAt(ref, true)) return false;
    const loaded = await loadSnapshot(snapshots, ref, { hash, pause: () => Promise.resolve() });
    this.state.close();
    this.state = value(loaded);
    return true;
  }

  async #startAt(ref: SnapshotRef, keepsPrevious: boolean): Promise<boolean> {
    const [previous, { index }] = [this.#newest, ref.position];
    if (index > previous && !await this.#store({ snapshot: ref })) return false;
    this.#newest = index;
    return (await this.directory.retire(keepsPrevious ? previous : index)).ok;
  }

  async #store(parts: Partial<LogWrite>): Promise<boolean> {
    const { stored, failures } = this.events;
    if (failures.length > 0) return false;
    const one = write(++this.#lastId, {
      ...this.#lastId === 1 && { hard: hardState(TERM) },
      ...parts,
    });
    this.directory.wal.append(one);
    await until(() => stored.includes(one) || failures.length > 0);
    return failures.length === 0;
  }

  async #apply(payload: Uint8Array): Promise<Outcome> {
    for (const needed = this.state.neededValues();;) {
      const outcome = this.state.apply(this.state.applied + 1, payload, needed);
      if (outcome !== null) return outcome;
      const loaded = await needed.load("apply");
      assert.ok(loaded.ok, `a command needs a value that is lost: ${JSON.stringify(loaded)}`);
    }
  }
}

/** No test runs this clock, so the pauses between blocks must not wait for it. */
function hurriedClock(): VirtualClock {
  return Object.assign(new VirtualClock(), {
    yield: () => Promise.resolve(),
    after: (_: number, run: () => void) => (queueMicrotask(run), { cancel() {} }),
  });
}

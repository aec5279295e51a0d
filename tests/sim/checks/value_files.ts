/**
 * The invariants of the value files:
 *
 * - After a power failure at any moment, the newest checkpoint finds all its values, and all of the
 *   history that it claims.
 * - The same holds for the state that an increment gives, and it has the digest of the increment.
 * - A running node can read all of the history that it claims, and a restart does not shorten it.
 * - In a quiet cluster, each file is needed by the state or by a checkpoint. Those of the state take
 *   at most twice the data, plus the history, plus a few files.
 */

import assert from "node:assert/strict";
import { EMPTY, limits, printable } from "../../../src/base/mod.ts";
import { ChangeBlock } from "../../../src/state/kv/history/change_block.ts";
import { type KvState, loadIncrement } from "../../../src/state/kv/mod.ts";
import { loadSnapshot } from "../../../src/node/core/load_snapshot.ts";
import { nativeHash } from "../../../src/server/platform/mod.ts";
import { createSnapshotStore } from "../../../src/storage/repair/recovery.ts";
import { describeUnreadable, valueFileNumber, type Wanted } from "../../../src/state/values/mod.ts";
import { SeededRandom } from "../../support/seeded_random.ts";
import { type SimCluster, VALUES } from "../../support/sim_cluster.ts";
import { valueOf } from "../../support/value_of.ts";
import type { Nemesis } from "../faults/nemesis.ts";
import type { Swarm } from "../swarm.ts";

export type ValueFilesOptions = {
  readonly cluster: SimCluster;
  readonly swarm: Swarm;
  readonly nemesis: Nemesis;
  readonly isDamaged: (id: string) => boolean;
  readonly onWrong: (error: unknown) => void;
};

/** The time between two checks of a disk. Large ones are checked less often. */
const EVERY_MS = 1_000;
const BYTES_PER_MS = 30;
const FREEING_MS = 60_000;
const READING_MS = 60_000;
/** Two files are open, and cleaning and the history each leave one. */
const SLACK_FILES = 4;
const hash = nativeHash();

export class ValueFiles {
  /** The number of checked disks. */
  looks = 0;
  readonly #options: ValueFilesOptions;
  readonly #random: SeededRandom;
  readonly #dueAt = new Map<string, number>();

  constructor(options: ValueFilesOptions) {
    this.#options = options;
    this.#random = new SeededRandom(options.swarm.seed).fork().fork().fork().fork();
  }

  start(): void {
    const { cluster } = this.#options;
    // Most checks should follow a new checkpoint, whose values have had the least time for a sync.
    cluster.clock.after(1 + this.#random.below(10 * EVERY_MS), () => {
      const { running } = cluster;
      if (running.length > 0) this.checkDisk(running[this.#random.below(running.length)] as string);
      this.start();
    });
  }

  /** Checks what a power failure would leave of `id` now, unless that was done lately. */
  checkDisk(id: string): void {
    const { cluster, isDamaged, onWrong } = this.#options;
    const now = cluster.clock.now();
    if (isDamaged(id) || !cluster.isRunning(id) || now < (this.#dueAt.get(id) ?? 0)) return;
    this.#dueAt.set(id, now + EVERY_MS + cluster.disk(id).usedBytes / BYTES_PER_MS);
    this.#checkCheckpoint(id).catch(onWrong);
  }

  /** Call it when clients have stopped. */
  async awaitFreedSpace(advance: (ms: number) => Promise<void>): Promise<void> {
    const { cluster, swarm } = this.#options;
    const startMs = cluster.clock.now();
    for (const id of cluster.running) {
      if (!cluster.isRunning(id)) continue;
      // A checkpoint holds all files while it writes and syncs each, and tiny ones are many.
      const files = [...cluster.node(id).parts.directory.values.numbers].length;
      const endMs = startMs + FREEING_MS + 3 * swarm.syncMsMax * files;
      for (let waste; (waste = this.#wasteOf(id)) !== undefined; await advance(EVERY_MS)) {
        assert.ok(cluster.clock.now() < endMs, `${id} never frees its value files: ${waste}`);
      }
    }
  }

  /** Compares the history of a node before and after a power failure. */
  async checkRestart(awaitHealth: () => Promise<void>): Promise<void> {
    const { cluster, nemesis, swarm, isDamaged } = this.#options;
    const sound = cluster.running.filter((id) => !isDamaged(id));
    if (sound.length === 0) return;
    const id = sound[this.#random.below(sound.length)] as string;
    const read = () => {
      const { state } = cluster.node(id);
      // This check reads one block after the other, and then its values. Each read waits for the disk.
      const diskMs = 2 * state.history.blocks.length * swarm.syncMsMax;
      return cluster.wait(historyOf(state, id), READING_MS + diskMs);
    };
    // Fetched history is durable only with the next checkpoint, until which the node reports it.
    await cluster.clock.until(() => !cluster.node(id).parts.historyFetcher.isFetching, 600_000);
    const before = await read();
    const hasCheckpoint = cluster.node(id).parts.directory.snapshots.valueFiles().size > 0;
    const { applied, history: { floor } } = cluster.node(id).state;
    nemesis.reboot(id);
    await awaitHealth();
    // A node whose disk was full has applied entries that its log lacks.
    await cluster.clock.until(() => cluster.node(id).state.applied >= applied);
    const { history } = cluster.node(id).state;
    // A read misses the older changes that the node fetches meanwhile, so it is then repeated.
    let after, readFrom;
    do {
      readFrom = history.floor;
      after = await read();
    } while (history.floor < readFrom);
    const isWithinLimits = swarm.historyMs > cluster.clock.now() &&
      limits.historyBytes > 2 * cluster.disk(id).usedBytes;
    const hasReceived = cluster.node(id).metrics().snapshots.received > 0;
    assert.ok(
      history.floor <= floor || !hasCheckpoint || !isWithinLimits || hasReceived,
      `the history of ${id} began at ${floor}, and after a restart it begins at ${history.floor}`,
    );
    for (const [name, { revision, text }] of before) {
      if (revision <= history.floor) continue;
      assert.equal(after.get(name)?.text, text, `${id} has lost the change ${name} in a restart`);
    }
  }

  async #checkCheckpoint(id: string): Promise<void> {
    const { cluster } = this.#options;
    // A new name that is not durable may be lost, and a deletion that is not durable may last.
    const disk = cluster.disk(id).afterCrash(
      "drop",
      0,
      this.#random.chance(1, 2) ? "drop" : "keep",
    );
    const { identity } = cluster.node(id).parts.directory;
    const hasMovedExpiries = cluster.node(id).state.record("setting", "time") !== undefined;
    const place = { disk, hash, clock: cluster.clock, path: "data" };
    const snapshots = valueOf(createSnapshotStore(place, identity));
    const position = valueOf(snapshots.positions()).at(-1);
    if (position === undefined) return;
    const reader = valueOf(snapshots.open(position));
    reader.close();
    if (reader.head.valueFiles === undefined) return;
    this.looks++;
    const pause = () => Promise.resolve();
    const state = valueOf(await loadSnapshot(snapshots, reader.ref, { hash, pause }));
    await checkValues(state, `after a power failure, the checkpoint ${position.index} of ${id}`);
    // Another store has none of the files open yet, as at a start.
    const { values, increments } = valueOf(createSnapshotStore(place, identity));
    const [newest] = increments.positions();
    if (newest === undefined || newest.index <= position.index) return;
    const loaded = await loadIncrement(
      {
        checkpoint: valueOf(snapshots.open(position)),
        checkpointIndex: position.index,
        increment: valueOf(increments.open(newest)),
        checksValues: false,
      },
      { hash, pause, values },
    );
    const what = `after a power failure, the increment ${newest.index} of ${id}`;
    if (loaded.ok) return await checkValues(loaded.value.state, what);
    // The history does not have the expiry times that a correction of the clock has moved.
    const isWrong = /should have the digest/.test(`${loaded.error}`) && !hasMovedExpiries;
    assert.ok(!isWrong, `${what}: ${loaded.error}`);
  }

  #wasteOf(id: string): string | undefined {
    const { cluster, swarm } = this.#options;
    if (!cluster.isRunning(id)) return undefined;
    const { state: { files, history }, parts: { directory, formers, historyLimits } } = cluster
      .node(id);
    const [disk, held, live] = [cluster.disk(id), directory.snapshots.valueFiles(), files.live()];
    let [liveBytes, historyBytes] = [0, 0];
    let fileBytes = Math.min(swarm.segmentBytes, limits.valueFileBytesMax);
    for (const name of disk.list(VALUES)) {
      const number = valueFileNumber(name) as number;
      const sizeBytes = disk.open(`${VALUES}/${name}`, "read").size();
      fileBytes = Math.max(fileBytes, sizeBytes);
      if (live.includes(number)) liveBytes += sizeBytes;
      else if (files.uses(number) || history.index.uses(number)) historyBytes += sizeBytes;
      else if (
        !held.has(number) &&
        !formers.all.some(({ files }) => files.some((one) => one.number === number))
      ) return `nothing needs ${name}`;
    }
    const excessBytes =
      Math.max(0, liveBytes - 2 * (files.liveBytes + historyLimits.deletedBytes)) +
      Math.max(0, historyBytes - history.bytesMax);
    if (excessBytes <= SLACK_FILES * fileBytes) return undefined;
    return `${files.liveBytes} bytes of values take ${liveBytes}, and the history ${historyBytes}`;
  }
}

async function checkValues(state: KvState, who: string): Promise<void> {
  const items = [...state.range({ start: EMPTY, end: null }, false)];
  const read = await state.values.readAll(items, "check");
  if (!read.ok) {
    assert.fail(`${who} lacks the value of ${printable(read.error.wanted.key ?? EMPTY)}`);
  }
  await historyOf(state, who);
}

/** Reads all changes that `state` claims to have, with their values. `who` names it in failures. */
async function historyOf(
  { history, values }: KvState,
  who: string,
): Promise<Map<string, { readonly revision: number; readonly text: string }>> {
  const all = new Map<string, { revision: number; text: string }>();
  const read = async (places: readonly Wanted[], revision: number) => {
    const outcome = await values.readAll(places, "check");
    // A running node may have dropped these changes meanwhile.
    if (outcome.ok || revision <= history.floor) return outcome.ok ? outcome.value : undefined;
    const reason = describeUnreadable(outcome.error);
    assert.fail(`${who} claims a history after ${history.floor}, but ${reason}`);
  };
  const stored = [...history.blocks];
  const open = history.blockAtHand({ revision: Infinity, position: Infinity });
  const add = async (block: ChangeBlock) => {
    const changes = Array.from({ length: block.length }, (_, at) => block.change(at))
      .filter(({ revision }) => revision > history.floor);
    const items = changes.flatMap(({ item, previous }) => [item ?? [], previous ?? []].flat());
    await read(items, changes[0]?.revision ?? 0);
    for (const { revision, position, key, item, previous } of changes) {
      const text = `${printable(key)} ${item?.check} ${previous?.revision} ${previous?.check}`;
      all.set(`${revision}.${position}`, { revision, text });
    }
  };
  for (const place of stored) {
    const [bytes] = await read([place], place.revision) ?? [];
    if (bytes !== undefined) await add(new ChangeBlock(bytes));
  }
  if (open) await add(open.block);
  return all;
}

/**
 * Damages the files of running nodes, during the other faults or in a healthy cluster. Any number of
 * nodes may be hit, because each must repair its files alone and in bounded time, and then start again.
 */

import assert from "node:assert/strict";
import { limits } from "../../../src/base/mod.ts";
import { nativeHash } from "../../../src/server/platform/mod.ts";
import {
  describeWithoutRemedy,
  openStoppedDirectory,
  readSideFile,
} from "../../../src/storage/mod.ts";
import { checkSnapshot } from "../../../src/storage/repair/recovery.ts";
import { snapshotPosition } from "../../../src/storage/format/snapshot_file.ts";
import type { SeededRandom } from "../../support/seeded_random.ts";
import type { SimDisk } from "../../support/sim_disk.ts";
import type { Nemesis } from "./nemesis.ts";
import { LOG_KEPT_MS } from "../checks/backup_gaps.ts";
import { type ActorOptions, anyOf, Repeater } from "../actor.ts";

export type DamagedFilesOptions = ActorOptions & {
  readonly nemesis: Nemesis;
  readonly hasDamagedValues: (id: string) => boolean;
  readonly onDamagedLog: (id: string) => void;
};

const REPAIR_MS = 60_000;
const LOOK_MS = 1_000;
/** A value file of this size is full after one entry, however short its value. */
const TINY_FILE_BYTES = 100;
export const HARMS = ["flip", "flip", "zero", "truncate", "extend", "remove"] as const;
const SIDE_FILES = ["members", "peers"] as const;
const hash = nativeHash();

export class DamagedFiles {
  readonly #options: DamagedFilesOptions;
  readonly #random: SeededRandom;
  /** The files that were damaged, by node. */
  readonly #hit = new Map<string, string[]>();
  readonly #repeater: Repeater;

  constructor(options: DamagedFilesOptions) {
    this.#options = options;
    this.#random = options.random;
    this.#repeater = new Repeater(options);
  }

  /** Whether the disk of `id` may be unreadable now. */
  isDamaged(id: string): boolean {
    return this.#options.nemesis.spared.has(id);
  }

  /** No other fault may be mistaken for damage. */
  logged(id: string, line: string): void {
    const isHit = this.#hit.has(id) || this.#options.nemesis.damaged.has(id);
    assert.ok(
      isHit || !line.startsWith("file damaged"),
      `${id}, whose files are sound, says: ${line}`,
    );
  }

  start(): void {
    if (this.#options.swarm.damagesFiles) this.#repeater.start(4, () => this.#damageOne());
  }

  finish(): void {
    this.#repeater.finish();
  }

  /** A node that ends before the repair may have lost entries, so one that is about to is left out. */
  #damageOne(): void {
    const { cluster, nemesis, hasDamagedValues } = this.#options;
    for (const id of nemesis.spared) if (this.#faultOf(id) === null) nemesis.spared.delete(id);
    const id = anyOf(this.#random, cluster.running);
    if (id === undefined || nemesis.isStopping || hasDamagedValues(id)) return;
    if (cluster.disk(id).faults.failSync === undefined && !cluster.host(id).paused) {
      this.#damage(id);
    }
  }

  damageSeveral(): void {
    const random = this.#random;
    const ids = this.#options.cluster.running.filter((_, at) => at === 0 || random.chance(1, 2));
    for (const id of ids) for (let left = random.between(1, 3); left > 0; left--) this.#damage(id);
  }

  /** Afterwards the nodes that were hit are starting. */
  async awaitRepairs(advance: (ms: number) => Promise<void>): Promise<void> {
    const { cluster, nemesis, swarm } = this.#options;
    const [random, ids] = [this.#random, [...nemesis.spared]];
    const isIdle = random.chance(1, 2);
    const endMs = cluster.clock.now() + REPAIR_MS + (swarm.isContinuous ? LOG_KEPT_MS : 0) +
      Math.max(...ids.map((id) => this.#backlogMs(id)));
    for (const id of ids) {
      for (let fault; (fault = this.#faultOf(id)) !== null;) {
        assert.ok(cluster.clock.now() < endMs, `${id} never repairs its files: ${fault}`);
        if (!isIdle) await cluster.put(id, "during a repair", "x");
        await advance(LOOK_MS);
      }
    }
    nemesis.spared.clear();
    for (const id of ids) nemesis.replaceProcess(id);
  }

  /**
   * A repair needs a checkpoint, which waits for the values before it. If the seed gives each value a
   * file of its own, that takes two syncs for each entry.
   */
  #backlogMs(id: string): number {
    const { cluster, swarm } = this.#options;
    if (limits.valueFileBytesMax > Math.max(swarm.valueBytesMax, TINY_FILE_BYTES)) return 0;
    const node = cluster.node(id);
    return (node.applied - node.status().snapshotIndex) * 2 * swarm.syncMsMax;
  }

  #damage(id: string): void {
    const { cluster, trace, nemesis } = this.#options;
    const random = this.#random;
    const disk = cluster.disk(id);
    const within = (folder: string, ending: string) =>
      disk.list(`data/${folder}`).filter((name) => name.endsWith(ending)).map((name) =>
        `data/${folder}/${name}`
      );
    const [segments, snapshots] = [within("wal", ".wal"), within("snapshots", ".snap")];
    const small = ["identity", ...SIDE_FILES].map((name) => `data/${name}`).filter((path) =>
      disk.exists(path)
    );
    const pick = <T>(choices: readonly T[]) => choices[random.below(choices.length)] as T;
    const path = pick(
      pick(
        [segments, segments.slice(-1), snapshots, snapshots.slice(-1), small].filter(({ length }) =>
          length > 0
        ),
      ),
    );
    const harm = pick(HARMS);
    // Without its open segment, a node stops.
    if (harm === "remove" && path === segments.at(-1)) return;
    // It also stops if it cannot read an entry that it has yet to apply.
    const { applied, last } = cluster.node(id).consensus;
    if (segments.includes(path) && applied < last.index) return;
    const offset = damage(disk, path, { harm, random });
    if (offset === undefined) return;
    nemesis.injected++;
    nemesis.spared.add(id);
    if (segments.includes(path)) this.#options.onDamagedLog(id);
    this.#hit.set(id, [...this.#hit.get(id) ?? [], path]);
    trace.add("fault", `${harm} ${path} of ${id} at ${offset}`);
  }

  /** What a start would find wrong now, or null. */
  #faultOf(id: string): string | null {
    const { cluster } = this.#options;
    const { lastIndex, damage } = cluster.node(id).status();
    if ((damage?.unrepaired ?? 0) > 0) return `${damage?.reason}`;
    const disk: SimDisk = cluster.disk(id).afterCrash("keep");
    const place = { disk, hash, clock: cluster.clock, path: "data" };
    const opened = openStoppedDirectory(place);
    if (!opened.ok) return describeWithoutRemedy(opened.error);
    const { recovered: { entries, snapshot }, snapshots } = opened.value;
    // A log whose end is cut off looks sound.
    const last = entries.at(-1)?.index ?? snapshot.position.index;
    if (last < lastIndex) return `its log ends at ${last} instead of ${lastIndex}`;
    if (snapshot.position.index < cluster.node(id).status().snapshotIndex) {
      return "a snapshot is missing";
    }
    for (
      const position of disk.list("data/snapshots").flatMap((name) => snapshotPosition(name) ?? [])
    ) {
      const checked = checkSnapshot(position, snapshots);
      if (!checked.ok) return describeWithoutRemedy(checked.error);
    }
    const lost = SIDE_FILES.filter((name) => this.#hit.get(id)?.includes(`data/${name}`)).find(
      (name) => {
        const read = readSideFile(place, name);
        return !read.ok || read.value === undefined;
      },
    );
    return lost === undefined ? null : `data/${lost} cannot be read`;
  }
}

/** Returns the offset of the damage, or undefined if the file is empty. */
export function damage(
  disk: SimDisk,
  path: string,
  { harm, random }: { readonly harm: typeof HARMS[number]; readonly random: SeededRandom },
): number | undefined {
  const file = disk.open(path, "write");
  const size = file.size();
  if (size === 0) return undefined;
  const offset = random.below(random.chance(1, 2) ? size : Math.min(size, 2_000));
  if (harm === "flip") disk.corrupt(path, offset, 1 << random.below(8));
  if (harm === "zero") file.writeAt(offset, new Uint8Array(Math.min(512, size - offset)));
  if (harm === "truncate") file.truncate(offset);
  if (harm === "extend") file.writeAt(size, random.bytes(100));
  if (harm === "remove") disk.remove(path);
  return offset;
}

/**
 * Makes room on a follower whose disk cannot hold both its stored state and the newer one in its
 * memory, which comes from the leader's snapshot or entries. The follower gives up the stored state,
 * so that the values which only that one needs can be deleted.
 *
 * That is safe because the commands beyond its log are committed: a majority of other nodes has all
 * of its data, and it cannot be elected. To keep that true, it adds no commands to its log until it
 * has stored a complete snapshot. A marker file tells a later start the same.
 */

import type { Disk } from "../../base/mod.ts";
import { type Index, majority } from "../../raft/mod.ts";
import { readMarkerFile, removeMarkerFile, writeMarkerFile } from "../../storage/mod.ts";
import type { Applier } from "../applier.ts";
import type { NodeContext } from "../context.ts";
import type { StateDigestComparer } from "../digests.ts";
import type { DiskSpace } from "./space.ts";

type Context = NodeContext & {
  readonly applier: Applier;
  readonly digests: StateDigestComparer;
  readonly fullDisk: { readonly isFull: boolean };
  readonly snapshots: { readonly isIdle: boolean };
  readonly space: DiskSpace;
};

const REQUEST_INTERVAL_MS = 2_000;
/** In this time the other nodes store how far the log is committed. */
const SETTLE_MS = 2_000;

export class ReplacedValues {
  readonly #context: Context;
  readonly #place: { readonly disk: Disk; readonly path: string };
  /** The indexes of the marker files. The snapshots up to the highest may lack their values. */
  readonly #marked: Index[];
  #isChangingMarker = false;
  #requestAt = 0;
  /** Since when `#isCovered` has been true. */
  #coveredAt = Infinity;

  constructor(context: Context) {
    const { digests, directory, node } = context;
    this.#context = context;
    this.#place = { disk: node.ports.disk, path: node.directory };
    this.#marked = [...directory.incomplete];
    if (this.isIncomplete) digests.awaitSnapshot();
  }

  /** Whether the stored state may lack values, so that this node must not store commands. */
  get isIncomplete(): boolean {
    return this.#marked.length > 0 &&
      this.#context.directory.wal.status().snapshotRef.index <= Math.max(...this.#marked);
  }

  /** Whether a full disk has no checkpoint to keep, so that a cleaned file is deleted at once. */
  get isMakingRoom(): boolean {
    const { directory: { snapshots }, fullDisk } = this.#context;
    return fullDisk.isFull && this.isIncomplete && snapshots.valueFiles().size === 0;
  }

  tick(): void {
    const now = this.#context.clock.now();
    this.#coveredAt = this.#isCovered ? Math.min(this.#coveredAt, now) : Infinity;
    if (this.#isChangingMarker) return;
    // Values that the cleaner has moved leave the memory as soon as there is room for them.
    if (this.isMakingRoom) this.#context.directory.values.retry();
    if (now >= this.#coveredAt + SETTLE_MS && this.#wouldMakeRoom) this.#makeRoom();
    else if (this.isIncomplete) this.#requestSnapshot();
    else if (this.#marked.length > 0) {
      this.#change(removeMarkerFile(this.#place, `incomplete-${this.#marked.pop() as Index}`));
    }
  }

  /** Writes the marker file first, and deletes the values at a later tick. */
  #makeRoom(): void {
    const { directory: { snapshots }, log } = this.#context;
    const index = snapshots.latest()?.position.index ?? 0;
    const marker = `incomplete-${index}` as const;
    if (!this.#marked.includes(index)) this.#marked.push(index);
    if (readMarkerFile(this.#place, marker) === undefined) {
      return this.#change(writeMarkerFile(this.#place, marker, "values deleted to make room"));
    }
    log.warn("outdated values deleted to make room for a snapshot");
    snapshots.releaseValueFiles();
  }

  /**
   * Whether this node is full and ahead of its log, and reaches a majority without itself. A node that
   * is away may not know what is committed, and could then not give this one a snapshot.
   */
  get #isCovered(): boolean {
    const { applier, fullDisk, links, raft, self } = this.#context;
    if (!fullDisk.isFull || applier.lastCommand <= raft.status.last.index) return false;
    const { voters } = raft.membership;
    return voters.filter(({ id }) => id !== self && links.isUp(id)).length >=
      majority(voters.length);
  }

  get #wouldMakeRoom(): boolean {
    const { applier, directory, snapshots, space } = this.#context;
    const [stored, { files }] = [directory.snapshots.valueFiles(), applier.kv];
    if (!snapshots.isIdle || stored.size === 0) return false;
    const unused = stored.values().filter((file) => !files.uses(file));
    const lackingBytes = -space.cleanableBytes;
    return lackingBytes > 0 &&
      lackingBytes <= directory.values.sizeBytes(unused) + files.wasteBytes;
  }

  /** A leader whose log reaches back far enough would not offer a snapshot by itself. */
  #requestSnapshot(): void {
    const { clock, fullDisk, links, raft: { leader, status }, self } = this.#context;
    if (fullDisk.isFull || leader === null || leader === self) return;
    if (clock.now() < this.#requestAt) return;
    this.#requestAt = clock.now() + REQUEST_INTERVAL_MS;
    const index = Math.max(status.last.index, ...this.#marked) + 1;
    links.send(leader, { kind: "stateRequest", index });
  }

  #change(marker: Promise<unknown>): void {
    this.#isChangingMarker = true;
    void marker.then(() => this.#isChangingMarker = false);
  }
}

/**
 * Makes room on a follower whose disk cannot hold both its stored state and the leader's snapshot
 * that has replaced it in memory. The follower deletes the values of the stored state.
 *
 * That is safe because entries beyond its log are committed: a majority of other nodes has all of
 * its data, and it cannot be elected. To keep that true, it adds no commands to its log until it has
 * stored a complete snapshot. The marker file `incomplete` tells a later start the same.
 */

import type { Disk } from "../../base/mod.ts";
import type { Index } from "../../raft/mod.ts";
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

export class ReplacedValues {
  readonly #context: Context;
  readonly #place: { readonly disk: Disk; readonly path: string };
  /** The snapshots up to this index may lack their values. Null if all are complete. */
  #incompleteUntil: Index | null = null;
  #isChangingMarker = false;
  #requestAt = 0;

  constructor(context: Context) {
    const { digests, directory: { recovered }, node } = context;
    this.#context = context;
    this.#place = { disk: node.ports.disk, path: node.directory };
    const marker = readMarkerFile(this.#place, "incomplete");
    if (marker === undefined) return;
    const { index } = recovered.snapshot.position;
    // A full disk may have left the marker without its text.
    this.#incompleteUntil = Number.parseInt(marker) || index;
    if (index > this.#incompleteUntil) return;
    digests.replaceState("its values were deleted to make room for a snapshot");
  }

  /** Whether the stored state may lack values, so that this node must not store commands. */
  get isIncomplete(): boolean {
    const { index } = this.#context.directory.wal.status().snapshotRef;
    return this.#incompleteUntil !== null && index <= this.#incompleteUntil;
  }

  tick(): void {
    if (this.#isChangingMarker) return;
    const { directory, log, raft } = this.#context;
    if (this.#incompleteUntil === null) {
      if (!this.#wouldMakeRoom) return;
      const { index } = raft.status.snapshot;
      this.#incompleteUntil = index;
      const text = `${index}: the values of this snapshot are deleted to make room for a newer one`;
      return this.#change(writeMarkerFile(this.#place, "incomplete", text));
    }
    if (!this.isIncomplete) {
      this.#incompleteUntil = null;
      return this.#change(removeMarkerFile(this.#place, "incomplete"));
    }
    if (this.#wouldMakeRoom && readMarkerFile(this.#place, "incomplete") !== undefined) {
      log.warn("outdated values deleted to make room for a snapshot");
      directory.snapshots.releaseValueFiles();
    }
    this.#requestSnapshot();
  }

  get #wouldMakeRoom(): boolean {
    const { applier: { applied, kv }, directory, fullDisk, raft, snapshots, space } = this.#context;
    if (!fullDisk.isFull || applied <= raft.status.last.index || !snapshots.isIdle) return false;
    const stored = directory.snapshots.valueFiles();
    if (stored.values().some((file) => kv.files.uses(file))) return false;
    const lackingBytes = -space.cleanableBytes;
    return lackingBytes > 0 && lackingBytes <= directory.values.sizeBytes(stored);
  }

  /** A leader whose log reaches back far enough would not offer a snapshot by itself. */
  #requestSnapshot(): void {
    const { clock, fullDisk, links, raft: { leader, status }, self } = this.#context;
    if (fullDisk.isFull || leader === null || leader === self) return;
    if (clock.now() < this.#requestAt) return;
    this.#requestAt = clock.now() + REQUEST_INTERVAL_MS;
    links.send(leader, { kind: "stateRequest", index: status.last.index + 1 });
  }

  #change(marker: Promise<unknown>): void {
    this.#isChangingMarker = true;
    void marker.then(() => this.#isChangingMarker = false);
  }
}

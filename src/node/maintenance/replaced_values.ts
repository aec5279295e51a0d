/**
 * Frees space on a follower whose disk is full. Such a follower keeps applying the leader's entries
 * or snapshot in memory, so its checkpoint becomes outdated. If the disk cannot hold both the old
 * and the new state, the follower deletes the values that only the old checkpoint needs.
 *
 * It does so only after the cluster has committed a command beyond the end of its log. A majority
 * of the voters then has all the data, and the follower's log is too short to win an election. The
 * log must stay that short, so the follower appends no commands until it has stored a complete
 * snapshot. A marker file keeps this rule in force across a restart.
 */

import type { Disk } from "../../base/mod.ts";
import { type Index, majority } from "../../consensus/raft/mod.ts";
import { readMarkerFile, removeMarkerFile, writeMarkerFile } from "../../storage/mod.ts";
import type { Applier } from "../core/applier.ts";
import type { ClusterView } from "../core/cluster_view.ts";
import type { NodeContext } from "../core/context.ts";
import type { Serving } from "../serving/serving.ts";
import type { Snapshots } from "../snapshots/snapshots.ts";
import type { DiskSpace } from "../space/space.ts";

type Context = NodeContext & {
  readonly applier: Applier;
  readonly cluster: ClusterView;
  readonly serving: Serving;
  readonly snapshots: Snapshots;
  readonly space: DiskSpace;
};

const REQUEST_INTERVAL_MS = 2_000;
/**
 * Before deleting outdated values, this node asks its peers for their commit indexes. It asks
 * twice, with a pause, because a peer persists that index with a delay and could lose it in a
 * crash.
 */
const CONFIRMATIONS = { count: 2, intervalMs: 1_000 };

export class ReplacedValues {
  readonly #context: Context;
  readonly #place: { readonly disk: Disk; readonly path: string };
  /**
   * The indexes of the marker files `incomplete-<index>`. Each says that the snapshots up to that
   * index may refer to deleted values.
   */
  readonly #marked: Index[];
  #isChangingMarker = false;
  #requestAt = 0;
  /**
   * How many times in a row a majority of voters has reported a commit index above `index`, the end
   * of this node's log.
   */
  #confirmed = { index: 0, count: 0 };
  #confirmAt = 0;

  constructor(context: Context) {
    const { directory, log, node, replica, serving } = context;
    this.#context = context;
    this.#place = { disk: node.ports.disk, path: node.directory };
    this.#marked = [...directory.incomplete];
    if (!this.isIncomplete) return;
    log.warn("outdated values were deleted before this start; waiting for a snapshot");
    replica.invalidate("incomplete");
    const reason =
      "this node has deleted outdated values on its full disk, and waits for a snapshot";
    serving.report({ incomplete: { reason } });
  }

  /**
   * Called when a snapshot has replaced the state in memory. No values are missing any more, so the
   * `incomplete` outage ends.
   */
  restored(): void {
    this.#context.serving.report({ incomplete: null });
  }

  /**
   * Whether the checkpoint on disk may refer to values that were deleted to make room. Such a node
   * must not become leader. So it appends no commands, which keeps its log too short to win.
   */
  get isIncomplete(): boolean {
    return this.#marked.length > 0 &&
      this.#context.directory.wal.status().snapshotRef.index <= Math.max(...this.#marked);
  }

  /**
   * Whether value files can be deleted right after cleaning, without a new checkpoint. This is true
   * when the node has given up the values of its old checkpoints, and the disk is still full.
   */
  get isMakingRoom(): boolean {
    const { directory: { snapshots }, space } = this.#context;
    return space.isFull && this.isIncomplete && snapshots.valueFiles().size === 0;
  }

  tick(): void {
    if (this.#isChangingMarker) return;
    // Values that the cleaner has copied wait in memory while the disk is full. Try to write them
    // again, because deleting old value files may have freed enough space.
    if (this.isMakingRoom) this.#context.directory.values.retry();
    if (this.#wouldMakeRoom) this.#makeRoom();
    else if (this.isIncomplete) this.#requestSnapshot();
    else if (this.#marked.length > 0) {
      this.#change(removeMarkerFile(this.#place, `incomplete-${this.#marked.pop() as Index}`));
    }
  }

  /**
   * Takes the next of three steps at each call. First, confirm that a majority has committed beyond
   * this node's log. Second, write the marker file that says the stored state is incomplete. Third,
   * let the outdated value files be deleted.
   */
  #makeRoom(): void {
    const { directory: { snapshots }, log, raft } = this.#context;
    const { index: beyond, count } = this.#confirmed;
    if (beyond !== raft.status.last.index || count < CONFIRMATIONS.count) {
      return void this.#confirm();
    }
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
   * Asks the other voters for their commit indexes. This node may delete outdated values only after
   * a majority reports a commit index beyond the end of its log.
   *
   * Deleting earlier could cause a deadlock. After the deletion, this node stores no commands until
   * it gets a snapshot that is ahead of its log. The leader might have to commit another entry to
   * make that snapshot, and might need this node to store that entry.
   */
  async #confirm(): Promise<void> {
    const { clock, cluster, raft, self } = this.#context;
    if (clock.now() < this.#confirmAt) return;
    this.#confirmAt = Infinity;
    const [{ voters }, { index }] = [raft.membership, raft.status.last];
    const others = voters.filter(({ id }) => id !== self);
    const answers = await Promise.all(others.map(({ id }) => cluster.ask(id)));
    const knowing = answers.filter((report) => (report?.commit ?? 0) > index).length;
    const before = this.#confirmed.index === index ? this.#confirmed.count : 0;
    this.#confirmed = { index, count: knowing >= majority(voters.length) ? before + 1 : 0 };
    this.#confirmAt = clock.now() + CONFIRMATIONS.intervalMs;
  }

  get #wouldMakeRoom(): boolean {
    const { applier, directory, raft, snapshots, space } = this.#context;
    if (!space.isFull || applier.lastCommand <= raft.status.last.index) return false;
    const [stored, { files }] = [directory.snapshots.valueFiles(), applier.kv];
    if (!snapshots.isIdle || stored.size === 0) return false;
    const unused = stored.values().filter((file) => !files.uses(file));
    const lackingBytes = -space.cleanableBytes;
    return lackingBytes > 0 &&
      lackingBytes <= directory.values.sizeBytes(unused) + files.wasteBytes;
  }

  /**
   * Asks the leader for a snapshot, because this node's checkpoint lacks values. Without the
   * request, the leader would keep sending log entries, which this node refuses until it has a
   * complete snapshot.
   */
  #requestSnapshot(): void {
    const { clock, space, links, raft: { leader, status }, self } = this.#context;
    if (space.isFull || leader === null || leader === self) return;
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

/** Decides which of this node's snapshots a follower gets. `sender.ts` sends it. */

import {
  type Index,
  type InstallSnapshotMessage,
  isVoter,
  type NodeId,
} from "../../consensus/raft/mod.ts";
import type { NodeContext } from "../core/context.ts";
import type { ClusterRoom } from "../space/cluster_room.ts";
import { SnapshotSender } from "./sender.ts";
import type { Snapshots } from "./snapshots.ts";

type Context = NodeContext & {
  readonly snapshots: Snapshots;
  readonly room: ClusterRoom;
  /** Called when a snapshot file may be damaged. */
  readonly onSuspect: () => void;
};

/** A sender gives a transfer up after this many election timeouts without progress. */
const TRANSFER_TIMEOUTS = 5;
/** A follower with a full disk is offered a new snapshot when the data has shrunk to this share. */
const SHRUNK_SHARE = 0.9;

export class SnapshotTransfers {
  readonly sender: SnapshotSender;
  readonly #context: Context;
  /** The last snapshot that was taken for a follower with a full disk, and the size of its data. */
  #renewed = { index: 0, dataBytes: Infinity };

  constructor(context: Context) {
    const { node, clock, log, directory: { snapshots: store }, links, raft, input, onSuspect } =
      context;
    this.#context = context;
    this.sender = new SnapshotSender({
      clock,
      hash: node.ports.hash,
      log,
      store,
      send: (to, chunk) => links.send(to, chunk),
      onFailure: (to) => input(() => raft.lost(to)),
      onSuspect,
      isVoter: (id) => isVoter(raft.membership, id),
      timeoutMs: TRANSFER_TIMEOUTS * node.timing.electionTimeoutMs,
    });
  }

  /**
   * Sends the snapshot that Raft asks for, if the follower needs it. A node whose state is wrong
   * sends none, because its snapshots may be wrong too.
   */
  install(message: InstallSnapshotMessage): void {
    const { raft, room, replica } = this.#context;
    if (!replica.needsRepair && room.needsSnapshot(message.to)) this.#send(message);
    else raft.lost(message.to);
    if (room.fullPeers.has(message.to) && room.needsSnapshot(message.to)) {
      void this.#renewIfShrunk(message);
    }
  }

  /**
   * Takes a new snapshot after deletes, so that it may fit on the full follower. The schedule
   * takes none, because the history still keeps the deleted values and no space would be freed.
   */
  async #renewIfShrunk({ snapshot: { position } }: InstallSnapshotMessage): Promise<void> {
    const { applied: index, dataBytes } = this.#context.state();
    const offeredBytes = position.index <= this.#renewed.index ? this.#renewed.dataBytes : Infinity;
    if (index <= position.index || dataBytes > SHRUNK_SHARE * offeredBytes) return;
    if (await this.#context.snapshots.renew(index)) this.#renewed = { index, dataBytes };
  }

  /**
   * Starts the transfer. If the link to the follower is down, reports the failure to Raft at once
   * rather than after the transfer's long timeout.
   */
  #send(install: InstallSnapshotMessage): void {
    const { links, raft, input } = this.#context;
    if (links.isUp(install.to)) this.sender.start(install);
    else input(() => raft.lost(install.to));
  }

  /**
   * Called when the peer `to` asks for a snapshot to repair its wrong state. Sends the newest
   * snapshot if it covers `index`. Otherwise takes a new one, to be sent when the peer asks again.
   */
  provide(to: NodeId, index: Index): void {
    const { directory, node, raft, snapshots, replica } = this.#context;
    // The peer repeats its request while it waits. A repeat must not restart a running transfer.
    if (raft.role !== "leader" || replica.needsRepair || this.sender.isSending(to)) return;
    const newest = directory.snapshots.latest();
    if (newest !== undefined && newest.position.index >= index) {
      this.#send({ kind: "install", from: node.self, to, term: raft.term, snapshot: newest });
    } else void snapshots.renew(index);
  }
}

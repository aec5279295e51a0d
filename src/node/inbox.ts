/** Passes the events of the links and of storage to the parts that they concern. */

import { utf8 } from "../base/mod.ts";
import type { PeerMessage, PeerReport, ReceivedCall } from "../consensus/peers/mod.ts";
import type { LogWrite, Message, NodeId } from "../consensus/raft/mod.ts";
import { describeStorageError, type StorageError } from "../storage/mod.ts";
import type { Loop } from "./loop.ts";

/** The messages that are accepted even from a peer whose log has forked from this node's. */
const FROM_RIVALS = new Set(["history", "reportRequest", "report", "statusRequest", "statusReply"]);

export class Inbox {
  readonly #loop: Loop;

  constructor(loop: Loop) {
    this.#loop = loop;
  }

  onMessage(from: NodeId, message: PeerMessage): void {
    const { writes, intake, transfers, links, collector, members, room, cluster, digests, forks } =
      this.#loop.components;
    if (this.#loop.isStopped() || (forks.isCutOff(from) && !FROM_RIVALS.has(message.kind))) return;
    switch (message.kind) {
      case "history": {
        const sender = { id: from, directory: links.directoryOf(from) ?? "" };
        return void forks.received({ ...message.history, from: sender });
      }
      case "raft": {
        const { kind } = message.message;
        const isHeartbeat = kind === "heartbeat" || kind === "heartbeatResponse";
        return this.#loop.input(() => this.#onRaft(message.message), { isHeartbeat });
      }
      case "forward":
        return this.#loop.input(() => writes.onForward(from, message));
      case "forwardReply":
        return writes.onForwardReply(from, message);
      case "snapshotChunk":
        return intake.onChunk(from, message);
      case "snapshotAck":
        return transfers.sender.acknowledged(from, message);
      case "reportRequest": {
        const report = collector.probedReport();
        return void links.send(from, { kind: "report", id: message.id, report });
      }
      case "report":
        return cluster.onReport(from, message.id, message.report);
      case "statusRequest": {
        const status = utf8(JSON.stringify(collector.detailedStatus()));
        return void links.send(from, { kind: "statusReply", id: message.id, status });
      }
      case "statusReply":
        return cluster.onStatus(from, message.id, message.status);
      case "keyReport":
        return members.founderKeys.received(from, message);
      case "diskReport":
        return this.#loop.input(() => room.onReport(from, message));
      case "priority":
        return this.#loop.components.priority.received(from, message);
      case "relayed":
        return this.#loop.components.relay.received(from, message);
      case "historyPart":
        return this.#loop.components.historyFetcher.exchange.received(from, message.bytes);
      case "digest":
        return this.#loop.input(() => digests.received(from, message));
      case "stateRequest":
        return transfers.provide(from, message.index);
      case "valueRequest":
        return void this.#loop.components.repair.onRequest(from, message);
      case "valueReply":
        return this.#loop.components.repair.onReply(from, message);
    }
  }

  #onRaft(message: Message): void {
    const { members, raft, replica, followerAdmission } = this.#loop.components;
    if (members.confusesMembers(message)) return;
    if (message.kind === "append" && message.term >= raft.term && replica.contradicts(message)) {
      return this.#loop.halt(
        `the leader ${message.from} lacks entries that this node has applied while its disk was ` +
          "full; start it again, which discards them",
      );
    }
    const admitted = message.kind === "append" ? followerAdmission.admit(message) : message;
    if (admitted !== null) raft.step(admitted);
  }

  ownReport(): PeerReport {
    return this.#loop.components.collector.probedReport();
  }

  onCall(request: ReceivedCall): Promise<Uint8Array> {
    return this.#loop.components.members.answerCall(request);
  }

  async answers(peer: NodeId): Promise<boolean> {
    return await this.#loop.components.cluster.ask(peer) !== undefined;
  }

  onPeerUp(peer: NodeId): void {
    const { time, digests, raft, forks, reads, historyFetcher, intake } = this.#loop.components;
    forks.connected(peer);
    time.connected(peer);
    historyFetcher.connected();
    digests.connected(peer);
    intake.connected(peer);
    this.#loop.input(() => {
      raft.connected(peer);
      // This node has connected to its leader, or knows no leader. Either way it may have missed
      // entries, so it counts as catching up until it has applied the leader's commit index.
      if ((raft.leader ?? peer) === peer) reads.beginCatchUp(raft.read());
    });
  }

  onPeerDown(peer: NodeId): void {
    const { transfers, writes, members, raft, relay, historyFetcher } = this.#loop.components;
    transfers.sender.cancel(peer);
    writes.disconnected(peer);
    historyFetcher.exchange.disconnected(peer);
    relay.disconnected(peer);
    members.disconnected();
    this.#loop.input(() => raft.disconnected(peer));
  }

  onStored(stored: readonly LogWrite[]): void {
    const { raft, retention, digests, writes } = this.#loop.components;
    if (this.#loop.isStopped()) return;
    const last = stored.at(-1);
    if (last === undefined) return;
    this.#loop.input(() => raft.stored(last.id));
    for (const write of stored) {
      for (const message of write.thenSend) this.#loop.send(message);
      if (!write.snapshot) continue;
      void retention.referenceStored(write.snapshot.position.index);
      digests.snapshotStored();
    }
    writes.dispatch();
  }

  onStorageFailure(error: StorageError): void {
    this.#loop.halt(describeStorageError(error), { isPermanent: error.code === "displaced" });
  }

  onDiskFull(error: StorageError): void {
    const { fullDisk, raft } = this.#loop.components;
    if (this.#loop.isStopped()) return;
    fullDisk.becameFull(error);
    this.#loop.input(() => raft.refused());
  }

  onDiskSpace(): void {
    const { fullDisk, raft } = this.#loop.components;
    fullDisk.gotSpace();
    this.#loop.input(() => raft.resumed());
  }
}

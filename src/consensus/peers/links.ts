/**
 * All links of one node. Each node dials every peer, and sends only on the links that it dialed. So
 * two nodes need not agree on who connects to whom, and simultaneous dials are no special case.
 */

import {
  type Address,
  type Connection,
  err,
  limits,
  type Listener,
  type PublicKeyBytes,
  type Result,
  sleep,
} from "../../base/mod.ts";
import type { NodeId } from "../raft/mod.ts";
import { call, type PreRestoreClusterOptions, type ReceivedCall } from "./call.ts";
import { type Greeting, hasTypedMessages, type SelfIdentity } from "./handshake.ts";
import { type MemberCheck, type PeerBootRecordStore, PeerIdentities } from "./peer_identities.ts";
import { type IncomingCounters, IncomingLinks } from "./incoming.ts";
import { type LinkDependencies, OutgoingLink } from "./outgoing.ts";
import type { RefusedConnection } from "./refusals.ts";
import { errorMessage } from "./stream.ts";
import type { KeysByNode, PeerConnection, Transport } from "./transport.ts";
import type { PeerMessage, PeerReport, Refusal } from "./types.ts";
import { toLevel4 } from "./level4.ts";
import { framed } from "./notices.ts";

/** The possible addresses of each peer, the most likely one first. */
export type PeerAddresses = ReadonlyMap<NodeId, readonly Address[]>;

export type LinksOptions = PreRestoreClusterOptions & {
  readonly ports: LinkDependencies;
  readonly transport: Transport;
  readonly self: SelfIdentity;
  /** The address on which this node listens for peers. */
  readonly listen: Address;
  readonly peers: PeerAddresses;
  /** Checks in every handshake that the peer, with its data directory, is a member. */
  readonly checkMember: MemberCheck;
  /** Whether `peer` is listed as a member, but has never taken part in the running cluster. */
  readonly isUnbound?: (peer: NodeId) => boolean;
  /** Stores each peer's last data directory and boot counter. By default they stay in memory. */
  readonly starts?: PeerBootRecordStore;
  readonly onMessage: (from: NodeId, message: PeerMessage) => void;
  /** What this node reports about itself. Nodes of level 4 expect it within the status. */
  readonly ownReport: () => PeerReport;
  /** Answers a one-off request from another node, such as one to join. It must not reject. */
  readonly onCall: (request: ReceivedCall) => Promise<Uint8Array>;
  /** Sends `peer` a request over the links, and resolves to whether it has answered in time. */
  readonly answers: (peer: NodeId) => Promise<boolean>;
  /** Called when the link to `peer` is up, so that messages can be sent. */
  readonly onUp: (peer: NodeId) => void;
  /**
   * Called once for each broken link with `peer`, in either direction. Messages may be lost, and
   * the peer's process may have ended.
   */
  readonly onDown: (peer: NodeId) => void;
};

export type LinkKeyStatus = {
  /** The authorised keys of all nodes. Undefined in a cluster without keys. */
  readonly authorised: KeysByNode | undefined;
  readonly peers: readonly {
    readonly id: NodeId;
    /** The public key that the peer has proven on its link to this node; null if that is down. */
    readonly proven: PublicKeyBytes | null;
    /** The peer's key on this node's link to it. It differs from `proven` during a key change. */
    readonly dialed: PublicKeyBytes | null;
    /** Whether this node's link to the peer is up, and if not, the reason if known. */
    readonly isUp: boolean;
    readonly trouble: string | null;
  }[];
  /** Connections that this node refused recently. */
  readonly refused: readonly RefusedConnection[];
};

export type CallTarget = {
  readonly peers: readonly NodeId[];
  readonly address: Address;
  /** The identity that this node presents. By default it is the same as on its links. */
  readonly self?: SelfIdentity;
};

export class Links {
  readonly #options: LinksOptions;
  readonly #identities: PeerIdentities;
  readonly #outgoing = new Map<NodeId, OutgoingLink>();
  readonly #incoming: IncomingLinks;
  readonly #calls = new Set<Connection>();
  #listener: Listener | null = null;
  /** Messages that were dropped on links to former peers. */
  #droppedBefore = 0;
  #isClosed = false;

  constructor(options: LinksOptions) {
    const { ports, transport, self, peers, checkMember, onDown, onMessage, onCall } = options;
    this.#options = options;
    const identities = this.#identities = new PeerIdentities(checkMember, {
      starts: options.starts,
      mayChange: (peer) =>
        options.isUnbound?.(peer) === true && !this.isUp(peer) && !this.canReceiveFrom(peer),
    });
    this.#incoming = new IncomingLinks({
      ports,
      transport,
      self,
      identities,
      isPeer: (id) => this.#outgoing.has(id),
      isPredecessor: options.isPredecessor,
      checkRival: (greeting) => this.#checkRival(greeting),
      onMessage,
      onCall,
      // A peer that connects can also be reached, so dial it now instead of after the retry delay.
      onUp: ({ from, boot }, key) => {
        this.#outgoing.get(from)?.wake(boot);
        this.#outgoing.get(from)?.follow(key);
      },
      onDown,
    });
    this.setPeers(peers);
  }

  /**
   * Refuses a peer that runs on a copy of a running node's data directory. The copy looks like the
   * node's next start, but lacks what the node has acknowledged since. A directory's lock admits
   * only one process. So if the connected process still answers, there must be two directories.
   */
  async #checkRival(greeting: Greeting): Promise<Refusal | null> {
    const { ports: { clock }, answers } = this.#options;
    const { from } = greeting;
    const giveUpAt = clock.now() + limits.handshakeTimeoutMs / 3;
    const hasRival = () => this.#identities.isLaterStart(greeting) && this.isConnected(from);
    while (hasRival() && clock.now() < giveUpAt) {
      if (await answers(from) && hasRival()) {
        const reason = `${from} already runs in another process, on a copy of its data directory`;
        return { code: "duplicateProcess", reason };
      }
      if (hasRival()) await sleep(clock, limits.reconnectDelayMsMin);
    }
    return null;
  }

  get self(): SelfIdentity {
    return this.#options.self;
  }

  /** Dials new peers, and closes the links of those that are missing in `peers`. */
  setPeers(peers: PeerAddresses): void {
    const { ports, transport, self, onUp, onDown } = this.#options;
    if (this.#isClosed) return;
    for (const [peer, link] of this.#outgoing) {
      if (peers.has(peer) && !this.#identities.isOutdated(peer)) continue;
      this.#outgoing.delete(peer);
      this.#identities.forget(peer);
      this.#droppedBefore += link.dropped;
      link.close();
      this.#incoming.disconnect(peer);
      onDown(peer);
    }
    for (const [peer, addresses] of peers) {
      this.#outgoing.get(peer)?.relocate(addresses);
      if (this.#outgoing.has(peer)) continue;
      const link = new OutgoingLink({
        ports,
        transport,
        self,
        identities: this.#identities,
        peer,
        addresses,
        onUp: () => onUp(peer),
        onDown: () => onDown(peer),
      });
      this.#outgoing.set(peer, link);
      if (this.#listener !== null) link.start();
    }
  }

  /** Sends one request to `address`, where one of `peers` is expected. Never rejects. */
  async call(
    { peers, address, self = this.#options.self }: CallTarget,
    request: Uint8Array,
  ): Promise<Result<ReceivedCall, string>> {
    let dialed: PeerConnection;
    try {
      dialed = await this.#options.transport.dial(peers, address, limits.dialTimeoutMs);
    } catch (error) {
      return err(errorMessage(error));
    }
    if (this.#isClosed) dialed.connection.close();
    this.#calls.add(dialed.connection);
    const answer = await call({ ...this.#options, self }, dialed, request);
    this.#calls.delete(dialed.connection);
    return answer.ok ? answer : err(answer.error.reason);
  }

  /** Whether a call's sender used a key authorised for its name. True in a cluster without keys. */
  isAuthorised({ id, key }: ReceivedCall): boolean {
    return this.#options.transport.checkKey(id, key) === null;
  }

  /** Listens, then dials every peer. Rejects with NetworkError when it cannot listen. */
  async start(): Promise<Address> {
    const { transport, listen } = this.#options;
    this.#listener = await transport.listen(listen, {
      accept: (connection, key) => this.#incoming.accept(connection, key),
      refused: (remote, reason) => this.#incoming.refused(remote, reason),
    });
    for (const link of this.#outgoing.values()) link.start();
    return this.#listener.address;
  }

  /** Queues `message`. Returns false for an unknown peer, a link that is down or a full queue. */
  send(to: NodeId, message: PeerMessage): boolean {
    const { self, ownReport } = this.#options;
    const isTyped = hasTypedMessages(self, this.#identities.levelOf(to) ?? self.levels.max);
    const sent = isTyped ? framed(message) : toLevel4(message, ownReport);
    return this.#outgoing.get(to)?.send(sent) ?? false;
  }

  /**
   * Returns the peers to which, and from which, a long message has made progress since the last
   * call. Heartbeats wait behind such a message, so its progress counts as a heartbeat on both
   * sides. A second connection for heartbeats would share the slow network, and would not show that
   * entries arrive. This call also reports the progress to the senders, so make it often.
   */
  takeProgress(): { readonly to: NodeId[]; readonly from: NodeId[] } {
    const links = [...this.#outgoing];
    // A slow transfer congests the network, which also delays the peer's progress reports. So if
    // only one peer is that slow, it counts as making progress between its reports. Otherwise the
    // leader might step down.
    const isAlone = links.filter(([, link]) => link.isSlow).length === 1;
    const to = links.filter(([, link]) => link.takeProgress() || (isAlone && link.isSlow))
      .map(([peer]) => peer);
    return { to, from: this.#incoming.reportProgress() };
  }

  /** Whether earlier messages to `peer` are still being sent. */
  isBusy(peer: NodeId): boolean {
    return this.#outgoing.get(peer)?.busy === true;
  }

  /** Whether messages can be sent to `peer`. */
  isUp(peer: NodeId): boolean {
    return this.#outgoing.get(peer)?.up === true;
  }

  /**
   * The highest format level that `peer` supports, and so which messages it understands. Null while
   * the link is down.
   */
  levelOf(peer: NodeId): number | null {
    return this.isUp(peer) ? this.#identities.levelOf(peer) ?? null : null;
  }

  /** Why the link to `peer` is down. Null while it is up, or no attempt has ended yet. */
  problemOf(peer: NodeId): string | null {
    return this.#outgoing.get(peer)?.problem ?? null;
  }

  /** Whether `peer` has a link to this node, which it needs to answer requests. */
  canReceiveFrom(peer: NodeId): boolean {
    return this.#incoming.isLive(peer);
  }

  /** Whether there are links with `peer` in both directions. */
  isConnected(peer: NodeId): boolean {
    return this.isUp(peer) && this.canReceiveFrom(peer);
  }

  /** The data directory of `peer`, in hex; undefined before its first connection. */
  directoryOf(peer: NodeId): string | undefined {
    return this.#identities.directoryOf(peer);
  }

  /** The peers that refuse this node, each with its reason. */
  get refusals(): Map<NodeId, Refusal> {
    const refusals = new Map<NodeId, Refusal>();
    for (const [peer, { refusal }] of this.#outgoing) {
      if (refusal !== null) refusals.set(peer, refusal);
    }
    return refusals;
  }

  /** A peer's reason for refusing this node if a copy of its data directory has run, or null. */
  get copyRefusal(): Refusal | null {
    for (const [peer, { code, reason }] of this.refusals) {
      if (code === "duplicateProcess" || code === "oldCopy") {
        return { code, reason: `${peer} has ${reason}` };
      }
    }
    return null;
  }

  /** Closes the links of peers that are not members any more or too old for the format level. */
  review(): void {
    const { levels } = this.#options.self;
    for (const [peer, link] of this.#outgoing) {
      const isTooOld = (this.#identities.levelOf(peer) ?? levels.max) < levels.min;
      if (!isTooOld && !this.#identities.isOutdated(peer)) continue;
      link.disconnect();
      this.#incoming.disconnect(peer);
    }
  }

  /** Replaces the authorised keys. Links that use a removed key are closed immediately. */
  authorise(authorised: KeysByNode, guests: readonly PublicKeyBytes[] = []): void {
    this.#options.transport.authorise(authorised, guests);
    this.#incoming.reviewKeys();
    for (const link of this.#outgoing.values()) link.reviewKeys();
  }

  /** Moves all links to new connections that are authenticated with this node's new key. */
  renew(): void {
    for (const link of this.#outgoing.values()) void link.renew();
  }

  /** The authorised keys, and the keys in use on the links. */
  keys(): LinkKeyStatus {
    const { transport } = this.#options;
    return {
      authorised: transport.authorised,
      peers: [...this.#outgoing.keys()].map((id) => ({
        id,
        proven: this.#incoming.keyOf(id),
        dialed: this.#outgoing.get(id)?.key ?? null,
        isUp: this.isUp(id),
        trouble: this.problemOf(id),
      })),
      refused: this.#incoming.refusals,
    };
  }

  /** Whether messages are still being sent. */
  get busy(): boolean {
    return [...this.#outgoing.values()].some((link) => link.busy);
  }

  get counters(): IncomingCounters & { readonly dropped: number } {
    let dropped = this.#droppedBefore;
    for (const link of this.#outgoing.values()) dropped += link.dropped;
    return { ...this.#incoming.counters, dropped };
  }

  close(): void {
    this.#isClosed = true;
    this.#listener?.close();
    for (const connection of this.#calls) connection.close();
    for (const link of this.#outgoing.values()) link.close();
    this.#incoming.close();
  }
}

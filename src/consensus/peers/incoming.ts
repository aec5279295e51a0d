/**
 * The links on which peers send to this node. The handshake has a deadline, the number of
 * unfinished handshakes is limited, and a link is closed at the first invalid frame.
 *
 * Invariants:
 * - P1 the sender of a message is the node that the greeting of its link named.
 * - P3 a peer has at most one live link here, the newest one. When a peer moves its link to a new
 *   connection, the messages from the old one are delivered first.
 */

import {
  type Address,
  addressAccount,
  type Connection,
  ConnectionPool,
  err,
  limits,
  ok,
  type PublicKeyBytes,
  type Result,
} from "../../base/mod.ts";
import type { NodeId } from "../raft/mod.ts";
import { type PreRestoreClusterOptions, type ReceivedCall, serveCall } from "./call.ts";
import { decodeMessage } from "./codec.ts";
import { encodeFrame, LINK_MOVED_FRAME_KIND, PING, PONG, PROGRESS_BODY } from "./frame.ts";
import { closeWhenIdle, Liveness } from "./liveness.ts";
import {
  checkGreeting,
  decodeHello,
  encodeRefusal,
  encodeWelcome,
  type Greeting,
  isCall,
  isLinkRenewalHello,
  plainRefusal,
  printableNodeId,
  type SelfIdentity,
} from "./handshake.ts";
import type { PeerIdentities } from "./peer_identities.ts";
import type { LinkDependencies } from "./outgoing.ts";
import { RecentRefusals, type RefusedConnection } from "./refusals.ts";
import { FrameStream, type StreamEnd } from "./stream.ts";
import type { Transport } from "./transport.ts";
import type { PeerMessage, Refusal } from "./types.ts";
import { fromAnyLevel } from "./level4.ts";

export type IncomingOptions = PreRestoreClusterOptions & {
  readonly ports: LinkDependencies;
  readonly self: SelfIdentity;
  readonly identities: PeerIdentities;
  readonly transport: Transport;
  readonly isPeer: (id: NodeId) => boolean;
  /** Returns a reason for refusal if another process of the same peer still runs, or else null. */
  readonly checkRival: (greeting: Greeting) => Promise<Refusal | null>;
  readonly onMessage: (from: NodeId, message: PeerMessage) => void;
  readonly onCall: (request: ReceivedCall) => Promise<Uint8Array>;
  readonly onUp: (greeting: Greeting, key: PublicKeyBytes | null) => void;
  readonly onDown: (peer: NodeId) => void;
};

export type IncomingCounters = {
  /** Connections refused in the handshake. */
  refused: number;
  /** Links closed because of an invalid frame. */
  malformed: number;
  /** Messages received from each peer. */
  readonly received: Map<NodeId, number>;
};

type Link = {
  readonly connection: Connection;
  readonly key: PublicKeyBytes | null;
  /** The peer has sent its last message on this connection and continues on another. */
  moved: boolean;
  /** Resolves when all messages from this connection are delivered. */
  readonly ended: PromiseWithResolvers<void>;
  /** Returns whether more of a partly received frame has arrived, and if so tells the peer. */
  reportProgress?: () => boolean;
  /** How often the peer was told that a long frame is still arriving. */
  reports: number;
};

/** A finished handshake. In a `renewal`, the peer moves an existing link to this connection. */
type Greeted = { readonly greeting: Greeting; readonly purpose: "link" | "renewal" | "call" };

const REPLACED: StreamEnd = { malformed: false, reason: "replaced" };
const LOG_INTERVAL_MS = 60_000;
const LOG_SOURCES_MAX = 1_000;

export class IncomingLinks {
  readonly #options: IncomingOptions;
  readonly #live = new Map<NodeId, Link>();
  /** Connections that peers have replaced, kept until their messages are delivered. */
  readonly #leaving = new Map<NodeId, Link>();
  readonly #halfOpen = new ConnectionPool<Connection>("handshakes", {
    max: limits.halfOpenLinksMax,
    perAddressMax: limits.halfOpenLinksPerAddressMax,
  });
  readonly #loggedAt = new Map<string, number>();
  readonly counters: IncomingCounters = { refused: 0, malformed: 0, received: new Map() };
  readonly #refusals = new RecentRefusals();
  #closed = false;

  constructor(options: IncomingOptions) {
    this.#options = options;
  }

  /** `key` is the authenticated key of the other side; null on links without keys. */
  accept(connection: Connection, key: PublicKeyBytes | null): void {
    const { host } = connection.remote;
    const refusal = this.#closed ? "closing" : this.#crowded(host);
    if (refusal !== null) {
      connection.close();
      return this.refused(connection.remote, refusal);
    }
    this.#halfOpen.add(connection, host);
    void this.#serve({ connection, key, moved: false, reports: 0, ended: Promise.withResolvers() });
  }

  /** Whether `peer` has a link to this node. */
  isLive(peer: NodeId): boolean {
    return this.#live.has(peer);
  }

  /**
   * Returns the peers whose unfinished frame has grown since the last call, and sends each of them
   * a pong that reports this progress.
   */
  reportProgress(): NodeId[] {
    return [...this.#leaving, ...this.#live].filter(([, link]) => link.reportProgress?.())
      .map(([peer]) => peer);
  }

  /** Closes the link of `peer`. It may connect again and is then checked again. */
  disconnect(peer: NodeId): void {
    const links = [this.#live.get(peer), this.#leaving.get(peer)];
    this.#live.delete(peer); // before closing, so that no more messages are delivered
    this.#leaving.delete(peer);
    for (const link of links) link?.connection.close();
    if (links.some((link) => link !== undefined)) this.#options.onDown(peer);
  }

  /** Closes the links of peers whose key is no longer authorised. */
  reviewKeys(): void {
    for (const [peer, { key }] of [...this.#leaving, ...this.#live]) {
      if (this.#options.transport.checkKey(peer, key) !== null) this.disconnect(peer);
    }
  }

  /** The key with which `peer` authenticated on its live link. */
  keyOf(peer: NodeId): PublicKeyBytes | null {
    return this.#live.get(peer)?.key ?? null;
  }

  close(): void {
    this.#closed = true;
    for (const connection of this.#halfOpen.connections) connection.close();
    for (const { connection } of this.#live.values()) connection.close();
    for (const { connection } of this.#leaving.values()) connection.close();
  }

  /** Makes room by closing the oldest handshake of an address that has more, or says why not. */
  #crowded(host: string): string | null {
    const limit = this.#halfOpen.limitFor(host);
    if (limit === null) return null;
    const [oldest] = this.#halfOpen.rivalsOf(host);
    const excess = this.#halfOpen.excessOver(host, addressAccount(host));
    if (oldest === undefined || excess <= 0) {
      return `too many unfinished handshakes${limit === "address" ? " from one address" : ""}`;
    }
    this.#halfOpen.remove(oldest);
    oldest.close();
    return null;
  }

  async #serve(link: Link): Promise<void> {
    const { ports, self, transport, identities } = this.#options;
    const { connection, key } = link;
    const stream = new FrameStream(connection, ports, limits.handshakeBytesMax);
    const greeted = await stream.withDeadline(() => this.#greet(stream, key));
    if (greeted.ok && greeted.value.purpose === "call") {
      // A one-off request stays in `#halfOpen` until it ends, so the handshake limit covers it too.
      const call = { connection, key, stream, greeting: greeted.value.greeting };
      await serveCall(this.#options, call, this.#options.onCall);
      this.#halfOpen.remove(connection);
      return connection.close();
    }
    this.#halfOpen.remove(connection);
    if (this.#closed) return connection.close();
    if (!greeted.ok) {
      connection.close();
      return this.refused(connection.remote, greeted.error);
    }
    const { greeting, purpose } = greeted.value;
    const peer = greeting.from;
    // Check again: format level, members or authorised keys may have changed during the handshake.
    const fits = checkGreeting(greeting, self).ok && identities.isMember(greeting);
    if (!fits || transport.checkKey(peer, key) !== null) return connection.close();
    const before = this.#goLive(greeting, link, purpose === "renewal");
    if (before !== undefined) await before.ended.promise;
    stream.raiseLimit(limits.peerFrameBytesMax);
    const end = await this.#receive(stream, peer, link);
    connection.close();
    link.ended.resolve();
    this.#ended(peer, link, end);
  }

  #ended(peer: NodeId, link: Link, end: StreamEnd): void {
    const links = [this.#live, this.#leaving].find((all) => all.get(peer) === link);
    if (links === undefined || this.#closed) return;
    links.delete(peer);
    if (links === this.#leaving && link.moved) return; // all its messages were delivered
    this.#logEnd(peer, end);
    this.#options.onDown(peer);
  }

  /**
   * Makes `link` the peer's live link. If the peer has moved its link here, the old connection is
   * returned, because its messages must be delivered first.
   */
  #goLive(greeting: Greeting, link: Link, renewal: boolean): Link | undefined {
    const { ports, onUp, onDown } = this.#options;
    const peer = greeting.from;
    const previous = this.#live.get(peer);
    this.#live.set(peer, link);
    const isMove = renewal && previous !== undefined && !this.#leaving.has(peer);
    if (isMove && !previous.moved) {
      this.#leaving.set(peer, previous);
      closeWhenIdle(ports.clock, previous.connection, () => previous.reports);
    } else if (previous !== undefined) {
      previous.connection.close();
      if (!isMove) onDown(peer);
    }
    onUp(greeting, link.key);
    return isMove ? previous : undefined;
  }

  async #greet(
    stream: FrameStream,
    key: PublicKeyBytes | null,
  ): Promise<Result<Greeted, string>> {
    const { ports, self } = this.#options;
    const frame = await stream.next();
    if (!frame.ok) return err(frame.error.reason);
    const hello = decodeHello(frame.value);
    if (!hello.ok) return hello;
    if (isCall(frame.value)) return ok({ greeting: hello.value, purpose: "call" });
    const refusal = await this.#checkPeer(hello.value, key);
    if (refusal !== null) {
      await stream.write(encodeRefusal(ports.hash, refusal, { self, to: hello.value }));
      return err(refusal.reason);
    }
    const written = await stream.write(encodeWelcome(ports.hash, self, hello.value.from));
    const purpose = isLinkRenewalHello(frame.value) ? "renewal" : "link";
    return written.ok ? ok({ greeting: hello.value, purpose }) : written;
  }

  /** Checks a peer's cluster, name, key and data directory. Returns why it is refused, or null. */
  async #checkPeer(greeting: Greeting, key: PublicKeyBytes | null): Promise<Refusal | null> {
    const { self, isPeer, identities, transport, checkRival } = this.#options;
    const fits = checkGreeting(greeting, self);
    if (!fits.ok) return fits.error;
    if (!isPeer(greeting.from)) {
      return plainRefusal(`${self.id} does not know a member ${printableNodeId(greeting.from)}`);
    }
    const wrongKey = transport.checkKey(greeting.from, key);
    const refusal = wrongKey === null
      ? await checkRival(greeting) ?? identities.admit(greeting)
      : plainRefusal(wrongKey);
    if (refusal !== null) {
      const fields = { peer: greeting.from, reason: refusal.reason };
      this.#logSometimes("error", `identity ${greeting.from}`, "identity refused", fields);
    }
    return refusal;
  }

  /** Delivers messages and answers pings until the link ends. Returns why it ended. */
  async #receive(stream: FrameStream, peer: NodeId, link: Link): Promise<StreamEnd> {
    const { ports, self, onMessage } = this.#options;
    const ends = { from: peer, to: self.id };
    const { received } = this.counters;
    let answering = false;
    const answer = (body?: Uint8Array) => {
      if (answering) return;
      answering = true;
      void stream.write(encodeFrame(ports.hash, PONG, body)).then(() => answering = false);
    };
    let bytesSeen = stream.bytesRead;
    link.reportProgress = () => {
      const isArriving = stream.isInFrame && stream.bytesRead > bytesSeen;
      bytesSeen = stream.bytesRead;
      if (!isArriving) return false;
      link.reports++;
      answer(PROGRESS_BODY);
      return true;
    };
    const liveness = new Liveness({
      clock: ports.clock,
      bytesRead: () => stream.bytesRead,
      beat: (heard) => {
        if (heard) answer();
      },
      onLost: () => link.connection.close(),
    });
    try {
      while (true) {
        const frame = await stream.next();
        const isLeaving = this.#leaving.get(peer) === link;
        if (!isLeaving && this.#live.get(peer) !== link || this.#closed) return REPLACED;
        if (!frame.ok) return frame.error;
        if (frame.value.kind === PING) continue;
        if (frame.value.kind === LINK_MOVED_FRAME_KIND) {
          link.moved = true;
          if (isLeaving) return REPLACED;
          continue; // the handshake on the new connection is not finished yet
        }
        const message = decodeMessage(frame.value, ends);
        if (!message.ok) return { malformed: true, reason: message.error };
        received.set(peer, (received.get(peer) ?? 0) + 1);
        const typed = fromAnyLevel(message.value);
        if (typed) onMessage(peer, typed);
      }
    } finally {
      liveness.stop();
    }
  }

  #logEnd(peer: NodeId, { malformed, reason }: StreamEnd): void {
    if (!malformed) return this.#options.ports.log.debug("incoming link ended", { peer, reason });
    this.counters.malformed++;
    this.#logSometimes("warn", `malformed ${peer}`, "malformed frame", { peer, reason });
  }

  get refusals(): readonly RefusedConnection[] {
    return this.#refusals.latest(this.#options.ports.clock.now());
  }

  /** Counts, remembers and logs a refused connection. */
  refused({ host }: Address, reason: string): void {
    this.counters.refused++;
    this.#refusals.add(host, reason, this.#options.ports.clock.now());
    this.#logSometimes("warn", `refused ${host}`, "link refused", { host, reason });
  }

  /** Logs at most one line per source and minute, so that strangers cannot fill the log. */
  #logSometimes(
    level: "warn" | "error",
    source: string,
    event: string,
    fields: Record<string, string>,
  ): void {
    const now = this.#options.ports.clock.now();
    if (now - (this.#loggedAt.get(source) ?? -LOG_INTERVAL_MS) < LOG_INTERVAL_MS) return;
    if (this.#loggedAt.size >= LOG_SOURCES_MAX) this.#loggedAt.clear();
    this.#loggedAt.set(source, now);
    this.#options.ports.log[level](event, fields);
  }
}

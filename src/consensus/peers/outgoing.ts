/**
 * The link on which this node sends to one peer. It is dialed again when it breaks, and moved to a
 * new connection when a key has changed.
 */

import {
  type Address,
  bytesEqual,
  type Clock,
  type Connection,
  err,
  type Hash,
  isSameAddress,
  limits,
  type Log,
  ok,
  type PublicKeyBytes,
  type Random,
  type Result,
  type Timer,
} from "../../base/mod.ts";
import type { NodeId } from "../raft/mod.ts";
import {
  checkGreeting,
  decodeWelcomeOrRefusal,
  encodeHello,
  encodeLinkRenewalHello,
  type Greeting,
  type SelfIdentity,
} from "./handshake.ts";
import type { PeerIdentities } from "./peer_identities.ts";
import { PONG } from "./frame.ts";
import { closeWhenIdle, Liveness } from "./liveness.ts";
import { type OpenConnection, SendQueue } from "./send_queue.ts";
import { errorMessage, FrameStream } from "./stream.ts";
import type { PeerConnection, Transport } from "./transport.ts";
import type { FramedMessage, Refusal } from "./types.ts";

export type LinkDependencies = {
  readonly clock: Clock;
  readonly random: Random;
  readonly hash: Hash;
  readonly log: Log;
};

export type OutgoingOptions = {
  readonly ports: LinkDependencies;
  readonly self: SelfIdentity;
  readonly identities: PeerIdentities;
  readonly transport: Transport;
  readonly peer: NodeId;
  /** Where the peer may be, the most likely address first. */
  readonly addresses: readonly Address[];
  readonly onUp: () => void;
  readonly onDown: () => void;
};

/** Sending a message counts as slow once the peer has reported receiving it for this long. */
const SLOW_TRANSFER_MS = 500;

export class OutgoingLink {
  readonly #options: OutgoingOptions;
  /** The messages to send. This queue also holds the connection while the link is up. */
  readonly #queue: SendQueue;
  /** All open connections, including those in a handshake and those that the link has left. */
  readonly #connections = new Set<Connection>();
  /** Whether the link is moving to a new connection, and whether another move must follow. */
  #isRenewing = false;
  #renewAgain = false;
  /** The connection to which the link has moved, until the old one has ended. */
  #movedTo: OpenConnection | null = null;
  #addresses: readonly Address[];
  /** The address of the last connection, which is tried first. */
  #reachedAt: Address | null = null;
  #closed = false;
  #delayMs: number = limits.reconnectDelayMsMin;
  #retry: { readonly timer: Timer; readonly dial: () => void } | null = null;
  #reasonLogged = "";
  #refusal: Refusal | null = null;
  #problem: string | null = null;
  /** The count of the peer's progress reports on long frames: now, and at `takeProgress`. */
  #reports = 0;
  #reportsTaken = 0;
  /** The times of the first and the last progress report of the peer's latest transfer. */
  #reported = { fromMs: 0, toMs: -Infinity };

  constructor(options: OutgoingOptions) {
    this.#options = options;
    this.#addresses = options.addresses;
    this.#queue = new SendQueue(
      options.ports.hash,
      (from, to, isMoved) => this.#moved(from, to, isMoved),
    );
  }

  get up(): boolean {
    return this.#queue.connection !== null;
  }

  /** The authenticated key of the peer; null while the link is down, and without keys. */
  get key(): PublicKeyBytes | null {
    return this.#queue.connection?.key ?? null;
  }

  /** Whether messages are still being sent. */
  get busy(): boolean {
    return this.#queue.isBusy;
  }

  /** The number of messages that were too large or found the queue full. */
  get dropped(): number {
    return this.#queue.dropped;
  }

  /** Why the peer refused this node in the latest attempt; null when it did not. */
  get refusal(): Refusal | null {
    return this.#refusal;
  }

  /** Why the link is down; null while it is up, and before the first attempt has ended. */
  get problem(): string | null {
    return this.up ? null : this.#problem;
  }

  /** Whether the peer has said since the last call that it is reading a long frame. */
  takeProgress(): boolean {
    if (this.#reports === this.#reportsTaken) return false;
    this.#reportsTaken = this.#reports;
    const nowMs = this.#options.ports.clock.now();
    const { fromMs, toMs } = this.#reported;
    const goesOn = this.isSlow || nowMs - toMs < SLOW_TRANSFER_MS;
    this.#reported = { fromMs: goesOn ? fromMs : nowMs, toMs: nowMs };
    return true;
  }

  /** Whether a long message is taking a while to reach the peer, but has recently made progress. */
  get isSlow(): boolean {
    const { fromMs, toMs } = this.#reported;
    return this.up && toMs - fromMs >= SLOW_TRANSFER_MS &&
      this.#options.ports.clock.now() - toMs < limits.linkSilenceMsMax;
  }

  start(): void {
    void this.#run();
  }

  /** Queues `message`. False when it is certainly not sent: link down, queue full or too large. */
  send(message: FramedMessage): boolean {
    return !this.#closed && this.#queue.push(message);
  }

  /**
   * Dials now instead of after the retry delay, because the peer is known to run, with the boot
   * counter `boot`. A link to an earlier process of the peer is closed, because its end may never
   * be reported.
   */
  wake(boot: number): void {
    const connection = this.#queue.connection;
    if (connection !== null && boot > connection.boot) this.disconnect();
    this.#dialNow();
  }

  /** Uses these addresses for the next connection. A link that is up stays. */
  relocate(addresses: readonly Address[]): void {
    const isNew = addresses.some((one) => !this.#addresses.some((old) => isSameAddress(one, old)));
    this.#addresses = addresses;
    if (!isNew || this.up) return;
    this.#reachedAt = null;
    this.#dialNow();
  }

  /** Moves to a new connection if the peer now authenticates with another key than on this link. */
  follow(key: PublicKeyBytes | null): void {
    const { key: current } = this;
    if (key !== null && current !== null && !bytesEqual(key, current)) void this.renew();
  }

  /**
   * Moves the link to a new connection, which is authenticated with the current keys. No message is
   * lost or reordered. If the new connection fails, the link stays on the old one.
   */
  async renew(): Promise<void> {
    if (!this.up || this.#closed) return; // the next dial uses the current keys
    this.#renewAgain = this.#isRenewing;
    if (this.#isRenewing) return;
    this.#isRenewing = true;
    const opened = await this.#open(encodeLinkRenewalHello);
    if (opened.ok && this.up && !this.#closed && !this.#queue.isMoveWaiting) {
      return this.#queue.moveTo(opened.value);
    }
    this.#isRenewing = false;
    if (opened.ok) return this.#hangUp(opened.value.connection);
    const fields = { peer: this.#options.peer, reason: opened.error };
    this.#options.ports.log.warn("link not renewed", fields);
    if (this.#renewAgain) void this.renew();
  }

  /** Closes the link if its key is no longer authorised. If the link is down, dials immediately. */
  reviewKeys(): void {
    const { transport, peer } = this.#options;
    if (!this.up) this.#dialNow();
    else if (transport.checkKey(peer, this.key) !== null) this.disconnect();
  }

  /** Closes the link. The peer is then dialed and checked again. */
  disconnect(): void {
    for (const connection of this.#connections) connection.close();
  }

  close(): void {
    this.#closed = true;
    this.#dialNow();
    this.disconnect();
  }

  #dialNow(): void {
    this.#delayMs = limits.reconnectDelayMsMin;
    this.#retry?.timer.cancel();
    this.#retry?.dial();
  }

  async #run(): Promise<void> {
    while (!this.#closed) {
      const ended = await this.#connect();
      if (this.#closed) return;
      this.#problem = ended;
      this.#logOnce(ended);
      await this.#pause();
    }
  }

  /** Opens the link and waits until it ends. Returns why it ended. */
  async #connect(): Promise<string> {
    const { ports, peer, onUp, onDown } = this.#options;
    const opened = await this.#open(encodeHello);
    if (!opened.ok) return opened.error;
    this.#queue.open(opened.value);
    const upAt = ports.clock.now();
    ports.log.info("link up", { peer });
    onUp();
    const reason = await this.#untilLinkEnds(opened.value);
    this.#queue.close();
    // The retry delay is reset only by a link that lasted. One that breaks at once would otherwise
    // be dialed all the time.
    if (ports.clock.now() - upAt >= limits.reconnectDelayMsMax) {
      this.#delayMs = limits.reconnectDelayMsMin;
      this.#reasonLogged = "";
    }
    if (!this.#closed) onDown();
    return reason;
  }

  /** Tries all addresses of the peer. If all fail, the error of the first is returned. */
  async #open(encode: typeof encodeHello): Promise<Result<OpenConnection, string>> {
    const rank = (one: Address) => this.#reachedAt && isSameAddress(one, this.#reachedAt) ? 0 : 1;
    let first: { readonly error: string; readonly refusal: Refusal | null } | undefined;
    for (const address of this.#addresses.toSorted((a, b) => rank(a) - rank(b))) {
      const opened = await this.#openAt(address, encode);
      if (opened.ok) this.#reachedAt = address;
      if (opened.ok || this.#closed) return opened;
      first ??= { error: opened.error, refusal: this.#refusal };
      this.#refusal = first.refusal;
    }
    return err(first?.error ?? "no address is known");
  }

  /** Dials the peer and does the handshake. */
  async #openAt(
    address: Address,
    encode: typeof encodeHello,
  ): Promise<Result<OpenConnection, string>> {
    const { ports, transport, peer } = this.#options;
    let dialed: PeerConnection;
    try {
      dialed = await transport.dial([peer], address, limits.dialTimeoutMs);
    } catch (error) {
      this.#refusal = null;
      return err(errorMessage(error));
    }
    const { connection, key } = dialed;
    this.#connections.add(connection);
    const stream = new FrameStream(connection, ports, limits.handshakeBytesMax);
    const greeted = this.#closed
      ? err("closing")
      : await stream.withDeadline(() => this.#greet(stream, encode));
    const failed = this.#failureOf(greeted, key);
    if (greeted.ok && failed === null) {
      return ok({ connection, stream, boot: greeted.value.boot, key });
    }
    this.#hangUp(connection);
    return err(failed ?? "");
  }

  /** Why a connection cannot be used after the handshake, or null. */
  #failureOf(greeted: Result<Greeting, string>, key: PublicKeyBytes | null): string | null {
    const { transport, identities, self, peer } = this.#options;
    if (this.#closed) return "closing";
    if (!greeted.ok) {
      // A peer that does not know this node's key closes the connection without an answer.
      const isUnanswered = key !== null && this.#refusal === null;
      return greeted.error + (isUnanswered ? `; ${peer} may not know this node's key` : "");
    }
    // Check again: format level, members or authorised keys may have changed during the handshake.
    const fits = checkGreeting(greeted.value, self);
    if (!fits.ok) return fits.error.reason;
    if (!identities.isMember(greeted.value)) return `${peer} was removed`;
    return transport.checkKey(peer, key) === null ? null : "the key was revoked";
  }

  /** Waits until the link ends, following it to new connections. Returns why it ended. */
  async #untilLinkEnds(first: OpenConnection): Promise<string> {
    for (let now = first;;) {
      const reason = await this.#untilConnectionEnds(now);
      this.#hangUp(now.connection);
      const next = this.#movedTo;
      const unused = this.#queue.cancelMove();
      if (unused !== null) this.#hangUp(unused.connection);
      this.#movedTo = null;
      this.#isRenewing = false;
      if (next === null) return reason;
      now = next;
      if (this.#renewAgain) void this.renew();
    }
  }

  /** Pings the peer until the connection ends, and returns why. Any frame but a pong ends it. */
  async #untilConnectionEnds({ stream, connection }: OpenConnection): Promise<string> {
    const liveness = new Liveness({
      clock: this.#options.ports.clock,
      bytesRead: () => stream.bytesRead,
      beat: () => this.#queue.ping(),
      onLost: () => connection.close(),
    });
    try {
      while (true) {
        const frame = await stream.next();
        if (!frame.ok) return liveness.lost ? "no answer to pings" : frame.error.reason;
        if (frame.value.kind !== PONG) return "unexpected frame";
        if (frame.value.body.length > 0) this.#reports++;
      }
    } finally {
      liveness.stop();
    }
  }

  #hangUp(connection: Connection): void {
    connection.close();
    this.#connections.delete(connection);
  }

  async #greet(
    stream: FrameStream,
    encode: typeof encodeHello,
  ): Promise<Result<Greeting, string>> {
    const { ports, self, peer, identities } = this.#options;
    const written = await stream.write(encode(ports.hash, self, peer));
    if (!written.ok) return written;
    const frame = await stream.next();
    if (!frame.ok) return err(frame.error.reason);
    const answer = decodeWelcomeOrRefusal(frame.value);
    this.#refusal = answer.ok ? null : answer.error.refusal;
    if (!answer.ok) return err(answer.error.reason);
    if (answer.value.from !== peer) return err(`${answer.value.from} answered instead of ${peer}`);
    const fits = checkGreeting(answer.value, self);
    const refused = fits.ok ? identities.admit(answer.value) : fits.error;
    return refused === null ? answer : err(refused.reason);
  }

  #moved(from: OpenConnection, to: OpenConnection, isMoved: boolean): void {
    if (!isMoved) {
      from.connection.close();
      return this.#hangUp(to.connection);
    }
    this.#movedTo = to;
    const { ports, peer } = this.#options;
    ports.log.info("link renewed", { peer });
    // The peer normally closes the old connection when it has read everything. This timer covers a
    // peer that does not.
    closeWhenIdle(ports.clock, from.connection, () => this.#reports);
  }

  /**
   * Waits before the next attempt, twice as long each time. The delay is partly random, so that
   * nodes which failed at the same time do not retry at the same time.
   */
  #pause(): Promise<void> {
    const { clock, random } = this.#options.ports;
    const delayMs = this.#delayMs / 2 + random.below(Math.ceil(this.#delayMs / 2));
    this.#delayMs = Math.min(this.#delayMs * 2, limits.reconnectDelayMsMax);
    return new Promise((resolve) => {
      const dial = () => {
        this.#retry = null;
        resolve();
      };
      this.#retry = { timer: clock.after(delayMs, dial), dial };
    });
  }

  /** Logs each reason once, not at each attempt, because a peer may be down for days. */
  #logOnce(reason: string): void {
    if (reason === this.#reasonLogged) return;
    this.#reasonLogged = reason;
    this.#options.ports.log.warn("link down", { peer: this.#options.peer, reason });
  }
}

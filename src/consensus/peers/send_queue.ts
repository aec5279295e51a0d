/**
 * The messages that wait to be sent to one peer, and the connection on which they are sent. All
 * messages that one loop turn queues are sent in one write. Short messages that somebody waits for,
 * such as heartbeats, votes and acknowledgements, overtake bulk data, for which a slow link may
 * need minutes. Each of the two kinds keeps its order.
 */

import { BoundedQueue, ByteWriter, type Hash, limits } from "../../base/mod.ts";
import { encodeMessage, messageBytes } from "./codec.ts";
import { encodeFrame, LINK_MOVED_FRAME_KIND, PING } from "./frame.ts";
import type { FrameStream } from "./stream.ts";
import type { PeerConnection } from "./transport.ts";
import type { FramedMessage } from "./types.ts";

/** A connection with a finished handshake. */
export type OpenConnection = PeerConnection & {
  readonly stream: FrameStream;
  /** The boot counter of the peer's process. */
  readonly boot: number;
};

/**
 * The approximate size limit of one write, so that messages wait in our bounded queue and not in
 * the socket. Values above this size are written without being copied.
 */
const WRITE_BYTES = 1024 * 1024;

export class SendQueue {
  readonly #hash: Hash;
  readonly #onMoved: (from: OpenConnection, to: OpenConnection, isMoved: boolean) => void;
  readonly #urgent = newQueue();
  readonly #queue = newQueue();
  readonly #writer = new ByteWriter(undefined, WRITE_BYTES);
  #connection: OpenConnection | null = null;
  /** The connection to which the link moves before the next write. */
  #next: OpenConnection | null = null;
  #isPingDue = false;
  #isFlushing = false;
  #dropped = 0;

  /** `onMoved` reports the result of `moveTo`, and closes both connections after a failure. */
  constructor(
    hash: Hash,
    onMoved: (from: OpenConnection, to: OpenConnection, isMoved: boolean) => void,
  ) {
    this.#hash = hash;
    this.#onMoved = onMoved;
  }

  /** The connection on which messages are sent. Null while the link is down. */
  get connection(): OpenConnection | null {
    return this.#connection;
  }

  /** Whether a move to another connection has not begun yet. */
  get isMoveWaiting(): boolean {
    return this.#next !== null;
  }

  /** Whether messages are still being sent. */
  get isBusy(): boolean {
    return this.#isFlushing;
  }

  /** The number of messages that were too large or found the queue full. */
  get dropped(): number {
    return this.#dropped;
  }

  open(connection: OpenConnection): void {
    this.#connection = connection;
  }

  /** Discards the waiting messages because the link is down. The caller reports their loss. */
  close(): void {
    this.#connection = null;
    this.#urgent.drain();
    this.#queue.drain();
  }

  /** Queues a message. Returns false if it will certainly not be sent. */
  push(message: FramedMessage): boolean {
    if (this.#connection === null) return false;
    const fits = messageBytes(message) <= limits.peerFrameBytesMax;
    if (!fits || !(isUrgent(message) ? this.#urgent : this.#queue).push(message)) {
      this.#dropped++;
      return false;
    }
    this.#flushSoon();
    return true;
  }

  ping(): void {
    this.#isPingDue = true;
    this.#flushSoon();
  }

  /** Sends all further messages on `next`, after telling the peer on the present connection. */
  moveTo(next: OpenConnection): void {
    this.#next = next;
    this.#flushSoon();
  }

  /** Cancels a move that has not begun, and returns its connection. */
  cancelMove(): OpenConnection | null {
    const next = this.#next;
    this.#next = null;
    return next;
  }

  /** Writes after the current callback, so that all messages that it queues share one write. */
  #flushSoon(): void {
    if (this.#isFlushing) return;
    this.#isFlushing = true;
    void Promise.resolve().then(() => this.#flush());
  }

  async #flush(): Promise<void> {
    while (
      this.#connection !== null &&
      (this.#urgent.length + this.#queue.length > 0 || this.#isPingDue || this.#next !== null)
    ) {
      if (this.#next === null) await this.#write(this.#connection);
      else await this.#move(this.#connection, this.#next);
    }
    this.#isFlushing = false;
  }

  async #write({ stream, connection }: OpenConnection): Promise<void> {
    const writer = this.#writer.reset(); // the write before has finished, so its buffer is free
    if (this.#isPingDue) writer.raw(encodeFrame(this.#hash, PING));
    this.#isPingDue = false;
    for (const queue of [this.#urgent, this.#queue]) {
      while (queue.length > 0 && writer.length < WRITE_BYTES) {
        encodeMessage(writer, this.#hash, queue.shift() as FramedMessage);
      }
    }
    for (const piece of writer.pieces()) {
      const written = await stream.write(piece);
      if (!written.ok) return connection.close(); // its reader then ends the link
    }
  }

  async #move(from: OpenConnection, to: OpenConnection): Promise<void> {
    this.#next = null;
    const written = await from.stream.write(encodeFrame(this.#hash, LINK_MOVED_FRAME_KIND));
    const isMoved = written.ok && this.#connection === from;
    if (isMoved) this.#connection = to;
    this.#onMoved(from, to, isMoved);
  }
}

function newQueue(): BoundedQueue<FramedMessage> {
  const bounds = { itemsMax: limits.peerQueueFramesMax, weightMax: limits.peerQueueBytesMax };
  return new BoundedQueue<FramedMessage>(bounds, messageBytes);
}

/** The kinds that may skip the queue of bulk data. */
const IS_URGENT: Readonly<Record<Exclude<FramedMessage["kind"], "raft">, boolean>> = {
  // A peer must compare log histories before it acts on later votes and heartbeats.
  history: true,
  snapshotAck: true,
  statusRequest: true,
  statusReply: true,
  notice: true,
  historyPart: true,
  forward: false,
  forwardReply: false,
  snapshotChunk: false,
  digest: false,
  stateRequest: false,
  valueRequest: false,
  valueReply: false,
};

/** Of Raft's messages, only appends wait, because their order matters. */
function isUrgent(message: FramedMessage): boolean {
  return message.kind === "raft" ? message.message.kind !== "append" : IS_URGENT[message.kind];
}

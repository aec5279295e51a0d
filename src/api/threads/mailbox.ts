/**
 * The messages between a client thread and the main thread. They are sent in batches, because waking
 * the other thread costs as much as several requests. Both sides are the same program, so the format
 * has no version.
 */

import {
  type Address,
  ByteReader,
  ByteWriter,
  type Channel,
  limits,
  type LogFields,
  type TlsCredentials,
  utf8,
} from "../../base/mod.ts";

/** A message is its kind (u8), the id of a request or order (u32), and its content. */
export const Kind = {
  // To the main thread: the methods of `Routing`, and those of a `ResponseStream`.
  handle: 1,
  refuse: 2,
  problem: 3,
  next: 4,
  end: 5,
  /** An order was carried out: null, or the reason why it failed. */
  done: 6,
  log: 7,
  /** The answer to `read`: the next bytes of a request, or none at its end. */
  input: 13,
  // To a client thread.
  response: 8,
  /** `refuse` has found no reason. */
  accepted: 9,
  bytes: 10,
  /** A stream has ended: its trailers, or null if it is broken. */
  ended: 11,
  order: 12,
  /** `next` of a `RequestStream`. */
  read: 14,
} as const;

export type Order =
  | { readonly kind: "ping" | "close" }
  | { readonly kind: "listen"; readonly address: Address }
  | { readonly kind: "outage"; readonly isOut: boolean }
  | { readonly kind: "certificate"; readonly credentials: TlsCredentials }
  | { readonly kind: "drain"; readonly timeoutMs: number };

export type LogLine = readonly ["debug" | "info" | "warn" | "error", event: string, LogFields];

export type MailboxOptions = {
  readonly channel: Channel;
  /** Decides how long a batch collects messages. */
  readonly later: (send: () => void) => void;
  /** Must read the whole content. Views of it stay valid. */
  readonly onMessage: (kind: number, id: number, content: ByteReader) => void;
};

const decoder = new TextDecoder();

export class Mailbox {
  readonly #options: MailboxOptions;
  readonly #batch = new ByteWriter(4096, limits.threadPieceBytes);
  #lastId = 0;

  constructor(options: MailboxOptions) {
    this.#options = options;
  }

  open(): void {
    const { channel, onMessage } = this.#options;
    channel.receive((batch) => {
      const reader = new ByteReader(batch);
      while (reader.remaining > 0) onMessage(reader.u8(), reader.u32(), reader);
    });
  }

  /** Ids repeat after 2^30 calls, and a watch may last longer. */
  newId(isUsed: (id: number) => boolean): number {
    do this.#lastId = (this.#lastId + 1) & 0x3fff_ffff; while (isUsed(this.#lastId));
    return this.#lastId;
  }

  /** Begins a message. The caller writes its content at once. */
  add(kind: number, id: number): ByteWriter {
    if (this.#batch.length >= limits.turnBytesMax) this.#send();
    if (this.#batch.length === 0) this.#options.later(this.#send);
    return this.#batch.u8(kind).u32(id);
  }

  readonly #send = (): void => {
    if (this.#batch.length === 0) return;
    this.#options.channel.send(this.#batch.pieces());
    this.#batch.reset();
  };
}

/** For messages that are too rare to need a faster format. */
export function writeJson(writer: ByteWriter, value: unknown): void {
  writer.bytes(utf8(JSON.stringify(value)));
}

export function readJson<T>(reader: ByteReader): T {
  return JSON.parse(decoder.decode(reader.bytes()));
}

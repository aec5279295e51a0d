/**
 * Adapts a socket of `node:net` or `node:tls`, which pushes data in events, to the Connection
 * interface. The socket must have been passed to `makeSocketSafeToDestroy`, which makes closing it
 * safe.
 */

import type { Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import { type Address, type Connection, limits, NetworkError } from "../../../base/mod.ts";
import { countClosedSocketForGc, freeReadBuffer } from "../workarounds/memory.ts";
import { countOpenConnection, deferWriteIfManyConnections } from "../workarounds/event_loop.ts";
import { resumeReading, stopReading } from "../workarounds/sockets.ts";

const BROKEN = "the other side broke the connection";
/**
 * With so many unread bytes the socket is paused, which stops the sender. This is less than one read
 * of the runtime, so that each of thousands of waiting connections keeps only one.
 */
const UNREAD_BYTES_MAX = 16 * 1024;
/** Writes are split at this size, because Deno copies whatever the kernel does not take at once. */
const WRITE_BYTES_MAX = 256 * 1024;
/** A received chunk below this size is copied, so that Deno's large read buffer can be freed. */
const KEPT_BYTES_MIN = 16 * 1024;
/** The runtime's buffers for TLS grow to about this size with long input, and never shrink. */
const TLS_BUFFER_BYTES = 192 * 1024;

type Reader = {
  readonly buffer: Uint8Array;
  readonly resolve: (count: number | null) => void;
  readonly reject: (failure: NetworkError) => void;
};

export class SocketConnection implements Connection {
  readonly remote: Address;
  readonly certified: string | undefined;
  readonly fingerprint: string | undefined;
  readonly alpn: string | undefined;
  readonly #socket: Socket;
  #unread: Uint8Array[] = [];
  #unreadBytes = 0;
  #paused = false;
  #ended = false;
  #hasWritten = false;
  #hadLongInput = false;
  /** Why the connection is unusable. It is text, because creating an Error is slow. */
  #failure: string | undefined;
  /** The read that waits for bytes. */
  #reader: Reader | undefined;
  /** Settles each write that the socket has not sent yet. */
  readonly #pendingWrites = new Set<() => void>();

  constructor(
    socket: Socket,
    remote: Address,
    { certified, fingerprint }: Pick<Connection, "certified" | "fingerprint"> = {},
  ) {
    this.#socket = socket;
    this.remote = remote;
    this.certified = certified;
    this.fingerprint = fingerprint;
    const { encrypted, alpnProtocol } = socket as Partial<TLSSocket>;
    this.alpn = encrypted && (alpnProtocol || "");
    socket.setNoDelay(true);
    socket.on("data", (bytes: Uint8Array) => this.#arrived(bytes));
    socket.on("end", () => this.#end());
    socket.on("error", () => this.#fail(BROKEN));
    const closed = countOpenConnection();
    socket.on("close", () => {
      closed();
      if (!encrypted) countClosedSocketForGc("plain"); // TLS sockets are counted in tls_server.ts
      this.#fail("closed on this side");
      for (const settle of this.#pendingWrites) settle();
    });
  }

  get bufferBytes(): number {
    if (!this.#hadLongInput) return 0;
    return this.#unreadBytes + (this.alpn === undefined ? 0 : TLS_BUFFER_BYTES);
  }

  read(buffer: Uint8Array): Promise<number | null> {
    if (this.#unreadBytes > 0) return Promise.resolve(this.#take(buffer));
    if (this.#ended) return Promise.resolve(null);
    if (this.#failure !== undefined) return Promise.reject(broken(this.#failure));
    return new Promise((resolve, reject) => this.#reader = { buffer, resolve, reject });
  }

  write(bytes: Uint8Array): Promise<void> {
    return bytes.length > WRITE_BYTES_MAX ? this.#writeLong(bytes) : this.#write(bytes);
  }

  async #writeLong(bytes: Uint8Array): Promise<void> {
    for (let at = 0; at < bytes.length; at += WRITE_BYTES_MAX) {
      await this.#write(bytes.subarray(at, at + WRITE_BYTES_MAX));
    }
  }

  #write(bytes: Uint8Array): Promise<void> {
    if (this.#failure !== undefined) return Promise.reject(broken(this.#failure));
    // Deno 2.7 panics on an empty write (https://github.com/denoland/deno/pull/33737).
    if (bytes.length === 0) return Promise.resolve();
    this.#hasWritten = true;
    return new Promise((resolve, reject) => {
      const settle = (): void => {
        this.#pendingWrites.delete(settle);
        if (this.#failure !== undefined) reject(broken(this.#failure));
        else resolve();
      };
      this.#pendingWrites.add(settle);
      deferWriteIfManyConnections(() => {
        // A destroyed socket would report success. Its "close" event settles this write.
        if (this.#socket.destroyed) return;
        // `bytes` is empty only if its buffer was detached meanwhile. Writing it would crash.
        if (bytes.length === 0) return this.close();
        this.#socket.write(bytes, (error) => {
          if (error) this.#failure ??= BROKEN;
          settle();
        });
      });
    });
  }

  closeWrite(): Promise<void> {
    if (this.#failure !== undefined) return Promise.reject(broken(this.#failure));
    return new Promise((resolve) => this.#socket.end(() => resolve()));
  }

  close(): void {
    this.#fail("closed on this side");
    const socket = this.#socket;
    if (socket.destroyed) return;
    // With writes pending, close at once: a peer that stops reading would block a graceful close.
    if (this.#pendingWrites.size > 0) return void socket.destroy();
    // A plain connection that has sent nothing is closed at once too. A graceful close takes
    // several turns, in which refused connections could use up all file descriptors.
    if (!this.#hasWritten && this.alpn === undefined) return void socket.destroy();
    socket.destroySoon();
    const deadline = setTimeout(() => socket.destroy(), limits.lingerTimeoutMs);
    socket.once("close", () => clearTimeout(deadline));
  }

  #arrived(bytes: Uint8Array): void {
    const reader = this.#reader;
    this.#reader = undefined;
    this.#hadLongInput ||= bytes.length >= KEPT_BYTES_MIN;
    if (reader !== undefined && bytes.length <= reader.buffer.length) {
      reader.buffer.set(bytes);
      const count = bytes.length;
      freeReadBuffer(bytes);
      return reader.resolve(count);
    }
    this.#unreadBytes += bytes.length;
    if (bytes.length >= KEPT_BYTES_MIN) {
      this.#unread.push(bytes);
    } else {
      this.#unread.push(new Uint8Array(bytes));
      freeReadBuffer(bytes);
    }
    reader?.resolve(this.#take(reader.buffer));
    if (this.#unreadBytes >= UNREAD_BYTES_MAX) {
      this.#paused = true;
      stopReading(this.#socket);
    }
  }

  #take(buffer: Uint8Array): number {
    let filled = 0;
    while (filled < buffer.length && this.#unread.length > 0) {
      const next = this.#unread[0] as Uint8Array;
      const part = next.subarray(0, buffer.length - filled);
      buffer.set(part, filled);
      filled += part.length;
      if (part.length === next.length) this.#unread.shift();
      else this.#unread[0] = next.subarray(part.length);
    }
    this.#unreadBytes -= filled;
    if (this.#paused && this.#unreadBytes < UNREAD_BYTES_MAX && !this.#ended) {
      this.#paused = false;
      resumeReading(this.#socket);
    }
    return filled;
  }

  #end(): void {
    this.#ended = true;
    stopReading(this.#socket); // the other side can go on sending after the end of TLS
    this.#reader?.resolve(null);
    this.#reader = undefined;
  }

  #fail(reason: string): void {
    this.#failure ??= reason;
    this.#reader?.reject(broken(this.#failure));
    this.#reader = undefined;
  }
}

function broken(reason: string): NetworkError {
  return new NetworkError("reset", reason);
}

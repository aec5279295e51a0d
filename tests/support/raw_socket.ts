/** One side of a connection, on which a test decides when each byte leaves, also those of TLS. */

import { connect, type Socket } from "node:net";
import { Duplex } from "node:stream";
import * as tls from "node:tls";
import { type Address, concat } from "../../src/base/mod.ts";
import { makeSocketSafeToDestroy } from "../../src/server/platform/workarounds/sockets.ts";

/** Of longer answers only the beginning is kept. */
const KEPT_BYTES_MAX = 64 * 1024;

export class RawSocket {
  readonly tcp: Socket;
  #tls: tls.TLSSocket | undefined;
  /** Where the runtime's TLS reads from. */
  #encrypted: Duplex | undefined;
  #isSecure = false;
  #isEnded = false;
  #unsent: Uint8Array[] = [];
  #received: Uint8Array = new Uint8Array(0);
  #changed: (() => void) | undefined;

  constructor(tcp: Socket) {
    this.tcp = tcp;
    makeSocketSafeToDestroy(tcp);
    tcp.setNoDelay(true);
    tcp.on(
      "data",
      (bytes: Uint8Array) => this.#encrypted ? this.#encrypted.push(bytes) : this.#keep(bytes),
    );
    tcp.on("connect", () => this.#changed?.());
    for (const event of ["end", "close"]) {
      tcp.on(event, () => {
        this.#isEnded = true;
        this.#changed?.();
      });
    }
    tcp.on("close", () => this.#tls?.destroy());
  }

  static async dial({ host, port }: Address, localAddress?: string): Promise<RawSocket> {
    const socket = new RawSocket(connect({ host, port, localAddress, allowHalfOpen: true }));
    await socket.#until(() => !socket.tcp.connecting);
    return socket;
  }

  /** Whether the other side has closed the connection. */
  get isEnded(): boolean {
    return this.#isEnded;
  }

  /** Begins TLS as a client that accepts any server. Returns its first message, unsent. */
  hello(options: tls.ConnectionOptions = {}): Promise<Uint8Array> {
    const socket = this.#encrypted = new Duplex({
      read: () => {},
      write: (bytes, _, done) => {
        this.#unsent.push(new Uint8Array(bytes));
        this.#changed?.();
        done();
      },
    });
    socket.on("error", () => {});
    this.#tls = tls.connect({ ...options, socket, rejectUnauthorized: false })
      .on("secureConnect", () => {
        this.#isSecure = true;
        this.#changed?.();
      })
      .on("data", (bytes: Uint8Array) => this.#keep(bytes))
      .on("error", () => this.tcp.destroy());
    return this.#takeUnsent();
  }

  /** Waits for the answer to `hello`. Returns the bytes that finish the handshake, unsent. */
  async finish(): Promise<Uint8Array> {
    await this.#until(() => this.#isSecure);
    return await this.#takeUnsent();
  }

  /** The bytes that carry `plain`, unsent. It may have 32 KiB. */
  async encode(plain: Uint8Array): Promise<Uint8Array> {
    if (this.#tls === undefined) return plain;
    this.#nudge();
    this.#tls.write(plain);
    return await this.#takeUnsent();
  }

  /** The alert that ends TLS, unsent. */
  async closeNotify(): Promise<Uint8Array> {
    this.#nudge();
    this.#tls?.end();
    await new Promise((resolve) => setTimeout(resolve, 0));
    this.#nudge();
    return await this.#takeUnsent();
  }

  /** Resolves when the system has taken the bytes, or the connection is closed. */
  send(bytes: Uint8Array): Promise<void> {
    if (bytes.length === 0 || this.tcp.destroyed) return Promise.resolve();
    return new Promise((resolve) => {
      this.tcp.once("close", resolve).write(bytes, () => {
        this.tcp.off("close", resolve);
        resolve();
      });
    });
  }

  /** The first `count` bytes that have arrived, decrypted. Rejects if the connection ends before. */
  async received(count: number): Promise<Uint8Array> {
    await this.#until(() => this.#received.length >= count);
    return this.#received.subarray(0, count);
  }

  /** On a stream, Deno 2.7 completes a write and passes on an alert only when something arrives. */
  #nudge(): void {
    type Stream = { readBuffer?(bytes: Uint8Array): void };
    const socket = this.#tls as { _handle?: { _parent?: Stream } } | undefined;
    socket?._handle?._parent?.readBuffer?.(new Uint8Array(0));
  }

  #keep(bytes: Uint8Array): void {
    if (this.#received.length < KEPT_BYTES_MAX) this.#received = concat([this.#received, bytes]);
    this.#changed?.();
  }

  async #takeUnsent(): Promise<Uint8Array> {
    await this.#until(() => this.#unsent.length > 0);
    return concat(this.#unsent.splice(0));
  }

  async #until(holds: () => boolean): Promise<void> {
    while (!holds()) {
      if (this.#isEnded) throw new Ended();
      await new Promise<void>((resolve) => this.#changed = resolve);
    }
  }
}

/** The other side has closed the connection. */
export class Ended extends Error {}

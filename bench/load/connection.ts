/** For protocols in which all clients of a node share one connection, without waiting for each other. */

import { OutputBuffer } from "./output_buffer.ts";
import type { Protocol, Session } from "./session.ts";
import type { Socket } from "./socket.ts";

/** Large enough to receive many answers in one read. */
const INPUT_BYTES = 1024 * 1024;

/** Uses TLS if it gets the certificate of an authority. */
export async function connectTo(
  port: number,
  { ca, alpn }: { ca: string | undefined; alpn: "h2" | "http/1.1" },
): Promise<Socket> {
  const hostname = "127.0.0.1";
  const tcp = await Deno.connect({ hostname, port });
  tcp.setNoDelay(true);
  if (ca === undefined) return tcp;
  return await Deno.startTls(tcp, { hostname, caCerts: [ca], alpnProtocols: [alpn] });
}

export abstract class Connection {
  protected readonly output: OutputBuffer;
  protected readonly input = new Uint8Array(INPUT_BYTES);
  protected readonly view = new DataView(this.input.buffer);
  readonly #tcp: Socket;
  #ended: string | null = null;

  protected constructor(tcp: Socket, opening: Uint8Array) {
    this.#tcp = tcp;
    this.output = new OutputBuffer(tcp, (reason) => this.close(reason));
    this.output.append(opening);
    void this.#receive();
  }

  /** Why the connection has ended, or null while it is open. */
  get ended(): string | null {
    return this.#ended;
  }

  close(reason = "closed"): void {
    if (this.#ended !== null) return;
    this.#ended = reason;
    this.#tcp.close();
    this.fail(reason);
  }

  /** Processes all complete answers in `input`, and returns the position after them. */
  protected abstract takeAll(filled: number): number;

  /** Ends all requests that have no answer yet. */
  protected abstract fail(reason: string): void;

  async #receive(): Promise<void> {
    try {
      for (let filled = 0;;) {
        const count = await this.#tcp.read(this.input.subarray(filled));
        if (count === null) throw new Error("closed by the node");
        filled += count;
        const taken = this.takeAll(filled);
        this.input.copyWithin(0, taken, filled);
        filled -= taken;
      }
    } catch (error) {
      this.close(error instanceof Error ? error.message : String(error));
    }
  }
}

export type Connect<C> = () => Promise<C>;
export type Place = {
  readonly port: number;
  readonly valueBytes: number;
  readonly token?: string | undefined;
};

/** A connection to each node, which is reopened when it has ended. */
export class SharedProtocol<C extends Connection> implements Protocol {
  readonly #connections = new Map<number, Promise<C>>();
  readonly #open: (port: number) => Promise<C>;
  readonly #session: (connect: Connect<C>, place: Place) => Session;

  constructor(
    open: (port: number) => Promise<C>,
    session: (connect: Connect<C>, place: Place) => Session,
  ) {
    this.#open = open;
    this.#session = session;
  }

  session(port: number, valueBytes: number): Session {
    return this.#session(() => this.#connection(port), { port, valueBytes });
  }

  close(): void {
    for (const connection of this.#connections.values()) {
      connection.then((open) => open.close(), () => {});
    }
  }

  async #connection(port: number): Promise<C> {
    const known = this.#connections.get(port);
    const open = await known?.catch(() => undefined);
    if (open?.ended === null) return open;
    // Only the first client that notices the end reconnects.
    if (this.#connections.get(port) === known) this.#connections.set(port, this.#open(port));
    return await this.#connections.get(port) as C;
  }
}

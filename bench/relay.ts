/** Forwards connections between two ports of 127.0.0.1 with a delay, as a distant network would. */

const hostname = "127.0.0.1";
const CHUNK_BYTES = 64 * 1024;
/** If so many chunks are on their way in one direction, the relay stops reading. */
const CHUNKS_MAX = 1024;

type Route = { readonly from: number; readonly to: number; readonly roundTripMs: number };

export class Relay {
  /** The timers of the runtime are a millisecond late or more, which would double a short delay. */
  readonly #libc = Deno.dlopen("libc.so.6", {
    usleep: { parameters: ["u32"], result: "i32", nonblocking: true },
  });
  readonly #route: Route;
  readonly #listener: Deno.TcpListener;
  readonly #served: Promise<void>;

  constructor(route: Route) {
    this.#route = route;
    this.#listener = Deno.listen({ hostname, port: route.from });
    this.#served = this.#serve();
  }

  /** Stops listening, and resolves when the nodes have closed their connections. */
  async close(): Promise<void> {
    this.#listener.close();
    await this.#served;
    this.#libc.close();
  }

  async #serve(): Promise<void> {
    const links = new Set<Promise<unknown>>();
    for await (const caller of this.#listener) {
      // The caller of a node that is down sees its connection end.
      const link: Promise<unknown> = this.#link(caller).catch(() => {}).then(() =>
        links.delete(link)
      );
      links.add(link);
    }
    await Promise.all(links);
  }

  async #link(accepted: Deno.TcpConn): Promise<void> {
    using caller = accepted;
    using called = await Deno.connect({ hostname, port: this.#route.to });
    await Promise.allSettled([this.#forward(caller, called), this.#forward(called, caller)]);
  }

  /** Goes on reading while earlier chunks wait, so that their delays do not add up. */
  async #forward(from: Deno.TcpConn, to: Deno.TcpConn): Promise<void> {
    to.setNoDelay(true);
    const buffer = new Uint8Array(CHUNK_BYTES);
    const queue = new WritableStream<{ bytes: Uint8Array; dueAt: number }>(
      {
        write: async ({ bytes, dueAt }) => {
          const micros = Math.ceil((dueAt - performance.now()) * 1000);
          if (micros > 0) await this.#libc.symbols.usleep(micros);
          for (let sent = 0; sent < bytes.length;) sent += await to.write(bytes.subarray(sent));
        },
        close: () => to.closeWrite(),
      },
      { highWaterMark: CHUNKS_MAX },
    ).getWriter();
    for (let count; (count = await from.read(buffer).catch(() => null)) !== null;) {
      const dueAt = performance.now() + this.#route.roundTripMs / 2;
      // A failed write also rejects `ready` and `close`.
      queue.write({ bytes: buffer.slice(0, count), dueAt }).catch(() => {});
      await queue.ready;
    }
    await queue.close();
  }
}

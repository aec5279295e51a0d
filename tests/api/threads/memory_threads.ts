/** Two client threads inside of this thread, in virtual time. They take connections in turn. */

import {
  type HttpOptions,
  type HttpServer,
  serveHttpInThreads,
  serveInThread,
} from "../../../src/api/mod.ts";
import {
  type Channel,
  concat,
  type Connection,
  lengthOf,
  type Listener,
} from "../../../src/base/mod.ts";
import { SeededRandom } from "../../support/seeded_random.ts";
import type { VirtualClock } from "../../support/virtual_clock.ts";

export class MemoryThreads {
  readonly failures: string[] = [];
  /** What all threads have sent to each other. */
  copiedBytes = 0;
  /** No message arrives any more. */
  isHung = false;
  readonly #clock: VirtualClock;

  constructor(clock: VirtualClock) {
    this.#clock = clock;
  }

  readonly serve = async (options: HttpOptions): Promise<HttpServer> => {
    const clock = this.#clock;
    const network = sharing(options.network);
    const server = serveHttpInThreads(options, {
      count: 2,
      random: new SeededRandom(4),
      onFailure: (reason) => this.failures.push(reason),
      start: (settings) => {
        const [own, channel] = this.#channels();
        serveInThread({ channel, clock, settings, network: () => network });
        return own;
      },
    });
    await clock.settle();
    return await server;
  };

  #channels(): [Channel, Channel] {
    const receivers: ((message: Uint8Array) => void)[] = [];
    const side = (own: number): Channel => ({
      send: (pieces) => {
        const message = concat(pieces);
        this.copiedBytes += lengthOf(pieces);
        if (!this.isHung) this.#clock.soon(() => receivers[1 - own]?.(message));
      },
      receive: (onMessage) => receivers[own] = onMessage,
      close: () => receivers.length = 0,
    });
    return [side(0), side(1)];
  }
}

function sharing(network: HttpOptions["network"]): HttpOptions["network"] {
  const accepts: ((connection: Connection) => void)[] = [];
  let listener: Promise<Listener> | undefined;
  let count = 0;
  return {
    listen(address, accept, counters) {
      accepts.push(accept);
      return listener ??= network.listen(
        address,
        (one) => accepts[count++ % accepts.length]?.(one),
        counters,
      );
    },
  };
}

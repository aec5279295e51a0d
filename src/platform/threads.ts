/** The Threads port, implemented with workers. */

import type { Channel, Threads } from "../base/mod.ts";
import { newRings, RingChannel, type Rings } from "./ring_channel.ts";

type Start<Setup> = { readonly rings: Rings; readonly setup: Setup };

/** Whether this code runs in another thread than the main one. */
export const isThread = "WorkerGlobalScope" in globalThis;

/**
 * Threads that run the module at `url`, which must call {@link threadStarted}. Undefined on systems
 * other than Linux, because they do not spread the connections of a port over its listeners.
 */
export function threadsRunning(url: string): Threads | undefined {
  if (Deno.build.os !== "linux") return undefined;
  return {
    start(setup, onFailure): Channel {
      const [own, rings] = newRings();
      const worker = new Worker(url, { type: "module", name: "clients" });
      worker.onerror = (event) => {
        event.preventDefault();
        onFailure(event.message);
      };
      worker.postMessage({ rings, setup } satisfies Start<unknown>);
      const channel = new RingChannel(own);
      return {
        send: (pieces) => channel.send(pieces),
        receive: (onMessage) => channel.receive(onMessage),
        close: () => {
          channel.close();
          worker.terminate();
        },
      };
    },
  };
}

/** In a new thread: calls `run` with what was given to `Threads.start`. */
export function threadStarted<Setup>(run: (channel: Channel, setup: Setup) => void): void {
  globalThis.addEventListener("message", (event) => {
    const { rings, setup } = (event as MessageEvent<Start<Setup>>).data;
    run(new RingChannel(rings), setup);
  });
}

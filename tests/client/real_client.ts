/** Clients of a cluster in memory, whose requests a test can delay, change or lose. */

import { type Fetch, KevaClient, type TestCluster } from "../../src/mod.ts";

export type Intercept = (
  request: { readonly method: string; readonly url: string; readonly signal: AbortSignal },
  send: () => Promise<Response>,
) => Promise<Response>;

export function clientOf(cluster: TestCluster, intercept: Intercept = (_, send) => send()) {
  const fetch: Fetch = (input, init = {}) => {
    const request = { method: String(init.method), url: String(input) };
    const send = () => cluster.node("n1").fetch(input, init);
    return intercept({ ...request, signal: init.signal as AbortSignal }, send);
  };
  return new KevaClient({ endpoints: ["n1:2"], fetch, discover: false, timeoutMs: 60_000 });
}

/** No answer, as from a frozen node. */
export function silence(signal: AbortSignal): Promise<never> {
  return new Promise((_, reject) => {
    if (signal.aborted) reject(signal.reason);
    signal.addEventListener("abort", () => reject(signal.reason));
  });
}

export function textOf(bytes: Uint8Array | undefined): string {
  return new TextDecoder().decode(bytes);
}

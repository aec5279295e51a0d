/**
 * Keeps requests to discovered addresses within the cluster. The address of a member that is gone
 * may pass to a node of another cluster, which refuses requests that name ours.
 */

import { type Endpoint, urlOf } from "./endpoint.ts";

export class OwnCluster {
  readonly #given: readonly string[];
  /** The unique id of the cluster. */
  #origin: string | undefined;

  constructor(given: readonly Endpoint[]) {
    this.#given = given.map((endpoint) => `${urlOf(endpoint)}/`);
  }

  isGiven(url: string): boolean {
    return this.#given.some((given) => url.startsWith(given));
  }

  /** A restore changes the id. Only the given endpoints are believed about that. */
  learn(origin: string | null | undefined, source: Endpoint): void {
    if (!origin) return;
    if (this.#origin === undefined || this.isGiven(`${urlOf(source)}/`)) this.#origin = origin;
  }

  /** With the result, a node of another cluster looks like an address where nothing listens. */
  confine(send: typeof fetch): typeof fetch {
    return async (input, init) => {
      if (this.#origin === undefined || this.isGiven(String(input))) return await send(input, init);
      const others = Object.fromEntries(new Headers(init?.headers));
      const headers = { ...others, "keva-origin": this.#origin };
      const response = await send(input, { ...init, headers });
      if (response.status !== 421 || !response.headers.has("keva-origin")) return response;
      await response.body?.cancel();
      throw new TypeError("another cluster answers there", { cause: { code: "ECONNREFUSED" } });
    };
  }
}

/**
 * Refuses a list of endpoints that leads to two clusters, such as one and its restored copy. They
 * accept the same tokens, so a client would use whichever answers first.
 */

import { pause } from "../deadline.ts";
import { KevaError } from "../error.ts";
import type { CallOptions, EndpointList } from "../types.ts";

/** How long the first answer is waited for, and then the others. A node may be down or frozen. */
const [FIRST_MS, OTHERS_MS] = [1_000, 250];

type Client = { endpoints(options: CallOptions): Promise<EndpointList> };

/** `clients` has one client for each endpoint. Those that fail or are late are not compared. */
export async function requireOneOrigin(clients: ReadonlyMap<string, Client>): Promise<void> {
  const ending = new AbortController();
  const { signal } = ending;
  const endAfter = (ms: number) => void pause(ms, signal).then(() => ending.abort());
  endAfter(FIRST_MS + OTHERS_MS);
  const answers = await Promise.allSettled([...clients].map(async ([endpoint, client]) => {
    const { origin } = await client.endpoints({ signal });
    endAfter(OTHERS_MS);
    return { endpoint, origin };
  }));
  ending.abort();
  const [first, ...others] = answers.flatMap((one) =>
    one.status === "fulfilled" && one.value.origin ? one.value : []
  );
  const other = others.find(({ origin }) => origin !== first?.origin);
  if (other === undefined) return;
  throw new KevaError({
    code: "badEndpoint",
    effect: "none",
    message: `${first?.endpoint} and ${other.endpoint} belong to different clusters`,
    next: "Name only the nodes of one.",
  });
}

/**
 * Refuses a list of endpoints that leads to two clusters, such as one and its restored copy. They
 * accept the same tokens, so a command would use whichever answers first.
 */

import { type Clock, usageError } from "../../base/mod.ts";
import type { KevaClient } from "../../client/mod.ts";

/** A node that takes longer is not compared. The command itself reports it, if it needs it. */
const WAIT_MS = 1_000;

export async function requireOneOrigin(
  urls: readonly string[],
  { clientOf, clock }: { readonly clientOf: (url: string) => KevaClient; readonly clock: Clock },
): Promise<void> {
  const ending = new AbortController();
  const timer = clock.after(WAIT_MS, () => ending.abort());
  const answers = urls.map(async (url) => {
    const { origin, endpoints } = await clientOf(url).endpoints({ signal: ending.signal });
    if (!origin) throw new Error(`${url} does not tell its cluster`);
    return { url, origin, endpoints };
  });
  try {
    const first = await new Promise<Awaited<typeof answers[0]> | undefined>((resolve) => {
      const all = answers.map((answer) => answer.then(resolve));
      void Promise.allSettled(all).then(() => resolve(undefined));
    });
    if (first === undefined) return;
    // Usually the first answer lists all others as members, so a node that is down delays nothing.
    const isListed = (url: string) => first.endpoints.includes(new URL(url).host);
    for (const answer of answers.filter((_, at) => !isListed(urls[at] as string))) {
      const other = await answer.catch(() => first);
      if (other.origin === first.origin) continue;
      throw usageError(
        `${first.url} and ${other.url} belong to different clusters; name only the nodes of one`,
      );
    }
  } finally {
    timer.cancel();
    ending.abort();
  }
}

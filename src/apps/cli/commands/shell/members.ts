/** Follows the members while a shell is open, because each line connects only for a moment. */

import { CommandError } from "../../../../base/mod.ts";
import type { Context } from "../../context.ts";
import { LastingConnection } from "../../connect/lasting.ts";
import { KevaError } from "../../../../client/mod.ts";

const TIMEOUT_SECONDS = 5;

/** Returns `shellClientFor` for the context of the lines. Only they report problems. */
export async function followMembers(outer: Context): Promise<Context["shellClientFor"]> {
  const context = { ...outer, stderr: { ...outer.stderr, write: () => {} } };
  try {
    const { client } = await LastingConnection.open(context, { timeout: TIMEOUT_SECONDS });
    const own = client.knownEndpoints.join();
    const ending = new AbortController();
    // The first call starts the search for the members.
    const asking = client.endpoints({ signal: ending.signal }).catch(() => {});
    context.finishing?.push(async () => {
      ending.abort();
      await asking;
    });
    return (endpoints) => endpoints.join() === own ? client : undefined;
  } catch (error) {
    if (error instanceof CommandError || error instanceof KevaError) return undefined;
    throw error;
  }
}

/** Keeps a long download going while nodes restart, even if the command has only one endpoint. */

import { sleep, unlessAborted } from "../../../base/mod.ts";
import { type KevaClient, KevaError } from "../../../client/mod.ts";
import type { Context } from "../context.ts";
import { printNotice } from "../io/messages.ts";
import { type ClusterConnectionSettings, connectTo } from "./connect.ts";

/** A rolling restart may break the download at one node after the other. */
const BREAKS_MAX = 5;
const RESTART_MS_MAX = 60_000;
const RETRY_MS = 500;

/**
 * Calls `download` again after a failure that may pass, for up to a minute after it has last called
 * `onData`. One that has never had data fails at once, because its endpoint is probably wrong.
 */
export async function throughRestarts<T>(
  context: Context,
  { target, signal, client = connectTo(context, target) }: {
    readonly target: ClusterConnectionSettings;
    readonly signal: AbortSignal;
    /** It is kept as long as possible, because it knows which endpoints are silent. */
    readonly client?: KevaClient;
  },
  download: (keva: KevaClient, onData: () => void) => Promise<T>,
): Promise<T> {
  const { clock } = context.ports;
  let { token } = target;
  for (let [breaks, waitsUntil] = [0, -Infinity];;) {
    let hasData = false;
    try {
      return await download(client, () => hasData = true);
    } catch (error) {
      if (!(error instanceof KevaError)) throw error;
      // A node makes a new operator token at each start.
      const newest = target.isOperator && error.status === 401 && target.stored?.token?.();
      if (newest && newest.reveal() !== token?.reveal()) {
        token = newest;
        client = connectTo(context, { ...target, token });
        continue;
      }
      if (!error.isTemporary) throw error;
      if (hasData ? ++breaks === BREAKS_MAX : clock.now() >= waitsUntil) throw error;
      if (hasData) {
        printNotice(context, `trying again for up to a minute: ${error.message}`);
        waitsUntil = clock.now() + RESTART_MS_MAX;
      } else await unlessAborted(sleep(clock, RETRY_MS), signal);
    }
  }
}

/** A watch of the members that reconnects when its connection breaks. */

import { pause } from "./deadline.ts";
import { KevaError } from "./error.ts";
import { fieldsOf } from "./event_stream.ts";
import type { Transport } from "./transport.ts";
import type { MemberUpdate } from "./types.ts";
import { mayRecover, type StreamRequest, WatchConnection } from "./watch.ts";

const PAUSE_MS = 250;

export async function* watchMembers(
  transport: Transport,
  options: Omit<StreamRequest, "target">,
): AsyncGenerator<MemberUpdate, void, void> {
  const { signal } = options;
  for (let isFirst = true; signal?.aborted !== true; isFirst = false) {
    const connection = new WatchConnection(transport, { ...options, target: "/v1/members/watch" });
    try {
      yield* connection.events(
        {},
        ({ event, data }) => event === "members" ? fieldsOf(data) as MemberUpdate : null,
      );
    } catch (error) {
      if (signal?.aborted) return;
      if (error instanceof KevaError && (isFirst || !mayRecover(error))) throw error;
    } finally {
      connection.end();
    }
    await pause(PAUSE_MS, signal);
  }
}

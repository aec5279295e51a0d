/** Waits for the removal of a member, for which a node gets only a part of the call's timeout. */

import { Deadline, pause } from "../deadline.ts";
import type { MemberList, Removal } from "../types.ts";

const POLL_MS = 200;

type Wait = {
  readonly members: (signal: AbortSignal) => Promise<MemberList>;
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
};

/** It only reads while it waits, because a second request could remove the next member of that name. */
export async function awaitRemoval<T extends Removal>(request: Promise<T>, wait: Wait): Promise<T> {
  const deadline = new Deadline(wait.timeoutMs, wait.signal);
  try {
    const removal = await request;
    while (removal.isComplete === false && !deadline.signal.aborted) {
      // An error of this read is dropped, because it would hide that the removal is stored.
      const list = await wait.members(deadline.signal).catch(() => undefined);
      if (list?.members.every(({ id }) => id !== removal.name)) {
        const voters = list.members.filter(({ role }) => role === "voter").map(({ id }) => id);
        return { ...removal, isComplete: true, voters };
      }
      await pause(POLL_MS, deadline.signal);
    }
    return removal;
  } finally {
    deadline.clear();
  }
}

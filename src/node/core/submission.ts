/** A command that waits for its outcome. */

import type { ForwardedWriteReply } from "./reply.ts";

export type SubmittedCommand = {
  /** The encoded command. The leader writes a timestamp into these bytes before logging them. */
  readonly command: Uint8Array;
  /** The largest possible size of the command's outcome. Absent if the outcome is small. */
  readonly outcomeBytesMax?: number;
  /** When the write times out, in milliseconds of the node's monotonic clock. */
  readonly deadlineAt: number;
  /** Called once with the outcome, or with "notLeader" if nothing was done with the command. */
  readonly settle: (reply: ForwardedWriteReply) => void;
};

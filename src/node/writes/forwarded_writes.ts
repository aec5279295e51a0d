/**
 * The commands of a frame that another node has forwarded to this one.
 */

import { err, type Result } from "../../base/mod.ts";
import { checkCommand, type Outcome } from "../../kv/mod.ts";
import type { Forward } from "../../peers/mod.ts";
import { encodeReplies, type Reply } from "./reply.ts";
import type { Submission } from "./submission.ts";
import type { Failure } from "../types.ts";

export type ForwardOptions = {
  readonly nowMs: number;
  /** The highest level that this node supports. */
  readonly levelMax: number;
  /** Called once, with the replies to all commands, when the last of them is settled. */
  readonly send: (replies: Uint8Array[]) => void;
};

export function forwardedWrites(
  { commands, deadlineMs }: Forward,
  { nowMs, levelMax, send }: ForwardOptions,
): Submission[] {
  const replies: Reply[] = new Array(commands.length);
  let open = commands.length;
  const submissions = commands.map((command, position): Submission => ({
    command,
    deadlineAt: nowMs + deadlineMs,
    settle(reply) {
      replies[position] = reply;
      if (--open === 0) send(encodeReplies(replies));
    },
  }));
  return submissions.filter((submission) => isReadable(submission, levelMax));
}

/** All nodes must be able to apply an entry, so an unreadable command must not reach the log. */
function isReadable({ command, settle }: Submission, levelMax: number): boolean {
  const problem = checkCommand(command, levelMax);
  if (problem !== null) settle(unreadable(problem));
  return problem === null;
}

function unreadable(reason: string): Result<Outcome, Failure> {
  return err({
    code: "leaderChanged",
    effect: "none",
    reason: `the leader cannot read the forwarded command: ${reason}`,
    leader: null,
  });
}

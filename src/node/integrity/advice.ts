/** Advice for operators, shown when a node must not be restarted with its data directory. */

import { shellWord } from "../../base/mod.ts";
import type { LogDamage } from "../../consensus/raft/mod.ts";
import type { NodeOptions } from "../core/options.ts";

export const FORK_RUNBOOK = '"Nodes have different histories" in docs/runbooks.md';

/** The part of an error message that says how to save writes that only this node may have. */
export function logForkAdviceText(node: NodeOptions): string {
  return `${node.self} keeps its data, which ${
    recoverCommandLineText(node)
  } saves while it is stopped; ` +
    `see ${FORK_RUNBOOK}`;
}

function recoverCommandLineText({ directory }: NodeOptions): string {
  return `"keva recover ${shellWord(directory)} --to FILE.snap"`;
}

export function damageAdviceText(node: NodeOptions, damage: LogDamage | "clone"): string {
  const { self } = node;
  const remedies = {
    forked: logForkAdviceText(node),
    // This node runs on a copy of a running member's data directory. The advice omits `member
    // replace`, because that command would remove the healthy original.
    clone: "leave the original as it is, and do not start this copy again",
    // This directory lacks acknowledged entries, but is worth keeping: if all nodes were restored
    // from copies, it may still be the newest one.
    lost: `with this data directory ${self} could make the cluster lose writes, so keep it ` +
      `aside (${recoverCommandLineText(node)} saves its writes); if the other nodes have a ` +
      `leader, run "keva member replace ${shellWord(self)}", and ` +
      'otherwise see "A node has stopped for good" in docs/runbooks.md',
  };
  return remedies[damage];
}

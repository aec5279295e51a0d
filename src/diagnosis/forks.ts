/** The rule about nodes whose histories contradict each other. They may have stopped since. */

import { listText } from "../base/mod.ts";
import type { Topology } from "./topology.ts";
import type { Finding } from "./types.ts";

const RUNBOOK = '"Nodes have different histories" in docs/runbooks.md';
const CAUSE = "Data directories were restored from copies of different ages, or were lost";

export function forkFindings({ members, leader }: Topology): Finding[] {
  // Each side reports the other one. The side with the leader is the one that goes on.
  const witnesses = members.filter(({ status }) => !leader || status?.leader === leader.id);
  const reported = witnesses.flatMap(({ status }) => status?.forks ?? []);
  const forks = [...new Map(reported.map((fork) => [fork.id, fork])).values()];
  if (leader === undefined) return forks.length === 0 ? [] : [undecided(forks.map(({ id }) => id))];
  return forks.map(({ id, index, commit }) => {
    const problem = `${id} has another history than the leader ${leader.id}`;
    const writes = commit >= index
      ? `Its entries from ${index} to ${commit} were committed, and the other nodes lack them.`
      : `The other nodes lack its entries from ${index} on.`;
    return {
      kind: "fork",
      severity: "critical",
      nodes: [id],
      problem,
      cause: `${CAUSE}. ${writes} It serves no clients, and keeps its files.`,
      fix: `Save its writes before you replace it; see ${RUNBOOK}. While it is stopped:`,
      command: "keva recover DATA_DIRECTORY --to saved.snap",
      runOn: id,
      brief: `${problem}, and may have writes that the others lack; see ${RUNBOOK}`,
    };
  });
}

function undecided(nodes: string[]): Finding {
  const problem = `the history of ${listText(nodes.sort())} contradicts that of another node`;
  return {
    kind: "fork",
    severity: "critical",
    nodes,
    problem,
    cause: `${CAUSE}. No history has a majority, and all nodes keep their files.`,
    fix:
      "Start any missing nodes, so that a majority can decide. If all run, stop those of the side " +
      `that you give up. "keva recover" saves the writes of a stopped node; see ${RUNBOOK}.`,
    brief: `${problem}; see ${RUNBOOK}`,
  };
}

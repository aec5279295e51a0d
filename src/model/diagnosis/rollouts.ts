/** The rule about rollouts of `keva run --one-at-a-time`. */

import { shellWord } from "../../base/mod.ts";
import type { Finding, Member } from "./types.ts";

export function rolloutFindings(leader: Member | undefined): Finding[] {
  return (leader?.status?.haltedRollouts ?? []).map((folder) => ({
    kind: "haltedRollout",
    severity: "warning",
    nodes: [],
    problem: `the rollout ${folder} is halted`,
    cause: "An instance has not become ready with new variables, or has ended during its turn. " +
      "The other instances keep their old variables.",
    fix: `Correct the change. If it is right, delete the key ${folder}unproven. This names the ` +
      "instance and the variables:",
    command: `keva list ${shellWord(folder)} --values`,
  }));
}

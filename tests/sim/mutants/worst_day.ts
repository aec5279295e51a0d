/** Mistakes that only show when the operator makes one too. */

import type { Mutant } from "./mutant.ts";

function of(file: string): Pick<Mutant, "file" | "net" | "scenario"> {
  return { file: `src/${file}`, net: "sim", scenario: "worstDay" };
}

export const WORST_DAY_MUTANTS: readonly Mutant[] = [
  {
    name: "worst-day-backups-known-by-name",
    story: "A cluster takes all backups with its name for its own.",
    ...of("storage/backup/keep/keeper.ts"),
    find: " && backupId().startsWith(name.id);",
    replace: " && backupId() !== name.id + name.id;",
    expects: /the newest valid backup of a cluster is gone/,
  },
  {
    name: "worst-day-joined-node-founds",
    story: "A restored node that had joined founds a cluster of its own.",
    ...of("consensus/members/restored.ts"),
    find: "if (!isOfJoinedNode && !isInPlace(own)) return ok(listed);",
    replace: "return ok(listed);",
    expects: /a write in a second cluster/,
  },
  {
    name: "worst-day-predecessor-not-told",
    story: "A restored cluster does not stop the nodes of the old one.",
    ...of("node/members/other_cluster.ts"),
    find: "return clusterReplacedNotice(predecessor);",
    replace: "return null;",
    expects: /a write in a second cluster/,
  },
  {
    name: "worst-day-damage-forgotten",
    story: "A node that has halted because of lost entries starts again.",
    ...of("storage/directory/directory.ts"),
    find: "if (!mayRun.ok) return mayRun;",
    replace: "",
    expects: /never: one cluster of/,
  },
  {
    name: "worst-day-late-removal",
    story: "A removal acts on a member that has joined after it was sent.",
    ...of("node/members/changes.ts"),
    find:
      "if (hasTarget && invitationChangedSince(registry, name, asOf)) return newerThanRequest(name);",
    replace: "",
    expects: /is removed, which nobody has meant/,
  },
  {
    name: "worst-day-invitation-used-twice",
    story: "Two users who log in at the same moment both get a token.",
    ...of("api/service/auth/logins.ts"),
    find: "[LOGINS.isAt(name, login.revision)];",
    replace: "[];",
    expects: /has given two tokens/,
  },
  {
    name: "worst-day-successor-replaced",
    story: "A repeated replacement removes the successor.",
    ...of("node/members/changes.ts"),
    find: "if (!this.#isNewSuccessor(registry, entry)) return",
    replace: "return",
    expects: /is removed, which nobody has meant/,
  },
];

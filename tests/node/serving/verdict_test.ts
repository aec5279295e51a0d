import assert from "node:assert/strict";
import { type Cause, judgeServing } from "../../../src/node/serving/verdict.ts";

/** The columns are: inability, outage, what clients are told, departure, and the handover. */
const ROWS: [causes: Cause[], verdict: string][] = [
  [[], "- - - - stays"],
  [["drained"], "- drained drained drained hands"],
  [["drained", "leaving"], "- leaving leaving leaving hands"],
  [["stopping"], "- - stopping stopping stays"],
  [["stopping", "drained"], "- drained drained stopping hands"],
  [["oneVoter"], "- - oneVoter - stays"],
  [["stopping", "oneVoter"], "- - oneVoter - stays"],
  [["leaving", "left"], "left left left - hands"],
  [["drained", "wrongData"], "wrongData wrongData wrongData - hands"],
  [["wrongData", "forkLost"], "forkLost forkLost forkLost - stays"],
  [["joining", "cannotJoin"], "cannotJoin cannotJoin cannotJoin - stays"],
  [["otherReplicas", "disputed"], "disputed disputed disputed - stays"],
  [["secondCluster"], "secondCluster secondCluster secondCluster - stays"],
];

for (const [causes, expected] of ROWS) {
  Deno.test(`the verdict on [${causes}] is: ${expected}`, () => {
    const { inability, outage, forClients, departure, handsOver } = judgeServing(new Set(causes));
    const columns = [inability, outage, forClients, departure, handsOver ? "hands" : "stays"];
    assert.equal(columns.map((one) => one ?? "-").join(" "), expected);
  });
}

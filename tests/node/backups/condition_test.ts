import assert from "node:assert/strict";
import { type BackupCondition, backupConditionOf } from "../../../src/node/backups/condition.ts";

const ROWS: [facts: string, BackupCondition][] = [
  ["base", "sound"],
  ["base slow", "slow"],
  ["unseen slow", "unseen"],
  ["base gap slow", "gap"],
  ["unseen lost gap", "lost"],
  ["unseen lost atMaker", "unshared"],
  ["base failed lost", "failing"],
  ["base failed unconfirmed", "unshared"],
  ["unseen atMaker elsewhere failed", "separate"],
  ["base atMaker elsewhere", "sound"],
];

for (const [facts, condition] of ROWS) {
  Deno.test(`a continuous backup with [${facts}] is ${condition}`, () => {
    const has = (fact: string) => facts.split(" ").includes(fact);
    const missing = {
      isElsewhere: has("elsewhere"),
      isUnconfirmed: has("unconfirmed"),
      isLost: has("lost"),
      isAtMaker: has("atMaker"),
    };
    const own = {
      lacksBase: has("unseen"),
      hasFailed: has("failed"),
      hasGap: has("gap"),
      isSlow: has("slow"),
    };
    assert.equal(backupConditionOf({ ...own, missing }), condition);
  });
}

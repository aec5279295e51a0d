/** Mistakes in continuous backups and reverts. */

import type { Mutant } from "./mutant.ts";

function of(file: string): Pick<Mutant, "file" | "net" | "scenario"> {
  return { file: `src/${file}`, net: "sim", scenario: "undo" };
}

const WRITER = of("node/backups/change_writer.ts");

export const UNDO_MUTANTS: readonly Mutant[] = [
  {
    name: "changes-after-a-gap-called-restorable",
    story: "The changes after a gap count as restorable before a full backup has closed it.",
    ...WRITER,
    find: "base.revision >= run.since ? run :",
    replace: "base.revision >= 0 ? run :",
    expects: /is called restorable/,
  },
  {
    name: "failed-change-file-counted",
    story: "The entries of a change file that could not be stored are not written again.",
    ...WRITER,
    find: "    if (!saved.ok) return saved;\n",
    replace: "",
    expects: /is called restorable/,
  },
  {
    name: "changes-for-other-keys-kept",
    story: "No full backup follows changes that an earlier leader has encrypted for other keys.",
    ...WRITER,
    find: "keysId !== changes.keysId",
    replace: "keysId === changes.keysId && false",
    net: "tests/node/backups/continuous_test.ts",
    only: "changes for other keys are saved",
    expects: /AssertionError/,
  },
  {
    name: "changes-of-two-histories-mixed",
    story: "A cluster that was put back to older disks goes on under the same backup id.",
    ...of("node/backups/backup_id.ts"),
    find: "if (!hasOtherHistory(context, files)) return ok(false);\n  const id",
    replace: "if (state().level > 0) return ok(false);\n  const id",
    net: "tests/node/backups/continuous_test.ts",
    only: "older disks takes another id",
    expects: /AssertionError/,
  },
  {
    name: "changes-pruned-with-their-base",
    story: "Retention deletes the change file that has the entries right after a kept backup.",
    ...of("storage/backup/keep/retention.ts"),
    find: "({ last }) => last <= revision",
    replace: "({ last }) => last <= revision + 20",
    net: "tests/storage/backup/keep/retention_test.ts",
    only: "retention: ",
    expects: /AssertionError/,
  },
  {
    name: "revert-leaves-new-keys",
    story: "A revert does not delete the keys that had no item at the earlier revision.",
    ...of("api/service/history/revert.ts"),
    find: "(before !== null || after !== null)",
    replace: "before !== null",
    expects: /a revert to \d+ gives other items/,
  },
  {
    name: "revert-skips-what-it-must-overwrite",
    story: "A revert that was told to overwrite later changes leaves them.",
    ...of("api/service/history/revert.ts"),
    find: 'if (conflicts === "skip") return null;',
    replace: "return null;",
    expects: /a revert to \d+ gives other items/,
  },
];

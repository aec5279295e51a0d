/** Mistakes in how keys keep their types, and in large transactions. */

import type { Mutant } from "./mutant.ts";

function of(file: string): Pick<Mutant, "file" | "net" | "suits"> {
  return {
    file: `src/${file}`,
    net: "sim",
    suits: (swarm) => swarm.importsSettings && !swarm.damagesValues && !swarm.damagesFiles,
  };
}

export const SETTINGS_MUTANTS: readonly Mutant[] = [
  {
    name: "settings-kind-unchecked",
    story: "Any JSON may replace a boolean.",
    ...of("model/kept_type.ts"),
    find: "if (after === before)",
    replace: "if (after !== undefined)",
    expects: /judged by the wrong type/,
  },
  {
    name: "settings-type-dropped",
    story: "A write that fits is stored with its default type.",
    ...of("state/kv/executor.ts"),
    find: "if (typed.value !== put) mutations",
    replace: "if (typed.value === put) mutations",
    expects: /has lost its type|judged by the wrong type/,
  },
  {
    name: "settings-large-import-cut",
    story: "A transaction ends after as many steps as earlier format levels allow.",
    ...of("state/kv/commands/transaction.ts"),
    find: "of steps.entries()",
    replace: "of steps.slice(0, 1_100).entries()",
    expects: /half of an import/,
  },
];

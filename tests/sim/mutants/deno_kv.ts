/** Mistakes in what Deno KV needs of state machine and service. */

import { hasFaults, type Mutant } from "./mutant.ts";

function of(file: string): Pick<Mutant, "file" | "net" | "suits"> {
  return { file: `src/${file}`, net: "sim", suits: ({ counters }) => counters > 0 };
}

export const DENO_KV_MUTANTS: readonly Mutant[] = [
  {
    name: "deno-sum-forgets-value",
    story: "A sum stores its operand.",
    ...of("state/kv/commands/transaction.ts"),
    find: "item && draft.loadIfShort(item, BINARY_NUMBER_BYTES_MAX)",
    replace: "null",
    expects: /sums and keys differ/,
  },
  {
    name: "deno-stamp-of-earlier-entry",
    story: "A key gets the versionstamp of the write before.",
    ...of("state/kv/commands/transaction.ts"),
    find: "stampedKey(step.key, draft.revision)",
    replace: "stampedKey(step.key, draft.revision - 1)",
    expects: /wrong versionstamp/,
  },
  {
    name: "deno-stale-ranges",
    story: "Ranges are read without asking the leader.",
    ...of("api/service/service.ts"),
    find: "const failed = await linearize(this.#replica, this.#commands.deadline());",
    replace: "const failed = null;",
    suits: (swarm) =>
      swarm.counters > 0 && hasFaults(swarm, "slowNetwork") && swarm.safetyMs >= 24_000,
    expects: /a read of ranges has revision/,
  },
  {
    name: "deno-watch-misses-change",
    story: "A watch of keys reports only their first values.",
    ...of("api/service/watch/key_watch.ts"),
    find: "(item?.revision ?? 0) !== this.#revisions[at]",
    replace: "this.#revisions[at] === undefined",
    expects: /a watch is wrong about/,
  },
];

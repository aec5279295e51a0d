/** Mistakes in the index of the history, and in fetching it from other nodes. */

import { hasFaults, type Mutant } from "./mutant.ts";

const INDEXED: Pick<Mutant, "net" | "suits"> = {
  net: "sim",
  // Other readers of the past would notice the mistake first.
  suits: ({ limits, etcdClients, reverts }) =>
    limits.historyIndexFanout < 16 && limits.historyBlockBytes <= 1_000 &&
    limits.historyBytes > 50_000 && etcdClients === 0 && !reverts,
};

export const HISTORY_MUTANTS: readonly Mutant[] = [
  {
    name: "index-merge-keeps-the-later-change",
    story: "A merge of runs keeps the item that a key's last change replaced, and not its first.",
    file: "src/state/kv/history/index/runs.ts",
    ...INDEXED,
    find: "of inputs) sorter.add(",
    replace: "of inputs.toReversed()) sorter.add(",
    expects: /(reads|counts) other items/,
  },
  {
    name: "index-run-used-beyond-its-span",
    story: "A query uses a run that begins before its revision.",
    file: "src/state/kv/history/index/query.ts",
    ...INDEXED,
    find: "end === run.end && !isAfter(after, run.after)",
    replace: "end === run.end",
    expects: /(reads|counts) other items/,
  },
  {
    name: "fetch-asks-nobody",
    story:
      "A node that was caught up by a snapshot asks no peer for the changes that it has missed.",
    file: "src/node/history/fetcher.ts",
    net: "sim",
    suits: (swarm) =>
      hasFaults(swarm, "crash") && swarm.snapshotEntries <= 20 && swarm.oldNodes === 0 &&
      !swarm.erases &&
      swarm.limits.historyBytes > 50_000 && swarm.historyMs > 10 * swarm.safetyMs,
    find: "const peers = this.#peers();",
    replace: "const peers = [];",
    expects: /never: each node has the whole history/,
  },
  {
    name: "fetch-takes-erased-changes",
    story: "A node fetches erased changes from a peer that has not erased them yet.",
    file: "src/state/kv/history/backfill.ts",
    net: "tests/node/history/fetcher_test.ts",
    only: "erased history",
    find: "found.start.revision > erasedUntil ?",
    replace: "true ?",
    expects: /AssertionError/,
  },
  {
    name: "fetch-loses-its-last-source",
    story: "A member is removed while the others still fetch its history.",
    file: "src/node/members/reconciler.ts",
    net: "tests/node/history/fetcher_test.ts",
    only: "the last member",
    find: " || isHistoryAwaited(report, staying)",
    replace: "",
    expects: /AssertionError/,
  },
];

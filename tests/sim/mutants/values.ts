/** Mistakes in the value files: when they are synced and deleted, and what a read may return. */

import type { Swarm } from "../swarm.ts";
import type { Mutant } from "./mutant.ts";

function of(
  file: string,
  suits: (swarm: Swarm) => boolean,
): Pick<Mutant, "file" | "net" | "scenario" | "suits"> {
  // Short runs of few nodes that have checkpoints from the beginning.
  const isQuick = ({ oldNodes, snapshotEntries, nodes }: Swarm) =>
    oldNodes === 0 && snapshotEntries <= 100 &&
    nodes <= 3;
  const both = (swarm: Swarm) => isQuick(swarm) && suits(swarm);
  return { file: `src/${file}`, net: "sim", suits: both };
}

function freesFiles({ limits }: Swarm): boolean {
  return limits.valueFileBytesMax <= 500 && limits.historyBytes <= 1_000;
}

/** Whether files have several values, which live for different times. */
function cleans({ limits, valueBytesMax, keys }: Swarm): boolean {
  return keys >= 10 && valueBytesMax <= 100 && limits.valueFileBytesMax <= 500;
}

export const VALUE_MUTANTS: readonly Mutant[] = [
  {
    name: "values-not-synced",
    story: "A checkpoint is finished before its value files are synced.",
    ...of("node/snapshots/snapshotter.ts", () => true),
    find: "values.sync(files)",
    replace: "values.sync([])",
    expects: /the checkpoint \d+ of \w+ lacks the value/,
  },
  {
    name: "increment-keeps-first-change",
    story: "A start from an increment takes the first change of a key instead of the last.",
    ...of("state/kv/history/index/sorter.ts", ({ limits }) => limits.historyBytes > 1_000),
    find: "const last = this.#order[to - 1] as number;",
    replace: "const last = this.#order[_] as number;",
    expects: /the increment \d+ of \w+: the image should have the digest/,
  },
  {
    name: "values-name-not-synced",
    story: "A checkpoint names a value file whose name is not durable in the directory.",
    ...of("state/values/writer.ts", () => true),
    find: "    if (created > this.#durableNames) await disk.syncDirectory(path);\n",
    replace: "",
    expects: /the checkpoint \d+ of \w+ lacks the value/,
  },
  {
    name: "values-of-checkpoint-deleted",
    story: "A value file is deleted while a checkpoint names it.",
    ...of(
      "storage/snapshots/snapshots.ts",
      (swarm) => freesFiles(swarm) && swarm.snapshotEntries === 100,
    ),
    find: "this.#hold(snapshotName(ref.position), valueFiles);",
    replace: "this.#hold(snapshotName(ref.position), []);",
    expects: /the checkpoint \d+ of \w+ lacks the value/,
  },
  {
    name: "values-of-history-deleted",
    story: "A value file is released while the history refers to a replaced value in it.",
    ...of("state/kv/history/history.ts", freesFiles),
    find: "    if (previous !== null) this.#files.needUntil(previous, revision);\n",
    replace: "",
    expects: /claims a history after \d+, but/,
  },
  {
    name: "values-never-cleaned",
    story: "A file stays as long as it has one live value.",
    ...of(
      "node/maintenance/cleaner.ts",
      (swarm) => cleans(swarm) && swarm.keys === 40 && swarm.trial === "freedSpace",
    ),
    find: "    if (file === undefined) return;\n",
    replace: "    if (file !== null) return;\n",
    expects: /never frees its value files/,
  },
  {
    name: "values-served-unchecked",
    story: "A quick read returns a value without comparing its checksum.",
    ...of(
      "state/values/loader.ts",
      (swarm) =>
        swarm.damagesValues && swarm.nodes >= 3 && !swarm.memberChanges &&
        !swarm.faults.includes("bitFlip") && !swarm.neverBlocks && swarm.cacheBytes === 0 &&
        swarm.expiring + swarm.etcdClients === 0,
    ),
    find: "bytes === undefined || hash.crc32(bytes) !== place.check",
    replace: "bytes === undefined",
    expects:
      /not linearizable|has the state .* but|different versions of change|an item of revision/,
  },
  {
    name: "values-moved-after-overwrite",
    story: "Cleaning moves a value whose item was overwritten while the value was read.",
    file: "src/state/kv/data.ts",
    net: "tests/node/maintenance/cleaner_test.ts",
    find: "present?.file !== stored.file || present.offset !== stored.offset",
    replace: "present === undefined",
    expects: /a replaced value has returned/,
  },
  {
    name: "values-lacking-in-apply",
    story: "An entry is applied although a value that it needs has not been read.",
    ...of(
      "state/kv/store.ts",
      (swarm) => swarm.neverBlocks && swarm.tellers > 0 && swarm.cacheBytes === 0,
    ),
    find: "    if (values.isLacking) return null;\n",
    replace: "",
    expects: /has the state .* but/,
  },
];

/** Makes the files of a busy cluster with its own code, but without waiting between them. */

import { backupName, ChangeKeeper, openStore, storedName } from "../../src/storage/backup/mod.ts";
import { saveFile } from "../../src/storage/backup/keep/save.ts";
import { termMarkAt } from "../../src/node/backups/backup_id.ts";
import { committedEntries } from "../../src/node/backups/committed_log.ts";
import { age, nativeHash } from "../../src/server/platform/mod.ts";
import { SimCluster } from "../../tests/support/sim_cluster.ts";
import { SimDisk } from "../../tests/support/sim_disk.ts";
import { valueOf } from "../../tests/support/value_of.ts";
import type { Plan } from "./traffic.ts";

const SECONDS_PER_FILE = 4;

/** A full backup for each hour, and the change files after it, by their keys in a bucket. */
export async function filesOf(
  hours: number,
  { writesPerSecond, recipients }: Plan,
): Promise<Map<string, Uint8Array>> {
  const cluster = await SimCluster.started({ nodes: 1 });
  const [{ clock }, node, hash] = [cluster, cluster.node("n1"), nativeHash()];
  await clock.advance(1_000);
  const disk = new SimDisk();
  disk.makeDirectory("/b");
  const store = openStore(
    { kind: "path", path: "/b" },
    { ports: { clock, disk, hash }, settings: {}, outside: { web: fetch, variables: {} } },
  );
  const [id, encryption] = [node.parts.origin() as string, { age, recipients }];
  const how = { hash, encryption, pause: () => Promise.resolve() };
  const changes = new ChangeKeeper({
    ...how,
    encryption: () => encryption,
    store,
    cluster: "sim",
    backupId: () => id,
  });
  const files = new Map<string, Uint8Array>();
  let [written, saved] = [0, node.applied];
  for (let second = 0; second < hours * 3_600; second += SECONDS_PER_FILE) {
    const atMs = clock.wallTime() + second * 1_000;
    if (second % 3_600 === 0) {
      const { frames, revision } = valueOf(node.backup());
      const parts = await cluster.wait(
        Array.fromAsync({ [Symbol.asyncIterator]: () => frames }, (frame) => frame.slice()),
      );
      const name = storedName(backupName({ cluster: "sim", id, revision, atMs }), encryption);
      await saveFile(store, { name, chunks: ReadableStream.from(parts) }, how);
    }
    const put = () =>
      cluster.offer("n1", `key/${written++ % 1_000}`, String(written).padEnd(100), 5_000).then(
        valueOf,
      );
    await cluster.wait(
      Promise.all(Array.from({ length: SECONDS_PER_FILE * writesPerSecond }, put)),
    );
    const { applied: index, digest, state: { level }, parts } = node;
    const [first, { term }] = [saved + 1, parts.raft];
    const entries = committedEntries(parts, { first, last: index }, { ...how, onGone() {} });
    valueOf(
      await changes.save(
        {
          cluster: parts.directory.identity.cluster,
          level,
          first,
          last: { index, term },
          digest,
          reversals: [],
          entries,
        },
        { atMs, termMark: termMarkAt(parts, index), writer: term, isStart: second === 0 },
      ),
    );
    saved = index;
    const keys = [...disk.list("/b"), ...disk.list("/b/changes").map((name) => `changes/${name}`)];
    for (const key of keys.filter((key) => key !== "changes")) {
      files.set(key, disk.read(`/b/${key}`, Infinity));
      disk.remove(`/b/${key}`);
    }
  }
  return files;
}

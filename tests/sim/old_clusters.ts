/**
 * The disks of three killed nodes at the format levels 1 to 3, which no node writes any more. Their
 * logs differ: the leader has two entries that nobody else has, and `lagging` needs its snapshot.
 */

import { gunzipSync } from "node:zlib";
import { SimCluster, type SimClusterOptions } from "../support/sim_cluster.ts";

type Stored = Record<"leader" | "follower" | "lagging", string> & {
  readonly files: Record<string, Record<string, string>>;
};

export const OLD_LEVELS = [1, 2, 3];

/** What the cluster has acknowledged. The leader's last entries write the key `unanswered`. */
export const OLD_ITEMS = Array.from(
  { length: 50 },
  (_, at) => [`key ${at}`, `value ${at}`] as const,
);

/** The cluster is not started. */
export async function oldCluster(
  level: number,
  options: Omit<SimClusterOptions, "nodes"> = {},
): Promise<{ cluster: SimCluster } & Omit<Stored, "files">> {
  const packed = Deno.readFileSync(
    new URL(`testdata/cluster_level_${level}.json.gz`, import.meta.url),
  );
  const { files, ...roles }: Stored = JSON.parse(gunzipSync(packed).toString());
  const cluster = new SimCluster({ nodes: 3, ...options });
  for (const id of cluster.ids) {
    const disk = cluster.disk(id);
    for (const folder of ["data/wal", "data/snapshots"]) disk.makeDirectory(folder);
    for (const [path, base64] of Object.entries(files[id] ?? {})) {
      const file = disk.open(path, "create");
      file.writeAt(0, Uint8Array.fromBase64(base64));
      await file.sync();
      file.close();
    }
    for (const folder of ["data/wal", "data/snapshots", "data", "."]) {
      await disk.syncDirectory(folder);
    }
  }
  return { cluster, ...roles };
}

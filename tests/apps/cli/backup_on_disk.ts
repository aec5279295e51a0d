/** A backup in memory, and the configuration of a new cluster, for the commands that restore. */

import assert from "node:assert/strict";
import { checkBackup } from "../../../src/storage/backup/mod.ts";
import { storedRegistryOfAnyCluster } from "../../../src/consensus/members/mod.ts";
import { MemoryDisk } from "../../../src/server/memory/mod.ts";
import type { KevaClient, TestCluster } from "../../../src/mod.ts";
import { nativeHash, systemClock } from "../../../src/server/platform/mod.ts";
import { valueOf } from "../../support/value_of.ts";
import { until } from "../../support/wait.ts";
import { on, withCluster, writeFile } from "./machines.ts";

const NODES = ["host1", "host2"].map((identity, i) =>
  `[[node]]\nidentity = "${identity}"\naddress = "10.0.0.${i}"\nkeva_port = 1\nuser_port = 2\n` +
  "wait_time = 1\n"
).join("\n");
export const CONFIG = `insecure = true\n${NODES}`;
/** Makes the data directory `/data` of host1. */
export const RESTORE = ["restore", "/a.snap", "-i", "host1", "-w", "/data"];

/** A disk with a configuration and a backup of two items. */
export function withBackup(test: (cluster: TestCluster, disk: MemoryDisk) => Promise<void>) {
  return withCluster(async (cluster) => {
    const disk = new MemoryDisk(systemClock());
    writeFile(disk, "/keva.toml", CONFIG);
    const client = cluster.node("n1").client();
    await untilRegistered(client);
    await client.put("a", "1");
    await client.put("b", new Uint8Array(300_000), { ttlMs: 1_000_000 });
    assert.equal((await on(cluster, ["backup", "/a.snap"], { disk })).exit, 0);
    await test(cluster, disk);
  });
}

/** A new cluster stores its members and its origin shortly after it has begun to serve. */
export async function untilRegistered(client: KevaClient): Promise<void> {
  await until("the state has the cluster's origin", async () => {
    const source = { path: "", chunks: (await client.backup()).chunks };
    const read = await checkBackup(source, { hash: nativeHash(), pause: async () => {} });
    return storedRegistryOfAnyCluster(valueOf(read).records) !== null;
  });
}

/** Real file systems that fill up. After deletes, writes work again without a restart. */

import assert from "node:assert/strict";
import { testWith } from "../support/needs.ts";
import { until } from "../support/wait.ts";
import { type Cluster, withCluster } from "./support/cluster.ts";
import { bytesOf, get, keyTarget, put } from "./support/kv.ts";
import { MOUNTS, resize, withTmpfs } from "./support/tmpfs.ts";

const MIB = 2 ** 20;
const DISK_BYTES = 64 * MIB;
const VALUE = new Uint8Array(MIB / 4).fill(7);
/** The quota would refuse writes before the disk does. */
const SETTINGS = `[storage]\nquota_bytes = ${2 * DISK_BYTES}\n`;

/** Runs a cluster in which each node has a file system of its own. */
function withDisks(
  nodes: number,
  run: (cluster: Cluster, disks: readonly string[]) => Promise<void>,
  disks: readonly string[] = [],
): Promise<void> {
  if (disks.length < nodes) {
    return withTmpfs(`size=${DISK_BYTES}`, (path) => withDisks(nodes, run, [...disks, path]));
  }
  const dataOf = Object.fromEntries(disks.map((path, at) => [`n${at + 1}`, `${path}/data`]));
  return withCluster({ nodes, dataOf, settings: SETTINGS, waitTime: 3 }, async ({ cluster }) => {
    await cluster.start();
    await run(cluster, disks);
  });
}

/** Writes with eight clients until `stored` has `count` keys, or writes fail for three seconds. */
async function write(cluster: Cluster, stored: string[], count = Infinity): Promise<void> {
  const { client } = cluster.node("n1");
  let storedAt = performance.now();
  await Promise.all(Array.from({ length: 8 }, async () => {
    while (stored.length < count && performance.now() < storedAt + 3_000) {
      const key = crypto.randomUUID();
      if ((await put(client, bytesOf(key), VALUE)).effect === "done") {
        stored.push(key);
        storedAt = performance.now();
      } else await new Promise((resolve) => setTimeout(resolve, 100));
    }
  }));
}

async function deleteHalfAndWriteAgain(cluster: Cluster, stored: string[]): Promise<void> {
  const { client } = cluster.node("n1");
  for (const key of stored.filter((_, at) => at % 2 === 0)) {
    await until(`${key} is deleted`, async () => {
      const { status } = await client.request("DELETE", keyTarget(bytesOf(key)));
      return status < 300 || status === 404;
    });
  }
  const added: string[] = [];
  await until("a quarter as much is stored again", async () => {
    await write(cluster, added, stored.length / 4);
    return added.length >= stored.length / 4;
  });
}

async function untilAllHaveRoom(cluster: Cluster, key: string): Promise<void> {
  for (const node of cluster.nodes) {
    await until(`${node.name} has room`, async () => (await node.status())?.diskFull === false);
    assert.deepEqual(await get(node.client, bytesOf(key)), VALUE);
  }
}

function takeFreeSpace(disk: string): void {
  using file = Deno.openSync(`${disk}/foreign`, { append: true, create: true });
  const block = new Uint8Array(64 * 1024);
  try {
    while (file.writeSync(block) === block.length);
  } catch {
    // The file system is full, as intended.
  }
}

for (const nodes of [1, 3]) {
  testWith(
    `disks that ${nodes} nodes have filled get room by deletes`,
    [MOUNTS],
    () =>
      withDisks(nodes, async (cluster) => {
        const stored: string[] = [];
        await write(cluster, stored);
        assert.ok(stored.length * VALUE.length > 0.7 * DISK_BYTES, `${stored.length} values fit`);
        await deleteHalfAndWriteAgain(cluster, stored);
        await untilAllHaveRoom(cluster, stored[1] as string);
      }),
  );

  testWith(
    `disks of ${nodes} nodes that another program has filled get room by deletes`,
    [MOUNTS],
    () =>
      withDisks(nodes, async (cluster, disks) => {
        const stored: string[] = [];
        await write(cluster, stored, 160);
        for (const disk of disks) {
          await until(
            "the spare file is written",
            () => Deno.statSync(`${disk}/data/spare`).size >= 5 * MIB,
          );
        }
        for (const disk of disks) {
          takeFreeSpace(disk);
        }
        await write(cluster, stored);
        await deleteHalfAndWriteAgain(cluster, stored);
        // A node with less room than the majority may have spent its reserve. It then needs room for
        // all values since its last checkpoint, which can be more than the other program has taken.
        for (const disk of disks) {
          await resize(disk, 2 * DISK_BYTES);
        }
        await untilAllHaveRoom(cluster, stored[1] as string);
      }),
  );
}

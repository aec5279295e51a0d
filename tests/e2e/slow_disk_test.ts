/** A disk that is slow to read delays only the requests that need it. */

import assert from "node:assert/strict";
import { clusterTest, type Node } from "./support/cluster.ts";
import { bytesOf, get, put, textOf } from "./support/kv.ts";
import { delayedReads, delayValueReads, scan, SLOW_READS } from "./support/slow_reads.ts";

const KEYS = 1_000;
/** Neighbouring keys are written far from each other, so that each value needs a read of its own. */
const STRIDE = 387;
const SETTINGS = "[storage]\ncache_bytes = 1048576\n[limits]\nrequest_timeout_ms = 60000\n";

const keyOf = (number: number) => String(number).padStart(4, "0");
const valueOf = (key: string) => key.repeat(2_048);

clusterTest(
  "while a client scans values on slow disks, the leader stays and other requests go on",
  { needs: SLOW_READS, settings: SETTINGS, waitTime: 3 },
  async ({ cluster }) => {
    cluster.nodes.forEach(delayValueReads);
    await cluster.start();
    const leader = await cluster.settledOnLeader();
    const write = async ({ client }: Node, key: string) =>
      assert.equal((await put(client, bytesOf(key), bytesOf(valueOf(key)))).why, "200");
    const numbers = Array.from({ length: KEYS }, (_, at) => at * STRIDE % KEYS).values();
    await Promise.all(Array.from({ length: 16 }, async () => {
      for (const number of numbers) await write(leader, keyOf(number));
    }));
    const terms = async () => (await cluster.settled()).map(({ term }) => term);
    const before = await terms();

    await Promise.all(cluster.nodes.map(async (node) => {
      let [isScanning, rounds, pages, listed] = [true, 0, 0, 0];
      const scanAll = async () => {
        for await (const items of scan(node.userPort)) {
          for (const { key, value } of items) assert.equal(value, valueOf(key));
          pages++;
          listed += items.length;
        }
      };
      const useOneKey = async () => {
        for (const key = keyOf(0); isScanning; rounds++) {
          assert.equal(textOf((await get(node.client, bytesOf(key)))!), valueOf(key));
        }
      };
      await Promise.all([scanAll().finally(() => isScanning = false), useOneKey()]);
      const { all, blocking } = delayedReads(node);
      console.log(`${node.name}: ${all} slow reads, ${blocking} blocking; ${rounds} cached reads`);
      assert.equal(listed, KEYS);
      assert.ok(all > KEYS / 4, "the scan has met the slow disk");
      assert.ok(blocking < all / 4, "few slow reads block the event loop");
      assert.ok(rounds > 2 * pages, "a cached read does not wait for a page of the scan");
    }));
    // Only now, because a slower scan would list these keys too.
    for (const node of cluster.nodes) await write(node, node.name);
    assert.deepEqual(await terms(), before);
  },
);

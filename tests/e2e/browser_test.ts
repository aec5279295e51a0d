/** A page in a real browser keeps an exact copy of a prefix when its connections break. */

import assert from "node:assert/strict";
import type { Page } from "playwright-core";
import { BROWSER, Gateway, openBrowser } from "./browser/chromium.ts";
import { type Cluster, clusterTest, type Node } from "./support/cluster.ts";
import { bytesOf, textOf } from "./support/kv.ts";
import { pause, until } from "../support/wait.ts";

const CUTS = 50;
/** The documentation promises that this works for a minute. */
const WITHOUT_MAJORITY_MS = 60_000;
const KEYS = 60;
const PATIENCE_MS = 300_000;

/** The program of docs/http.md. */
const PAGE = `<!doctype html><title>copy</title><script>
const copy = new Map();
const source = new EventSource("/v1/storage/watch?prefix=w/&initial=true");
source.addEventListener("reset", () => copy.clear());
source.addEventListener("put", ({ data }) => {
  const { key, value } = JSON.parse(data);
  copy.set(key, value);
});
source.addEventListener("delete", ({ data }) => copy.delete(JSON.parse(data).key));
</script>`;

clusterTest(
  `browser: a page keeps an exact copy over ${CUTS} broken connections, a killed leader and a minute ` +
    "without a majority",
  { needs: [BROWSER] },
  async ({ cluster, random }) => {
    await cluster.start();
    const target = (): number => {
      const { running } = cluster;
      return (running[random.below(running.length)] as Node).userPort;
    };
    const gateway = new Gateway({ random, page: PAGE, target });
    const address = await gateway.open();
    const profile = `${cluster.directory}/profile`;
    const context = await openBrowser(profile);
    const writer = new Writer(cluster);
    try {
      for (let i = 0; i < KEYS; i++) await writer.write(i);
      const page = await context.newPage();
      /** After any of these, `EventSource` does not reconnect. */
      const refusals: string[] = [];
      page.on("response", (answer) => {
        if (answer.status() !== 200) refusals.push(`${answer.status()} ${answer.url()}`);
      });
      gateway.cutting = true;
      await page.goto(address);
      const writing = writer.run();
      const cut = (count: number) =>
        until(`${count} cuts`, () => {
          assert.deepEqual(refusals, []);
          return gateway.cuts >= count;
        }, PATIENCE_MS);
      await cut(8);
      await (await cluster.leader()).kill();
      await cut(14);
      await (await cluster.leader()).kill();
      await pause(WITHOUT_MAJORITY_MS);
      await cluster.start(60_000);
      await cut(CUTS);
      writer.end();
      await writing;
      gateway.cutting = false;
      const items = await itemsOf(cluster);
      assert.ok(items.length > 0);
      await until("the copy is exact", async () => {
        const copy = await copyOf(page);
        return JSON.stringify(copy) === JSON.stringify(items);
      }, PATIENCE_MS);
      console.log(`${gateway.cuts} cuts, ${writer.count} writes, ${items.length} items`);
    } finally {
      writer.end();
      await context.close();
      gateway.close();
    }
  },
);

function copyOf(page: Page): Promise<[string, string][]> {
  return page.evaluate("[...copy].sort(([a], [b]) => a < b ? -1 : 1)");
}

async function itemsOf(cluster: Cluster): Promise<[string, string][]> {
  const [node] = cluster.nodes as [Node];
  const target = "/v1/storage/keys?prefix=w/&values=true";
  const answer = await node.client.request("GET", target);
  const { items } = JSON.parse(textOf(answer.body));
  return items.map(({ key, value }: { key: string; value: string }) => [key, value]);
}

/** Puts and deletes items one after another, on any node that answers. */
class Writer {
  count = 0;
  readonly #cluster: Cluster;
  #ended = false;

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  async run(): Promise<void> {
    while (!this.#ended) {
      await this.write((this.count * 7) % KEYS);
      await pause(25);
    }
  }

  end(): void {
    this.#ended = true;
  }

  /** Repeats a write until it is acknowledged. */
  async write(key: number): Promise<void> {
    const isDeletion = ++this.count > KEYS && this.count % 3 === 0;
    const method = isDeletion ? "DELETE" : "PUT";
    const body = bytesOf(`${this.count} ${"x".repeat(400)}`);
    for (let attempt = 0; !this.#ended; attempt++) {
      const { running } = this.#cluster;
      const { client } = running[attempt % running.length] as Node;
      const target = `/v1/storage/key/w/${key}`;
      const answer = await client.request(method, target, isDeletion ? {} : { body })
        .catch(() => null);
      if (answer?.status === 200) return;
      await pause(50);
    }
  }
}

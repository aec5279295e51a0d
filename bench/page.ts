/**
 * Measures the web page in Chromium: what ten open pages cost their node, and how long the page blocks
 * with a million keys, 5,000 changes a second, and a value of 8 MiB. Build `dist/keva` first.
 */

import type { BrowserContext } from "playwright-core";
import { KevaClient } from "../src/client/mod.ts";
import { openBrowser } from "../tests/e2e/browser/chromium.ts";
import { Visit } from "../tests/e2e/browser/visit.ts";
import { type Node, withCluster } from "../tests/e2e/support/cluster.ts";
import { pause } from "../tests/support/wait.ts";
import { usageOf } from "./usage.ts";

const KEYS = 1_000_000;
const BATCH = 100;
const CHANGES_PER_SECOND = 5_000;
const LARGE_BYTES = 8 * 2 ** 20;
const ROUND_MS = 20_000;
const WARM_UP_MS = 5_000;

/** A timer that is due all the time, and records how late it is at most. */
const START_TIMING = `globalThis.longest = 0; globalThis.timing ??= (function tick(before) {
  const now = performance.now();
  longest = Math.max(longest, now - before);
  return setTimeout(tick, 0, now);
})(performance.now())`;

const settings = `[limits]\nvalue_bytes_max = ${LARGE_BYTES}\n`;
await withCluster({ settings, waitTime: 3 }, async ({ cluster }) => {
  await cluster.start();
  const node = await cluster.leader();
  const client = new KevaClient({ endpoints: [node.endpoint], timeoutMs: 60_000 });
  const browser = await openBrowser(`${cluster.directory}/profile`);
  try {
    await write(client, 0);
    console.log(`no page: ${await load(node)}`);
    for (const fragment of ["#/cluster", `#/keys?flat=1&key=${keyOf(0)}`]) {
      const visits: Visit[] = [];
      while (visits.length < 10) visits.push(await Visit.open(browser, node, fragment));
      console.log(`ten pages at ${fragment}: ${await load(node)}`);
      for (const visit of visits) await visit.close();
    }
    await responsiveness(browser, node, client);
  } finally {
    await browser.close();
    await client.close();
  }
});

async function load({ running: { pid } }: Node): Promise<string> {
  await pause(WARM_UP_MS);
  const before = usageOf(pid).cpuSeconds;
  await pause(ROUND_MS);
  return `${
    (100 * (usageOf(pid).cpuSeconds - before) / (ROUND_MS / 1_000)).toFixed(2)
  } % of a core`;
}

async function responsiveness(
  browser: BrowserContext,
  node: Node,
  client: KevaClient,
): Promise<void> {
  let next = 0;
  await Promise.all(Array.from({ length: 16 }, async () => {
    while (next < KEYS / BATCH) await write(client, next++);
  }));
  const visit = await Visit.open(browser, node, `#/keys?flat=1&key=${keyOf(0)}`);
  await visit.sees("Live");
  const timed = async (name: string, run: () => Promise<void>): Promise<void> => {
    await visit.page.evaluate(START_TIMING);
    await run();
    console.log(
      `${name}: blocked for at most ${await visit.page.evaluate("Math.round(longest)")} ms`,
    );
  };
  const search = (prefix: string) => visit.page.getByLabel("Search by prefix").fill(prefix);
  await timed("searching a million keys", async () => {
    await search("items/09999");
    await visit.sees("items/0999949", ".list");
    await search("");
    await visit.sees(keyOf(49), ".list");
  });
  await timed(`${CHANGES_PER_SECOND} changes a second`, async () => {
    const startedAt = performance.now();
    const writes: Promise<unknown>[] = [];
    while (performance.now() - startedAt < ROUND_MS) {
      writes.push(write(client, writes.length % 50));
      const dueAt = startedAt + writes.length * BATCH / CHANGES_PER_SECOND * 1_000;
      await pause(Math.max(0, dueAt - performance.now()));
    }
    await Promise.all(writes);
    console.log(
      `(${Math.round(writes.length * BATCH / (performance.now() - startedAt) * 1_000)} were made)`,
    );
  });
  await visit.sees("Live");
  await timed("a binary value of 8 MiB", async () => {
    await client.put(keyOf(0), new Uint8Array(LARGE_BYTES).fill(0xfe));
    await visit.sees("fe fe", "pre");
    await visit.sees(`${LARGE_BYTES} bytes`, ".changes");
  });
  await visit.close();
}

function keyOf(index: number): string {
  return `items/${String(index).padStart(7, "0")}`;
}

function write(client: KevaClient, batch: number): Promise<unknown> {
  const keys = Array.from({ length: BATCH }, (_, i) => keyOf(batch * BATCH + i));
  return client.txn({ then: keys.map((key) => ({ op: "put", key, value: `${Date.now()}` })) });
}

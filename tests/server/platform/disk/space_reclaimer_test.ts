/** How the space of removed files is freed. */

import assert from "node:assert/strict";
import { SpaceReclaimer } from "../../../../src/server/platform/disk/space_reclaimer.ts";

const MIB = 1024 ** 2;

/** What is done to `count` files of 10 MiB that are removed at once. */
async function callsFor(count: number): Promise<string[]> {
  const removed = new SpaceReclaimer();
  const calls: string[] = [];
  for (let at = 0; at < count; at++) {
    const file = {
      statSync: () => ({ size: 10 * MIB, nlink: 0 }),
      truncate: (bytes: number) => Promise.resolve(void calls.push(`${at}: ${bytes / MIB}`)),
      close: () => calls.push(`${at}: closed`),
    };
    removed.add(file as unknown as Deno.FsFile);
  }
  await removed.freed;
  return calls;
}

Deno.test("Removed files are freed in steps, one after the other", async () => {
  const steps = (at: number) => [6, 2, 0, "closed"].map((step) => `${at}: ${step}`);
  assert.deepEqual(await callsFor(2), [...steps(0), ...steps(1)]);
});

Deno.test("Removed files are freed at once while many wait", async () => {
  const calls = await callsFor(6);
  assert.deepEqual(calls.slice(0, 5), ["0: 0", "0: closed", "1: 0", "1: closed", "2: 6"]);
});

/** When the writes of connections are sent. */

import assert from "node:assert/strict";
import { connectionOpened, writeFairly } from "../../../src/platform/workarounds/event_loop.ts";

function turn(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, 0));
}

Deno.test("writeFairly() sends at once while few connections are open", () => {
  const closed = connectionOpened();
  const sent: number[] = [];
  writeFairly(() => sent.push(1));
  assert.deepEqual(sent, [1]);
  closed();
});

Deno.test("writeFairly() sends together and in order once many are open", async () => {
  const open = Array.from({ length: 16 }, connectionOpened);
  const sent: number[] = [];
  for (const number of [1, 2, 3]) writeFairly(() => sent.push(number));
  await Promise.resolve();
  assert.deepEqual(sent, [], "not in the turn in which they were written");
  while (sent.length === 0) await turn();
  assert.deepEqual(sent, [1, 2, 3]);
  for (const closed of open) closed();
  let isSent = false;
  writeFairly(() => isSent = true);
  assert.ok(isSent, "few again");
});

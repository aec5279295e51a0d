/** When the writes of connections are sent. */

import assert from "node:assert/strict";
import {
  countOpenConnection,
  deferWriteIfManyConnections,
} from "../../../../src/server/platform/workarounds/event_loop.ts";

function turn(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, 0));
}

Deno.test("deferWriteIfManyConnections() sends at once while few connections are open", () => {
  const closed = countOpenConnection();
  const sent: number[] = [];
  deferWriteIfManyConnections(() => sent.push(1));
  assert.deepEqual(sent, [1]);
  closed();
});

Deno.test("deferWriteIfManyConnections() sends together and in order once many are open", async () => {
  const open = Array.from({ length: 16 }, countOpenConnection);
  const sent: number[] = [];
  for (const number of [1, 2, 3]) deferWriteIfManyConnections(() => sent.push(number));
  await Promise.resolve();
  assert.deepEqual(sent, [], "not in the turn in which they were written");
  while (sent.length === 0) await turn();
  assert.deepEqual(sent, [1, 2, 3]);
  for (const closed of open) closed();
  let isSent = false;
  deferWriteIfManyConnections(() => isSent = true);
  assert.ok(isSent, "few again");
});

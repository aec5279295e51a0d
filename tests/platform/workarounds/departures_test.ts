/** When what connections write leaves. */

import assert from "node:assert/strict";
import { connectionOpened, depart } from "../../../src/platform/workarounds/departures.ts";

function turn(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, 0));
}

Deno.test("depart() sends at once while few connections are open", () => {
  const closed = connectionOpened();
  const sent: number[] = [];
  depart(() => sent.push(1));
  assert.deepEqual(sent, [1]);
  closed();
});

Deno.test("depart() sends together and in order once many are open", async () => {
  const open = Array.from({ length: 16 }, connectionOpened);
  const sent: number[] = [];
  for (const number of [1, 2, 3]) depart(() => sent.push(number));
  await Promise.resolve();
  assert.deepEqual(sent, [], "not in the turn in which they were written");
  while (sent.length === 0) await turn();
  assert.deepEqual(sent, [1, 2, 3]);
  for (const closed of open) closed();
  let isSent = false;
  depart(() => isSent = true);
  assert.ok(isSent, "few again");
});

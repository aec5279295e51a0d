/** What a browser sends for a page of another site does not write. */

import assert from "node:assert/strict";
import { Harness, request, statuses } from "../support.ts";

const FOREIGN = "Origin: https://other.example";

Deno.test("a POST of a foreign page is refused, unless its browser has asked for permission", async () => {
  const harness = await Harness.start();
  const cases: [status: number, ...headers: string[]][] = [
    [400, FOREIGN],
    [400, FOREIGN, "Content-Type: Text/Plain;charset=UTF-8"],
    [400, "Origin: null", "Content-Type: application/x-www-form-urlencoded"],
    [200, "Content-Type: application/x-www-form-urlencoded"],
    [200, "Origin: http://n1"],
    [200, FOREIGN, "Sec-Fetch-Site: same-origin"],
    [200, FOREIGN, "Content-Type: application/json"],
    [200, FOREIGN, `Authorization: Bearer ${harness.operatorToken}`],
  ];
  for (const [status, ...headers] of cases) {
    const answer = await harness.exchange(request("POST /v1/storage/key/a", headers, "1"));
    assert.deepEqual(statuses(answer), [status], headers.join());
  }
  assert.equal(harness.replica.commands.length, 5);
  await harness.stop();
});

import assert from "node:assert/strict";
import { Deadline, pause } from "../../src/client/deadline.ts";

Deno.test("the deadline of an attempt also names that of the whole call", () => {
  const call = new Deadline(5_000, undefined);
  const attempt = new Deadline(250, call);
  for (const one of [call, attempt]) one.clear();
  assert.deepEqual([call.text, attempt.text], ["5000 ms", "250 ms, its share of 5000 ms"]);
});

Deno.test("Deadline: an abort ends its timer, and does not turn into a timeout", async () => {
  const caller = new AbortController();
  const deadline = new Deadline(1, caller.signal);
  caller.abort();
  await pause(2, undefined);
  assert.deepEqual([deadline.signal.aborted, deadline.timedOut], [true, false]);
});

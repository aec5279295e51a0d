import assert from "node:assert/strict";
import { Stopwatch } from "./processor.ts";
import { pause, until } from "./wait.ts";

Deno.test("Stopwatch subtracts waits at the same time once, and waits in a row each", async () => {
  const waits = { a: 1_000, b: 0, c: 0 };
  let reads = 0;
  const before = performance.now();
  const stopwatch = new Stopwatch(() => [], () => {
    reads++;
    return new Map(Object.entries(waits));
  });
  const started = performance.now();
  Object.assign(waits, { a: 1_100, b: 100, c: 80 });
  await until("a sample", () => reads > 1);
  waits.c += 100;
  await pause(400);
  const leastMs = performance.now() - started;
  const wholeMs = stopwatch.stop() + 200;
  assert.ok(wholeMs >= leastMs && wholeMs <= performance.now() - before, `${wholeMs} ms`);
});

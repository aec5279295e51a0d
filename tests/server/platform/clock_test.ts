import assert from "node:assert/strict";
import { systemClock } from "../../../src/server/platform/clock.ts";
import { createSuspendTimeMeter } from "../../../src/server/platform/mod.ts";

Deno.test("createSuspendTimeMeter() counts only the time that the monotonic clock leaves out", () => {
  let [awakeMs, asleepMs] = [123_456, 10_900];
  const slept = createSuspendTimeMeter(
    () => Math.floor((awakeMs + asleepMs) / 1000) * 1000,
    () => awakeMs,
  );
  for (let i = 0; i < 5_000; i++, awakeMs += 333) assert.equal(slept(), 0);
  asleepMs += 3_600_000;
  awakeMs += 1_000; // it looks once a second
  const counted = slept();
  assert.ok(counted > 3_600_000 - 2_001 && counted <= 3_600_000, `${counted}`);
  for (let i = 0; i < 5_000; i++, awakeMs += 333) assert.equal(slept(), counted);
  asleepMs += 60_000;
  awakeMs += 1_000;
  assert.ok(slept() - counted > 57_000 && slept() <= 3_660_000, `${slept()}`);
});

Deno.test("systemClock().yield() lets a connection in while one piece of work follows another", async () => {
  const clock = systemClock();
  const listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const [client, server] = await Promise.all([
    Deno.connect({ hostname: "127.0.0.1", port: listener.addr.port }),
    listener.accept(),
  ]);
  let hasCome = false;
  const reading = server.read(new Uint8Array(1)).then(() => hasCome = true);
  await client.write(new Uint8Array(1));
  let pieces = 0;
  for (; !hasCome; pieces++) {
    for (const start = clock.now(); clock.now() - start < 6;) { /* works */ }
    await clock.yield();
  }
  assert.ok(pieces <= 5, `${pieces} pieces`);
  await reading;
  for (const one of [client, server, listener]) one.close();
});

/** Writes, watches and holds a lock with `KevaClient`. Its large values keep the history full. */

import { randomBytes } from "node:crypto";
import type { KevaError } from "../../../../src/client/mod.ts";
import { Ledger } from "../../../support/ledger.ts";
import { pause } from "../../../support/wait.ts";
import { keva } from "./connection.ts";
import { Deliveries, INSTANCE, ok, QUIET_MS, repeat, report, ROUND_MS } from "./report.ts";

const LEDGER = { keys: 40, valueBytes: 32 * 1024 };

for (const everyMs of [ROUND_MS, QUIET_MS]) {
  const [key, deliveries] = [`client/${INSTANCE}/${everyMs}`, new Deliveries()];
  repeat(everyMs, async () => {
    deliveries.written((await keva.put(key, `${Date.now()}`)).revision);
    ok("write");
  });
  repeat(ROUND_MS, async () => {
    deliveries.restart();
    for await (const event of keva.watch({ prefix: key })) {
      if (event.kind === "progress") continue;
      if (event.kind !== "put") throw new Error(`the watch of ${key} got the event ${event.kind}`);
      deliveries.delivered(event.revision);
      if (everyMs === ROUND_MS) ok("watch");
    }
    throw new Error("the watch has ended");
  });
}

repeat(ROUND_MS, async () => {
  const lock = await keva.lock("client/lock");
  for (; lock.isHeld(); await pause(ROUND_MS)) ok("lead");
  report("lost", lock.signal.reason);
  await lock.release();
});

const [ledger, prefix] = [new Ledger(), `client/ledger/${crypto.randomUUID()}/`];
let round = 0;
repeat(ROUND_MS, async () => {
  const key = new TextEncoder().encode(prefix + ++round % LEDGER.keys);
  const value = randomBytes(LEDGER.valueBytes);
  await keva.put(key, value).catch((error: KevaError) => {
    ledger.record(key, value, { effect: error.effect, why: error.message });
    throw error;
  });
  ledger.record(key, value, { effect: "done", why: "" });
  ok("ledger");
  if (round % LEDGER.keys !== 0) return;
  const wrong = await ledger.contradictions(async (key) => (await keva.get(key))?.value ?? null);
  for (const text of wrong) report("wrong", text);
});

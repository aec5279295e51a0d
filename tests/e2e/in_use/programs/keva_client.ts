/** Does each common job with `KevaClient`. Its large values keep the history full. */

import { randomBytes } from "node:crypto";
import type { KevaError, Live, Registration } from "../../../../src/client/mod.ts";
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

repeat(ROUND_MS, () =>
  keva.withLock("client/lock", async ({ lock }) => {
    for (; lock.isHeld(); await pause(ROUND_MS)) ok("lead");
    report("lost", lock.signal.reason);
  }));

// All processes count in one key, each under its own name, so each can tell if its count is exact.
const [ME, counted] = [crypto.randomUUID(), { least: 0, most: 0 }];
repeat(ROUND_MS, async () => {
  counted.most++;
  const counts = await keva.update(
    "client/counts",
    (all = {}) => ({ ...all, [ME]: (all[ME] ?? 0) + 1 }),
  ).catch((error: KevaError) => {
    if (error.effect === "none") counted.most--;
    throw error;
  });
  const count: number = counts[ME];
  if (count <= counted.least || count > counted.most) {
    report("wrong", `the count went from ${counted.least} to ${count}`);
  }
  counted.least = counted.most = count;
  ok("count");
});

const SETTINGS = ["user", "password", "host", "port"];
const onError = (error: Error) => report("error", error);
let [config, web]: (Live<Record<string, unknown>> | undefined)[] = [];
let me: Registration | undefined;
repeat(ROUND_MS, async () => {
  config ??= await keva.live("client/config/", {
    onError,
    onChange(value) {
      const values = new Set(SETTINGS.map((name) => value[name]));
      if (values.size > 1) report("wrong", `half a configuration: ${JSON.stringify(value)}`);
    },
  });
  web ??= await keva.live("client/web/", { onError });
  me ??= await keva.register(`client/web/${ME}`, INSTANCE, {
    onError,
    onRestored: (text) => text.includes("was gone") && report("lost", text),
  });
  const value = crypto.randomUUID();
  const { revision } = await keva.txn({
    then: SETTINGS.map((name) => ({ op: "put", key: `client/config/${name}`, value })),
  });
  while (config.revision < revision) await pause(ROUND_MS / 10);
  ok("live");
  if (web.value[ME] === INSTANCE) ok("registered");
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

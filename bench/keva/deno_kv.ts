/** A program that calls `get` or `set` of Deno KV for a second, and prints the calls per second. */

/// <reference lib="deno.unstable" />

import { VALUE_BYTES } from "../workload.ts";

const KEYS = 500;
const [database, operation, clients] = Deno.args;
const kv = await Deno.openKv(database);
const value = "v".repeat(VALUE_BYTES);
const fill = kv.atomic();
for (let key = 0; key < KEYS; key++) fill.set([key], value);
await fill.commit();

let calls = 0;
const startMs = performance.now();
await Promise.all(Array.from({ length: Number(clients) }, async () => {
  while (performance.now() < startMs + 1_000) {
    const key = [calls++ % KEYS];
    if (operation === "set") await kv.set(key, value);
    else if ((await kv.get(key)).value !== value) throw new Error(`wrong value of ${key}`);
  }
}));
console.log(String(1_000 * calls / (performance.now() - startMs)));
kv.close();

/**
 * A program for Deno and, with `@deno/kv`, for Node. `cases DATABASE` prints the results of the
 * cases. `count DATABASE` increments a counter until the key "stop" exists.
 */

import process from "node:process";
import { deserialize, serialize } from "node:v8";
import { runCases } from "./cases.ts";

const [task, database] = process.argv.slice(2);
const isDeno = "Deno" in globalThis;
const kv = isDeno ? await Deno.openKv(database) : await (await import("@deno/kv"))
  .openKv(database, { encodeV8: serialize, decodeV8 }) as unknown as Deno.Kv;
const COUNTER = ["counter"];

if (task === "cases") {
  process.stdout.write(JSON.stringify(await runCases(kv, isDeno)), () => process.exit(0));
} else {
  void watch();
  const counts = await Promise.all([1, 2].map((worker) => count([process.pid, worker])));
  console.log(`added ${counts.reduce((a, b) => a + b)}`);
}

/** After an error or a failed check, the worker's own key shows whether the write happened. */
async function count(own: Deno.KvKey): Promise<number> {
  let [confirmed, sent] = [0, 0];
  while (true) {
    const read = await kv.getMany<[number, number, true]>([COUNTER, own, ["stop"]]).catch(rest);
    if (read === undefined) continue;
    const [counter, mine, stop] = read;
    const stored = mine.value ?? 0;
    if (stored < confirmed || stored > sent) {
      throw new Error(`${stored} increments are stored, ${confirmed} confirmed, ${sent} sent`);
    }
    if (stop.value) return stored;
    sent = stored + 1;
    const done = await kv.atomic().check(counter, stop).set(COUNTER, (counter.value ?? 0) + 1)
      .sum(["sum"], 1n).set(own, sent).commit().catch(rest);
    if (done?.ok) confirmed = sent;
    await rest();
  }
}

/**
 * A watch can end with an error when its connection breaks. `@deno/kv` passes it on only to raw
 * watches; otherwise it is an unhandled rejection.
 */
async function watch(): Promise<void> {
  for (let last = 0;; await rest()) {
    const reader = kv.watch<[number]>([COUNTER], { raw: !isDeno }).getReader();
    for (let next; (next = await reader.read().catch(rest))?.value;) {
      const value = next.value[0].value ?? 0;
      if (value < last) throw new Error(`the watch has ${value} after ${last}`);
      console.log(`watched ${last = value}`);
    }
  }
}

/** Node 26 refuses version 16 of V8's format, which Deno writes. Numbers are the same in version 15. */
function decodeV8(bytes: Uint8Array): unknown {
  return deserialize(bytes.with(1, 15));
}

function rest(): Promise<undefined> {
  return new Promise((resolve) => setTimeout(() => resolve(undefined), 25));
}

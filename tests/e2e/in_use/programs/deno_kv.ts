/** Counts with compare-and-swap, and watches the counter, in the database that the argument names. */

/// <reference lib="deno.unstable" />

import { until } from "../../../support/wait.ts";
import { INSTANCE, ok, repeat, report, ROUND_MS } from "./report.ts";

const open = () => Deno.openKv(Deno.args[0]).catch((error) => void report("error", error));
const kv = await until("the database", open);
const key = ["count", INSTANCE];

let written = 0;
repeat(ROUND_MS, async () => {
  const entry = await kv.get<number>(key);
  const count = entry.value ?? 0;
  if (count < written) report("wrong", `read ${count} after writing ${written}`);
  const result = await kv.atomic().check(entry).set(key, count + 1).commit();
  if (!result.ok) throw new Error("a check has failed, although nobody else writes this key");
  written = count + 1;
  ok("write");
});

let seen = 0;
repeat(ROUND_MS, async () => {
  for await (const [{ value }] of kv.watch<[number]>([key])) {
    if ((value ?? 0) < seen) report("wrong", `the watch went back from ${seen} to ${value}`);
    seen = value ?? 0;
    ok("watch");
  }
  throw new Error("the watch has ended");
});

/** Checks that `keva run` keeps its program registered, and restarts it once for each new setting. */

import { readFileSync } from "node:fs";
import { pause } from "../../../support/wait.ts";
import { keva } from "./connection.ts";
import { INSTANCE, ok, repeat, report, ROUND_MS } from "./report.ts";

/** The setting that the program had at each of its starts. */
const starts = () => readFileSync(`${INSTANCE}.starts`, "utf8").trim().split("\n");

let setting: string | undefined;
repeat(2_000, async () => {
  const [former, next] = [setting, `${Date.now()}`];
  setting = undefined;
  await keva.put(`run/${INSTANCE}/NUMBER`, next);
  while (!starts().includes(next)) await pause(ROUND_MS / 2);
  setting = next;
  if (starts().filter((one) => one === former).length > 1) report("lost", "a needless restart");
  ok("configured");
});

// Before the program has got a setting, the key may still be that of an earlier instance.
while (setting === undefined) await pause(ROUND_MS);
let registeredAt: number | undefined;
repeat(ROUND_MS, async () => {
  const revision = (await keva.get(`run/services/${INSTANCE}`))?.revision;
  if (revision !== (registeredAt ?? revision)) report("lost", "the registration");
  registeredAt = revision;
  if (revision !== undefined) ok("registered");
});

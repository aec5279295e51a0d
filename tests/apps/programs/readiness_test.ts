/** How soon and how often `keva run` repeats the command of `--ready`. */

import assert from "node:assert/strict";
import { ok } from "../../../src/base/mod.ts";
import { readiness } from "../../../src/apps/programs/readiness.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";
import { world } from "../cli/fake_context.ts";
import { programAppOf } from "../../../src/apps/cli/connect/program_app.ts";

Deno.test("readiness is noticed soon, and a slow start is not checked all the time", async () => {
  for (const [readyMs, lagMsMax] of [[110, 25], [1_010, 60], [50_010, 500]] as const) {
    const [{ context }, clock] = [world(), new VirtualClock()];
    let [checks, noticedMs] = [0, Infinity];
    const run = () => {
      checks++;
      return Promise.resolve(ok(clock.now() < readyMs ? 1 : 0));
    };
    const check = readiness(
      { ...programAppOf(context, {}), ports: { ...context.ports, clock }, findProgram: () => run },
      { ready: "probe", readyWithin: 60, settle: 0 },
    );
    const failure = check(new Map(), new AbortController().signal, () => noticedMs = clock.now());
    await clock.advance(60_000);
    assert.equal(await failure, undefined);
    assert.ok(noticedMs >= readyMs && noticedMs <= readyMs + lagMsMax, `at ${noticedMs} ms`);
    assert.ok(checks < 200, `${checks} checks`);
  }
});

Deno.test("a failure says how the command of --ready has ended", async () => {
  const [{ context }, clock] = [world(), new VirtualClock()];
  const run = () => Promise.resolve(ok(127));
  const check = readiness(
    { ...programAppOf(context, {}), ports: { ...context.ports, clock }, findProgram: () => run },
    { ready: "probe", readyWithin: 1, settle: 0 },
  );
  const failure = check(new Map(), new AbortController().signal, () => {});
  await clock.advance(2_000);
  assert.match(`${await failure}`, /within 1 s .*ended with 127/);
});

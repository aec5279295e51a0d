/** Jobs that run once per period, with a real node. */

import assert from "node:assert/strict";
import { KevaClient } from "../../../src/mod.ts";
import { withCluster } from "../../apps/cli/machines.ts";
import { withSite } from "../../apps/cli/secure_site.ts";
import { clientOf } from "../real_client.ts";

const HOUR_MS = 3_600_000;
const DAILY = { periodMs: 24 * HOUR_MS, ttlMs: HOUR_MS };

/** Moves the recorded runs into the past, as if time had passed. */
async function age(keva: KevaClient, byMs: number): Promise<void> {
  for await (const { key, text, lease } of keva.list("job/.done/")) {
    await keva.put(key, new Date(Date.parse(text()) - byMs).toISOString(), { lease: lease! });
  }
}

Deno.test("a job runs once, for callers that wait and for those that come later", () =>
  withCluster(async (cluster) => {
    const run = () => clientOf(cluster).oncePerPeriod("job", () => "report", DAILY);
    const results = [...await Promise.all([run(), run(), run()]), await run()];
    assert.deepEqual(results.filter(({ ran }) => ran), [{ ran: true, value: "report" }]);
    const leases = await clientOf(cluster).leases();
    assert.deepEqual(leases.map(({ ttlMs }) => Math.round(ttlMs / HOUR_MS)), [18]);
  }));

Deno.test("a run that fails, is cancelled or loses its lock does not count", () =>
  withCluster(async (cluster) => {
    const [keva, cancel] = [clientOf(cluster), new AbortController()];
    await assert.rejects(keva.oncePerPeriod("job", () => assert.fail("broken"), DAILY), /broken/);
    await keva.oncePerPeriod("job", () => cancel.abort(), { ...DAILY, signal: cancel.signal });
    const lost = keva.oncePerPeriod("job", ({ lock, signal }) => {
      const stopped = new Promise((resolve) => signal.addEventListener("abort", resolve));
      return Promise.all([stopped, keva.revokeLease(lock.lease)]);
    }, DAILY);
    await assert.rejects(lost, { code: "leaseLost" });
    assert.equal((await keva.oncePerPeriod("job", () => {}, DAILY)).ran, true);
  }));

Deno.test("the next run may be early, also by the hour of summer time", () =>
  withCluster(async (cluster) => {
    const keva = clientOf(cluster);
    for (const [period, same, next] of [[24, 17, 22.5], [3, 1.5, 1.95], [1, 0.6, 0.8]] as const) {
      const options = { ...DAILY, periodMs: period * HOUR_MS };
      const runs = async () => (await keva.oncePerPeriod("job", () => {}, options)).ran;
      await age(keva, 48 * HOUR_MS);
      assert.equal(await runs(), true);
      await age(keva, same * HOUR_MS);
      assert.equal(await runs(), false);
      await age(keva, (next - same) * HOUR_MS);
      assert.deepEqual([await runs(), await runs()], [true, false]);
    }
  }));

Deno.test("a caller that has waited out a run as long as the period does not repeat it", () =>
  withCluster(async (cluster) => {
    const [keva, { now }] = [clientOf(cluster), Date];
    const options = { periodMs: 600_000, ttlMs: 100 * HOUR_MS };
    const waits = Promise.withResolvers<unknown>();
    let second: Promise<unknown> | undefined;
    try {
      await keva.oncePerPeriod("job", async () => {
        second = keva.oncePerPeriod("job", () => {}, { ...options, onWait: waits.resolve });
        await waits.promise;
        Date.now = () => now() + options.periodMs;
      }, options);
      assert.deepEqual(await second, { ran: false });
    } finally {
      Date.now = now;
    }
  }));

Deno.test("the record needs only the lock's prefix, and is neither a holder nor a setting", {
  sanitizeOps: false,
  sanitizeResources: false,
}, () =>
  withSite(async ({ keva: command, directory, endpoint }) => {
    const caFile = `${directory}/own.pem`;
    await command("ca", "show", "--out", caFile);
    const clientFor = async (name: string, prefix: string) => {
      const tokenFile = `${directory}/${name}.token`;
      await command("token", "create", name, "--prefix", prefix, "--out", tokenFile);
      return new KevaClient({ endpoints: [endpoint], caFile, tokenFile });
    };
    await using keva = await clientFor("app", "app/");
    await using cron = await clientFor("cron", "app/job/");
    const runs = async () => (await cron.oncePerPeriod("app/job", () => {}, DAILY)).ran;
    assert.deepEqual([await runs(), await runs()], [true, false]);
    assert.deepEqual([await keva.holder("app/job"), (await keva.live("app/")).value], [null, {}]);
    await (await keva.lock("app/job", { waitMs: 0 })).release();
  }));

Deno.test("a period that is missing or no time is refused", () =>
  withCluster(async (cluster) => {
    for (const periodMs of [undefined, "24h", 24, NaN, Infinity] as number[]) {
      await assert.rejects(clientOf(cluster).oncePerPeriod("job", () => {}, { periodMs }), {
        code: "parameterInvalid",
      });
    }
  }));

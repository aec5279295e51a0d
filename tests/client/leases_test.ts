/** Leases and earlier revisions, with a real node. */

import assert from "node:assert/strict";
import { limits } from "../../src/base/mod.ts";
import type { ListOptions } from "../../src/mod.ts";
import { withCluster } from "../apps/cli/machines.ts";
import { pause, until } from "../support/wait.ts";
import { fakeCluster, problem } from "./fake_cluster.ts";
import { LeaseKeeper, Stopwatch } from "../../src/client/helpers/kept_lease.ts";
import { KevaClient, type Lease } from "../../src/client/mod.ts";
import { clientOf, silence, textOf } from "./real_client.ts";

const HOUR_MS = 3_600_000;

Deno.test("items show their lease, and are deleted when it is revoked", () =>
  withCluster(async (cluster) => {
    const keva = clientOf(cluster);
    const granted = await keva.grantLease(HOUR_MS);
    const { id: lease } = granted;
    assert.match(lease, /^[0-9a-f]{16}$/);
    await keva.putJson("a", 1, { lease });
    await keva.txn({ then: [{ op: "put", key: Uint8Array.of(255), value: "", lease }] });
    await keva.put("b", "stays");
    assert.equal((await keva.get("a"))?.lease, lease);
    const listed = await Array.fromAsync(keva.list());
    assert.deepEqual(listed.map((item) => item.lease), [lease, undefined, lease]);
    for await (const event of keva.watch({ prefix: "a", initial: true })) {
      assert.equal(event.kind === "put" && event.lease, lease);
      break;
    }
    assert.deepEqual(await keva.leases(), [granted]);
    const view = await keva.lease(lease.toUpperCase(), { keys: true });
    assert.deepEqual(view?.keys, [Uint8Array.of(97), Uint8Array.of(255)]);
    assert.ok(view.remainingMs > 0 && view.remainingMs <= HOUR_MS);
    assert.deepEqual([await keva.revokeLease(lease), await keva.revokeLease(lease)], [true, false]);
    assert.equal(await keva.lease(lease), null);
    assert.deepEqual((await Array.fromAsync(keva.list())).map(({ key }) => textOf(key)), ["b"]);
    await assert.rejects(keva.renewLease(lease), { code: "leaseMissing", effect: "none" });
    await assert.rejects(keva.put("a", "", { lease }), { code: "leaseMissing", effect: "none" });
  }));

Deno.test("a grant and a revocation whose answers are lost happen once", () =>
  withCluster(async (cluster) => {
    let writes = 0;
    const keva = clientOf(cluster, async ({ method }, send) => {
      const response = await send();
      if (method !== "GET" && writes++ % 2 === 0) throw new TypeError("reset");
      return response;
    });
    const { id } = await keva.grantLease(HOUR_MS, { id: "2A" });
    assert.deepEqual((await keva.leases()).map(({ id }) => id), ["000000000000002a"]);
    assert.equal(await keva.revokeLease(id), true);
    assert.equal(writes, 4);
  }));

Deno.test("a lease refuses items above its limit", () =>
  withCluster(async (cluster) => {
    const keva = clientOf(cluster);
    const { id: lease } = await keva.grantLease(HOUR_MS);
    for (let first = 0; first < limits.leaseItemsMax; first += 100) {
      const keys = Array.from({ length: 100 }, (_, i) => String(first + i));
      await keva.txn({ then: keys.map((key) => ({ op: "put", key, value: "", lease })) });
    }
    let attempts = 0;
    const counted = clientOf(cluster, (_, send) => (attempts++, send()));
    await assert.rejects(counted.put("more", "", { lease }), { code: "leaseLimit", status: 507 });
    assert.equal(attempts, 1);
    assert.equal((await keva.lease(lease, { keys: true }))?.keys?.length, limits.leaseItemsMax);
  }));

Deno.test("keepLease() renews again while its only endpoint leaves a renewal unanswered", () =>
  withCluster(async (cluster) => {
    let renewals = 0;
    const keva = clientOf(
      cluster,
      ({ method, signal }, send) =>
        method === "POST" && ++renewals === 2 ? silence(signal) : send(),
    );
    const { id } = await clientOf(cluster).grantLease(14_000);
    let isRenewed = false;
    const kept = await keva.keepLease(id, { onRenewed: () => isRenewed = renewals > 2 });
    await until("a renewal, or the loss of the lease", () => isRenewed || !kept.isHeld());
    assert.ok(kept.isHeld());
    await kept.stop();
  }));

Deno.test("keepLease() loses no time if an older renewal is answered last", async () => {
  const lease = { id: "1", ttlMs: 8_000 } as Lease;
  const answers: ((lease: Lease) => void)[] = [];
  const remaining: number[] = [];
  const renewLease = () =>
    new Promise<Lease>((answer) => {
      if (answers.push(answer) < 2) return;
      queueMicrotask(() => answers.toReversed().forEach((one) => one(lease)));
    });
  const onRenewed = (): void => void remaining.push(kept.remainingMs);
  const kept = new LeaseKeeper({ renewLease }, { lease, sinceSent: new Stopwatch(), onRenewed });
  await until("both answers", () => remaining.length >= 2);
  await kept.stop();
  assert.ok(remaining[1] as number > lease.ttlMs - kept.intervalMs);
});

Deno.test("keepLease() counts from when a renewal was sent, and notices a revocation", () =>
  withCluster(async (cluster) => {
    const [ttlMs, delayMs] = [HOUR_MS, 300];
    // The first renewal in the background is due after 25 seconds.
    const noticeMs = ttlMs - 100_000;
    const keva = clientOf(cluster, async (_, send) => {
      const response = await send();
      await pause(delayMs);
      return response;
    });
    const { id } = await clientOf(cluster).grantLease(ttlMs);
    const renewed = Promise.withResolvers<void>();
    const kept = await keva.keepLease(id, { noticeMs, onRenewed: renewed.resolve });
    const boundMs = 0.99 * ttlMs - delayMs + 10;
    assert.ok(kept.remainingMs < boundMs);
    // As if the machine had slept, during which timers stand still.
    const { now } = Date;
    try {
      Date.now = () => now() + 25_000;
      await renewed.promise;
      assert.ok(kept.remainingMs < boundMs && kept.isHeld());
      await clientOf(cluster).revokeLease(id);
      Date.now = () => now() + 50_000;
      await until("the loss", () => kept.signal.aborted);
    } finally {
      Date.now = now;
      await kept.stop();
    }
    assert.match(kept.signal.reason.message, /has expired or was revoked/);
    assert.equal(kept.signal.reason.code, "leaseLost");
  }));

Deno.test("isHeld() is false after a sleep, before any timer has run", () =>
  withCluster(async (cluster) => {
    const keva = clientOf(cluster);
    const kept = await keva.keepLease((await keva.grantLease(HOUR_MS)).id);
    const { now } = Date;
    Date.now = () => now() + HOUR_MS;
    const isHeld = kept.isHeld();
    Date.now = now;
    await kept.stop();
    assert.deepEqual([isHeld, kept.signal.reason.code], [false, "leaseLost"]);
  }));

Deno.test("the pages of a list show one state", () =>
  withCluster(async (cluster) => {
    const keva = clientOf(cluster);
    const whileWriting = async (options: ListOptions): Promise<string> => {
      let values = "";
      for await (const { value } of keva.list({ ...options, values: true, pageItems: 1 })) {
        values += textOf(value);
        await keva.txn({ then: [{ op: "sum", key: "b", value: 1 }] });
      }
      return values;
    };
    await keva.leases(); // waits for the level at which versions are counted
    await keva.put("a", "a");
    const created = await keva.put("b", "0");
    const revision = await keva.revision();
    assert.equal(await whileWriting({}), "a0");
    assert.equal(await whileWriting({ revision: "now" }), "a2");
    assert.equal(await whileWriting({ revision }), "a0");
    assert.equal(textOf((await keva.get("b", { revision }))?.value), "0");
    const item = await keva.get("b", { versions: true });
    assert.deepEqual([item?.createdRevision, item?.version], [created.revision, 7]);
    await assert.rejects(keva.get("b", { revision: 1e9 }), { code: "revisionFuture" });
  }));

Deno.test("a stale list of one state continues at a node that lags behind", async () => {
  const page = (key: string, more: object) =>
    Response.json({ revision: 9, items: [{ key }], ...more });
  const { fetch, calls } = fakeCluster(
    page("a", { next64: "YQ" }),
    problem(400, { code: "revisionFuture" }),
    page("b", {}),
  );
  const keva = new KevaClient({ endpoints: ["n1:2"], fetch, discover: false });
  const items = await Array.fromAsync(keva.list({ consistency: "stale" }));
  assert.equal(items.length, 2);
  const sent = calls.map(({ url }) => new URL(url).searchParams)
    .map((query) => `${query.get("revision")} ${query.get("consistency")}`);
  assert.deepEqual(sent, ["null stale", "9 stale", "9 null"]);
});

/** Locks and elections, with a real node. */

import assert from "node:assert/strict";
import type { KevaClient, Lock, LockOptions } from "../../../src/mod.ts";
import { withCluster } from "../../apps/cli/machines.ts";
import { until } from "../../support/wait.ts";
import { problem } from "../fake_cluster.ts";
import { clientOf, silence, textOf } from "../real_client.ts";

/** So long that no lease expires on a busy machine. */
const LONG = { ttlMs: 3_600_000 };
const REFUSED = new TypeError("fetch failed", { cause: { code: "ECONNREFUSED" } });

/** Resolves when the caller waits in the queue. */
async function queued(keva: KevaClient, options: LockOptions = {}) {
  const waits = Promise.withResolvers<unknown>();
  const lock = keva.lock("job", { ...LONG, ...options, onWait: waits.resolve });
  await Promise.race([waits.promise, lock.then(() => assert.fail("it did not wait"))]);
  return { lock };
}

async function queueOf(keva: KevaClient): Promise<string[]> {
  return (await Array.fromAsync(keva.list())).map(({ key }) => textOf(key));
}

Deno.test("lock() is held by one caller at a time, in the order in which they came", () =>
  withCluster(async (cluster) => {
    const keva = clientOf(cluster);
    let holder = await keva.lock("job", LONG);
    assert.deepEqual(await queueOf(keva), [`job/${holder.lease}`]);
    const holders: Lock[] = [holder];
    const waiters: Promise<Lock>[] = [];
    for (let i = 0; i < 5; i++) {
      waiters.push((await queued(keva)).lock.then((lock) => {
        assert.ok(holders.every((earlier) => earlier.signal.aborted));
        holders.push(lock);
        return lock;
      }));
    }
    for (const waiter of waiters) {
      await holder.release();
      const next = await waiter;
      assert.ok(next.fencingToken > holder.fencingToken && next.isHeld());
      holder = next;
    }
    await holder.release();
    await holder.release();
    assert.deepEqual([await queueOf(keva), await keva.leases()], [[], []]);
  }));

Deno.test("the order is that of creation, whatever the keys are and when they were rewritten", () =>
  withCluster(async (cluster) => {
    const keva = clientOf(cluster);
    const { id: lease } = await keva.grantLease(LONG.ttlMs, { id: "ffff" });
    await keva.put("job/ffff", "first", { lease });
    const { lock } = await queued(keva);
    await keva.put("job/000", "later");
    await keva.put("job/ffff", "rewritten", { lease });
    assert.equal(textOf((await keva.holder("job"))?.value), "rewritten");
    await keva.delete("job/ffff");
    await (await lock).release();
  }));

Deno.test("a waiter that gives up leaves the queue, and the next one keeps waiting", () =>
  withCluster(async (cluster) => {
    const keva = clientOf(cluster);
    const holder = await keva.lock("job", LONG);
    for (const waitMs of [0, 50]) {
      await assert.rejects(keva.lock("job", { ...LONG, waitMs }), { code: "lockBusy" });
    }
    const ending = new AbortController();
    const second = await queued(keva, { signal: ending.signal });
    const ahead: string[] = [];
    const third = keva.lock("job", { ...LONG, onWait: ({ key }) => ahead.push(textOf(key)) });
    await until("the third waits", () => ahead.length === 1);
    ending.abort();
    await assert.rejects(second.lock, { code: "aborted" });
    await until("the third waits for the holder", () => ahead[1] === textOf(holder.key));
    assert.equal((await keva.leases()).length, 2);
    await holder.release();
    await (await third).release();
    await (await keva.lock("job", { ...LONG, waitMs: 0 })).release();
  }));

Deno.test("a holder that is cut off has lost the lock before the next one gets it", () =>
  withCluster(async (cluster) => {
    let isCut = false;
    const cut = clientOf(cluster, ({ signal }, send) => isCut ? silence(signal) : send());
    const first = await cut.lock("job", { ttlMs: 3_000, noticeMs: 1_000 });
    isCut = true;
    const second = await clientOf(cluster).lock("job", LONG);
    assert.deepEqual([first.remainingMs, first.signal.aborted], [0, true]);
    assert.match(first.signal.reason.message, /was not renewed in time/);
    isCut = false;
    await Promise.all([first.release(), second.release()]);
  }));

Deno.test("when the whole queue is deleted, the holder loses and a waiter joins again", () =>
  withCluster(async (cluster) => {
    const keva = clientOf(cluster);
    const first = await keva.lock("job", LONG);
    const { lock } = await queued(keva);
    const { revision } = await keva.txn({ then: [{ op: "delete-range", prefix: "job/" }] });
    const second = await lock;
    assert.ok(second.fencingToken > revision);
    await until("the loss", () => first.signal.aborted);
    assert.match(first.signal.reason.message, /^the key job\/\w+ was deleted or replaced$/);
    await assert.rejects(first.setValue("back"), { code: "leaseLost" });
    assert.deepEqual(await queueOf(keva), [textOf(second.key)]);
    await Promise.all([first.release(), second.release()]);
  }));

Deno.test("a lock is passed on and its loss is noticed if watches are silent or refused", async () => {
  const answers = [silence, () => Promise.resolve(problem(403, { code: "forbidden" }))];
  await Promise.all(answers.map((answer) =>
    withCluster(async (cluster) => {
      const keva = clientOf(cluster, ({ url, signal }, send) => {
        return url.includes("/watch") ? answer(signal) : send();
      });
      const first = await keva.lock("job", LONG);
      const { lock } = await queued(keva);
      await keva.delete(first.key);
      const second = await lock;
      await until("the loss", () => first.signal.aborted);
      await Promise.all([first.release(), second.release()]);
    })
  ));
});

Deno.test("a waiter keeps its place while the cluster does not answer its reads", () =>
  withCluster(async (cluster) => {
    let failures = 0;
    const keva = clientOf(cluster);
    const first = await keva.lock("job", LONG);
    const unlucky = clientOf(cluster, ({ url }, send) => {
      const fails = url.includes("/keys") && first.signal.aborted && failures++ < 2;
      return fails ? Promise.reject(REFUSED) : send();
    });
    const [second, third] = [await queued(unlucky), await queued(keva)];
    await first.release();
    const lock = await second.lock;
    await lock.release();
    assert.ok(failures > 2 && lock.fencingToken < (await third.lock).fencingToken);
    await (await third.lock).release();
  }));

Deno.test("a caller that may not read the queue does not take the lock", () =>
  withCluster(async (cluster) => {
    const keva = clientOf(cluster, ({ method, url }, send) => {
      if (method !== "GET" || !url.includes("/keys")) return send();
      return Promise.resolve(Response.json({ items: [], partial: true }));
    });
    await assert.rejects(keva.lock("job", LONG), { code: "forbidden" });
    assert.deepEqual(await clientOf(cluster).leases(), []);
  }));

Deno.test("watchHolder() shows each leader of an election and its value", () =>
  withCluster(async (cluster) => {
    const keva = clientOf(cluster);
    const leaders = keva.watchHolder("job");
    const next = async () => {
      const { value: leader } = await leaders.next();
      return leader && [textOf(leader.value), leader.fencingToken];
    };
    assert.equal(await next(), null);
    const ann = await keva.elect("job", "ann", LONG);
    assert.deepEqual(await next(), ["ann", ann.fencingToken]);
    const { lock } = await queued(keva, { value: "bob" });
    await ann.setValue("ann:8080");
    assert.deepEqual(await next(), ["ann:8080", ann.fencingToken]);
    assert.ok(ann.isHeld());
    await ann.release();
    const bob = await lock;
    assert.deepEqual(await next(), ["bob", bob.fencingToken]);
    await bob.release();
    assert.equal(await next(), null);
    await leaders.return();
  }));

Deno.test("lock() refuses an empty name, and times that leave no room for a renewal", () =>
  withCluster(async (cluster) => {
    const keva = clientOf(cluster);
    await assert.rejects(keva.lock(""), { code: "keyEmpty" });
    for (const options of [{ ttlMs: 15 }, { ttlMs: NaN }, { noticeMs: 15_000 }]) {
      await assert.rejects(keva.lock("job", options), { code: "parameterInvalid" });
    }
  }));

Deno.test("lock() refuses to wait behind other data, with or without a lease", () =>
  withCluster(async (cluster) => {
    const keva = clientOf(cluster);
    const { id } = await keva.grantLease(LONG.ttlMs);
    for (const lifetime of [{}, LONG, { lease: id }]) {
      await keva.put("job/state", "new", lifetime);
      await assert.rejects(keva.lock("job", { ...LONG, onWait: () => assert.fail("it waits") }), {
        code: "keyTaken",
        message: "job cannot be locked, because job/state is other data in its queue",
      });
      assert.deepEqual([await queueOf(keva), await keva.holder("job")], [["job/state"], null]);
    }
  }));

Deno.test("a waiter accepts data on the holder's lease, but not a holder that stays forever", () =>
  withCluster(async (cluster) => {
    const keva = clientOf(cluster);
    const first = await keva.lock("job", LONG);
    await keva.put("job/progress", "1", { lease: first.lease });
    const second = await queued(keva);
    await first.release();
    const holder = await second.lock;
    const refused = assert.rejects((await queued(keva)).lock, { code: "keyTaken" });
    await keva.put(holder.key, "without its lease");
    await refused;
    await holder.release();
  }));

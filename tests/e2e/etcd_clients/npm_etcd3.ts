/** Uses npm's etcd3 with a password, on the nodes whose addresses are the arguments. Runs in Node. */

import assert from "node:assert/strict";
import { once } from "node:events";
import process from "node:process";
import { Etcd3, EtcdLeaseInvalidError, EtcdLockFailedError } from "etcd3";
import { until } from "../../support/wait.ts";

const [password = "", ...hosts] = process.argv.slice(2);
const client = new Etcd3({ hosts, auth: { username: "js", password } }).namespace("js/");

const { revision } = (await client.put("a").value("1")).header;
assert.equal((await client.put("a").value("2").getPrevious()).value.toString(), "1");
await client.put("ö").value("3");
assert.deepEqual(await client.getAll().strings(), { a: "2", ö: "3" });
assert.deepEqual(await client.getAll().sort("Mod", "Descend").limit(1).keys(), ["ö"]);
assert.equal(await client.getAll().count(), 2);
assert.equal(await client.get("a").revision(revision).string(), "1");
const swap = () => client.if("a", "Value", "==", "2").then(client.put("a").value("4")).commit();
assert.deepEqual([(await swap()).succeeded, (await swap()).succeeded], [true, false]);

const seen: string[] = [];
const watcher = client.watch().key("a").withPreviousKV().startRevision(revision).watcher()
  .on("put", ({ value }) => seen.push(`${value}`))
  .on("delete", (_, previous) => seen.push(`${previous?.value} deleted`));
const lease = client.lease(3_600);
await lease.put("a").value("5");
assert.equal((await lease.keepaliveOnce()).TTL, "3600");
const id = await lease.grant();
await lease.revoke();
await assert.rejects(client.put("a").lease(id).exec(), EtcdLeaseInvalidError);
await until("all events", () => seen.length >= 5);
assert.deepEqual(seen, ["1", "2", "4", "5", "5 deleted"]);
await watcher.cancel();

const lock = await client.lock("lock").ttl(3_600).acquire();
await assert.rejects(client.lock("lock").acquire(), EtcdLockFailedError);
await lock.release();
assert.equal(await client.lock("lock").ttl(3_600).do(() => "free"), "free");

const increment = () =>
  client.stm({ retries: 100 }).transact(async (stm) => {
    await stm.put("count").value((await stm.get("count").number() ?? 0) + 1);
  });
await Promise.all(Array.from({ length: 10 }, increment));
assert.equal(await client.get("count").number(), 10);

const election = client.election("office", 3_600);
const first = election.campaign("one");
await once(first, "elected");
const elected = once(election.campaign("two"), "elected");
await until("two candidates", async () => await client.getAll().prefix("election/").count() === 2);
const observer = await election.observe();
assert.equal(observer.leader(), "one");
await first.resign();
await elected;
await until("the new leader", () => observer.leader() === "two");

process.stdout.write((await client.delete().all()).deleted, () => process.exit(0));

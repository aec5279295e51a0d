/** Changes, differences and reverts, compared with a model of all revisions. */

import assert from "node:assert/strict";
import { parsePolicy } from "../../../../src/model/access/mod.ts";
import { EMPTY, latin1Text, limits, prefixEnd, sleep, utf8 } from "../../../../src/base/mod.ts";
import type { Moment } from "../../../../src/model/mod.ts";
import {
  type Cursor,
  ERASURE,
  type KeyOrRange,
  type Lifetime,
} from "../../../../src/state/kv/mod.ts";
import { nativeHash } from "../../../../src/server/platform/mod.ts";
import {
  type Access,
  Authentication,
  type Caller,
  GuardedAccess,
  nobody,
  PolicyInForce,
  Service,
} from "../../../../src/api/service/mod.ts";
import { MemoryLog } from "../../../support/memory_log.ts";
import { checkedRecord } from "../../../support/same_checksum.ts";
import { SeededRandom } from "../../../support/seeded_random.ts";
import { SimCluster, type SimClusterOptions } from "../../../support/sim_cluster.ts";
import { StoredBackup } from "../../../support/stored_backup.ts";
import { valueOf } from "../../../support/value_of.ts";
import { withLimits } from "../../../support/with_limits.ts";
import { awaited } from "../../../../src/state/kv/history/steps.ts";

const READ = { consistency: "linearizable" } as const;
const ALL = under("");
const HOUR_MS = 3_600_000;

function under(prefix: string) {
  return { start: utf8(prefix), end: prefixEnd(utf8(prefix)) };
}

function named(name: string): Caller {
  return { name, roles: [] };
}

/** The service of n1, with calls that wait in virtual time. */
class Site {
  caller = nobody;
  access: Access | undefined;

  constructor(readonly cluster: SimCluster) {}

  static async started(options: SimClusterOptions = { nodes: 1 }): Promise<Site> {
    return new Site(await SimCluster.started(options));
  }

  get state() {
    return this.cluster.node("n1").state;
  }

  call<T>(use: (service: Service) => Promise<T>): Promise<T> {
    const { cluster, access } = this;
    const { clock } = cluster.host("n1");
    return cluster.wait(use(new Service({ replica: cluster.node("n1"), clock, access })));
  }

  async put(key: string, text: string | Uint8Array, lifetime?: Lifetime): Promise<number> {
    const value = typeof text === "string" ? utf8(text) : text;
    const put = { key: utf8(key), value, contentType: "", ...lifetime && { lifetime } };
    return valueOf(await this.call((service) => service.put(this.caller, put))).revision;
  }

  async delete(key: string): Promise<number> {
    return valueOf(await this.call((one) => one.delete(this.caller, utf8(key)))).revision;
  }

  async grant(id: bigint, ttlMs = HOUR_MS): Promise<void> {
    const command = {
      action: { kind: "grant", id, ttlMs },
      sender: { account: "a", isAdmin: false, asOf: 0 },
    } as const;
    valueOf(await this.cluster.wait(this.cluster.node("n1").execute(command, Infinity)));
  }

  async items(): Promise<Map<string, string>> {
    const request = { prefix: EMPTY, reverse: false, limit: 1_000, values: true };
    const { items } = valueOf(await this.call((one) => one.list(this.caller, request, READ)));
    return new Map(items.map(({ key, item }) => [latin1Text(key), latin1Text(item.value)]));
  }

  /** Each change as "revision author key=value". */
  async changes(
    keys: KeyOrRange,
    { limit = 1_000, since = undefined as Moment | undefined } = {},
  ): Promise<string[]> {
    const lines: string[] = [];
    let from: Cursor | undefined;
    do {
      const request = { keys, since, from, limit, values: true };
      const page = valueOf(
        await this.call((one) => one.history.changes(this.caller, request, READ)),
      );
      for (const { revision, author = "-", key, item, cause = "deleted" } of page.changes) {
        lines.push(
          `${revision} ${author} ${latin1Text(key)}=${item ? latin1Text(item.value) : cause}`,
        );
      }
      from = page.next ?? undefined;
    } while (from);
    return lines;
  }

  /** Each difference as "key before after", with the reason if a revert keeps it. */
  async differences(
    keys: KeyOrRange,
    span: { since: number; until?: number; limit?: number },
  ): Promise<string[]> {
    const lines: string[] = [];
    let after: Uint8Array | undefined;
    do {
      const request = { keys, limit: 1_000, ...span, after, values: true };
      const page = valueOf(
        await this.call((one) => one.history.differences(this.caller, request, READ)),
      );
      for (const { key, before, after, kept } of page.differences) {
        const values = [before, after].map((one) => one ? latin1Text(one.value) : "-");
        lines.push([latin1Text(key), ...values, ...kept ? [kept] : []].join(" "));
      }
      after = page.next ?? undefined;
    } while (after);
    return lines;
  }

  revert(
    keys: KeyOrRange,
    span: {
      since: number;
      until?: number;
      inParts?: boolean;
      conflicts?: "skip" | "overwrite";
      after?: Uint8Array | undefined;
    },
  ) {
    return this.call((one) =>
      one.history.revert(this.caller, { keys, inParts: false, ...span }, {})
    );
  }

  /** The revision, or the error's code and text. */
  async resolve(moment: Moment): Promise<number | string> {
    const found = await this.call((one) => one.history.moments.resolve(moment));
    return found.ok ? found.value : `${found.error.code}: ${found.error.detail}`;
  }
}

const TINY = {
  historyBlockBytes: 300,
  historyMemoryBytes: 0,
  historySearchBytesMax: 900,
  historyIndexFanout: 2,
  rangeChangesPerTurnMax: 5,
  rangeItemsPerTurnMax: 2,
  revertKeysMax: 3,
};

for (let seed = 1; seed <= 8; seed++) {
  Deno.test(`changes, times, differences and reverts equal a model, seed ${seed}`, () =>
    withLimits(seed % 4 === 0 ? {} : TINY, async () => {
      const random = new SeededRandom(seed);
      const site = await Site.started({
        nodes: 1,
        neverBlocks: seed % 2 === 0,
        snapshotEntries: 25,
      });
      const anyKey = () => `${"ab"[random.below(2)]}/${random.below(7)}`;
      const past = [{
        revision: site.state.applied,
        timeMs: site.state.timeMs,
        items: new Map<string, string>(),
      }];
      const log: string[] = [];
      for (let count = 0; count < 120; count++) {
        await site.cluster.clock.advance(5);
        const items = new Map(past.at(-1)?.items);
        const writes = Array.from(
          { length: 1 + random.below(4) ** 2 },
          () => [anyKey(), random.below(4)] as const,
        );
        const steps = writes.map(([key, value]) =>
          value === 0
            ? { kind: "delete", key: utf8(key) } as const
            : { kind: "put", key: utf8(key), value: utf8(`${value}`), contentType: "" } as const
        );
        const [author, request] = [`user${count % 3}`, { checks: [], steps, elseSteps: [] }];
        const { revision } = valueOf(
          await site.call((one) => one.transact(named(author), request)),
        );
        for (const [key, value] of writes) {
          if (value === 0 && !items.delete(key)) continue;
          if (value > 0) items.set(key, `${value}`);
          log.unshift(`${revision} ${author} ${key}=${value || "deleted"}`);
        }
        past.push({ revision, timeMs: site.state.timeMs, items });
        if (count !== 70) continue;
        site.cluster.kill("n1");
        await site.cluster.start("n1");
        await site.cluster.ready();
      }
      const anyPast = () => past[random.below(past.length)] as typeof past[0];
      for (let round = 0; round < 12; round++) {
        const [key, limit] = [anyKey(), 1 + random.below(9)];
        const [a, b] = [anyPast(), anyPast()].sort((a, b) => a.revision - b.revision) as [
          typeof past[0],
          typeof past[0],
        ];
        assert.deepEqual(
          await site.changes(utf8(key), { limit }),
          log.filter((line) => line.includes(` ${key}=`)),
        );
        assert.deepEqual(
          await site.changes(under("b/"), { limit, since: { timeMs: a.timeMs + 2 } }),
          log.filter((line) => line.includes(" b/") && parseInt(line) > a.revision),
        );
        const differing = [...new Set([...a.items.keys(), ...b.items.keys()])].sort()
          .filter((key) => a.items.get(key) !== b.items.get(key));
        assert.deepEqual(
          await site.differences(ALL, { since: a.revision, until: b.revision, limit }),
          differing.map((key) => `${key} ${a.items.get(key) ?? "-"} ${b.items.get(key) ?? "-"}`),
        );
      }
      for (let round = 0; round < 4; round++) {
        const [{ revision: since, items }, until] = [anyPast(), site.state.applied];
        const part = (after?: Uint8Array) =>
          site.revert(ALL, { since, until, inParts: true, after });
        // The first part is sent twice, as after a lost answer.
        valueOf(await part());
        for (let { next } = valueOf(await part()); next;) next = valueOf(await part(next)).next;
        assert.deepEqual(await site.items(), items);
      }
    }));
}

Deno.test("expiry and the end of a lease are named as causes", async () => {
  const site = await Site.started();
  await site.grant(1n, 1_000);
  await site.grant(2n);
  await site.put("a", "1", { afterMs: 100 });
  await site.put("b", "1", { lease: 1n });
  const since = await site.put("c", "1", { lease: 2n });
  await site.cluster.clock.until(() => site.state.size === 1);
  valueOf(await site.call((one) => one.leases.revoke(named("ann"), 2n, {})));
  await site.put("d", "1");
  assert.deepEqual(
    (await site.changes(ALL, { since })).map((line) => line.replace(/^\d+ /, "")),
    ["- d=1", "ann c=leaseEnd", "- b=leaseEnd", "- a=expiry"],
  );
});

Deno.test("values with the same checksum differ", async () => {
  const site = await Site.started();
  const since = await site.put("a", checkedRecord("one"));
  await site.put("a", checkedRecord("two"));
  assert.equal(valueOf(await site.revert(utf8("a"), { since })).reverted, 1);
  assert.equal((await site.items()).get("a"), latin1Text(checkedRecord("one")));
});

Deno.test("a revert changes nothing if a key has changed since it was shown", async () => {
  const site = await Site.started();
  await site.put("a", "1");
  const since = await site.put("b", "1");
  await site.put("a", "2");
  const until = await site.delete("b");
  valueOf(await site.revert(ALL, { since, until }));
  // A late copy of that request must not bring back a key that was deleted on purpose meanwhile.
  await site.delete("b");
  const late = await site.revert(ALL, { since, until });
  assert.equal(late.ok || late.error.detail, `The key b has changed since revision ${until}.`);
  assert.deepEqual([...await site.items()], [["a", "1"]]);
});

Deno.test("a revert changes nothing if a key changes while it is on its way", async () => {
  const site = await Site.started({ nodes: 3 });
  await site.put("a", "1");
  const since = await site.put("b", "1");
  await site.delete("a");
  await site.delete("b");
  const node = site.cluster.node("n1");
  const execute = node.execute.bind(node);
  node.execute = async (command, deadlineAt) => {
    const put = { kind: "put", key: utf8("b"), value: utf8("new"), contentType: "" } as const;
    await execute({ checks: [], mutations: [put] }, deadlineAt);
    return await execute(command, deadlineAt);
  };
  const refused = await site.revert(ALL, { since });
  assert.match(refused.ok ? "" : refused.error.detail, /^The key b has changed/);
  assert.deepEqual([...await site.items()], [["b", "new"]]);
});

Deno.test("a revert that does not fit one transaction is refused unless parts are allowed", () =>
  withLimits({ revertKeysMax: 2 }, async () => {
    const site = await Site.started();
    const since = await site.put("a", "1") - 1;
    for (const key of "bc") await site.put(key, "1");
    const refused = await site.revert(ALL, { since });
    assert.deepEqual([refused.ok || refused.error.code, site.state.size], ["stepFailed", 3]);
  }));

Deno.test("a revert brings back no lock, and no item whose lease or lifetime has ended", async () => {
  const site = await Site.started();
  for (const id of [10n, 11n, 12n]) await site.grant(id);
  await site.put("ended", "1", { lease: 11n });
  await site.put("expired", "1", { afterMs: 500 });
  await site.put("granted again", "1", { lease: 12n });
  await site.put("lock/a", "1", { lease: 10n });
  await site.put("service", "1", { lease: 10n });
  const since = await site.put("session", "1", { afterMs: HOUR_MS });
  const expiresMs = site.state.find(utf8("session"))?.expiresMs;
  for (const key of ["expired", "lock/a", "service", "session"]) await site.delete(key);
  for (const id of [11n, 12n]) valueOf(await site.call((one) => one.leases.revoke(nobody, id, {})));
  await site.grant(12n);
  await site.put("new service", "1", { lease: 10n });
  await site.put("other lock/a", "1", { lease: 10n });
  await site.cluster.clock.advance(1_000);
  assert.deepEqual(await site.differences(ALL, { since }), [
    "ended 1 - leaseEnded",
    "expired 1 - expired",
    "granted again 1 - leaseEnded",
    "lock/a 1 - lock",
    "new service - 1 leased",
    "other lock/a - 1 lock",
    "service 1 -",
    "session 1 -",
  ]);
  const { reverted, kept } = valueOf(await site.revert(ALL, { since }));
  assert.deepEqual([reverted, kept], [2, 6]);
  assert.deepEqual(
    [...(await site.items()).keys()],
    ["new service", "other lock/a", "service", "session"],
  );
  assert.equal(site.state.find(utf8("service"))?.lease, 10n);
  assert.equal(site.state.find(utf8("session"))?.expiresMs, expiresMs);
});

Deno.test("a caller sees only what it may read, and reverts only what it may write as a whole", async () => {
  const site = await Site.started();
  const since = await site.put("app/a", "1") - 1;
  await site.put("app/secret/pin", "41");
  await site.put("fixed/a", "1");
  const replica = site.cluster.node("n1");
  const rules = "p, ann, *, read\np, ann, app/, write\np, ann, app/secret/, read, deny\n";
  const files = () => parsePolicy("policy.csv", rules);
  const policy = valueOf(
    await site.cluster.wait(PolicyInForce.open({ replica, log: new MemoryLog(), files })),
  );
  site.access = new GuardedAccess(
    new Authentication({ replica, hash: nativeHash(), required: true }),
    policy,
  );
  site.caller = named("ann");
  assert.deepEqual(await site.changes(under("app/")), [`${since + 1} - app/a=1`]);
  assert.deepEqual(await site.differences(ALL, { since }), ["app/a - 1", "fixed/a - 1"]);
  const secret = { keys: utf8("app/secret/pin"), since, limit: 1, values: true };
  const answers = [
    await site.call((one) => one.history.changes(site.caller, secret, READ)),
    await site.call((one) => one.history.differences(site.caller, secret, READ)),
    await site.revert(under("app/"), { since }),
    await site.revert(under("fixed/"), { since }),
  ];
  assert.deepEqual(answers.map((one) => one.ok || one.error.code), Array(4).fill("forbidden"));
  assert.equal(valueOf(await site.revert(utf8("app/a"), { since })).reverted, 1);
  assert.equal(site.state.size, 2);
});

Deno.test("a moment before the history names its reach, and a node that has more", async () => {
  const site = await Site.started({ nodes: 3 });
  const first = await site.put("a", "1");
  await site.cluster.converged();
  const { timeMs } = site.state;
  await site.cluster.clock.advance(1_000);
  const second = await site.put("a", "2");
  await site.cluster.converged();
  site.state.history.dropUntil(second);
  const reach =
    `^revisionCompacted: The history of n1 reaches back to revision ${second} \\(.+\\), ` +
    "and that of n2 at \\S+ to revision 0 \\(.+\\)\\. It is still fetching";
  for (const moment of [first, { timeMs }, { ageMs: HOUR_MS }]) {
    assert.match(String(await site.resolve(moment)), RegExp(reach));
  }
  assert.equal(await site.resolve({ ageMs: 0 }), second);
  assert.match(
    String(await site.resolve({ timeMs: timeMs + HOUR_MS })),
    /^revisionFuture: .* in the future/,
  );
});

Deno.test("a time includes the writes that were on their way, or is refused by a node that is cut off", async () => {
  const site = await Site.started({ nodes: 3 });
  const { cluster, cluster: { clock } } = site;
  await site.put("a", "old");
  await clock.advance(15_000);
  for (let count = 0; count < 10; count++) {
    const writing = cluster.offer(await cluster.leader(), "a", "new");
    await clock.advance(count % 3);
    const moment = { timeMs: cluster.node("n1").clusterTimeMs };
    const first = await site.resolve(moment);
    await cluster.wait(writing);
    await cluster.converged();
    assert.equal(await site.resolve(moment), first);
  }
  cluster.network.partition(["n1"], ["n2", "n3"]);
  await clock.advance(10_000);
  assert.match(String(await site.resolve({ ageMs: 1_000 })), /^(noLeader|timeout)/);
});

Deno.test("a time that occurred twice, because the cluster's time was set back, is refused", async () => {
  const site = await Site.started();
  const { cluster, cluster: { clock } } = site;
  const setClock = async (aheadMs: number) => {
    cluster.host("n1").wallOffsetMs = aheadMs;
    valueOf(await cluster.wait(cluster.node("n1").correctTime(Infinity)));
    await clock.advance(60_000);
  };
  await site.put("a", "right");
  const rightMs = site.state.timeMs;
  await clock.advance(60_000);
  await setClock(HOUR_MS);
  const wrong = await site.put("a", "ahead");
  const wrongMs = site.state.timeMs;
  await clock.advance(10_000);
  await setClock(0);
  const later = await site.put("a", "later");
  await clock.advance(10_000);
  assert.equal(await site.resolve({ timeMs: rightMs + 1 }), wrong - 1);
  assert.equal(await site.resolve({ ageMs: 30_000 }), later - 1);
  assert.equal(await site.resolve({ ageMs: 5_000 }), site.state.applied);
  assert.match(String(await site.resolve({ ageMs: 100_000 })), /was set back/);
  await clock.advance(HOUR_MS);
  assert.match(String(await site.resolve({ timeMs: wrongMs })), /was set back/);
  const reallyMs = wrongMs - HOUR_MS;
  assert.equal(await site.resolve({ timeMs: reallyMs - 1_000 }), wrong - 1);
  assert.match(String(await site.resolve({ timeMs: reallyMs + 1_000 })), /was set back/);
  assert.equal(await site.resolve({ timeMs: wrongMs + 30_000 }), site.state.applied);
});

Deno.test("a time before the cluster began, or between a backup and its restore, is refused", async () => {
  const site = await Site.started();
  const { cluster, cluster: { clock } } = site;
  await site.put("a", "saved");
  const savedMs = site.state.timeMs;
  assert.match(String(await site.resolve({ timeMs: savedMs - HOUR_MS })), /did not exist before/);
  assert.equal(typeof await site.resolve({ ageMs: HOUR_MS }), "number");
  const backup = await StoredBackup.of(cluster, "n1");
  cluster.crash("n1");
  await clock.advance(30_000);
  cluster.wipe("n1");
  await backup.restoreTo(cluster, "n1");
  for (const _ of ["the first start", "a restart"]) {
    await cluster.start("n1");
    await cluster.ready();
    const revision = await site.put("a", "later");
    assert.match(String(await site.resolve({ timeMs: savedMs + 10_000 })), /^revisionCompacted/);
    assert.ok(Number(await site.resolve({ timeMs: site.state.timeMs })) >= revision);
    await cluster.wait(cluster.node("n1").parts.snapshots.renew(1));
    await cluster.stop("n1");
  }
});

for (
  const [conflicts, expected] of [["skip", "new,new,old"], ["overwrite", "new,old,old"]] as const
) {
  Deno.test(`with ${conflicts}, a revert completes although others overtake each of its attempts`, async () => {
    const site = await Site.started({ nodes: 3 });
    await site.grant(1n);
    let since = 0;
    for (const key of "abc") since = await site.put(key, "old");
    for (const key of "abc") await site.delete(key);
    const node = site.cluster.node("n1");
    const execute = node.execute.bind(node);
    let attempts = 0;
    node.execute = async (command, deadlineAt) => {
      attempts++;
      const put = (
        key: string,
      ) => ({ kind: "put", key: utf8(key), value: utf8("new"), contentType: "" } as const);
      await execute(
        { checks: [], mutations: [{ ...put("a"), lifetime: { lease: 1n } }, put("b")] },
        deadlineAt,
      );
      return await execute(command, deadlineAt);
    };
    const { reverted, skipped } = valueOf(await site.revert(ALL, { since, conflicts }));
    assert.deepEqual([reverted, skipped, attempts], conflicts === "skip" ? [1, 2, 2] : [2, 1, 2]);
    assert.equal([...(await site.items()).values()].join(), expected);
  });
}

Deno.test("one key can be read from before the history, exactly if its item lasted until then", () =>
  withLimits(TINY, async () => {
    const [site, random] = [await Site.started(), new SeededRandom(1)];
    const past = new Map<number, Map<string, string>>();
    for (let count = 0; count < 80; count++) {
      const key = count === 3 ? "still" : `${random.below(5)}`;
      const revision = await (count % 5 === 0 ? site.delete(key) : site.put(key, `${count}`));
      past.set(revision, await site.items());
    }
    const floor = [...past.keys()][20] as number;
    site.state.history.dropUntil(floor);
    for (const [revision, items] of past.entries().take(20)) {
      for (const key of [..."01234", "still"]) {
        const read = await site.call((one) => one.read(nobody, utf8(key), { ...READ, revision }));
        const isKept = items.has(key) && items.get(key) === past.get(floor)?.get(key);
        assert.equal(
          read.ok ? latin1Text(read.value.item?.value ?? EMPTY) : read.error.code,
          isKept ? items.get(key) : "revisionCompacted",
        );
        if (isKept) {
          assert.deepEqual(
            await site.differences(utf8(key), { since: revision, until: floor }),
            [],
          );
        }
      }
    }
  }));

Deno.test("a search of the history ends when its caller's timeout has passed", () =>
  withLimits(TINY, async () => {
    const site = await Site.started();
    const since = await site.put("a", "old");
    for (let count = 0; count < 40; count++) await site.put(`${count}`, "new");
    const { history } = site.state;
    const blockAfter = history.blockAfter.bind(history);
    let reads = 0;
    history.index.extend = function* () {
      return yield* awaited(false);
    };
    history.index.clear();
    history.blockAfter = (cursor) =>
      sleep(site.cluster.clock, 100 + reads++).then(() => blockAfter(cursor));
    const request = { keys: ALL, since, limit: 100, values: false };
    const answer = await site.call((one) =>
      one.history.differences(nobody, request, { ...READ, timeoutMs: 250 })
    );
    assert.deepEqual([answer.ok || answer.error.code, reads], ["timeout", 3]);
  }));

Deno.test("a slow revert in parts ends its part in time", async () => {
  const site = await Site.started();
  let since = 0;
  for (const key of "abcdef") since = await site.put(key, "same");
  for (const key of "abcdef") await site.put(key, "same");
  const load = site.state.load.bind(site.state);
  site.state.load = (items) =>
    sleep(site.cluster.clock, limits.requestTimeoutMs / 10).then(() => load(items));
  assert.notEqual(valueOf(await site.revert(ALL, { since, inParts: true })).next, null);
});

Deno.test("a part of a revert is refused if the disk has no room for it and its source", () =>
  withLimits({ revertKeysMax: 2 }, async () => {
    const site = await Site.started();
    let since = 0;
    for (const key of "abc") since = await site.put(key, "old");
    for (const key of "abc") await site.put(key, "new");
    Object.defineProperty(site.state.history.allowance, "spareDiskBytes", {
      get: () => 100,
      set() {},
    });
    const answer = await site.revert(ALL, { since, inParts: true });
    assert.equal(answer.ok || answer.error.code, "stepFailed");
  }));

Deno.test("erased changes cannot be read while the node is still erasing them", async () => {
  const site = await Site.started();
  const [revision, node] = [await site.put("a", "secret"), site.cluster.node("n1")];
  await site.put("a", "new");
  valueOf(await site.cluster.wait(node.execute(ERASURE.update(node.state, null), Infinity)));
  const read = await site.call((one) => one.read(nobody, utf8("a"), { ...READ, revision }));
  const listed = await site.call((one) =>
    one.history.changes(nobody, { keys: ALL, limit: 9, values: true }, READ)
  );
  assert.deepEqual([node.state.history.floor, read.ok, valueOf(listed).changes], [0, false, []]);
});

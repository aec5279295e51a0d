/** `update`, `withLock`, `register` and `connect`, and the arguments that JavaScript can pass. */

import assert from "node:assert/strict";
import {
  connect,
  type Fetch,
  type KevaClient,
  KevaError,
  type TestCluster,
} from "../../src/mod.ts";
import { withCluster } from "../apps/cli/machines.ts";
import { until } from "../support/wait.ts";
import { clientOf } from "./real_client.ts";

const NEVER = new Promise<never>(() => {});

function test(name: string, run: (keva: KevaClient, cluster: TestCluster) => Promise<void>): void {
  Deno.test(name, () =>
    withCluster(async (cluster) => {
      await using keva = clientOf(cluster);
      await run(keva, cluster);
    }));
}

test("100 updaters count exactly, also if answers are lost", async (keva, cluster) => {
  let puts = 0;
  const lossy = () =>
    clientOf(cluster, async ({ method }, send) => {
      const answer = await send();
      if (method === "PUT" && ++puts % 7 === 0) throw new TypeError("connection reset");
      return answer;
    });
  const counts = await Promise.all(
    Array.from({ length: 100 }, () => lossy().update("n", (n = 0) => n + 1)),
  );
  assert.equal(new Set(counts).size, 100);
  await Promise.all(counts.map(() => keva.update<number>("n", (n = 0) => n + 1)));
  assert.equal((await keva.get("n"))?.json(), 200);
});

test("an update keeps type and lifetime, and stores nothing doubtful", async (keva) => {
  await keva.put("n", "5", { ttlMs: 600_000 });
  const before = await keva.get("n");
  assert.equal(await keva.update("n", (n) => n + 1), 6);
  for (const wrong of [undefined, NaN, 1n, { a: new Set() }]) {
    await assert.rejects(keva.update("n", () => wrong), { code: "notJson" });
  }
  await assert.rejects(keva.update("n", () => Promise.reject(new RangeError())), RangeError);
  const after = await keva.get("n");
  assert.deepEqual(
    [after?.text(), after?.contentType, after?.expiresMs],
    ["6", before?.contentType, before?.expiresMs],
  );
  await keva.put("version", "1.10");
  await keva.update("version", (same) => same, { timeoutMs: Infinity, ttlMs: 600_000 });
  assert.equal((await keva.get("version"))?.text(), "1.10");
  assert.equal(await keva.update("version", (n) => n + 1), 2.1);
  assert.ok((await keva.get("version"))?.expiresMs);
  await keva.put("most", "10_000", { contentType: "application/toml" });
  for (const more of [0, 1, 0]) await keva.update("most", (n) => n + more);
  assert.equal((await keva.getJson("most"))?.value, 10_001);
  await keva.put("word", "a");
  await keva.update("word", (word) => word + "b");
  assert.equal((await keva.get("word"))?.text(), "ab");
  await keva.put("id", '{"id":9007199254740993}');
  await assert.rejects(keva.update("id", (same) => same), /would round/);
});

test("an update whose callback hangs stops no other", async (keva) => {
  const ending = new AbortController();
  const hanging = keva.update("n", () => NEVER, { signal: ending.signal });
  assert.equal(await keva.update("n", () => 1), 1);
  ending.abort();
  await assert.rejects(hanging, { code: "aborted", effect: "none" });
  await assert.rejects(keva.update("n", () => NEVER, { timeoutMs: 50 }), {
    code: "timeout",
    effect: "none",
  });
});

test("withLock releases after the work, and fails if the lock is lost", async (keva) => {
  await assert.rejects(keva.withLock("job", () => Promise.reject(new RangeError())), RangeError);
  const outer = new AbortController();
  const isHeld = await keva.withLock("job", async ({ token, signal }) => {
    outer.abort();
    return signal.aborted && (await keva.holder("job"))?.fencingToken === token;
  }, { waitMs: 0, signal: outer.signal });
  assert.deepEqual([isHeld, await keva.holder("job")], [true, null]);
  const lost = keva.withLock("job", ({ lock }) => keva.delete(lock.key).then(() => NEVER), {
    ttlMs: 2_000,
  });
  await assert.rejects(lost, { code: "leaseLost", effect: "unknown" });
});

test("a registration comes back, spares other data, and ends with its client", async (keva) => {
  await keva.put("web/data", "mine");
  await assert.rejects(keva.register("web/data", "url"), { code: "keyTaken" });
  await keva.register("web/a", { port: 80 }, { ttlMs: 4_000 });
  await keva.revokeLease((await keva.get("web/a"))!.lease!);
  await until("it is back", async () => (await keva.get("web/a"))?.text() === '{"port":80}');
  await keva.close();
  assert.deepEqual([await keva.get("web/a"), await keva.leases()], [null, []]);
});

test("lists and the watch of one key give text and JSON", async (keva) => {
  const { revision: from } = await keva.put("ab", "[1]");
  await keva.put("a", "[2]");
  await keva.put("b", Uint8Array.of(0xff));
  assert.deepEqual(await Array.fromAsync(keva.list("a"), (one) => one.keyText() + one.text()), [
    "a[2]",
    "ab[1]",
  ]);
  const events = keva.watch({ key: "a", from });
  const { value: event } = await events.next();
  await events.return();
  assert.deepEqual(event?.kind === "put" && event.json(), [2]);
  await assert.rejects(async () => (await keva.get("b"))?.text(), /is not text/);
});

test("wrong arguments do what was meant, or throw", async (typed) => {
  // deno-lint-ignore no-explicit-any
  const keva: any = typed;
  for (const value of [{ pool: 20 }, [1], 5, false]) {
    await keva.delete("a");
    await keva.put("a", value, { ttlMs: 600_000 });
    assert.deepEqual((await keva.get("a")).json(), value);
  }
  await keva.txn({ then: [{ op: "put", key: "b", value: "", ttlMs: 600_000 }] });
  for (const key of "ab") {
    assert.equal(Math.round(((await keva.get(key)).expiresMs - Date.now()) / 300_000), 2);
  }
  assert.equal((await Array.fromAsync(keva.history("b"))).length, 1);
  assert.equal((await Array.fromAsync(keva.list({ prefix: "" }, { limit: 1 }))).length, 1);
  await assert.rejects(
    connect({ waitMs: 0, fetch: () => assert.fail(), ...{ host: "a" } }),
    /no option host/,
  );
  await keva.put("bom", "\ufeff1", { contentType: "application/json" });
  assert.equal((await keva.live({ key: "bom" })).value, 1);
  const wrong = [
    ["get", ["users", "ann"]],
    ["delete", { prefix: "a" }],
    ["list", { key: "a" }],
    ["list", { prefx: "a" }],
    ["list", ["a"]],
    ["list", { prefix: ["a"] }],
    ["revert", { keys: "a", since: 1 }],
    ["live"],
    ["live", "a/", { schema: {} }],
    ["update", "a", 1],
    ["lock", "a", () => {}],
    ["register", "c", "", { ttlMs: 15 }],
  ];
  for (const [method, ...given] of wrong) {
    await assert.rejects(async () => await (await keva[method as string](...given)).next(), {
      code: "parameterInvalid",
    }, String(method));
  }
});

test("connect takes what its options lack from the variables", async (keva, cluster) => {
  const { token } = await keva.createToken("ann");
  const hosts = new Set<string>();
  const fetch: Fetch = (url, init) => {
    hosts.add(new URL(String(url)).host);
    return cluster.node("n1").fetch(url, init);
  };
  const variables = {
    KEVA_ENDPOINTS: "localhost:7, localhost:8,",
    KEVA_TOKEN: token,
    KEVA_TOKEN_FILE: "",
  };
  for (const entry of Object.entries(variables)) Deno.env.set(...entry);
  const connecting = [
    connect({ fetch, discover: false }),
    assert.rejects(connect({ fetch, discover: false, token: "wrong" }), { status: 401 }),
  ] as const;
  for (const name of Object.keys(variables)) Deno.env.delete(name);
  const [ann] = await Promise.all(connecting);
  await ann.put("a", "");
  assert.equal((await Array.fromAsync(ann.history({ key: "a" })))[0]?.author, "ann");
  assert.ok(hosts.has("localhost:7"));
});

test("programs can add fields of their own to items", async (keva) => {
  await keva.put("a", "b");
  const [item] = await Array.fromAsync(keva.list({ limit: 1 }));
  assert.match(JSON.stringify(Object.assign(item!, { text: "mine" })), /"text":"mine"/);
});

test("an update stores a new word without quotes, and each value keeps its meaning", async (keva) => {
  for (
    const [key, value] of [
      ["a", 1],
      ["a", "fast"],
      ["b", "x"],
      ["b", "5"],
      ["c", "none"],
      ["c", [
        1,
      ]],
    ] as const
  ) {
    await keva.update(`p/${key}`, () => value);
  }
  assert.deepEqual(await Array.fromAsync(keva.list("p/"), ({ text }) => text()), [
    "fast",
    "5",
    "[1]",
  ]);
  assert.deepEqual(
    [(await keva.getJson("p/a"))?.value, (await keva.get("p/b"))?.json()],
    ["fast", "5"],
  );
  assert.equal(await keva.update("p/b", (same) => same), "5");
  assert.deepEqual((await keva.live("p/")).value, { a: "fast", b: "5", c: [1] });
});

test("an update whose answer is lost in an outage waits for its result", async (keva, cluster) => {
  for (const [late, expected] of [[undefined, 1], ["conditionFailed", "unknown"]] as const) {
    const [client, key] = [clientOf(cluster), `n/${late}`];
    const failures = [["timeout", "unknown"], [late ?? "unreachable", "none"]] as const;
    let calls = 0;
    client.put = async (...given) => {
      const [answer, failure] = [await keva.put(...given), failures[calls++]];
      if (failure) {
        throw new KevaError({ code: failure[0], effect: failure[1], message: "", next: "" });
      }
      return answer;
    };
    assert.equal(
      await client.update(key, (n = 0) => n + 1).catch(({ effect }) => effect),
      expected,
    );
    assert.equal((await keva.get(key))?.json(), 1);
  }
});

test("an update does not guess whether 1.10 is a version", async (keva) => {
  await keva.put("tag", "1.10");
  await assert.rejects(keva.update("tag", (tag) => `${tag}-rc`), { code: "valueInvalid" });
  const bump = (tag: unknown) => String(tag).replace(/\d+$/, (last) => `${Number(last) + 1}`);
  await assert.rejects(keva.update("tag", bump), { code: "valueInvalid" });
  const unique = (tag: unknown) => `${tag}-${crypto.randomUUID()}`;
  await assert.rejects(keva.update("tag", unique), { code: "valueInvalid" });
  assert.equal(await keva.update("tag", (n) => (n * 2).toFixed(2)), "2.20");
  assert.equal(await keva.update("tag", () => "v3"), "v3");
});

test("an update may ignore digits, and reports arguments that are likely mistakes", async (keva) => {
  await keva.put("id", "123");
  assert.equal(await keva.update("id", () => crypto.randomUUID()), (await keva.get("id"))?.text());
  for (const options of [{ idempotencyKey: "a" }, { ifRevision: 0 }]) {
    await assert.rejects(keva.update("n", () => 1, options as never), { code: "parameterInvalid" });
  }
});

test("an update may return its value as text, and the key keeps its type", async (keva) => {
  const cases: [type: string, before: string, (old: never) => string, after: string][] = [
    ["application/json", "5", (n: number) => String(n + 1), "6"],
    ["application/json", "[1]", (list: number[]) => JSON.stringify([...list, 2]), "[1,2]"],
    ["application/toml", "2027-01-02", (day: string) => day.replace("01", "03"), "2027-03-02"],
  ];
  for (const [contentType, before, change, after] of cases) {
    await keva.put("a", before, { contentType });
    await keva.update("a", change as never);
    const item = await keva.get("a");
    assert.deepEqual([item?.text(), item?.contentType], [after, contentType]);
  }
  await keva.put("step", "2");
  await assert.rejects(keva.update("step", (at) => at === "2" ? "3" : "1"), /differs for them/);
});

test("a registration keeps its new value, and leaves a successor alone", async (keva) => {
  const errors: string[] = [];
  const me = await keva.register("a", "up", {
    ttlMs: 4_000,
    onError: ({ message }) => errors.push(message),
  });
  const text = async () => (await keva.get("a"))?.text();
  await me.setValue("draining");
  assert.equal(await text(), "draining");
  await keva.put("a", "other");
  await me.setValue("down");
  await assert.rejects(me.setValue("failed", { signal: AbortSignal.abort() }), { effect: "none" });
  await until("it is reported", () => /without a lease/.test(errors.join()));
  assert.equal(await text(), "other");
  await keva.delete("a");
  await until("it is back", async () => await text() === "down");
});

test("a slow onChange does not leave its old value applied", async (keva) => {
  const [slow, applied] = [Promise.withResolvers<void>(), [] as unknown[]];
  await keva.live<number>(
    { key: "n" },
    {
      async onChange(n) {
        if (n === 1) await slow.promise;
        applied.push(n);
      },
    },
  );
  for (const n of [1, 2]) await keva.putJson("n", n);
  await until("the later call ends", () => applied.length === 1);
  slow.resolve();
  await until("it is repeated", () => applied.join() === "2,1,2");
});

test("overlapping changes of a registration leave the newest value that is not aborted", async (keva) => {
  await using me = await keva.register("a", "up", { ttlMs: 4_000 });
  const signal = AbortSignal.abort();
  const results = await Promise.allSettled([
    ...["1", "2"].map((value) => me.setValue(value)),
    ...["3", "4"].map((value) => me.setValue(value, { signal })),
  ]);
  assert.deepEqual(results.map(({ status }) => status === "fulfilled"), [true, true, false, false]);
  const before = (await keva.get("a"))?.revision ?? 0;
  await Promise.all(Array.from({ length: 200 }, (_, at) => me.setValue(`${201 - at}`)));
  assert.ok(((await keva.get("a"))?.revision ?? Infinity) < before + 100);
  await keva.delete("a");
  assert.equal(await until("it is back", async () => (await keva.get("a"))?.text()), "2");
});

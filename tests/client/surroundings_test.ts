/** The client among the code of others: callbacks that fail, schemas, and a `fetch` of a framework. */

import assert from "node:assert/strict";
import { type Fetch, KevaClient, type Schema } from "../../src/mod.ts";
import { withCluster } from "../apps/cli/machines.ts";
import { until } from "../support/wait.ts";
import { done } from "./fake_cluster.ts";
import { clientOf } from "./real_client.ts";

/** `warned` waits for a warning on the console. */
function test(
  name: string,
  run: (keva: KevaClient, warned: (text: RegExp) => Promise<unknown>) => Promise<void>,
): void {
  Deno.test(name, () =>
    withCluster(async (cluster) => {
      await using keva = clientOf(cluster);
      const [{ warn }, warnings] = [console, [] as string[]];
      console.warn = (text) => warnings.push(text);
      await run(keva, (text) => until(`a warning ${text}`, () => text.test(warnings.join())))
        .finally(() => console.warn = warn);
    }));
}

function clientWith(fetch: Fetch, options = {}): KevaClient {
  return new KevaClient({ endpoints: ["http://h"], fetch, discover: false, ...options });
}

test("withLock reports the error of work that has lost its lock", async (keva, warned) => {
  const own = new RangeError("half migrated");
  const failing = keva.withLock("job", async ({ lock, signal }) => {
    await keva.delete(lock.key);
    await until("the loss", () => signal.aborted);
    throw own;
  }, { ttlMs: 600_000 });
  await assert.rejects(failing, { code: "leaseLost", message: /half migrated/, cause: own });

  const late = Promise.withResolvers<void>();
  const hanging = keva.withLock(
    "job",
    ({ lock }) => keva.delete(lock.key).then(() => late.promise),
    {
      ttlMs: 2_000,
    },
  );
  await assert.rejects(hanging, { code: "leaseLost" });
  late.reject(new Error("much later"));
  await warned(/much later/);
});

test("update reports an error of its function that comes after its end", async (keva, warned) => {
  const [late, ending] = [Promise.withResolvers<number>(), new AbortController()];
  const slow = keva.update("n", () => (ending.abort(), late.promise), { signal: ending.signal });
  await assert.rejects(slow, { code: "aborted" });
  late.reject(new Error("much later"));
  await warned(/much later/);
});

test("a lease is still renewed after onRenewed has thrown", async (keva, warned) => {
  const { id } = await keva.grantLease(4_000);
  let renewals = 0;
  const kept = await keva.keepLease(id, { onRenewed: () => assert.fail(`at ${++renewals}`) });
  await warned(/at 1.*at 2/);
  await kept.stop();
});

test("a registration is renewed by the keeper of its lease, not by its checks", async (keva) => {
  const [get, renew] = [keva.get.bind(keva), keva.renewLease.bind(keva)];
  await keva.register("a", "up", { ttlMs: 4_000 });
  const renewed = Promise.withResolvers<void>();
  keva.get = (...given) => renewed.promise.then(() => get(...given));
  let renewals = 0;
  keva.renewLease = (...given) => (renewals++, renew(...given));
  await until("renewals while a check hangs", () => renewals > 1).finally(renewed.resolve);
});

test("a schema may change its input, and the live object stays read-only", async (keva) => {
  type Settings = { db: { pool: number; hosts: string[] }; many: Record<string, string> };
  await keva.put("s/db/pool", "5");
  await keva.putJson("s/db/hosts", ["a"]);
  for (let from = 0; from < 2_100; from += 100) {
    const keys = Array.from({ length: 100 }, (_, at) => `s/many/${from + at}`);
    await keva.txn({ then: keys.map((key) => ({ op: "put", key, value: "" })) });
  }
  const schema: Schema<Settings> = {
    "~standard": {
      validate(input) {
        const value = input as Settings;
        value.db.pool = Number(value.db.pool);
        value.db.hosts.push("default");
        value.many["added"] = "";
        return { value };
      },
    },
  };
  const live = await keva.live("s/", { schema });
  const { revision } = await keva.put("s/db/pool", "6");
  await until("the change", () => live.revision === revision);
  assert.deepEqual(live.value.db, { hosts: ["a", "default"], pool: 6 });
  assert.ok([live.value, live.value.db.hosts, live.value.many].every(Object.isFrozen));
});

Deno.test("a watch throws the error of onPartial, also if that has ended the watch", async () => {
  const ending = new AbortController();
  const headers = { "content-type": "text/event-stream", "keva-partial": "true" };
  const keva = clientWith(() => Promise.resolve(new Response("", { headers })));
  const onPartial = () => (ending.abort(), assert.fail("only a part"));
  await assert.rejects(keva.watch({ signal: ending.signal, onPartial }).next(), /only a part/);
});

Deno.test("a source of credentials that fails is reported, and stops no other", async () => {
  const [errors, used] = [[] as string[], new Set<string>()];
  const fetchNamed = (name: string) => () => (used.add(name), Promise.resolve(done({})));
  const keva = clientWith(fetchNamed("none"), {
    credentials: [
      () => used.size === 0 ? { token: "old" } : assert.fail("the vault is sealed"),
      () => ({ fetch: fetchNamed(used.size === 0 ? "first" : "later") }),
    ],
    onCredentialsError: ({ message }: Error) => errors.push(message),
  });
  await until("the report", async () => (await keva.get("k"), errors.length > 0));
  assert.deepEqual(errors, ["the former credentials stay in use: the vault is sealed"]);
  assert.deepEqual([...used], ["first", "later"]);
});

Deno.test("requests are not cached, and a redirect is not followed", async () => {
  const sent: unknown[] = [];
  const keva = clientWith((_, { cache, redirect } = {}) => {
    sent.push({ cache, redirect });
    return Promise.resolve(Response.redirect("http://elsewhere.invalid", 307));
  }, { token: "secret" });
  await assert.rejects(keva.get("k"), { code: "notKeva", message: /a redirect/ });
  assert.deepEqual(sent, [{ cache: "no-store", redirect: "manual" }]);
});

Deno.test("Next.js gets back the error with which it stops rendering in advance", async () => {
  const signal = Object.assign(new Error("dynamic"), { digest: "DYNAMIC_SERVER_USAGE" });
  await using keva = clientWith(() => Promise.reject(signal));
  for (const call of [() => keva.get("k"), () => keva.live("s/")]) {
    await assert.rejects(call, (error) => error === signal);
  }
});

Deno.test("the client works without WeakRef, which workerd may lack", async () => {
  const { WeakRef } = globalThis;
  const answer = () => Promise.resolve(done({ endpoints: [], members: [] }));
  await using keva = clientWith(answer, { discover: true });
  Object.assign(globalThis, { WeakRef: undefined });
  await keva.ready().finally(() => Object.assign(globalThis, { WeakRef }));
});

Deno.test("ready() does not wait for the checks that an earlier request has begun", async () => {
  const earlier = Promise.withResolvers<Response>();
  let searches = 0;
  await using keva = clientWith((url) => {
    const isFirstSearch = String(url).endsWith("/endpoints") && ++searches === 1;
    return isFirstSearch ? earlier.promise : Promise.resolve(done({ endpoints: [], members: [] }));
  }, { discover: true });
  await keva.get("k");
  await keva.ready();
  earlier.resolve(done({ endpoints: [] }));
});
